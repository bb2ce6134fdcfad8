//! The chunks of a node's shards that a fragment reads, newest first.
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};

use trine_store::read_at::ReadAhead;
use trine_store::rows::{Mask, RowScan, RowsView, SpanChunk, SpanChunks};

use super::Shards;
use crate::cold::{WINDOW_BYTES_MAX, Window};
use crate::error::Result;
use crate::fragment::FragmentLimits;
use crate::memory::Charge;
use crate::traceql::ast::FieldExpr;
use crate::traceql::columns::{Filter, Traces};
use crate::traceql::conditions;
use crate::traceql::source::Range;

/// The chunks with a span that overlaps a range.
pub(super) struct Chunks {
    shards: Vec<SpanChunks>,
    /// Latest start of a span, shard, and position in the shard, of each chunk.
    order: Vec<(i64, u32, u32)>,
    needed: Filter,
    /// The filters of all chunks before this one are announced.
    filtered: AtomicUsize,
    _held: Charge,
}

impl Chunks {
    /// The query needs only spans that pass one of the filters in `needed`; `None` stands for all spans.
    pub(super) fn list(
        shards: Shards<'_>,
        range: Range,
        needed: Option<Vec<&FieldExpr>>,
        limits: &FragmentLimits,
    ) -> Result<Self> {
        let (min_ns, max_ns) = range.half_open();
        let conditions = needed.as_deref().and_then(conditions::of_any).unwrap_or_default();
        let scan = RowScan { conditions, memory: limits.memory.clone(), ..RowScan::new(shards.tenant, min_ns, max_ns) };
        let ids = needed.as_deref().and_then(conditions::trace_ids);
        let mut listed = Vec::new();
        let mut order = Vec::new();
        for (view, shard) in shards.traces().zip(0..) {
            let chunks = view.span_chunks(&scan)?;
            // A lookup reads a page of each block's index, which costs about as much as a chunk.
            let ids = ids.as_ref().filter(|ids| ids.len() * view.blocks.len().max(1) < chunks.latest_starts().count());
            let starts = ids.map(|ids| starts_of(view, shards.tenant, ids, limits)).transpose()?;
            for (latest_ns, at) in chunks.latest_starts().zip(0u32..) {
                let is_needed = match starts.as_ref().map(|(starts, _)| starts.range(..=latest_ns).next_back()) {
                    Some(Some(start_ns)) => chunks.chunk(at as usize)?.time_range().0 <= *start_ns,
                    Some(None) => false,
                    None => true,
                };
                order.extend(is_needed.then_some((latest_ns, shard, at)));
            }
            listed.push(chunks);
        }
        order.sort_unstable_by_key(|chunk| Reverse(chunk.0));
        let needed = match needed {
            Some(filters) => Filter::Any(filters.into_iter().map(Some).map(Filter::compile).collect::<Result<_>>()?),
            None => Filter::compile(None)?,
        };
        Ok(Self {
            _held: limits.memory.charge(size_of_val(&order[..]) as u64)?,
            shards: listed,
            order,
            needed,
            filtered: AtomicUsize::new(0),
        })
    }

    pub(super) fn len(&self) -> usize {
        self.order.len()
    }

    /// The position of a chunk's shard, and the latest start of a span in it.
    pub(super) fn place(&self, at: usize) -> (usize, i64) {
        (self.order[at].1 as usize, self.order[at].0)
    }

    /// Whether a search need not open a chunk.
    pub(super) fn can_skip(&self, at: usize) -> Result<bool> {
        let (_, shard, position) = self.order[at];
        Ok(self.shards[shard as usize].can_skip(position as usize)?)
    }

    /// Announces the reads of cold chunks that have a span from a time on.
    pub(super) fn announce(&self, window: &mut Window, from_ns: i64) -> Result<()> {
        let mut filters = ReadAhead::default();
        let candidates = window.candidates();
        for at in candidates.start.max(self.filtered.load(Ordering::Relaxed))..candidates.end {
            let (latest_ns, shard, position) = self.order[at];
            if latest_ns < from_ns || filters.bytes() >= WINDOW_BYTES_MAX {
                break;
            }
            self.shards[shard as usize].announce_filters(position as usize, &mut filters)?;
            self.filtered.store(at + 1, Ordering::Relaxed);
        }
        filters.start();
        while let Some(at) = window.next_chunk().filter(|at| self.order[*at].0 >= from_ns) {
            let (_, shard, position) = self.order[at];
            self.shards[shard as usize].announce(position as usize, &mut window.ahead)?;
        }
        Ok(())
    }

    /// A chunk with its shard. Reads no rows.
    pub(super) fn get(&self, at: usize) -> Result<(&SpanChunks, SpanChunk<'_>)> {
        let (_, shard, position) = self.order[at];
        let shard = &self.shards[shard as usize];
        Ok((shard, shard.chunk(position as usize)?))
    }

    /// Removes spans of split traces that the query does not need. Another part may still bring their trace in.
    pub(super) fn retain_needed(&self, chunk: &SpanChunk<'_>, rows: &mut Mask) -> Result<()> {
        self.needed.apply(chunk, Traces::Split, rows).map(drop)
    }

    pub(super) fn bytes_decompressed(&self) -> u64 {
        self.shards.iter().map(SpanChunks::bytes_decompressed).sum()
    }
}

/// Looks traces up in the index, and returns the start in ns of one of their spans in each piece.
fn starts_of(view: &RowsView, tenant: &str, ids: &[u128], limits: &FragmentLimits) -> Result<(BTreeSet<i64>, Charge)> {
    let mut starts = BTreeSet::new();
    let mut held = limits.memory.open();
    for id in ids {
        limits.stop.check()?;
        let pieces = view.trace_pieces(tenant, id.to_be_bytes(), &limits.memory)?;
        for spans in pieces.batches() {
            limits.stop.check()?;
            held.add(3 * size_of::<i64>() as u64)?;
            starts.extend(spans?.rows().next().map(|span| span.time_ns()));
        }
    }
    Ok((starts, held))
}
