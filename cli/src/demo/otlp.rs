//! The shop's spans and log lines as OTLP, with the names of OpenTelemetry's semantic conventions.
use opentelemetry_proto::tonic::collector::logs::v1::ExportLogsServiceRequest;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::common::v1::{AnyValue, InstrumentationScope, KeyValue};
use opentelemetry_proto::tonic::logs::v1::{LogRecord, ResourceLogs, ScopeLogs, SeverityNumber};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::span::{Event, SpanKind};
use opentelemetry_proto::tonic::trace::v1::status::StatusCode;
use opentelemetry_proto::tonic::trace::v1::{self as trace, ResourceSpans, ScopeSpans, Status};

use super::map::{NAMESPACE, PODS, Pod};
use super::visit::{Kind, Level, Line, Span};

pub(super) fn traces(spans: &[Span]) -> ExportTraceServiceRequest {
    let of_pod = |pod: &Pod| {
        let spans: Vec<_> = spans.iter().filter(|span| span.pod == pod).map(span).collect();
        (!spans.is_empty()).then(|| ResourceSpans {
            resource: Some(resource(pod)),
            scope_spans: vec![ScopeSpans { scope: Some(scope()), spans, ..Default::default() }],
            ..Default::default()
        })
    };
    ExportTraceServiceRequest { resource_spans: PODS.iter().filter_map(of_pod).collect() }
}

pub(super) fn logs(lines: &[Line]) -> ExportLogsServiceRequest {
    let of_pod = |pod: &Pod| {
        let log_records: Vec<_> = lines.iter().filter(|line| line.pod == pod).map(record).collect();
        (!log_records.is_empty()).then(|| ResourceLogs {
            resource: Some(resource(pod)),
            scope_logs: vec![ScopeLogs { scope: Some(scope()), log_records, ..Default::default() }],
            ..Default::default()
        })
    };
    ExportLogsServiceRequest { resource_logs: PODS.iter().filter_map(of_pod).collect() }
}

fn attribute(key: &str, value: Value) -> KeyValue {
    KeyValue { key: key.into(), value: Some(AnyValue { value: Some(value) }), ..Default::default() }
}

fn text(key: &str, value: &str) -> KeyValue {
    attribute(key, Value::StringValue(value.into()))
}

fn scope() -> InstrumentationScope {
    InstrumentationScope { name: "shop".into(), ..Default::default() }
}

fn resource(pod: &Pod) -> Resource {
    let attributes =
        vec![text("service.name", pod.service), text("k8s.namespace.name", NAMESPACE), text("k8s.pod.name", pod.name)];
    Resource { attributes, ..Default::default() }
}

fn span(span: &Span) -> trace::Span {
    let http = |method, place| {
        let status = attribute("http.response.status_code", Value::IntValue(span.status.into()));
        vec![text("http.request.method", method), place, status]
    };
    let (kind, attributes) = match span.kind {
        Kind::Server { endpoint } => (SpanKind::Server, http(endpoint.method, text("http.route", endpoint.route))),
        Kind::Client { endpoint } => {
            (SpanKind::Client, http(endpoint.method, text("server.address", endpoint.service)))
        }
        Kind::Database { system, statement, .. } => {
            (SpanKind::Client, vec![text("db.system.name", system), text("db.query.text", statement)])
        }
    };
    let exception = span.error.as_ref().filter(|_| kind == SpanKind::Server).map(|message| Event {
        time_unix_nano: span.end_ns.unsigned_abs(),
        name: "exception".into(),
        attributes: vec![text("exception.message", message)],
        ..Default::default()
    });
    trace::Span {
        trace_id: span.trace_id.to_be_bytes().to_vec(),
        span_id: span.id.to_be_bytes().to_vec(),
        parent_span_id: span.parent.map_or_else(Vec::new, |id| id.to_be_bytes().to_vec()),
        name: span.name(),
        kind: kind.into(),
        start_time_unix_nano: span.start_ns.unsigned_abs(),
        end_time_unix_nano: span.end_ns.unsigned_abs(),
        attributes,
        events: exception.into_iter().collect(),
        status: span.error.clone().map(|message| Status { code: StatusCode::Error.into(), message }),
        ..Default::default()
    }
}

fn record(line: &Line) -> LogRecord {
    let (number, severity) = match line.level {
        Level::Info => (SeverityNumber::Info, "INFO"),
        Level::Warn => (SeverityNumber::Warn, "WARN"),
        Level::Error => (SeverityNumber::Error, "ERROR"),
    };
    LogRecord {
        time_unix_nano: line.time_ns.unsigned_abs(),
        severity_number: number.into(),
        severity_text: severity.into(),
        body: Some(AnyValue { value: Some(Value::StringValue(line.text.clone())) }),
        trace_id: line.span.map_or_else(Vec::new, |(trace_id, _)| trace_id.to_be_bytes().to_vec()),
        span_id: line.span.map_or_else(Vec::new, |(_, id)| id.to_be_bytes().to_vec()),
        ..Default::default()
    }
}
