//! From Jaeger's spans to OpenTelemetry's.
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use opentelemetry_proto::tonic::common::v1::any_value::Value as Any;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue as Attribute};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::span::{Event, Link, SpanKind};
use opentelemetry_proto::tonic::trace::v1::status::StatusCode;
use opentelemetry_proto::tonic::trace::v1::{Span as OtlpSpan, Status};

use super::model::{Batch, CHILD_OF, FOLLOWS_FROM, KeyValue, Log, Process, Span, SpanRef, Time, ValueType};
use crate::ingest::refusals::Refusals;
use crate::receivers::Converted;
use crate::receivers::grouped::{Grouped, padded, pair, take_scope, take_text, text};
use crate::text::utf8::lossy;

/// Attributes of a resource that have another name in OpenTelemetry.
const HOST: &str = "hostname";
const CLIENT_VERSION: &str = "jaeger.version";

/// Turns a batch into an export. Storing it refuses spans with wrong ids by name.
pub(super) fn convert(batch: Batch) -> Converted {
    let shared = resource_of(batch.process.unwrap_or_default());
    let mut grouped = Grouped::default();
    for mut span in batch.spans {
        let own = span.process.take().map(resource_of);
        let mut span = converted(span);
        let scope = take_scope(&mut span.attributes);
        grouped.push(own.as_ref().unwrap_or(&shared), scope, span);
    }
    (grouped.finish(), Refusals::default())
}

fn resource_of(process: Process) -> Resource {
    let service = Some(lossy(&process.service_name).into_owned()).filter(|name| !name.is_empty());
    let mut attributes: Vec<Attribute> = service.map(|name| text("service.name", name)).into_iter().collect();
    attributes.extend(process.tags.into_iter().map(|tag| {
        let mut attribute = attribute(tag);
        match attribute.key.as_str() {
            HOST => attribute.key = "host.name".to_owned(),
            CLIENT_VERSION => {
                let version = take_text(&mut vec![attribute.clone()], CLIENT_VERSION).unwrap_or_default();
                attribute = text("opencensus.exporterversion", format!("Jaeger-{version}"));
            }
            _ => {}
        }
        attribute
    }));
    Resource { attributes, ..Resource::default() }
}

fn attribute(tag: KeyValue) -> Attribute {
    let value = match ValueType::try_from(tag.v_type).unwrap_or(ValueType::String) {
        ValueType::String => Any::StringValue(lossy(&tag.v_str).into_owned()),
        ValueType::Bool => Any::BoolValue(tag.v_bool),
        ValueType::Int64 => Any::IntValue(tag.v_int64),
        ValueType::Float64 => Any::DoubleValue(tag.v_float64),
        ValueType::Binary => Any::StringValue(BASE64.encode(&tag.v_binary)),
    };
    pair(lossy(&tag.key), value)
}

fn unix_ns(time: Option<Time>) -> u64 {
    time.map_or(0, |time| u64::try_from(time.ns()).unwrap_or(0))
}

fn converted(span: Span) -> OtlpSpan {
    let trace_id = padded::<16>(&span.trace_id).unwrap_or(span.trace_id);
    let (parent_span_id, links) = parent_and_links(&trace_id, span.references);
    let mut attributes: Vec<Attribute> = span.tags.into_iter().map(attribute).collect();
    let kind = kind_of(&mut attributes);
    let status = status_of(&mut attributes, kind);
    let start_ns = unix_ns(span.start_time);
    OtlpSpan {
        trace_id,
        span_id: padded::<8>(&span.span_id).unwrap_or(span.span_id),
        trace_state: take_text(&mut attributes, "w3c.tracestate").unwrap_or_default(),
        parent_span_id,
        name: lossy(&span.operation_name).into_owned(),
        kind: kind as i32,
        start_time_unix_nano: start_ns,
        end_time_unix_nano: start_ns.saturating_add_signed(span.duration.map_or(0, Time::ns)),
        attributes,
        events: span.logs.into_iter().map(event).collect(),
        links,
        status,
        ..OtlpSpan::default()
    }
}

/// The first parent within the trace, or else the first span that this one follows. The others are links.
fn parent_and_links(trace_id: &[u8], references: Vec<SpanRef>) -> (Vec<u8>, Vec<Link>) {
    let references: Vec<SpanRef> = references
        .into_iter()
        .map(|reference| SpanRef {
            trace_id: padded::<16>(&reference.trace_id).unwrap_or_default(),
            span_id: padded::<8>(&reference.span_id).unwrap_or_default(),
            ..reference
        })
        .collect();
    let first = |kind: i32| references.iter().position(|r| r.ref_type == kind && r.trace_id == trace_id);
    let parent = first(CHILD_OF).or_else(|| first(FOLLOWS_FROM));
    let link = |reference: &SpanRef| Link {
        trace_id: reference.trace_id.clone(),
        span_id: reference.span_id.clone(),
        attributes: vec![text(
            "opentracing.ref_type",
            if reference.ref_type == FOLLOWS_FROM { "follows_from" } else { "child_of" },
        )],
        ..Link::default()
    };
    let links = references.iter().enumerate().filter(|(at, _)| Some(*at) != parent).map(|(_, r)| link(r)).collect();
    (parent.map(|at| references[at].span_id.clone()).unwrap_or_default(), links)
}

/// The kind that the tag `span.kind` names. An unknown one stays an attribute.
fn kind_of(attributes: &mut Vec<Attribute>) -> SpanKind {
    let Some(name) = take_text(attributes, "span.kind") else { return SpanKind::Unspecified };
    match name.as_str() {
        "client" => SpanKind::Client,
        "server" => SpanKind::Server,
        "producer" => SpanKind::Producer,
        "consumer" => SpanKind::Consumer,
        "internal" => SpanKind::Internal,
        _ => {
            attributes.push(text("span.kind", name));
            SpanKind::Unspecified
        }
    }
}

/// The status of the tags `error`, `otel.status_code` and `http.status_code`; the first that says one counts.
fn status_of(attributes: &mut Vec<Attribute>, kind: SpanKind) -> Option<Status> {
    let failed = attributes.iter().position(|a| a.key == "error" && value_of(a) == Some(&Any::BoolValue(true)));
    if let Some(at) = failed {
        attributes.remove(at);
    }
    let named = take_text(attributes, "otel.status_code");
    let described = (failed.is_some() || named.is_some()).then(|| take_text(attributes, "otel.status_description"));
    let value = |key: &str| attributes.iter().find(|a| a.key == key).and_then(value_of);
    let http_message = || match value("http.status_message") {
        Some(Any::StringValue(text)) => text.clone(),
        _ => String::new(),
    };
    let described = described.flatten();
    let (code, message) = match (failed, named.map(|name| name.to_ascii_uppercase()).as_deref()) {
        (Some(_), _) => (StatusCode::Error, described.unwrap_or_else(http_message)),
        (None, Some("ERROR")) => (StatusCode::Error, described.unwrap_or_default()),
        (None, Some("OK")) => (StatusCode::Ok, described.unwrap_or_default()),
        (None, Some(_)) => (StatusCode::Unset, described.unwrap_or_default()),
        (None, None) => {
            let status = match value("http.status_code") {
                Some(Any::IntValue(status)) => Some(*status),
                Some(Any::StringValue(status)) => status.parse().ok(),
                _ => None,
            };
            // A server answers 4xx for a mistake of its client.
            let is_error = status.is_some_and(|s| s >= 500 || s >= 400 && kind != SpanKind::Server);
            if !is_error {
                return None;
            }
            (StatusCode::Error, http_message())
        }
    };
    Some(Status { code: code as i32, message })
}

fn value_of(attribute: &Attribute) -> Option<&Any> {
    match &attribute.value {
        Some(AnyValue { value }) => value.as_ref(),
        None => None,
    }
}

fn event(log: Log) -> Event {
    let mut attributes: Vec<Attribute> = log.fields.into_iter().map(attribute).collect();
    let name = take_text(&mut attributes, "event").unwrap_or_default();
    Event { time_unix_nano: unix_ns(log.timestamp), name, attributes, ..Event::default() }
}
