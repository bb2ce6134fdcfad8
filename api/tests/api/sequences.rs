//! Requests that `lokitool`, `mimirtool` and Grafana's alerting pages make one after the other, and their answers.
//!
//! Each line of `sequences.txt` is a request: method, path, tenant, body, status and answer. A line with `#` names the command or
//! the page.
//!
//! Terraform's requests are not recorded. They follow the source of the providers `fgouteroux/mimir` and `fgouteroux/loki`,
//! which plan a change unless they read back each field as they sent it.
use axum::body::Body;
use http::Request;
use trine_api::credentials::AccessMode;

use crate::access::table;
use crate::client::Client;

type Line = (String, String, String, String, u16, Option<String>);

#[tokio::test]
async fn tools_and_grafana_store_and_list_rules() {
    replay(&Client::new(), None).await;
}

/// Repeats the sequences as a proxy would, with a token for all tenants.
#[tokio::test]
async fn the_same_works_with_a_token() {
    let client = Client::new();
    client.api.set_access(table(AccessMode::Required));
    replay(&client, Some("Bearer proxy")).await;
}

async fn replay(client: &Client, authorization: Option<&str>) {
    let mut page = "";
    let mut count = 0;
    for line in include_str!("sequences.txt").lines() {
        if let Some(name) = line.strip_prefix("# ") {
            page = name;
            continue;
        }
        let (method, path, tenant, body, status, answer): Line = serde_json::from_str(line).unwrap();
        let agent = if page.starts_with("Grafana") { "Grafana/12.3.0" } else { "Go-http-client/1.1" };
        let request = Request::builder().method(&*method).uri(&path).header("user-agent", agent);
        let request = if tenant.is_empty() { request } else { request.header("x-scope-orgid", tenant) };
        let is_typed = page.starts_with("Terraform") && !body.is_empty();
        let request = if is_typed { request.header("content-type", "application/yaml") } else { request };
        let request = match authorization {
            Some(value) => request.header("authorization", value),
            None => request,
        };
        let got = client.send(request.body(Body::from(body)).unwrap()).await;
        assert_eq!(got.status.as_u16(), status, "{page}: {method} {path}: {}", got.text());
        if let Some(answer) = answer {
            assert_eq!(got.text(), answer, "{page}: {method} {path}");
        }
        count += 1;
    }
    assert!(count > 100, "{count}");
}
