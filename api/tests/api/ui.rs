//! The page and the files of the web UI, and the overview that it starts from.
use std::io::Read;

use http::StatusCode;
use regex::Regex;
use serde_json::{Value, json};
use trine_api::backend::Troubles;
use trine_api::credentials::AccessMode;

use crate::access::table;
use crate::client::{Client, NOW_S};

const BROWSER: (&str, &str) = ("accept", "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8");
const OVERVIEW: &str = "/trine/v1/overview";

#[tokio::test]
async fn each_view_finds_its_way_to_the_root_and_needs_no_token() {
    let client = Client::new();
    client.api.set_access(table(AccessMode::Required));
    for (path, base) in [
        ("/", "./"),
        ("/graph?g0.expr=a%2Fb", "./"),
        ("/query", "./"),
        ("/alerts", "./"),
        ("/rules", "./"),
        ("/targets", "./"),
        ("/ui", "./"),
        ("/ui/", "../"),
        ("/ui/logs", "../"),
        ("/ui/trace/ab", "../../"),
    ] {
        let page = client.get_with(path, &[BROWSER]).await;
        assert_eq!((page.status, page.header("content-type")), (StatusCode::OK, "text/html; charset=utf-8"), "{path}");
        assert!(page.text().contains(&format!("<base href=\"{base}\">")), "{path}: {}", page.text());
        assert!(page.header("content-security-policy").starts_with("default-src 'none'; script-src 'self';"));
    }
    for path in ["/", "/rules"] {
        assert_eq!(client.get(path).await.status, StatusCode::UNAUTHORIZED, "programs get data at {path}");
    }
}

#[tokio::test]
async fn files_are_compressed_and_sent_once() {
    let client = Client::new();
    let page = client.get("/ui").await.text();
    let files: Vec<&str> = Regex::new(r#"ui/assets/[^"]+"#).unwrap().find_iter(&page).map(|m| m.as_str()).collect();
    assert!(files.iter().any(|file| file.ends_with(".js")), "{page}");
    for file in files {
        let path = format!("/{file}");
        let plain = client.get(&path).await;
        let packed = client.get_with(&path, &[("accept-encoding", "br, gzip")]).await;
        assert_eq!((plain.status, packed.header("content-encoding")), (StatusCode::OK, "gzip"), "{file}");
        let mut unpacked = Vec::new();
        flate2::read::GzDecoder::new(&packed.bytes[..]).read_to_end(&mut unpacked).unwrap();
        assert!(unpacked == plain.bytes, "{file}");
        let again = client.get_with(&path, &[("if-none-match", packed.header("etag"))]).await;
        assert_eq!((again.status, again.bytes.len()), (StatusCode::NOT_MODIFIED, 0), "{file}");
        assert_eq!(client.get_with(&path, &[("if-none-match", "\"old\"")]).await.status, StatusCode::OK);
    }
    assert_eq!(client.get("/ui/assets/..%2FCargo.toml").await.status, StatusCode::NOT_FOUND);
}

fn names(overview: &Value) -> Vec<&str> {
    overview["tenants"].as_array().unwrap().iter().map(|tenant| tenant["name"].as_str().unwrap()).collect()
}

#[tokio::test]
async fn the_overview_has_the_reason_of_refused_data() {
    let client = Client::new();
    let body = json!({"streams": [{"stream": {"service.name": "x"}, "values": [[format!("{NOW_S}000000000"), "a"]]}]});
    let headers = [("content-type", "application/json"), ("x-scope-orgid", "new")];
    assert_eq!(client.post("/loki/api/v1/push", &headers, body.to_string()).await.status, 400);
    let overview = client.get(OVERVIEW).await.json();
    assert_eq!((names(&overview), &overview["now_ms"]), (vec!["a", "b", "new"], &json!(NOW_S * 1000)));
    let reason = overview["tenants"][2]["last_refusal"]["text"].as_str().unwrap();
    assert!(reason.contains("write service_name for service.name"), "{reason}");
}

#[tokio::test]
async fn a_token_sees_only_its_tenants() {
    let client = Client::new();
    client.api.set_access(table(AccessMode::Required));
    *client.cluster.troubles.lock().unwrap() = Troubles { is_disk_full: true, ..Troubles::default() };
    assert_eq!(client.get(OVERVIEW).await.status, StatusCode::UNAUTHORIZED);
    for (token, tenants, troubles) in [
        ("reader", &["a"][..], 0),
        ("foreign", &["b"], 0),
        ("writer", &[], 0),
        ("admin", &["a", "b"], 1),
        ("proxy", &["a", "b"], 1),
    ] {
        let overview = client.get_with(OVERVIEW, &[("cookie", &format!("trine_token={token}"))]).await.json();
        assert_eq!(names(&overview), tenants, "{token}");
        assert_eq!(overview["troubles"].as_array().unwrap().len(), troubles, "{token}");
        assert_eq!(overview["access"]["token"], token);
    }
}

#[tokio::test]
async fn a_node_that_does_not_know_its_tokens_shows_only_why_it_waits() {
    let client = Client::new();
    client.api.set_access(table(AccessMode::Unknown));
    *client.cluster.ready.lock().unwrap() = Err("joining".to_owned());
    let overview = client.get(OVERVIEW).await.json();
    assert_eq!((&overview["ready"], &overview["troubles"]), (&json!(false), &json!(["joining"])));
    assert!(names(&overview).is_empty());
}
