//! The tool that searches traces.
use serde_json::{Value, json};
use trine_query::traceql::{SpanHit, SpanSetHit, TraceHit};

use super::answer::{Answer, attributes, compact, milliseconds, text, time_ns};
use super::arguments::Arguments;
use crate::error::ApiError;
use crate::tempo;

const TRACES: usize = 20;
/// Groups of `by(…)` that a trace shows.
const SPAN_SETS_MAX: usize = 3;

pub(super) async fn traces(arguments: &Arguments<'_>) -> Result<Answer, ApiError> {
    let limit = arguments.limit(TRACES);
    let call = arguments.search_request(&[("q", arguments.text("query")), ("limit", limit.to_string())])?;
    let found = tempo::search::run(&call, &call.context(None)).await?;
    let mut answer = Answer::new(&found.completeness.warnings());
    if found.traces.len() >= limit {
        answer.lacks("any further traces; raise limit, or count with traceql-metrics-instant");
    }
    if found.traces.iter().any(|hit| hit.span_sets.len() > SPAN_SETS_MAX) {
        answer.lacks("further span sets of some traces");
    }
    Ok(answer.list("traces", found.traces.len(), found.traces.iter().map(trace), "narrow the query, or select less"))
}

fn trace(hit: &TraceHit) -> Value {
    json!({
        "trace_id": hex::encode(hit.trace_id),
        "service": text(&hit.root_service),
        "name": text(&hit.root_name),
        "start": time_ns(hit.start_ns),
        "duration_ms": hit.duration_ms,
        "span_sets": hit.span_sets.iter().take(SPAN_SETS_MAX).map(span_set).collect::<Value>(),
    })
}

fn span_set(set: &SpanSetHit) -> Value {
    compact(json!({
        "matched": set.matched,
        "attributes": attributes(set.attrs.iter().map(|(name, value)| (name, value))),
        "spans": set.spans.iter().map(span).collect::<Value>(),
    }))
}

fn span(hit: &SpanHit) -> Value {
    compact(json!({
        "id": hex::encode(&hit.span_id),
        "name": text(&hit.name),
        "duration_ms": milliseconds(i64::try_from(hit.duration_ns).unwrap_or(i64::MAX)),
        "attributes": attributes(hit.attrs.iter().map(|(name, value)| (name, value))),
    }))
}
