//! Labels that match between the signals, found from stored data.
use serde_json::{Value, json};

use crate::client::{Client, NOW_S};

const LINKS: &str = "/trine/v1/links";
const TRACE_ID: &str = "07070707070707070707070707070707";

fn time() -> String {
    format!("{}000000000", NOW_S - 60)
}

fn attributes(pairs: &[(&str, &str)]) -> Value {
    pairs.iter().map(|(key, value)| json!({"key": key, "value": {"stringValue": value}})).collect()
}

fn resource() -> Value {
    json!({"attributes": attributes(&[("service.name", "cart"), ("service.namespace", "shop"), ("k8s.pod.name", "cart-1")])})
}

async fn send(client: &Client, path: &str, body: Value) {
    let answer = client.post(path, &[("content-type", "application/json")], body.to_string()).await;
    assert!(answer.status.is_success(), "{path}: {}", answer.text());
}

/// A node with a span and a histogram of an SDK.
async fn with_sdk() -> Client {
    let client = Client::new();
    let span = json!({"traceId": TRACE_ID, "spanId": "01".repeat(8), "name": "s", "startTimeUnixNano": time(),
        "endTimeUnixNano": time()});
    let spans = json!({"resourceSpans": [{"resource": resource(), "scopeSpans": [{"spans": [span]}]}]});
    send(&client, "/v1/traces", spans).await;
    let exemplar = json!({"timeUnixNano": time(), "asDouble": 0.5, "traceId": TRACE_ID, "spanId": "01".repeat(8)});
    let point = json!({"timeUnixNano": time(), "count": "1", "sum": 0.5, "bucketCounts": ["1", "0"], "explicitBounds": [1.0],
        "exemplars": [exemplar], "attributes": attributes(&[("pod", "cart-1")])});
    let metric = json!({"name": "duration", "histogram": {"aggregationTemporality": 2, "dataPoints": [point]}});
    let metrics = json!({"resourceMetrics": [{"resource": resource(), "scopeMetrics": [{"metrics": [metric]}]}]});
    send(&client, "/v1/metrics", metrics).await;
    client
}

fn label(name: &str, prefixed: bool, stream: bool) -> Value {
    json!({"label": name, "prefixed": prefixed, "stream": stream})
}

#[tokio::test]
async fn labels_of_promtail_match_the_spans_of_an_sdk() {
    let client = with_sdk().await;
    let labels = json!({"service_name": "other", "app": "cart", "job": "shop/cart", "pod": "cart-1"});
    send(&client, "/loki/api/v1/push", json!({"streams": [{"stream": labels, "values": [[time(), "a"]]}]})).await;
    let links = client.get(LINKS).await.json();
    assert_eq!(links["service"]["span_attribute"], "service.name");
    assert_eq!(links["service"]["logs"], json!([label("app", false, true), label("job", true, true)]));
    assert_eq!(links["service"]["metrics"][0], label("job", true, true));
    let pod = json!([label("pod", false, true)]);
    let of_metrics = json!([label("pod", false, true), label("k8s_pod_name", false, true)]);
    assert_eq!(links["pod"], json!({"span_attribute": "k8s.pod.name", "logs": pod, "metrics": of_metrics}));
    assert_eq!(links["trace_id"], json!({"log_field": null, "exemplar_label": "trace_id"}));
}

#[tokio::test]
async fn lines_of_an_sdk_have_their_trace_in_a_field() {
    let client = with_sdk().await;
    let record = json!({"timeUnixNano": time(), "body": {"stringValue": "a"}, "traceId": TRACE_ID});
    let logs = json!({"resourceLogs": [{"resource": resource(), "scopeLogs": [{"logRecords": [record]}]}]});
    send(&client, "/v1/logs", logs).await;
    let links = client.get_with(LINKS, &[("x-scope-orgid", "default|other")]).await.json();
    assert_eq!(links["service"]["logs"], json!([label("service_name", false, true)]));
    assert_eq!(links["pod"]["logs"][0]["label"], "k8s_pod_name");
    assert_eq!(links["trace_id"]["log_field"], "trace_id");
}

#[tokio::test]
async fn other_tenants_and_times_have_no_links() {
    let client = with_sdk().await;
    let nothing = json!({"span_attribute": null, "logs": [], "metrics": []});
    assert_eq!(client.get_with(LINKS, &[("x-scope-orgid", "other")]).await.json()["service"], nothing);
    assert_eq!(client.get(&format!("{LINKS}?start=0&end=1")).await.json()["service"], nothing);
    for (query, parameter) in [("start=x", "start"), ("start=2&end=1", "end")] {
        let refused = client.get(&format!("{LINKS}?{query}")).await;
        assert!(refused.status == 400 && refused.text().contains(parameter), "{}", refused.text());
    }
}
