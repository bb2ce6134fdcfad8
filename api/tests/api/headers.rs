//! Headers that come more than once, as Grafana 13.0 and some proxies send them.
use trine_api::credentials::AccessMode;
use trine_api::server;

use crate::access::table;
use crate::client::{Client, NOW_S};
use crate::prom::{HEADERS, write_request};
use crate::tempo::SPAN;

const TENANT: &str = "x-scope-orgid";
/// The user `grafana` with the password `proxy`.
const BASIC: &str = "Basic Z3JhZmFuYTpwcm94eQ==";

#[tokio::test]
async fn equal_headers_are_one_for_each_protocol() {
    let mut client = Client::new();
    client.api.set_access(table(AccessMode::Required));
    for (tenant, authorization) in [("a", "Bearer proxy"), ("a, a", "Bearer proxy,Bearer proxy"), ("a", BASIC)] {
        let twice = |more: &[(&'static str, &'static str)]| {
            [&[(TENANT, tenant), ("authorization", authorization)], more].concat().repeat(2)
        };
        let json = twice(&[("content-type", "application/json, application/json")]);
        client.router = server::otlp_http_router(&client.api);
        assert_eq!(client.post("/v1/traces", &json, SPAN).await.status, 200);
        client.router = server::main_router(&client.api, client.cluster.clone());
        let samples = write_request(&[(&[("__name__", "up")], &[(NOW_S * 1000, 1.0)])]);
        assert_eq!(client.post("/api/v1/write", &twice(&HEADERS), samples).await.status, 204);
        let lines = format!(r#"{{"streams": [{{"stream": {{"app": "x"}}, "values": [["{NOW_S}000000000", "a"]]}}]}}"#);
        assert_eq!(client.post("/loki/api/v1/push", &json, lines).await.status, 204);
        for (path, expected) in [
            ("/api/v1/label/__name__/values", "\"up\""),
            (&format!("/loki/api/v1/labels?end={}", NOW_S + 1), "\"app\""),
            ("/api/search", "\"1f\""),
            ("/api/v1/rules", "\"groups\""),
        ] {
            let answer = client.get_with(path, &twice(&[("x-trine-rules", "logs, logs")])).await;
            assert!(answer.text().contains(expected), "{path}: {}", answer.text());
        }
    }
    let several = [(TENANT, "b|a"), (TENANT, "b|a"), ("authorization", BASIC)];
    assert!(client.get_with("/api/search", &several).await.text().contains("\"1f\""));
    // Grafana sends an empty value for a variable that is not set. The token's tenant applies then.
    let empty = [(TENANT, ""), (TENANT, ""), ("authorization", "Bearer reader")];
    assert!(client.get_with("/api/search", &empty).await.text().contains("\"1f\""));
}

#[tokio::test]
async fn different_values_are_refused() {
    let client = Client::new();
    for values in [&["a", "b"][..], &["a", "a", "b"], &["", "a"], &["a", ""], &["a, b"], &["a|b", "a"]] {
        let headers: Vec<_> = values.iter().map(|value| (TENANT, *value)).collect();
        assert_eq!(client.get_with("/api/search", &headers).await.status, 400, "{values:?}");
    }
    client.api.set_access(table(AccessMode::Required));
    let reader = ("authorization", "Bearer reader");
    assert_eq!(client.get_with("/api/search", &[reader, ("authorization", "Bearer proxy")]).await.status, 401);
    assert_eq!(client.get_with("/api/search", &[reader, (TENANT, ""), (TENANT, "b")]).await.status, 403);
}
