//! A body of some MB for each route that writes.
use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue, any_value};
use opentelemetry_proto::tonic::metrics::v1::{
    Gauge, Metric, NumberDataPoint, ResourceMetrics, ScopeMetrics, metric, number_data_point,
};
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span};
use prost::Message;
use serde_json::json;
use trine_protocol::snappy;
use trine_store::codec::put_bytes;
use trine_test_kit::now_ms;

use super::JSON;
use crate::operations::deadlines::data::{self, PROTOBUF};

/// Lines or spans of a body, and the length of their texts.
const ROWS: u32 = 6000;
const TEXT_BYTES: usize = 800;

/// Returns the content type and the body.
pub(super) fn large(path: &str) -> (&'static str, Vec<u8>) {
    let ends = |ends: &[&str]| ends.iter().any(|end| path.ends_with(end));
    let (time_ms, text) = (now_ms() - 5000, "a".repeat(TEXT_BYTES));
    let times_ms = Vec::from_iter(time_ms..time_ms + 1000);
    // Each span is a new trace.
    let ids = Vec::from_iter((0..ROWS).map(|n| time_ms.unsigned_abs() * u64::from(ROWS) + u64::from(n)));
    let protobuf = match path {
        "/api/v1/write" | "/api/v1/push" => data::samples(250, &times_ms, &[("a", text.as_str())]),
        "/loki/api/v1/push" => {
            let line = |n: u32| json!([(time_ms * 1_000_000 + i64::from(n)).to_string(), text]);
            let body = json!({"streams": [{"stream": {"app": "a"}, "values": Vec::from_iter((0..ROWS).map(line))}]});
            return (JSON.1, body.to_string().into());
        }
        "/api/prom/push" => snappy::block(&data::lines(150, &times_ms)),
        "/logproto.Pusher/Push" => data::lines(150, &times_ms),
        "/api/v2/spans" => {
            let span = |id: &u64| json!({"traceId": format!("{id:016x}"), "id": format!("{id:016x}"), "name": text});
            return (JSON.1, serde_json::to_vec(&Vec::from_iter(ids.iter().map(span))).unwrap());
        }
        "/api/traces" => return ("application/x-thrift", thrift_batch(&ids, &text)),
        _ if ends(&["/PostSpans"]) => jaeger_batch(&ids, &text),
        _ if ends(&["/v1/traces", "TraceService/Export"]) => spans(&ids, &text, time_ms),
        _ if ends(&["/v1/logs", "LogsService/Export"]) => data::records(ROWS as usize, &format!("{time_ms} {text}")),
        _ if ends(&["/v1/metrics", "MetricsService/Export"]) => points(time_ms),
        _ => panic!("add a large body for {path}"),
    };
    (PROTOBUF.1, protobuf)
}

fn spans(ids: &[u64], name: &str, time_ms: i64) -> Vec<u8> {
    let span = |id: &u64| Span {
        trace_id: id.to_be_bytes().repeat(2),
        span_id: id.to_be_bytes().to_vec(),
        name: name.to_owned(),
        start_time_unix_nano: time_ms.unsigned_abs() * 1_000_000,
        end_time_unix_nano: time_ms.unsigned_abs() * 1_000_000 + 1,
        ..Span::default()
    };
    let scope_spans = vec![ScopeSpans { spans: ids.iter().map(span).collect(), ..ScopeSpans::default() }];
    let resource_spans = vec![ResourceSpans { scope_spans, ..ResourceSpans::default() }];
    ExportTraceServiceRequest { resource_spans }.encode_to_vec()
}

/// Small points, which take over ten times their bytes once decoded.
fn points(time_ms: i64) -> Vec<u8> {
    let point = |n: u64| {
        let value = Some(AnyValue { value: Some(any_value::Value::StringValue((n % 100).to_string())) });
        NumberDataPoint {
            attributes: vec![KeyValue { key: "n".to_owned(), value, ..KeyValue::default() }],
            time_unix_nano: (time_ms.unsigned_abs() + n / 100) * 1_000_000,
            value: Some(number_data_point::Value::AsInt(1)),
            ..NumberDataPoint::default()
        }
    };
    let data = Some(metric::Data::Gauge(Gauge { data_points: (0..60_000).map(point).collect() }));
    let metrics = vec![Metric { name: "points".into(), data, ..Metric::default() }];
    let scope_metrics = vec![ScopeMetrics { metrics, ..ScopeMetrics::default() }];
    let resource_metrics = vec![ResourceMetrics { scope_metrics, ..ResourceMetrics::default() }];
    ExportMetricsServiceRequest { resource_metrics }.encode_to_vec()
}

/// Jaeger's batch in protobuf. Each span has its ids and a name.
fn jaeger_batch(ids: &[u64], name: &str) -> Vec<u8> {
    let field = |number: u8, bytes: &[u8]| {
        let mut out = vec![(number << 3) | 2];
        put_bytes(&mut out, bytes);
        out
    };
    let span = |id: &u64| {
        let id = id.to_be_bytes();
        field(1, &[field(1, &id.repeat(2)), field(2, &id), field(3, name.as_bytes())].concat())
    };
    field(1, &Vec::from_iter(ids.iter().map(span)).concat())
}

/// The same in binary Thrift, for the service `a`.
fn thrift_batch(ids: &[u64], name: &str) -> Vec<u8> {
    let mut out = vec![12, 0, 1, 11, 0, 1, 0, 0, 0, 1, b'a', 0, 15, 0, 2, 12];
    out.extend((ids.len() as u32).to_be_bytes());
    for id in ids {
        for field in 1..=3 {
            out.extend_from_slice(&[10, 0, field]);
            out.extend(id.to_be_bytes());
        }
        out.extend_from_slice(&[11, 0, 5]);
        out.extend((name.len() as u32).to_be_bytes());
        out.extend_from_slice(name.as_bytes());
        out.push(0);
    }
    out.push(0);
    out
}
