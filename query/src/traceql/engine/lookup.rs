//! Looks one trace up by its id.
use std::num::NonZeroU32;
use std::sync::Arc;

use hashbrown::HashMap;
use prost::Message;
use trine_store::model::Attrs;

use super::gather::gather_with;
use crate::error::Result;
use crate::memory::{Account, Charge};
use crate::scatter::{QueryContext, Scatter};
use crate::stop::{Stop, off_thread};
use crate::traceql::eval::lookup::hex;
use crate::traceql::folded::weigh;
use crate::traceql::fragment::{Ask, Frame, LargeOptions};
use crate::traceql::large::Seen;
use crate::traceql::model::{SpanRow, SpanStream, TraceAnswer, TraceSize};
use crate::traceql::source::{lookup_bytes_max, row_bytes, stream_bytes, too_large};
use crate::traceql::trace::deduplicated;
use crate::traceql::wire;
use crate::traceql::zipkin::untangle;

/// Frames up to this size are merged faster than another thread starts.
const INLINE_BYTES_MAX: u64 = 128 << 10;

/// The spans of one trace; none when no shard knows it. A trace that exceeds the query's memory comes as a part, also in
/// a strict query: see [`TraceAnswer::part`]. A server span that shares its id with a client span, as Zipkin has it, is
/// given an id of its own below the client's.
pub async fn trace_by_id(scatter: &Arc<dyn Scatter>, ctx: &QueryContext, id: [u8; 16]) -> Result<TraceAnswer> {
    // The caller writes no text of all spans, so they get more of the memory.
    let lookup_bytes = ctx.memory.bytes_max() / 16 * 15;
    look_up(scatter, ctx, id, LargeOptions { lookup_bytes, ..LargeOptions::default() }).await
}

/// The same with room for their text. A part prefers the spans of a filter `{ … }`. The caller applies the filter.
/// Without a filter, each span needs [`SpanRow::unfolded`], and the caller must release the spans while their text grows.
pub async fn trace_with_filter(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    id: [u8; 16],
    filter: &str,
) -> Result<TraceAnswer> {
    let options = LargeOptions {
        lookup_bytes: lookup_bytes_max(&ctx.memory),
        filter: filter.to_owned(),
        slice: 0,
        is_folded: filter.is_empty(),
    };
    look_up(scatter, ctx, id, options).await
}

/// All spans of a slice of a trace, or an error. Slice 1 is the trace, and the halves of slice n are 2n and 2n + 1.
/// The spans keep the ids that they were sent with, because their parents may be in other slices.
pub async fn trace_slice(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    id: [u8; 16],
    slice: NonZeroU32,
) -> Result<TraceAnswer> {
    let options =
        LargeOptions { lookup_bytes: lookup_bytes_max(&ctx.memory), slice: slice.get(), ..LargeOptions::default() };
    let answer = look_up(scatter, ctx, id, options).await?;
    if answer.part.is_some() { Err(too_large(&ctx.memory)) } else { Ok(answer) }
}

async fn look_up(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    id: [u8; 16],
    options: LargeOptions,
) -> Result<TraceAnswer> {
    let mut frames: Vec<(Frame, Charge)> = Vec::new();
    let mut counted = 0_u64;
    let mut gathered = gather_with(scatter, ctx, Ask::Trace(id.to_vec()), options.clone(), &mut |frame| {
        counted = frame.sizes.iter().map(|size| size.spans).fold(counted, u64::max);
        let held = ctx.memory.charge((frame.encoded_len() + size_of_val(&frame.spans[..])) as u64)?;
        frames.push((frame, held));
        Ok(())
    })
    .await?;
    let is_small = frames.iter().map(|(_, held)| held.bytes()).sum::<u64>() <= INLINE_BYTES_MAX;
    let (memory, stop) = (ctx.memory.clone(), Stop::at(ctx.deadline));
    let job = move || merge(frames, &options, &memory, &stop);
    let Merged { spans, left_out, held } = if is_small { job()? } else { off_thread(ctx, job).await? };
    let spans_total = counted.max(spans.len() as u64 + left_out);
    let part = (counted > 0 || left_out > 0).then(|| {
        format!(
            "trace {} exceeds the memory of a query, so this is a part with {} of its {spans_total} spans; find others with a search for its trace:id",
            hex(&id),
            spans.len()
        )
    });
    if let Some(warning) = &part {
        gathered.completeness.notes.insert(0, warning.clone());
    }
    let held = Some(Arc::new(held));
    Ok(TraceAnswer { spans, spans_total, part, metrics: gathered.metrics, completeness: gathered.completeness, held })
}

/// Counts the spans of a trace of any size, in one tenant. `ctx` must be strict.
pub async fn count_trace(scatter: &Arc<dyn Scatter>, ctx: &QueryContext, id: [u8; 16]) -> Result<TraceSize> {
    debug_assert!(ctx.strict, "a count has no place for a missing shard");
    let mut size = TraceSize::EMPTY;
    gather_with(scatter, ctx, Ask::Trace(id.to_vec()), LargeOptions::default(), &mut |frame| {
        // A node before level 4 sends the spans.
        frame.spans.iter().for_each(|span| size.count(span.time_ns));
        // Two shards may answer while the trace moves.
        for counted in frame.sizes {
            size.spans = size.spans.max(counted.spans);
            size.first_ns = size.first_ns.min(counted.first_ns);
            size.last_ns = size.last_ns.max(counted.last_ns);
        }
        Ok(())
    })
    .await?;
    Ok(size)
}

struct Merged {
    spans: Vec<SpanRow>,
    /// Spans without room. Each shard keeps the bound, but several tenants together or an older node may not.
    left_out: u64,
    held: Charge,
}

fn merge(frames: Vec<(Frame, Charge)>, options: &LargeOptions, memory: &Account, stop: &Stop) -> Result<Merged> {
    let mut merged = Merged { spans: Vec::new(), left_out: 0, held: memory.open() };
    let mut streams: HashMap<Attrs, Arc<SpanStream>> = HashMap::new();
    let mut seen = Seen::new(memory);
    let mut room = options.lookup_bytes;
    let mut has_root = false;
    // Folding costs a second decoding, which small traces need not pay.
    let folds = options.is_folded && frames.iter().map(|(_, held)| held.bytes()).sum::<u64>() > memory.bytes_max() / 32;
    for (frame, _held) in frames {
        stop.check()?;
        let spans = wire::spans(&frame)?;
        // A node before level 4 sends all slices.
        for (mut span, message) in spans.into_iter().zip(frame.spans).filter(|(span, _)| options.wants(span.span_id()))
        {
            // A kept copy takes no room. A repeat with another start stays, because the earliest one counts.
            if !seen.is_new(span.span_id(), span.time_ns ^ (span.kind() << 56))? {
                continue;
            }
            let known = streams.get(&span.stream.key).cloned();
            let of_stream = if known.is_some() { 0 } else { stream_bytes(span.stream.key.as_bytes()) };
            let bytes = weigh(&span, options) + of_stream;
            let is_first_root = !has_root && span.parent_span_id().is_empty();
            if bytes > room && !is_first_root {
                merged.left_out += 1;
                continue;
            }
            has_root |= is_first_root;
            room = room.saturating_sub(bytes);
            if folds {
                span.fold(message.attrs);
            }
            merged.held.add(row_bytes(&span) + of_stream)?;
            match known {
                Some(known) => span.stream = known,
                None => drop(streams.insert(span.stream.key.clone(), span.stream.clone())),
            }
            span.attrs.shrink_to_fit();
            merged.spans.push(span);
        }
    }
    let spans = deduplicated(merged.spans);
    merged.spans = if options.slice == 0 { untangle(spans) } else { spans };
    Ok(merged)
}
