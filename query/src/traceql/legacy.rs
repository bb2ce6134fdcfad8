//! Search by tags, as it was before TraceQL: a trace matches when each tag is found on some resource or span.
use trine_store::model::{Attr, Scope, Value};

use crate::traceql::ast::{
    AttributeScope, BinaryOp, Field, FieldExpr, Intrinsic, Pipeline, SpansetExpr, Stage, Static, Status,
};
use crate::traceql::eval::pipeline::hit;
use crate::traceql::model::TraceHit;
use crate::traceql::trace::Trace;

/// Attributes whose values match by substring.
const SUBSTRING: [&str; 12] = [
    "service.name",
    "cluster",
    "namespace",
    "pod",
    "container",
    "k8s.cluster.name",
    "k8s.namespace.name",
    "k8s.pod.name",
    "k8s.container.name",
    "http.method",
    "http.url",
    "name",
];

/// Tags that all have to be found, and bounds of the trace's duration in ns.
#[derive(Clone, Debug, Default)]
pub(crate) struct TagMatch {
    pub(crate) tags: Vec<(String, String)>,
    pub(crate) min_duration_ns: Option<i64>,
    pub(crate) max_duration_ns: Option<i64>,
}

impl TagMatch {
    /// The trace, without span sets, if it matches.
    pub(crate) fn evaluate(&self, trace: &Trace) -> Option<TraceHit> {
        let fits = self.allows(trace.duration_ns()) && self.tags.iter().all(|(key, value)| has_tag(trace, key, value));
        fits.then(|| hit(trace, Vec::new()))
    }

    /// Whether a trace of this duration may match.
    pub(crate) fn allows(&self, duration_ns: i64) -> bool {
        self.min_duration_ns.is_none_or(|min| duration_ns >= min)
            && self.max_duration_ns.is_none_or(|max| duration_ns <= max)
    }

    /// Removes the tags that some spans of a trace have.
    pub(crate) fn remove_found(&mut self, spans: &Trace) {
        self.tags.retain(|(key, value)| !has_tag(spans, key, value));
    }

    /// A pipeline that every match passes, and that reads the attributes of all tags.
    pub(crate) fn candidates(&self) -> Pipeline {
        let attribute = |scope, key: &str| Field::Attribute { scope, parent: false, name: key.to_owned() };
        let binary = |op, left, right| FieldExpr::Binary { op, left: Box::new(left), right: Box::new(right) };
        let compare = |field, op, value| binary(op, FieldExpr::Field(field), FieldExpr::Static(value));
        let keys = self.tags.iter().map(|(key, _)| key.as_str());
        // All tags are needed, so one that is an attribute for sure is enough.
        let mut attributes = keys
            .clone()
            .filter(|key| !["name", "root.name", "root.service.name", "status.code", "error"].contains(key));
        let exists = attributes.next().map(|key| {
            let exists = |scope| compare(attribute(scope, key), BinaryOp::NotEq, Static::Nil);
            binary(BinaryOp::Or, exists(AttributeScope::Span), exists(AttributeScope::Resource))
        });
        let duration = Field::Intrinsic { intrinsic: Intrinsic::TraceDuration, scoped: false };
        let lasts = self.min_duration_ns.map(|ns| compare(duration, BinaryOp::GreaterEq, Static::Duration(ns)));
        let filters = [exists, lasts].map(|filter| Stage::Spanset(SpansetExpr::Filter(filter)));
        let read = Stage::Select(keys.map(|key| attribute(AttributeScope::Span, key)).collect());
        Pipeline { stages: filters.into_iter().chain([read]).collect() }
    }
}

fn has_tag(trace: &Trace, key: &str, value: &str) -> bool {
    match key {
        "root.name" => trace.root_name().contains(value),
        "root.service.name" => trace.root_service().contains(value),
        "name" => trace.spans.iter().any(|s| s.row.name().contains(value)),
        "status.code" => trace.spans.iter().any(|s| Status::from_code(s.row.status_code()).as_str() == value),
        "error" if value == "true" && trace.spans.iter().any(|s| s.row.status_code() == Status::Error as i64) => true,
        _ => trace.spans.iter().any(|s| {
            let own = s.row.attrs.iter().filter(|a| a.scope == Scope::Record);
            let resource = s.row.stream.attrs.iter().filter(|a| a.scope == Scope::Resource);
            own.chain(resource).any(|a| a.key == key && attr_matches(a, value))
        }),
    }
}

fn attr_matches(attr: &Attr, wanted: &str) -> bool {
    match &attr.value {
        Value::Str(s) if SUBSTRING.contains(&attr.key.as_str()) => s.contains(wanted),
        Value::Str(s) => s == wanted,
        Value::Int(i) => wanted.parse() == Ok(*i),
        Value::Bool(b) => wanted.parse() == Ok(*b),
        Value::Double(d) => wanted.parse() == Ok(*d),
        Value::Bytes(_) | Value::Array(_) | Value::Map(_) | Value::Empty => false,
    }
}
