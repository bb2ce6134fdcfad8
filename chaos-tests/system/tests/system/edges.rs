//! One node beside agents, proxies and limits as they really are.
mod agent;
mod crowd;
mod idle;
mod idle_files;
mod no_drop;
mod refused_streams;
mod secured;
mod strict;
mod syslog_tls;
mod tls;

use std::io::Write;
use std::net::TcpStream;
use std::time::Duration;

use opentelemetry_proto::tonic::collector::logs::v1::ExportLogsServiceRequest;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::any_value::Value as Any;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue};
use opentelemetry_proto::tonic::logs::v1::{LogRecord, ResourceLogs, ScopeLogs};
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span};
use prost::Message;
use trine_test_kit::{Cluster, Http, now_ns, until};

use crate::harness::start_nginx;

const PATIENCE: Duration = Duration::from_secs(90);
/// Largest batch of an OpenTelemetry collector with its defaults.
const BATCH: u64 = 8192;

fn text(text: String) -> Option<AnyValue> {
    Some(AnyValue { value: Some(Any::StringValue(text)) })
}

fn spans() -> ExportTraceServiceRequest {
    let attribute = |n: u64| KeyValue {
        key: format!("http.request.attribute{n:02}"),
        value: text(format!("some-usual-value-{n}")),
        ..KeyValue::default()
    };
    let span = |n: u64| Span {
        trace_id: vec![7; 16],
        span_id: n.to_be_bytes().to_vec(),
        name: "GET /".to_owned(),
        // Every other one has no time, as simple clients send them.
        start_time_unix_nano: if n.is_multiple_of(2) { now_ns() as u64 } else { 0 },
        attributes: (0..25).map(attribute).collect(),
        ..Span::default()
    };
    let scope_spans = vec![ScopeSpans { spans: (1..=BATCH).map(span).collect(), ..ScopeSpans::default() }];
    ExportTraceServiceRequest { resource_spans: vec![ResourceSpans { scope_spans, ..ResourceSpans::default() }] }
}

fn lines() -> ExportLogsServiceRequest {
    let record = |n: u64| LogRecord {
        time_unix_nano: now_ns() as u64,
        body: text(format!("{n} {}", "x".repeat(3000))),
        ..LogRecord::default()
    };
    let scope_logs = vec![ScopeLogs { log_records: (0..BATCH).map(record).collect(), ..ScopeLogs::default() }];
    ExportLogsServiceRequest { resource_logs: vec![ResourceLogs { scope_logs, ..ResourceLogs::default() }] }
}

/// Facts of a signal that are stored.
async fn stored(http: &Http, signal: &str) -> u64 {
    let ledger = http.json("/admin/v1/ledger", &[]).await;
    let rows = ledger["facts"].as_array().cloned().unwrap_or_default();
    rows.iter().filter(|row| row["signal"] == signal).filter_map(|row| row["applied"].as_u64()).sum()
}

#[tokio::test]
async fn a_small_node_takes_the_batches_of_a_collector() {
    let node = Cluster::one(&["node.memory_bytes=\"256MiB\"", "cluster.shards=16"]).await;
    let protobuf = [("content-type", "application/x-protobuf")];
    for (path, signal, body) in
        [("/v1/traces", "traces", spans().encode_to_vec()), ("/v1/logs", "logs", lines().encode_to_vec())]
    {
        let reply = node.http.post(path, &protobuf, body).await;
        assert_eq!((reply.status, reply.body.as_slice()), (200, &b"\x0a\x00"[..]), "{}", reply.text());
        assert_eq!(stored(&node.http, signal).await, BATCH);
    }
}

#[tokio::test]
async fn queries_pass_proxies_whatever_their_length_and_characters() {
    let node = Cluster::one(&["cluster.shards=100"]).await;
    let (proxied, _nginx) = start_nginx(&format!("location / {{ proxy_pass {}; }}", node.url), node.dir()).await;
    let reply = until("an answer through nginx", PATIENCE, || async {
        proxied.try_get("/api/v1/query", &[("query", "up")]).await?.success()
    })
    .await;
    let own = reply.headers.iter().filter(|(name, _)| name.as_str().starts_with("x-trine"));
    assert!(own.map(|(name, value)| name.as_str().len() + value.len()).sum::<usize>() < 2048);
    // Grafana asks Loki by GET only, and a variable may have thousands of pods.
    let pods: Vec<String> = (0..4000).map(|n| format!("shop-frontend-5d9f7c6b8-{n:05}")).collect();
    let reply = raw_get(&node, &format!("/loki/api/v1/query_range?query={{pod=~\"{}\"}}", pods.join("|"))).await;
    assert!(reply.starts_with("HTTP/1.1 200"), "{}", reply.chars().take(300).collect::<String>());
    let raw = raw_get(&node, "/api/v1/query?query=vector(1){\"|<>}").await;
    assert!(raw.starts_with("HTTP/1.1 400") && raw.contains("parse error"), "{raw}");
    let raw = raw_get(&node, "/loki/api/v1/query_range?query={app=\"a\"}|=\"<b>\"").await;
    assert!(raw.starts_with("HTTP/1.1 200"), "{raw}");
}

/// Asks for a target as it is, like `curl -g`.
async fn raw_get(node: &Cluster, target: &str) -> String {
    let (address, request) = (node.address(), format!("GET {target} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"));
    let answer = tokio::task::spawn_blocking(move || {
        let mut stream = TcpStream::connect(address)?;
        stream.write_all(request.as_bytes())?;
        std::io::read_to_string(stream)
    });
    answer.await.unwrap().unwrap()
}
