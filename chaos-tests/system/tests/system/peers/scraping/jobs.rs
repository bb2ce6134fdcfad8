//! Settings of jobs take effect: credentials, tenants, protobuf, files with targets, and discovery that Trine lacks.
use std::process::Command;

use prost::Message;
use serde_json::json;
use trine_test_kit::mock::{Request, Response, reply};
use trine_test_kit::{Http, Mock, binary, now_ms, until};

use super::{GLOBAL, config_file, ensure, page, query, trine_targets, until_series, until_up, write};
use crate::peers::{TIMEOUT, data, items, last, protocol_cluster, settled_cluster};

const PROTOBUF: &str = "application/vnd.google.protobuf";
/// The user `scraper` with the password `open sesame`.
const CREDENTIALS: &str = "Basic c2NyYXBlcjpvcGVuIHNlc2FtZQ==";
const UNSUPPORTED: &str = "service discovery of kind ec2 is not supported";

fn config(address: &str) -> String {
    let targets = format!("static_configs: [{{targets: ['{address}']}}]");
    format!(
        "{GLOBAL}scrape_configs:
- {{job_name: ec2, ec2_sd_configs: [{{endpoint: '{address}'}}], {targets}}}
- {{job_name: known, metrics_path: /private, basic_auth: {{username: scraper, password_file: password}}, {targets}}}
- {{job_name: stranger, metrics_path: /private, basic_auth: {{username: scraper, password: other}}, {targets}}}
- {{job_name: native, metrics_path: /native, scrape_native_histograms: true, {targets}}}
- {{job_name: team, relabel_configs: [{{target_label: __tenant_id__, replacement: team-a}}], {targets}}}
- {{job_name: listed, file_sd_configs: [{{files: [targets.json]}}]}}
"
    )
}

fn answer(request: &Request, native: &[u8]) -> Response {
    match request.path.as_str() {
        "/private" if request.header("authorization") != CREDENTIALS => reply(401, &[], ""),
        "/native" if request.header("accept").starts_with(PROTOBUF) => {
            let media = format!("{PROTOBUF}; proto=io.prometheus.client.MetricFamily; encoding=delimited");
            reply(200, &[("content-type", &media)], native.to_vec())
        }
        _ => page("queue_length 7\n"),
    }
}

#[tokio::test]
async fn each_job_runs_with_its_own_settings() {
    let native = native_page();
    let site = Mock::start(move |request| answer(request, &native));
    let dir = tempfile::tempdir().unwrap();
    let [file, list, password] = ["prometheus.yml", "targets.json", "password"].map(|name| dir.path().join(name));
    let group = |name: &str| json!({"targets": [site.address], "labels": {"name": name}});
    write(&list, &json!([group("stays"), group("leaves")]).to_string());
    write(&password, "open sesame\n");
    write(&file, &config(&site.address.to_string()));
    let cluster = protocol_cluster(&[&config_file(&file)]).await;
    let node = &last(&cluster).http;

    until_series(node, "queue_length{job='known'} == 7", 1).await;
    until_series(node, "up{job='stranger'} == 0", 1).await;
    native_histogram_is_stored(node).await;
    tenant_has_its_samples(node).await;

    // Without stale markers, queries would see the series for another five minutes.
    until_series(node, "{name='leaves'}", 6).await;
    write(&list, &json!([group("stays")]).to_string());
    until_series(node, "{name='leaves'}", 0).await;
    until_series(node, "{name='stays'}", 6).await;
    assert_eq!(query(node, "queue_length{name='leaves'}[5m]").await.unwrap().len(), 1, "its samples stay");

    assert_eq!(query(node, "{job='ec2'}").await, Ok(Vec::new()));
    for path in ["/api/v1/targets", "/api/v1/notifications"] {
        let answer = node.get(path, &[]).await.text();
        assert!(answer.contains(UNSUPPORTED), "{path}: {answer}");
    }
    let shown = trine_targets(node, &[]);
    assert_eq!(shown.lines().filter(|line| line.contains("ec2") && line.contains(UNSUPPORTED)).count(), 1, "{shown}");
    assert!(shown.contains("  team-a  ") && shown.contains("HTTP status 401"), "{shown}");
    let check = Command::new(binary()).args(["check", "config"]).arg(&file).output().unwrap();
    assert!(!check.status.success() && String::from_utf8_lossy(&check.stderr).contains(UNSUPPORTED), "{check:?}");
}

async fn native_histogram_is_stored(node: &Http) {
    until_series(node, "histogram_count(request_seconds) == 5 and histogram_sum(request_seconds) == 6.5", 1).await;
    let found = query(node, "request_seconds").await.expect("the node answers");
    assert_eq!(found[0]["histogram"][1]["buckets"], json!([[0, "0.5", "1", "2"], [0, "1", "2", "3"]]));
    until("the exemplar, once", TIMEOUT, || async {
        let found = data(node, "/api/v1/query_exemplars", &[("query", "request_seconds")]).await?;
        let exemplars = items(&found[0]["exemplars"]);
        ensure(matches!(exemplars, [e] if e["labels"] == json!({"trace_id": "abc"}) && e["value"] == "1.5"), exemplars)
    })
    .await;
}

async fn tenant_has_its_samples(node: &Http) {
    until("the samples of team-a", TIMEOUT, || async {
        let reply = node.get_with("/api/v1/query", &[("query", "queue_length")], &[("x-scope-orgid", "team-a")]).await;
        let answer = reply.success()?.json();
        let found = items(&answer["data"]["result"]);
        ensure(matches!(found, [series] if series["metric"]["job"] == "team"), found)
    })
    .await;
    assert_eq!(query(node, "{job='team'}").await, Ok(Vec::new()), "the configured tenant has nothing of it");
}

/// A page with one native histogram: two observations up to 1, three up to 2, and an exemplar.
fn native_page() -> Vec<u8> {
    let exemplar = Exemplar {
        labels: vec![Label { name: "trace_id".to_owned(), value: "abc".to_owned() }],
        value: 1.5,
        time: Some(Timestamp { seconds: now_ms() / 1000 }),
    };
    let spans = vec![Span { length: 2 }];
    let histogram = Histogram { count: 5, sum: 6.5, spans, deltas: vec![2, 1], exemplars: vec![exemplar] };
    let metrics = vec![Metric { histogram: Some(histogram) }];
    Family { name: "request_seconds".to_owned(), kind: 4, metrics }.encode_length_delimited_to_vec()
}

/// `io.prometheus.client.MetricFamily`, written down on its own so that the test repeats no mistake of the parser.
#[derive(Message)]
struct Family {
    #[prost(string, tag = "1")]
    name: String,
    /// 4 is a histogram.
    #[prost(int32, tag = "3")]
    kind: i32,
    #[prost(message, repeated, tag = "4")]
    metrics: Vec<Metric>,
}

#[derive(Message)]
struct Metric {
    #[prost(message, optional, tag = "7")]
    histogram: Option<Histogram>,
}

/// A histogram of schema 0 with positive buckets.
#[derive(Message)]
struct Histogram {
    #[prost(uint64, tag = "1")]
    count: u64,
    #[prost(double, tag = "2")]
    sum: f64,
    #[prost(message, repeated, tag = "12")]
    spans: Vec<Span>,
    #[prost(sint64, repeated, packed = "false", tag = "13")]
    deltas: Vec<i64>,
    #[prost(message, repeated, tag = "16")]
    exemplars: Vec<Exemplar>,
}

/// Buckets from index 0 on.
#[derive(Message)]
struct Span {
    #[prost(uint32, tag = "2")]
    length: u32,
}

#[derive(Message)]
struct Exemplar {
    #[prost(message, repeated, tag = "1")]
    labels: Vec<Label>,
    #[prost(double, tag = "2")]
    value: f64,
    #[prost(message, optional, tag = "3")]
    time: Option<Timestamp>,
}

#[derive(Message)]
struct Label {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    value: String,
}

#[derive(Message)]
struct Timestamp {
    #[prost(int64, tag = "1")]
    seconds: i64,
}

#[tokio::test]
async fn a_node_that_has_started_with_a_bad_file_leaves_its_targets_to_the_others() {
    const TARGETS: usize = 24;
    let site = Mock::start(|_| page("orders_total 3\n"));
    let dir = tempfile::tempdir().unwrap();
    let [bad, good] = ["bad.yml", "good.yml"].map(|name| dir.path().join(name));
    let group = |n| json!({"targets": [site.address], "labels": {"__param_n": format!("{n}"), "n": format!("{n}")}});
    let groups: serde_json::Value = (0..TARGETS).map(group).collect();
    write(&bad, "scrape_confgs: []");
    write(&good, &format!("{GLOBAL}scrape_configs: [{{job_name: shop, static_configs: {groups}}}]"));
    let mut cluster = settled_cluster(&[&config_file(&bad)]).await;
    cluster.set(&[&config_file(&good)]);
    cluster.restart(1).await;
    until_up(&cluster.nodes[1].http, TARGETS).await;
}
