//! Summaries of series, lines and traces, and the answers to wrong calls.
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span, Status, TracesData};
use prost::Message;
use serde_json::{Value, json};
use trine_test_kit::{Cluster, now_ns};

use super::{JSON, call, post, send, start};
use crate::peers::{items, text};

/// Id, parent, start and end in ms, and whether the span has failed. Its name is its id.
pub(super) type Row = (u64, u64, u64, u64, bool);

/// Stores a trace, and returns the answer of `get-trace`.
pub(super) async fn trace_of(cluster: &Cluster, rows: &[Row]) -> Value {
    let start_ns = now_ns() as u64 - 600_000_000_000;
    let span = |&(id, parent, start_ms, end_ms, has_failed): &Row| Span {
        trace_id: vec![0x11; 16],
        span_id: id.to_be_bytes().into(),
        parent_span_id: parent.to_be_bytes().into(),
        name: id.to_string(),
        start_time_unix_nano: start_ns + start_ms * 1_000_000,
        end_time_unix_nano: start_ns + end_ms * 1_000_000,
        status: has_failed.then(|| Status { code: 2, message: "refused".into() }),
        ..Span::default()
    };
    for batch in rows.chunks(10_000) {
        let scope_spans = vec![ScopeSpans { spans: batch.iter().map(span).collect(), ..ScopeSpans::default() }];
        let body = TracesData { resource_spans: vec![ResourceSpans { scope_spans, ..ResourceSpans::default() }] };
        let headers = [("content-type", "application/x-protobuf")];
        cluster.http.post("/v1/traces", &headers, body.encode_to_vec()).await.success().unwrap();
    }
    call(cluster, "get-trace", json!({"trace_id": "11".repeat(16)})).await
}

#[tokio::test]
async fn series_lines_and_traces_are_summarised() {
    let cluster = start().await;
    let range = call(&cluster, "promql", json!({"query": "time()", "start": 1, "end": 90, "step": "1s"})).await;
    let points: Vec<u32> = (2..90).step_by(3).collect();
    assert_eq!(
        range["series"],
        json!([{"labels": {}, "min": 1, "max": 90, "mean": 45.5, "last": 90, "points": points}])
    );
    assert!(range["points_start"] == "1970-01-01T00:00:01Z" && range["points_step_s"] == 3, "{range}");
    assert_eq!(call(&cluster, "promql", json!({"query": "1/0", "start": null, "end": ""})).await["value"], "+Inf");

    let line = |age_s: i64, line: &str| json!([(now_ns() - age_s * 1_000_000_000).to_string(), line]);
    let escaped: Vec<Value> = (1..40).map(|age_s| line(age_s, &"\"\\\u{1}é".repeat(2000))).collect();
    let streams = json!({"streams": [
        {"stream": {"pod": "a"}, "values": [line(9, "took 9 ms"), line(8, "took 8 ms"), line(1, "stopped")]},
        {"stream": {"pod": "b"}, "values": [line(7, "took 7 ms")]},
        {"stream": {"app": "escaped"}, "values": escaped},
    ]});
    post(&cluster.http, "/loki/api/v1/push", &[], &streams).await.success().unwrap();
    let folded = call(&cluster, "logql", json!({"query": "{pod=~`.+`}"})).await;
    let [single, group] = items(&folded["entries"]) else { panic!("{folded}") };
    let found = json!([single["line"], group["count"], group["streams"], group["newest"]["line"], folded["left_out"]]);
    assert_eq!(found, json!(["stopped", 3, 2, "took 7 ms", null]));
    let long = call(&cluster, "logql", json!({"query": "{app=`escaped`}", "fold": false})).await;
    assert!(text(&long["entries"][0]["line"]).ends_with("… (8000 bytes more)"), "{long}");
    assert!(text(&long["left_out"][0]).starts_with(&format!("{} of 39 entries", 39 - items(&long["entries"]).len())));

    // Two children overlap, the parent of 5 is missing, and 6 and 7 are each other's parents.
    let tree = [(1, 0, 0, 100, false), (2, 1, 10, 50, false), (3, 1, 20, 60, false), (4, 2, 30, 40, true)];
    let broken = [(5, 9, 1, 2, false), (6, 7, 3, 4, false), (7, 6, 5, 6, false)];
    let trace = trace_of(&cluster, &[&tree[..], &broken].concat()).await;
    let column = |name: &str| items(&trace["spans"]).iter().map(|span| span[name].clone()).collect::<Value>();
    assert_eq!(column("name"), json!(["1", "2", "4", "3", "5", "6", "7"]), "{trace}");
    assert_eq!(column("depth"), json!([0, 1, 2, 1, 0, 0, 1]));
    assert!(column("self_ms")[0] == 50 && column("error")[2] == "refused" && trace["left_out"].is_null(), "{trace}");
}

#[tokio::test]
async fn the_examples_run_and_wrong_calls_get_advice() {
    let cluster = start().await;
    for name in ["basic", "aggregates", "structural", "metrics"] {
        let tool = if name == "metrics" { "traceql-metrics-range" } else { "traceql-search" };
        for query in call(&cluster, "docs-traceql", json!({"name": name})).await["examples"].as_array().unwrap() {
            assert_eq!(call(&cluster, tool, json!({"query": query})).await["error"], Value::Null, "{query}");
        }
    }
    for (tool, arguments, advice) in [
        ("promql", json!({}), "missing parameter \"query\""),
        ("promql", json!({"expr": "up"}), "takes only query, start"),
        ("promql", json!({"query": ["up"]}), "send a string"),
        ("promql", json!({"query": "sum("}), "parse error"),
        ("promql", json!({"query": "up", "start": "yesterday"}), "such as -15m"),
        ("promql", json!({"query": "up", "start": 1_700_000_000_000_i64}), "Unix seconds"),
        ("promql", json!({"query": "up", "start": "-1m", "end": "-2m"}), "before the end"),
        ("promql", json!({"query": "up", "step": 0}), "such as 30s"),
        ("logql", json!({"query": "{a=`b`}", "limit": -1}), "positive whole number"),
        ("list-names", json!({"kind": "pods"}), "one of metrics, labels"),
        ("list-names", json!({"kind": "values"}), "missing parameter \"label\""),
        ("get-trace", json!({"trace_id": "abc"}), "no trace has this id"),
        ("explain", json!({}), "service"),
        ("alerts", json!({"\"".repeat(20_000): 1}), "bytes more"),
    ] {
        let answer = call(&cluster, tool, arguments).await;
        assert!(text(&answer["error"]).contains(advice), "{advice}: {answer}");
    }
    let http = &cluster.http;
    assert_eq!(send(http, &[], "other", &json!({})).await.json()["error"]["code"], -32602);
    assert_eq!(send(http, &[], "promql", &json!({"query": " ".repeat(65 << 10)})).await.status, 413);
    let broken = http.post("/mcp", &[JSON], "{".into()).await;
    assert!(broken.status == 400 && broken.text().contains("-32700"), "{}", broken.text());
    let saved = "\u{feff}{\"jsonrpc\": \"2.0\",\r\n\"id\": 1, \"method\": \"ping\"}\r\n";
    assert_eq!(http.post("/mcp", &[JSON], saved.into()).await.json()["result"], json!({}));
}
