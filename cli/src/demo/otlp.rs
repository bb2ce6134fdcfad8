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

use super::map::{FLEET, NAMESPACE, PODS, Pod};
use super::visit::{Kind, Level, Line, Span};

pub(super) fn traces(spans: &[Span]) -> ExportTraceServiceRequest {
    let of_pod = |pod: &Pod| {
        let spans: Vec<_> = spans.iter().filter(|span| std::ptr::eq(span.pod, pod)).map(span).collect();
        (!spans.is_empty()).then(|| ResourceSpans {
            resource: Some(resource(pod)),
            scope_spans: vec![ScopeSpans { scope: Some(scope()), spans, ..Default::default() }],
            ..Default::default()
        })
    };
    ExportTraceServiceRequest { resource_spans: PODS.iter().chain(&FLEET).filter_map(of_pod).collect() }
}

pub(super) fn logs(lines: &[Line]) -> ExportLogsServiceRequest {
    let of_pod = |pod: &Pod| {
        let log_records: Vec<_> = lines.iter().filter(|line| std::ptr::eq(line.pod, pod)).map(record).collect();
        (!log_records.is_empty()).then(|| ResourceLogs {
            resource: Some(resource(pod)),
            scope_logs: vec![ScopeLogs { scope: Some(scope()), log_records, ..Default::default() }],
            ..Default::default()
        })
    };
    ExportLogsServiceRequest { resource_logs: PODS.iter().chain(&FLEET).filter_map(of_pod).collect() }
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
    let mut attributes =
        vec![text("service.name", pod.service), text("k8s.namespace.name", NAMESPACE), text("k8s.pod.name", pod.name)];
    if let Some(place) = &pod.place {
        attributes.extend([
            text("k8s.node.name", place.node),
            text("k8s.pod.ip", place.address),
            text("service.version", place.version),
        ]);
    }
    Resource { attributes, ..Default::default() }
}

fn span(span: &Span) -> trace::Span {
    let http = |method, place| {
        let status = attribute("http.response.status_code", Value::IntValue(span.status.into()));
        vec![text("http.request.method", method), place, status]
    };
    let (kind, mut attributes) = match span.kind {
        Kind::Server { endpoint } => (SpanKind::Server, http(endpoint.method, text("http.route", endpoint.route))),
        Kind::Client { endpoint } => {
            (SpanKind::Client, http(endpoint.method, text("server.address", endpoint.service)))
        }
        Kind::Database { system, statement, .. } => {
            (SpanKind::Client, vec![text("db.system.name", system), text("db.query.text", statement)])
        }
    };
    if let (SpanKind::Server, Some(customer)) = (kind, span.customer) {
        let port = attribute("client.port", Value::IntValue(32_768 + (span.id % 28_000) as i64));
        attributes.extend([text("customer.id", &customer.to_string()), text("request.id", &span.request_id()), port]);
    }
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
