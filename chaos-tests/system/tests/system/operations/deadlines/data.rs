//! Bodies of writes. Each has a fact at each of its times for each of its series, streams or traces.
use opentelemetry_proto::tonic::collector::logs::v1::ExportLogsServiceRequest;
use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::{AnyValue, any_value};
use opentelemetry_proto::tonic::logs::v1::{LogRecord, ResourceLogs, ScopeLogs};
use opentelemetry_proto::tonic::metrics::v1::{
    Gauge, Metric, NumberDataPoint, ResourceMetrics, ScopeMetrics, metric, number_data_point,
};
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span};
use prost::Message;
use serde_json::Value;
use trine_protocol::loki_push::{EntryAdapter, PushRequest, StreamAdapter, Timestamp};
use trine_protocol::remote_write::{Label, Sample, TimeSeries, WriteRequest};
use trine_protocol::snappy;
use trine_test_kit::{Cluster, Http, until};

use super::TIMEOUT;

pub(crate) const PROTOBUF: (&str, &str) = ("content-type", "application/x-protobuf");

/// Remote write for the metric `m`, with more labels.
pub(crate) fn samples(count: u8, times_ms: &[i64], more: &[(&str, &str)]) -> Vec<u8> {
    let label = |&(name, value): &(&str, &str)| Label { name: name.into(), value: value.into() };
    let series = |n: u8| TimeSeries {
        labels: [("__name__", "m")].iter().chain(more).chain(&[("n", &*n.to_string())]).map(label).collect(),
        samples: times_ms.iter().map(|ms| Sample { value: 1.0, timestamp: *ms }).collect(),
        ..TimeSeries::default()
    };
    snappy::body(&WriteRequest::of((0..count).map(series).collect()))
}

/// Loki's push for `{app="a"}`, not compressed.
pub(crate) fn lines(count: u8, times_ms: &[i64]) -> Vec<u8> {
    let entry = |ms: &i64| EntryAdapter {
        timestamp: Some(Timestamp::of_ns(ms * 1_000_000)),
        line: b"same".to_vec(),
        structured_metadata: Vec::new(),
    };
    let stream =
        |n| StreamAdapter { labels: format!(r#"{{app="a",n="{n}"}}"#), entries: times_ms.iter().map(entry).collect() };
    PushRequest { streams: (0..count).map(stream).collect() }.encode_to_vec()
}

pub(super) fn spans(count: u8, times_ms: &[i64]) -> Vec<u8> {
    let span = |n: u8, ms: i64| Span {
        trace_id: vec![n + 1; 16],
        span_id: ms.to_be_bytes().to_vec(),
        name: "work".into(),
        start_time_unix_nano: ms as u64 * 1_000_000,
        end_time_unix_nano: ms as u64 * 1_000_000 + 1,
        ..Span::default()
    };
    let spans = (0..count).flat_map(|n| times_ms.iter().map(move |ms| span(n, *ms))).collect();
    let scope_spans = vec![ScopeSpans { spans, ..ScopeSpans::default() }];
    ExportTraceServiceRequest { resource_spans: vec![ResourceSpans { scope_spans, ..ResourceSpans::default() }] }
        .encode_to_vec()
}

/// Equal OTLP log records without a time.
pub(crate) fn records(count: usize, text: &str) -> Vec<u8> {
    let body = Some(AnyValue { value: Some(any_value::Value::StringValue(text.into())) });
    let log_records = vec![LogRecord { body, ..LogRecord::default() }; count];
    let scope_logs = vec![ScopeLogs { log_records, ..ScopeLogs::default() }];
    ExportLogsServiceRequest { resource_logs: vec![ResourceLogs { scope_logs, ..ResourceLogs::default() }] }
        .encode_to_vec()
}

/// One OTLP data point.
pub(super) fn point(time_ms: i64) -> Vec<u8> {
    let value = Some(number_data_point::Value::AsInt(1));
    let point = NumberDataPoint { time_unix_nano: time_ms as u64 * 1_000_000, value, ..NumberDataPoint::default() };
    let data = Some(metric::Data::Gauge(Gauge { data_points: vec![point] }));
    let metrics = vec![Metric { name: "m".into(), data, ..Metric::default() }];
    let scope_metrics = vec![ScopeMetrics { metrics, ..ScopeMetrics::default() }];
    let resource_metrics = vec![ResourceMetrics { scope_metrics, ..ResourceMetrics::default() }];
    ExportMetricsServiceRequest { resource_metrics }.encode_to_vec()
}

/// Changes settings as soon as the cluster has them.
pub(super) async fn set(cluster: &Cluster, request: Value) {
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    until("changed settings", TIMEOUT, || async {
        let reply = client.patch(format!("{}/admin/v1/settings", cluster.url)).json(&request).send().await.unwrap();
        if reply.status().is_success() { Ok(()) } else { Err(reply.text().await.unwrap()) }
    })
    .await;
}

/// Counts the lines of a selector in the last day.
pub(super) async fn count_lines(http: &Http, selector: &str) -> usize {
    count(http, "/loki/api/v1/query", &format!("sum(count_over_time({selector} [1d]))")).await
}

/// The value of an instant query; 0 without one.
pub(super) async fn count(http: &Http, path: &str, query: &str) -> usize {
    let answer = http.json(path, &[("query", query)]).await;
    answer["data"]["result"][0]["value"][1].as_str().map_or(0, |count| count.parse().unwrap())
}
