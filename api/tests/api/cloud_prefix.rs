//! `/api/prom`: remote write and Prometheus' queries as at Grafana Cloud, beside Loki's first API.
use http::Method;
use trine_api::ApiConfig;
use trine_api::access::rule_of;
use trine_api::credentials::AccessMode;
use trine_store::model::Signal;

use crate::access::{paths, table};
use crate::client::{Client, NOW_S, enc};
use crate::prom::{HEADERS, write_request};
use crate::prom_write::{V2, counts, v2};
use crate::wire::sample;

const PUSH: &str = "/api/prom/push";

fn samples(name: &str) -> Vec<u8> {
    write_request(&[(&[("__name__", name)], &[(NOW_S * 1000, 7.0)])])
}

#[tokio::test]
async fn samples_and_lines_share_one_path() {
    let client = Client::new();
    assert_eq!(client.post(PUSH, &HEADERS, samples("one")).await.status, 200);
    let second = v2(&["", "__name__", "two"], &[(&[1, 2], vec![(2, sample(NOW_S * 1000, 7.0))])]);
    assert_eq!(counts(&client.post(PUSH, &V2, second).await), ["1", "0", "0"]);
    let lines =
        r#"{"streams": [{"labels": "{a=\"b\"}", "entries": [{"ts": "2026-11-21T21:46:40Z", "line": "kept"}]}]}"#;
    assert_eq!(client.post(PUSH, &[("content-type", "application/json")], lines).await.status, 204);

    let sum = client.form("/api/prom/api/v1/query", &format!("query={}", enc("one + two"))).await;
    assert_eq!(sum.json()["data"]["result"][0]["value"][1], "14");
    let found = client.get(&format!("/api/prom/query?query={}&end={}", enc("{a=\"b\"}"), NOW_S + 1)).await;
    assert!(found.text().contains("kept"), "{}", found.text());
    assert_eq!(*client.cluster.rejected.lock().unwrap(), []);
    assert_eq!(client.get(PUSH).await.status, 405);
    let page = client.get_with("/api/prom/api/v1/labels", &[("origin", "http://other")]).await;
    assert_eq!(page.header("access-control-allow-origin"), "*");
}

#[tokio::test]
async fn remote_write_has_the_limits_and_the_ledger_of_metrics() {
    let nameless = write_request(&[(&[("job", "a")], &[(NOW_S * 1000, 1.0)])]);
    let client = Client::with(ApiConfig { loki_push_bytes_max: 1, ..ApiConfig::default() });
    assert_eq!(client.post(PUSH, &HEADERS, nameless).await.status, 400);
    let rejected = client.cluster.rejected.lock().unwrap().clone();
    assert!(matches!(rejected[..], [(_, Signal::Metrics, _, 1)]), "{rejected:?}");
    let client = Client::with(ApiConfig { remote_write_bytes_max: 1, ..ApiConfig::default() });
    assert_eq!(client.post(PUSH, &HEADERS, samples("up")).await.status, 413);
}

#[tokio::test]
async fn samples_on_a_path_of_logs_get_advice_and_count_as_no_lines() {
    let client = Client::new();
    for (path, headers) in [(PUSH, &HEADERS[..2]), ("/loki/api/v1/push", &HEADERS[..])] {
        let answer = client.post(path, headers, samples("up")).await;
        assert!(answer.status == 400 && answer.text().contains("send it to /api/v1/write"), "{}", answer.text());
    }
    assert_eq!(*client.cluster.rejected.lock().unwrap(), []);
}

#[tokio::test]
async fn each_path_needs_the_right_that_it_needs_at_the_root() {
    let is_prometheus = |path: &&String| ["/api/v1/", "/config/v1/", "/federate"].iter().any(|s| path.starts_with(s));
    for path in paths().iter().filter(is_prometheus) {
        for method in [Method::GET, Method::POST, Method::DELETE] {
            assert_eq!(rule_of(&format!("/api/prom{path}"), &method), rule_of(path, &method), "{method} {path}");
        }
    }
    let client = Client::new();
    client.api.set_access(table(AccessMode::Required));
    for (token, path, status) in [
        ("Bearer agent", PUSH, 200),
        ("Bearer reader", PUSH, 403),
        ("Bearer reader", "/api/prom/api/v1/query?query=1", 200),
        ("Bearer agent", "/api/prom/api/v1/query?query=1", 403),
        ("Bearer reader", "/api/prom/api/v1/admin/tsdb/delete_series?match[]=up", 403),
        ("Bearer reader", "/api/prom/config/v1/rules/n", 403),
    ] {
        let headers = [&HEADERS[..], &[("authorization", token)]].concat();
        assert_eq!(client.post(path, &headers, samples("up")).await.status, status, "{token} {path}");
    }
}
