//! The tool that shows one trace.
use serde_json::{Value, json};
use trine_query::stop::{Stop, off_thread};
use trine_query::traceql::{self, SpanRow};
use trine_store::model::events::{decode_events, decode_links};
use trine_store::model::{Attr, Scope, Value as Attribute, intrinsic};

use super::answer::{Answer, attributes, compact, milliseconds, text, time_ns};
use super::arguments::Arguments;
use super::tree::{self, Node};
use crate::error::ApiError;
use crate::tempo::trace_id_of;

/// Memory of the tree for each span.
const NODE_BYTES: usize = 224;
/// Spans that show attributes, events and links.
const DETAILED_MAX: usize = 40;
/// Events and links that a span shows.
const EVENTS_MAX: usize = 3;
const KINDS: [&str; 6] = ["", "internal", "server", "client", "producer", "consumer"];
const ADVICE: &str = "failed and slow paths are kept; find others with traceql-search and trace:id";

pub(super) async fn get(arguments: &Arguments<'_>) -> Result<Answer, ApiError> {
    let id = trace_id_of(arguments.text("trace_id").trim())?;
    let ctx = arguments.call.context(None);
    let found = traceql::trace_by_id(&arguments.call.scatter_with_kept(), &ctx, id).await?;
    let warnings = found.completeness.warnings();
    if found.spans.is_empty() {
        return Err(match warnings.into_iter().next() {
            Some(reason) => ApiError::Unavailable { reason, retry_after_s: 1 },
            None => ApiError::NotFound("no trace has this id; find one with traceql-search".to_owned()),
        });
    }
    let tree_held = ctx.memory.charge((found.spans.len() * NODE_BYTES) as u64).map_err(trine_query::Error::from)?;
    let stop = Stop::at(ctx.deadline);
    let summary = off_thread(&ctx, move || {
        let _held = (found.held, tree_held);
        let nodes = tree::build(&found.spans, &stop)?;
        Ok(summarise(Answer::new(&warnings), &found.spans, &nodes, found.spans_total as usize))
    });
    Ok(summary.await?)
}

/// Takes at least one span, sorted by start. They may be a part of a trace with `total` spans.
fn summarise(mut answer: Answer, spans: &[SpanRow], nodes: &[Node], total: usize) -> Answer {
    let is_whole = spans.len() == total;
    let start_ns = spans[0].time_ns;
    answer.set("start", time_ns(start_ns));
    let [duration, failed] =
        if is_whole { ["duration_ms", "spans_failed"] } else { ["duration_ms_at_least", "spans_failed_at_least"] };
    answer.set(duration, spans.iter().map(|span| span.end_ns().saturating_sub(start_ns)).max().map(milliseconds));
    answer.set("spans_total", total);
    answer.set(failed, nodes.iter().filter(|node| node.has_failed).count());
    // Each resource is listed once, and its first span pays for it.
    let ranked = tree::rank(nodes);
    let mut known: Vec<Vec<&Attr>> = Vec::new();
    let chosen = answer.fitting(ranked.iter().enumerate().map(|(rank, &index)| {
        let span = &spans[index];
        let mut item = outline(span, &nodes[index], start_ns, is_whole);
        let resource: Vec<&Attr> = span.stream.attrs.iter().filter(|attr| attr.scope == Scope::Resource).collect();
        let number = known.iter().position(|other| *other == resource);
        item["resource"] = number.unwrap_or(known.len()).into();
        known.extend(number.is_none().then_some(resource));
        if rank < DETAILED_MAX {
            add_details(&mut item, span);
        }
        Value::Array(vec![
            compact(item),
            number.is_none().then(|| in_scope(&span.stream.attrs, Scope::Resource)).into(),
        ])
    }));
    if chosen.len() > DETAILED_MAX {
        answer.lacks("attributes, events and links of the less notable spans");
    }
    let mut chosen: Vec<(Value, usize)> = chosen.into_iter().zip(ranked).collect();
    answer.set(
        "resources",
        chosen.iter_mut().map(|(pair, _)| pair[1].take()).filter(Value::is_object).collect::<Value>(),
    );
    chosen.sort_by_key(|(_, index)| nodes[*index].position);
    answer.set_part("spans", chosen.iter_mut().map(|(pair, _)| pair[0].take()).collect(), total, ADVICE);
    answer
}

fn outline(span: &SpanRow, node: &Node, start_ns: i64, is_whole: bool) -> Value {
    let error = node.has_failed.then(|| match span.intrinsic(intrinsic::STATUS_MESSAGE) {
        Some(Attribute::Str(message)) if !message.is_empty() => text(message),
        _ => json!(true),
    });
    // A part lacks children, so their number and the time without them would be wrong.
    let has_children = is_whole && !node.children.is_empty();
    json!({
        "depth": node.depth,
        "id": hex::encode(span.span_id()),
        "parent": hex::encode(span.parent_span_id()),
        "service": text(span.stream.service_name()),
        "name": text(span.name()),
        "kind": usize::try_from(span.kind()).ok().and_then(|kind| KINDS.get(kind)),
        "offset_ms": milliseconds(span.time_ns.saturating_sub(start_ns)),
        "duration_ms": milliseconds(span.duration_ns()),
        "self_ms": has_children.then(|| milliseconds(node.self_ns)),
        "children": has_children.then_some(node.children.len()),
        "error": error,
    })
}

fn add_details(item: &mut Value, span: &SpanRow) {
    item["attributes"] = in_scope(&span.attrs, Scope::Record);
    item["events"] = decode_events(span.id(intrinsic::EVENTS)).map_or(json!("unreadable"), |mut events| {
        events.sort_by_key(|event| event.name != "exception");
        first(
            events
                .iter()
                .map(|e| compact(json!({"name": text(&e.name), "attributes": in_scope(&e.attrs, Scope::Event)}))),
        )
    });
    item["linked_traces"] = decode_links(span.id(intrinsic::LINKS))
        .map_or(json!("unreadable"), |links| first(links.iter().map(|link| text(&hex::encode(&link.trace_id)))));
}

fn first(items: impl ExactSizeIterator<Item = Value>) -> Value {
    let more = (items.len() > EVENTS_MAX).then(|| format!("… {} more", items.len() - EVENTS_MAX).into());
    items.take(EVENTS_MAX).chain(more).collect()
}

fn in_scope(attrs: &[Attr], scope: Scope) -> Value {
    attributes(attrs.iter().filter(|attr| attr.scope == scope).map(|attr| (&attr.key, &attr.value)))
}
