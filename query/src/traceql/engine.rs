//! Asks the shards, merges their frames, and gives the answers that `api` words.
mod gather;
mod merge;
mod metrics;
mod slices;
mod tags;

use std::sync::Arc;

use crate::error::{Error, Result};
use crate::scatter::{QueryContext, Scatter};
use crate::traceql::eval::Plan;
use crate::traceql::fragment::{Ask, Bounds, Pair, Search, TagSearch};
use crate::traceql::model::{SearchAnswer, SearchQuery, SearchRequest, TraceAnswer, TraceHit};
use crate::traceql::parser::parse;
use crate::traceql::source::span_bytes;
use crate::traceql::trace::deduplicated;
use crate::traceql::wire;
use crate::traceql::zipkin::untangle;

pub use metrics::{Exemplar, MetricsAnswer, MetricsRequest, MetricsSeries, metrics, metrics_in_slices};
pub use slices::OnSlice;
pub use tags::{INTRINSIC_TAGS, tag_values, tag_values_v1, tags, tags_v1};

/// All spans of one trace; none when no shard knows it. A server span that shares its id with a client span, as Zipkin has
/// it, is given an id of its own below the client's.
pub async fn trace_by_id(scatter: &Arc<dyn Scatter>, ctx: &QueryContext, id: [u8; 16]) -> Result<TraceAnswer> {
    let (mut spans, mut held) = (Vec::new(), ctx.memory.open());
    let gathered = gather::gather(scatter, ctx, Ask::Trace(id.to_vec()), &mut |frame| {
        let more = wire::spans(&frame)?;
        held.add(more.iter().map(span_bytes).sum())?;
        spans.extend(more);
        Ok(())
    })
    .await?;
    let spans = untangle(deduplicated(spans));
    let held = Some(Arc::new(held));
    Ok(TraceAnswer { spans, metrics: gathered.metrics, completeness: gathered.completeness, held })
}

/// Traces that match, newest first. Errors of the query come before any shard is asked: [`Error::Parse`] in Tempo's words,
/// [`Error::Unsupported`] for what is not evaluated.
pub async fn search(scatter: &Arc<dyn Scatter>, ctx: &QueryContext, request: &SearchRequest) -> Result<SearchAnswer> {
    let bounds = Bounds {
        start_ns: request.start_ns,
        end_ns: request.end_ns,
        limit: request.limit as u64,
        spans_per_set: request.spans_per_set as u64,
    };
    let ask = match &request.query {
        SearchQuery::TraceQl(text) => {
            // An empty query matches every trace.
            let text = if text.trim().is_empty() { "{}" } else { text };
            Plan::new(&parse(text)?)?;
            Ask::Search(Search { query: text.to_owned(), bounds })
        }
        SearchQuery::Tags { tags, min_duration_ns, max_duration_ns } => {
            if let (Some(min), Some(max)) = (min_duration_ns, max_duration_ns)
                && max < min
            {
                let message = "invalid maxDuration: must be greater than minDuration".to_owned();
                return Err(Error::Parse { message });
            }
            let tags = tags.iter().map(|(k, v)| Pair { key: k.clone(), value: v.clone() }).collect();
            let (min_duration_ns, max_duration_ns) = (*min_duration_ns, *max_duration_ns);
            Ask::TagSearch(TagSearch { tags, min_duration_ns, max_duration_ns, bounds })
        }
    };
    let (mut hits, mut held) = (Vec::new(), ctx.memory.open());
    let gathered = gather::gather(scatter, ctx, ask, &mut |frame| {
        for message in frame.traces {
            let hit = wire::decode_trace(message)?;
            held.add(hit.weight())?;
            hits.push(hit);
        }
        Ok(())
    })
    .await?;
    let traces = merge::newest(hits, request.limit);
    held.set(traces.iter().map(TraceHit::weight).sum())?;
    let held = Some(Arc::new(held));
    Ok(SearchAnswer { traces, metrics: gathered.metrics, completeness: gathered.completeness, held })
}

/// Gives the answer of [`search`], and reports the traces of newer times while older ones are still searched.
pub async fn search_in_slices(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    request: &SearchRequest,
    report: &mut OnSlice<'_, SearchAnswer>,
) -> Result<SearchAnswer> {
    let mut slices = slices::Slices::new(request.end_ns.saturating_sub(request.start_ns).saturating_add(1), 1);
    let mut whole = SearchAnswer::default();
    let mut early = Vec::new();
    let mut held = ctx.memory.open();
    while let Some(slice) = slices.next(&whole.completeness) {
        let (start_ns, end_ns) = (request.start_ns + slice.start, request.start_ns + (slice.end - 1));
        let limit = request.limit.saturating_sub(whole.traces.len());
        let mut part = search(scatter, ctx, &SearchRequest { start_ns, end_ns, limit, ..request.clone() }).await?;
        // A trace belongs to the slice in which it starts. One that starts before the range waits for the end, because
        // no older slice may have a span of it.
        let is_last = slice.start == 0;
        part.traces.retain(|hit| !(request.start_ns..start_ns).contains(&hit.start_ns));
        part.metrics.add(whole.metrics);
        part.completeness.add_all(whole.completeness);
        held.add(part.traces.iter().map(TraceHit::weight).sum())?;
        early.extend(part.traces.extract_if(.., |hit| hit.start_ns < request.start_ns));
        let is_full = limit > 0 && part.traces.len() == limit;
        if !is_last && !is_full {
            report(slices.done(), &part)?;
        }
        whole.traces.append(&mut part.traces);
        (whole.metrics, whole.completeness) = (part.metrics, part.completeness);
        if is_full {
            break;
        }
    }
    whole.traces.append(&mut early);
    // A late span may have moved the start of a trace into a second slice.
    Ok(SearchAnswer { traces: merge::newest(whole.traces, request.limit), held: Some(Arc::new(held)), ..whole })
}
