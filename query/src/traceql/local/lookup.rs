//! Sends one trace: all its spans, a part of them, or only their number.
use hashbrown::HashSet;
use trine_store::model::intrinsic;
use trine_store::rows::{TraceId, TracePieces};

use super::Shards;
use super::frames::Frames;
use crate::error::Result;
use crate::fragment::FragmentLimits;
use crate::memory::Charge;
use crate::traceql::eval::Plan;
use crate::traceql::folded::weigh;
use crate::traceql::fragment::LargeOptions;
use crate::traceql::large::{LargeTrace, Seen, bytes_in};
use crate::traceql::parser::parse;
use crate::traceql::source::{Columns, SpanReader, lookup_bytes_max, stream_bytes, too_large};
use crate::traceql::wire::{EncodedSpan, encode_metrics};

pub(super) fn trace(id: TraceId, shards: Shards<'_>, frames: &mut Frames<'_, '_>) -> Result<()> {
    let limits = frames.limits;
    let options = frames.options.clone().unwrap_or(LargeOptions { lookup_bytes: u64::MAX, ..LargeOptions::default() });
    let bytes_max = options.lookup_bytes.min(lookup_bytes_max(&limits.memory));
    let mut reader = SpanReader::new(&limits.memory);
    for view in shards.traces() {
        limits.stop.check()?;
        let pieces = view.trace_pieces(shards.tenant, id, &limits.memory)?;
        let mut found = if bytes_max == 0 { None } else { whole(&pieces, &options, &mut reader, limits)? };
        if found.is_none() {
            if options.slice != 0 {
                return Err(too_large(&limits.memory));
            }
            let large = LargeTrace::survey(pieces, &mut reader, limits)?;
            frames.shortened(&large)?;
            if bytes_max > 0 {
                let filter = if options.filter.is_empty() { None } else { Some(Plan::new(&parse(&options.filter)?)?) };
                found = Some(large.part(filter.as_ref(), bytes_max, &mut reader)?);
            }
        }
        let Some((spans, mut held)) = found else { continue };
        reader.metrics.inspected_spans += spans.len() as u64;
        for span in spans {
            held.sub(span.memory_bytes());
            frames.span(span)?;
        }
    }
    frames.metrics(encode_metrics(reader.metrics, false))
}

/// All wanted spans with their charge, or `None` if this node or the asking one has no room for them.
fn whole(
    pieces: &TracePieces,
    options: &LargeOptions,
    reader: &mut SpanReader,
    limits: &FragmentLimits,
) -> Result<Option<(Vec<EncodedSpan>, Charge)>> {
    let mut spans = Vec::new();
    let mut held = limits.memory.open();
    let mut seen = Seen::new(&limits.memory);
    let mut streams: HashSet<u64> = HashSet::new();
    let mut bytes = 0;
    for batch in pieces.batches() {
        limits.stop.check()?;
        let batch = batch?;
        for row in batch.rows() {
            if options.slice != 0 && !options.wants(bytes_in(row, intrinsic::SPAN_ID)?) {
                continue;
            }
            let span = reader.span(row, &Columns::All)?;
            if !seen.is_new(span.span_id(), span.kind())? {
                continue;
            }
            let of_stream = if streams.insert(row.stream().hash()) { stream_bytes(row.stream().key()) } else { 0 };
            bytes += weigh(&span, options) + of_stream;
            if bytes > options.lookup_bytes || held.bytes() > limits.memory.bytes_max() / 2 {
                return Ok(None);
            }
            let span = EncodedSpan::new(span);
            held.add(span.memory_bytes() + of_stream)?;
            spans.push(span);
        }
    }
    Ok(Some((spans, held)))
}
