//! From Zipkin's spans to OpenTelemetry's.
use opentelemetry_proto::tonic::common::v1::KeyValue;
use opentelemetry_proto::tonic::common::v1::any_value::Value as Any;
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::span::{Event, SpanKind};
use opentelemetry_proto::tonic::trace::v1::status::StatusCode;
use opentelemetry_proto::tonic::trace::v1::{Span as OtlpSpan, Status};
use serde_json::Value as Json;

use super::{Annotation, Endpoint, Kind, Span};
use crate::ingest::refusals::Refusals;
use crate::receivers::Converted;
use crate::receivers::grouped::{Grouped, padded, pair, take_scope, take_text, text};

/// Beginnings of the names that OpenTelemetry gives to attributes of a resource. Zipkin has only tags.
const OF_RESOURCE: [&str; 12] = [
    "cloud.",
    "container.",
    "deployment.",
    "device.",
    "faas.",
    "host.",
    "k8s.",
    "os.",
    "process.",
    "service.",
    "telemetry.",
    "webengine.",
];

/// Turns spans into an export. `refused` are those that could not be read.
pub(super) fn convert(spans: impl IntoIterator<Item = Span>, refused: Refusals) -> Converted {
    let mut grouped = Grouped::default();
    for mut span in spans {
        let tags = std::mem::take(&mut span.tags);
        let (of_resource, of_span): (Vec<_>, Vec<_>) =
            tags.into_iter().partition(|(key, _)| OF_RESOURCE.iter().any(|start| key.starts_with(start)));
        let service = Some(span.local.service.clone()).filter(|name| !name.is_empty());
        let mut resource: Vec<KeyValue> = service.map(|name| text("service.name", name)).into_iter().collect();
        let is_named = !resource.is_empty();
        let others = of_resource.into_iter().filter(|(key, _)| !(is_named && key == "service.name"));
        resource.extend(others.map(|(key, value)| text(key, value)));
        let mut attributes: Vec<KeyValue> = of_span.into_iter().map(|(key, value)| text(key, value)).collect();
        let scope = take_scope(&mut attributes);
        let span = converted(span, attributes);
        grouped.push(&Resource { attributes: resource, ..Resource::default() }, scope, span);
    }
    (grouped.finish(), refused)
}

fn converted(span: Span, mut attributes: Vec<KeyValue>) -> OtlpSpan {
    let status = status_of(&mut attributes);
    let trace_state = take_text(&mut attributes, "w3c.tracestate").unwrap_or_default();
    let Endpoint { address, port, .. } = span.local;
    push_address(&mut attributes, ["network.local.address", "net.host.port"], address, port);
    let Endpoint { service, address, port } = span.remote;
    push_address(&mut attributes, ["network.peer.address", "net.peer.port"], address, port);
    if !service.is_empty() {
        attributes.push(text("service.peer.name", service));
    }
    let id = |id: Vec<u8>| padded::<8>(&id).unwrap_or(id);
    let (span_id, parent_span_id) = (id(span.id), id(span.parent_id));
    let start_ns = span.start_us.saturating_mul(1_000);
    OtlpSpan {
        trace_id: padded::<16>(&span.trace_id).unwrap_or(span.trace_id),
        // Some clients name a root as its own parent.
        parent_span_id: if parent_span_id == span_id { Vec::new() } else { parent_span_id },
        span_id,
        trace_state,
        name: span.name,
        kind: match span.kind {
            Kind::Unspecified => SpanKind::Unspecified,
            Kind::Client => SpanKind::Client,
            Kind::Server => SpanKind::Server,
            Kind::Producer => SpanKind::Producer,
            Kind::Consumer => SpanKind::Consumer,
        } as i32,
        start_time_unix_nano: start_ns,
        end_time_unix_nano: start_ns.saturating_add(span.duration_us.saturating_mul(1_000)),
        attributes,
        events: span.annotations.into_iter().map(event).collect(),
        status,
        ..OtlpSpan::default()
    }
}

fn push_address(attributes: &mut Vec<KeyValue>, names: [&str; 2], address: String, port: u16) {
    if !address.is_empty() {
        attributes.push(text(names[0], address));
    }
    if port != 0 {
        attributes.push(pair(names[1], Any::IntValue(i64::from(port))));
    }
}

/// The tag `error` says that a span has failed, whatever its value is.
fn status_of(attributes: &mut Vec<KeyValue>) -> Option<Status> {
    let named = take_text(attributes, "otel.status_code").map(|name| name.to_ascii_uppercase());
    let message = named.as_ref().and_then(|_| take_text(attributes, "otel.status_description")).unwrap_or_default();
    let failure = take_text(attributes, "error");
    if let Some(text_of_it) = failure.as_ref().filter(|text| *text != "true") {
        attributes.push(text("error", text_of_it.clone()));
    }
    let code = match named.as_deref() {
        _ if failure.is_some() => StatusCode::Error,
        Some("ERROR") => StatusCode::Error,
        Some("OK") => StatusCode::Ok,
        _ => return None,
    };
    Some(Status { code: code as i32, message })
}

/// An event. OpenTelemetry's exporters write it as `name|attributes in JSON|number of dropped ones`.
fn event(annotation: Annotation) -> Event {
    let time_unix_nano = annotation.time_us.saturating_mul(1_000);
    let parts: Vec<&str> = annotation.value.split('|').collect();
    if let [name, attributes, dropped] = parts[..]
        && let (Ok(Json::Object(pairs)), Ok(dropped)) = (serde_json::from_str(attributes), dropped.parse())
    {
        let value = |json: Json| match json {
            Json::String(text) => Any::StringValue(text),
            Json::Bool(flag) => Any::BoolValue(flag),
            Json::Number(number) => match number.as_i64() {
                Some(whole) => Any::IntValue(whole),
                None => Any::DoubleValue(number.as_f64().unwrap_or(f64::NAN)),
            },
            other => Any::StringValue(other.to_string()),
        };
        let attributes = pairs.into_iter().map(|(key, json)| pair(key, value(json))).collect();
        return Event { time_unix_nano, name: name.to_owned(), attributes, dropped_attributes_count: dropped };
    }
    Event { time_unix_nano, name: annotation.value, ..Event::default() }
}
