//! Three real nodes: samples, log lines and spans that one node has acknowledged survive its death.
use std::time::Duration;

use serde_json::{Value, json};
use trine_protocol::remote_write::{TimeSeries, WriteRequest};
use trine_protocol::snappy;
use trine_test_kit::{Cluster, Http, now_ms, until};

/// Number of series, of streams and of traces. They reach every shard.
const COUNT: i64 = 32;
const JSON: [(&str, &str); 1] = [("content-type", "application/json")];
/// Time for the two other nodes to elect leaders.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(60);

#[tokio::test]
async fn all_three_signals_are_read_from_another_node_after_a_kill() {
    let mut cluster = Cluster::builder(3).binary(env!("CARGO_BIN_EXE_trine")).start().await;
    // The first node then leads a shard, so its death forces an election.
    cluster.settle().await;
    let time_s = now_ms() / 1000 - 10;
    write(&cluster.http, time_s).await;

    cluster.kill(0);

    let other = &cluster.nodes[1].http;
    let (start, end) = ((time_s - 1).to_string(), (time_s + 1).to_string());
    let samples = read(other, "/api/v1/query", &[("query", "height[1m]"), ("time", &end)]).await;
    let series =
        |n| json!({"metric": {"__name__": "height", "n": format!("{n:02}")}, "values": [[time_s, format!("{n}")]]});
    assert_eq!(sorted(&samples, "metric"), (0..COUNT).map(series).collect::<Vec<_>>());

    let query = [("query", r#"{n=~".+"}"#), ("start", &start), ("end", &end)];
    let lines = read(other, "/loki/api/v1/query_range", &query).await;
    let found: Vec<_> = sorted(&lines, "stream").iter().map(|s| json!([s["stream"]["n"], s["values"]])).collect();
    assert_eq!(found, (0..COUNT).map(|n| json!([format!("{n:02}"), entries(n, time_s)])).collect::<Vec<_>>());

    for n in 0..COUNT {
        let trace = read(other, &format!("/api/traces/{}", trace_id(n)), &[]).await;
        let spans = items(&trace["batches"]).iter().flat_map(|batch| items(&batch["scopeSpans"]));
        let spans = spans.flat_map(|scope| items(&scope["spans"]));
        let found: Vec<_> = spans.map(|span| json!([span["name"], span["startTimeUnixNano"]])).collect();
        assert_eq!(found, [json!([format!("span {n}"), time_ns(time_s)])], "{trace}");
    }
}

async fn write(node: &Http, time_s: i64) {
    let series = |n| TimeSeries::of(&[("__name__", "height"), ("n", &format!("{n:02}"))], n as f64, time_s * 1000);
    let samples = snappy::body(&WriteRequest::of((0..COUNT).map(series).collect()));

    let stream = |n| json!({"stream": {"n": format!("{n:02}")}, "values": entries(n, time_s)});
    let lines = json!({"streams": (0..COUNT).map(stream).collect::<Value>()});

    let span = |n| {
        json!({
            "traceId": trace_id(n), "spanId": "00000000000000a1", "name": format!("span {n}"),
            "startTimeUnixNano": time_ns(time_s), "endTimeUnixNano": time_ns(time_s + 1),
        })
    };
    let spans = json!({"resourceSpans": [{"scopeSpans": [{"spans": (0..COUNT).map(span).collect::<Value>()}]}]});

    let protobuf = [("content-type", "application/x-protobuf"), ("content-encoding", "snappy")];
    node.post("/api/v1/write", &protobuf, samples).await.success().expect("the samples are taken");
    node.post("/loki/api/v1/push", &JSON, lines.to_string().into()).await.success().expect("the lines are taken");
    node.post("/v1/traces", &JSON, spans.to_string().into()).await.success().expect("the spans are taken");
}

/// Returns the first answer of a strict query. The node may refuse while a shard has no leader, but must not leave data out.
async fn read(node: &Http, path: &str, query: &[(&str, &str)]) -> Value {
    let answer = until(path, FAILOVER_TIMEOUT, || async {
        let reply = node.get_with(path, query, &[("x-trine-strict", "true"), ("accept", "application/json")]).await;
        if reply.status >= 500 { reply.success() } else { Ok(reply) }
    });
    answer.await.json()
}

/// Returns the results of a query in the order of their label `n`.
fn sorted(answer: &Value, labels_key: &str) -> Vec<Value> {
    let mut results = items(&answer["data"]["result"]).to_vec();
    results.sort_by_key(|result| result[labels_key]["n"].to_string());
    results
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn entries(n: i64, time_s: i64) -> Value {
    json!([[time_ns(time_s), format!("line {n}")]])
}

fn trace_id(n: i64) -> String {
    format!("{:032x}", 0xabc0 + n)
}

fn time_ns(time_s: i64) -> String {
    format!("{time_s}000000000")
}
