//! A trace that exceeds the memory of a query fails no search, opens as a marked part, and can be exported and deleted.
use std::process::Command;

use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue, any_value};
use opentelemetry_proto::tonic::trace::v1::span::Event;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span, Status, TracesData};
use prost::Message;
use serde_json::{Value, json};
use tonic_prost::ProstCodec;
use trine_test_kit::{Cluster, binary, now_ms};

use crate::peers::deleted_traces::until_deletions;

/// The node has an eighth of 1 GiB, so these stand for 32,000 and 128,000 spans.
const WHOLE: u64 = 4000;
const LARGE: u64 = 16_000;

async fn push(node: &Cluster, trace: u128, count: u64) {
    let start_ns = (now_ms() as u64 - 120_000) * 1_000_000;
    let span = |n: u64| Span {
        trace_id: trace.to_be_bytes().to_vec(),
        span_id: n.to_be_bytes().to_vec(),
        parent_span_id: if n == 1 { Vec::new() } else { 1_u64.to_be_bytes().to_vec() },
        name: format!("job{trace}"),
        start_time_unix_nano: start_ns + n,
        end_time_unix_nano: start_ns + n + 1000,
        ..Span::default()
    };
    let spans: Vec<Span> = (1..=count).map(span).collect();
    send(node, &spans, 1000).await;
}

async fn send(node: &Cluster, spans: &[Span], at_once: usize) {
    for spans in spans.chunks(at_once) {
        let scope_spans = vec![ScopeSpans { spans: spans.to_vec(), ..Default::default() }];
        let body = TracesData { resource_spans: vec![ResourceSpans { scope_spans, ..Default::default() }] };
        let headers = [("content-type", "application/x-protobuf")];
        node.http.post("/v1/traces", &headers, body.encode_to_vec()).await.success().unwrap();
    }
}

#[tokio::test]
async fn a_large_trace_is_searched_opened_in_part_and_deleted() {
    let node = Cluster::one(&["cluster.shards=1", "node.memory_bytes=134217728"]).await;
    push(&node, 6, WHOLE).await;
    push(&node, 7, LARGE).await;
    node.flush().await;
    let http = &node.http;
    let [start, end] = [-3600, 0].map(|s| (now_ms() / 1000 + s).to_string());
    for (query, matched) in
        [("{}", LARGE), ("{} >> {}", LARGE - 1), ("{} | count() > 9", LARGE), ("{} | by(span:id)", 1)]
    {
        let answer = http.json("/api/search", &[("q", query), ("start", &start), ("end", &end), ("limit", "1")]).await;
        assert_eq!(answer["traces"][0]["spanSet"]["matched"], matched, "{query}");
    }
    let query = [("q", "{} | rate() by (span:id)"), ("start", start.as_str()), ("end", end.as_str())];
    assert_eq!(http.json("/api/metrics/query_range", &query).await["status"], "PARTIAL");

    for route in ["/api/traces", "/api/v2/traces"] {
        for accept in ["application/json", "application/protobuf"] {
            for (trace, is_part) in [(6, false), (7, true)] {
                let reply =
                    http.get_with(&format!("{route}/{trace}"), &[], &[("accept", accept)]).await.success().unwrap();
                let text = String::from_utf8_lossy(&reply.body);
                let spans = text.matches(&format!("job{trace}")).count() as u64;
                let marks = [text.contains("of its 16000 spans"), reply.headers.contains_key("x-trine-warning")];
                let state = format!("{route}/{trace} as {accept}: {spans} spans, marks {marks:?}");
                assert!(marks == [is_part; 2] && if is_part { spans > 100 } else { spans == WHOLE }, "{state}");
            }
        }
        let strict = http.get_with(&format!("{route}/7"), &[], &[("x-trine-strict", "true")]).await;
        assert_eq!(strict.status, 400, "{route}");
    }

    assert_summary(&node).await;
    assert_streams(&node).await;
    assert_export(&node);

    until_deletions(http).await;
    for body in [
        json!({"signal": "traces", "trace_ids": ["7"], "dry_run": true}),
        json!({"signal": "traces", "query": "{ name = `job7` }"}),
    ] {
        let headers = [("content-type", "application/json")];
        let receipt =
            http.post("/trine/v1/deletions", &headers, body.to_string().into()).await.success().unwrap().json();
        assert_eq!(receipt["amount"]["spans"], LARGE, "{body}: {receipt}");
    }
    assert_eq!(http.get("/api/traces/7", &[]).await.status, 404);
}

/// The chain stands for 20,000 spans at a budget of 1 GiB.
#[tokio::test]
async fn a_chain_of_spans_with_a_kilobyte_each_opens_whole() {
    let node = Cluster::one(&["cluster.shards=1", "node.memory_bytes=134217728"]).await;
    let start_ns = (now_ms() as u64 - 120_000) * 1_000_000;
    let pair = |key: u64, n: u64| KeyValue {
        key: format!("app.field.{key:02}"),
        value: Some(AnyValue { value: Some(any_value::Value::StringValue(format!("{n:024}"))) }),
        ..KeyValue::default()
    };
    let event = |n: u64| Event {
        time_unix_nano: start_ns + n,
        name: "retry".to_owned(),
        attributes: vec![pair(0, n)],
        ..Event::default()
    };
    let span = |n: u64| Span {
        trace_id: 5_u128.to_be_bytes().to_vec(),
        span_id: n.to_be_bytes().to_vec(),
        parent_span_id: if n == 1 { Vec::new() } else { (n - 1).to_be_bytes().to_vec() },
        name: "step".to_owned(),
        start_time_unix_nano: start_ns + n,
        end_time_unix_nano: start_ns + n + 1000,
        attributes: (0..20).map(|key| pair(key, n)).collect(),
        events: vec![event(n), event(n + 1)],
        status: Some(Status::default()),
        ..Span::default()
    };
    let sent: Vec<Span> = (1..=2500).map(span).collect();
    send(&node, &sent[..2000], 250).await;
    node.flush().await;
    send(&node, &sent[2000..], 250).await;

    let reply =
        node.http.get_with("/api/traces/5", &[], &[("accept", "application/protobuf")]).await.success().unwrap();
    let trace = TracesData::decode(&reply.body[..]).unwrap();
    let found = &trace.resource_spans[0].scope_spans[0].spans;
    assert_eq!(found.len(), sent.len(), "{:?}", reply.headers);
    assert_eq!(found.iter().zip(&sent).find(|(found, sent)| found != sent), None);
    let answer = node.http.json("/api/v2/traces/5", &[]).await;
    let count = answer["trace"]["resourceSpans"][0]["scopeSpans"][0]["spans"].as_array().map(Vec::len);
    assert_eq!(count, Some(sent.len()), "{}", answer["message"]);
}

async fn assert_summary(node: &Cluster) {
    let params = json!({"name": "get-trace", "arguments": {"trace_id": "7"}});
    let call = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params});
    let reply = node.http.post("/mcp", &[("content-type", "application/json")], call.to_string().into()).await.json();
    let text = reply["result"]["content"][0]["text"].as_str().unwrap();
    let summary: Value = serde_json::from_str(text).unwrap();
    assert!(summary["spans_total"] == LARGE && text.contains("of its 16000 spans"), "{text}");
    assert!(summary["spans_failed"].is_null() && summary["spans"][0]["children"].is_null(), "{text}");
}

/// `tempopb.SearchRequest`.
#[derive(Message)]
struct Search {
    #[prost(int64, tag = "5")]
    start_s: i64,
    #[prost(int64, tag = "6")]
    end_s: i64,
    #[prost(string, tag = "8")]
    query: String,
}

/// `tempopb.QueryRangeRequest`.
#[derive(Message)]
struct Metrics {
    #[prost(string, tag = "1")]
    query: String,
    #[prost(int64, tag = "2")]
    start_ns: i64,
    #[prost(int64, tag = "3")]
    end_ns: i64,
}

/// The marks in the answers to both.
#[derive(Message)]
struct Marks {
    #[prost(string, tag = "4")]
    message: String,
    #[prost(string, repeated, tag = "1000")]
    warnings: Vec<String>,
}

async fn last_message(node: &Cluster, method: &str, request: impl Message + 'static) -> Marks {
    let channel = tonic::transport::Endpoint::from_shared(node.http.base().to_owned()).unwrap().connect().await;
    let mut grpc = tonic::client::Grpc::new(channel.unwrap());
    grpc.ready().await.unwrap();
    let path = format!("/tempopb.StreamingQuerier/{method}").parse().unwrap();
    let mut answer = grpc.server_streaming(tonic::Request::new(request), path, ProstCodec::default()).await.unwrap();
    let mut last = Marks::default();
    while let Some(message) = answer.get_mut().message().await.unwrap() {
        last = message;
    }
    last
}

async fn assert_streams(node: &Cluster) {
    let [start_s, end_s] = [-3600, 0].map(|s| now_ms() / 1000 + s);
    let query = "{ name = `job7` } | by(span:id)".to_owned();
    let last = last_message(node, "Search", Search { start_s, end_s, query }).await;
    assert!(last.warnings.concat().contains("7 (16000 spans)"), "{last:?}");
    let [start_ns, end_ns] = [start_s, end_s].map(|s| s * 1_000_000_000);
    let query = "{} | rate() by (span:id)".to_owned();
    let last = last_message(node, "MetricsQueryRange", Metrics { query, start_ns, end_ns }).await;
    assert!(last.message.contains("arbitrary groups"), "{last:?}");
}

fn assert_export(node: &Cluster) {
    let words = ["export", "--signal", "traces", "--start", "-1h", "--url", node.http.base()];
    let output = Command::new(binary()).args(words).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stderr), "exported 2 traces with 20000 spans\n");
    let groups = TracesData::decode(&output.stdout[..]).unwrap().resource_spans;
    let spans = groups.into_iter().flat_map(|group| group.scope_spans).flat_map(|scope| scope.spans);
    let ids = std::collections::BTreeSet::from_iter(spans.map(|span| (span.trace_id, span.span_id)));
    assert_eq!(ids.len() as u64, WHOLE + LARGE);
}
