//! Spans by trace id: the merge that writes blocks of version 1, and the lookup of single traces.
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::sync::Arc;

use super::TraceId;
use super::index::pieces_with;
use super::join::{Joining, rows_by_trace};
use super::shown::ShownSpans;
use super::source::SpanSource;
use crate::memory::Charge;
use crate::rows::block::Section;
use crate::rows::error::Result;
use crate::rows::piece::{ClosedPiece, Piece};
use crate::rows::reading::Reading;
use crate::rows::row::TraceRows;

#[derive(Debug)]
enum Slot {
    /// Numbers of a source and of a piece there.
    Closed(usize, usize),
    /// The rows to come, by falling trace id.
    Open(Arc<Piece>, Vec<(TraceId, u32)>),
    Done,
}

/// A running merge. It holds one granule of each source open if the sources are sorted by trace id.
#[derive(Debug)]
pub(crate) struct IdMerge {
    sources: Vec<SpanSource>,
    /// The pieces of all sources, in log order.
    slots: Vec<Slot>,
    /// Least trace id to come, and slot, of each piece.
    next: BinaryHeap<Reverse<(TraceId, usize)>>,
    pub(crate) joining: Joining,
    expired_ns: i64,
    reading: Arc<Reading>,
    _held: Charge,
}

impl IdMerge {
    /// `sources` come oldest first. Spans before `expired_ns` are left out.
    pub(crate) fn new(sources: Vec<SpanSource>, expired_ns: i64, reading: Arc<Reading>) -> Result<Self> {
        let mut slots = Vec::new();
        let mut next = BinaryHeap::new();
        for (source, pieces) in sources.iter().enumerate() {
            for (piece, outline) in pieces.outlines.iter().enumerate() {
                next.push(Reverse((outline.min_id, slots.len())));
                slots.push(Slot::Closed(source, piece));
            }
        }
        let held = reading.memory.charge(2 * size_of_val(&slots[..]) as u64)?;
        Ok(Self { sources, slots, next, joining: Joining::default(), expired_ns, reading, _held: held })
    }

    /// The next trace, or `None` at the end. A trace may have no rows.
    pub(crate) fn next_trace(&mut self) -> Result<Option<TraceRows>> {
        let Some(&Reverse((trace_id, _))) = self.next.peek() else { return Ok(None) };
        while let Some(&Reverse((_, at))) = self.next.peek().filter(|next| next.0.0 == trace_id) {
            self.next.pop();
            if let Slot::Closed(source, piece) = self.slots[at] {
                let piece = self.sources[source].open(piece, &self.reading)?;
                let mut rows = rows_by_trace(&piece)?;
                rows.reverse();
                self.slots[at] = Slot::Open(Arc::new(piece), rows);
            }
            let Slot::Open(piece, rows) = &mut self.slots[at] else { continue };
            while let Some((_, row)) = rows.pop_if(|span| span.0 == trace_id) {
                self.joining.found.push((at, piece.clone(), row));
            }
            match rows.last() {
                Some((id, _)) => self.next.push(Reverse((*id, at))),
                None => self.slots[at] = Slot::Done,
            }
        }
        Ok(Some(TraceRows { trace_id, rows: self.joining.finish(self.expired_ns)? }))
    }
}

/// All spans of some traces, each by start. Every piece is opened at most once.
pub(crate) fn lookup(
    stored: (Vec<Section>, impl Iterator<Item = SpanSource>),
    ids: &BTreeSet<TraceId>,
    shown: &ShownSpans,
    reading: &Arc<Reading>,
) -> Result<Vec<TraceRows>> {
    let mut traces: BTreeMap<TraceId, Joining> = ids.iter().map(|id| (*id, Joining::default())).collect();
    let mut rank = 0;
    each_source(stored, ids, reading, |source, pieces| {
        source.read_ahead(pieces.iter().map(|at| *at as usize))?;
        for at in pieces {
            let piece = source.piece(at as usize)?.open(&source.streams(std::iter::empty())?, reading)?;
            let mut rows = Vec::new();
            for row in 0..piece.len() as u32 {
                let id = piece.trace_id(row)?;
                rows.extend(ids.contains(&id).then_some((id, row)));
            }
            // A granule may have thousands of resources, and stays open until the end.
            let streams = source.streams(rows.iter().map(|(_, row)| piece.stream_ref(*row)))?;
            let piece = Arc::new(piece.with_streams(streams));
            for (id, row) in rows.into_iter().filter(|(_, row)| shown.allows(&piece, *row)) {
                traces.entry(id).or_default().found.push((rank, piece.clone(), row));
            }
            rank += 1;
        }
        Ok(())
    })?;
    traces
        .into_iter()
        .map(|(trace_id, mut trace)| Ok(TraceRows { trace_id, rows: trace.finish(shown.expired_ns)? }))
        .collect()
}

/// Calls `take` with the sources in log order, and with their pieces that may have spans of the traces.
pub(super) fn each_source(
    (sections, mut heads): (Vec<Section>, impl Iterator<Item = SpanSource>),
    ids: &BTreeSet<TraceId>,
    reading: &Arc<Reading>,
    mut take: impl FnMut(SpanSource, BTreeSet<u32>) -> Result<()>,
) -> Result<()> {
    let mut offer = |source: SpanSource, pieces: Option<BTreeSet<u32>>| -> Result<()> {
        let pieces = pieces.map_or_else(|| candidates(&source, ids, reading), Ok)?;
        if pieces.is_empty() { Ok(()) } else { take(source, pieces) }
    };
    for section in sections {
        let pieces = pieces_with(&section, ids)?;
        if pieces.as_ref().is_none_or(|pieces| !pieces.is_empty()) {
            offer(SpanSource::stored(section)?, pieces)?;
        }
    }
    heads.try_for_each(|source| offer(source, None))
}

/// Whether a section may have spans of the traces.
pub(super) fn may_have(section: &Section, ids: &BTreeSet<TraceId>, reading: &Arc<Reading>) -> Result<bool> {
    let unindexed = || candidates(&SpanSource::stored(section.clone())?, ids, reading);
    Ok(!pieces_with(section, ids)?.map_or_else(unindexed, Ok)?.is_empty())
}

/// Numbers of the pieces that may have spans of the traces, in a source without a stored index.
fn candidates(source: &SpanSource, ids: &BTreeSet<TraceId>, reading: &Arc<Reading>) -> Result<BTreeSet<u32>> {
    let mut found = BTreeSet::new();
    for at in 0..source.outlines.len() {
        let may_have = match source.piece(at)? {
            ClosedPiece::Tail(batch) => batch.trace_ids().iter().any(|id| ids.contains(id)),
            ClosedPiece::Granule(granule) => granule.may_have_traces(ids, reading)?,
        };
        found.extend(may_have.then_some(at as u32));
    }
    Ok(found)
}
