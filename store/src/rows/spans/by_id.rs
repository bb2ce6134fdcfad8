//! Spans by trace id: the merge that writes blocks of version 1, and the lookup of single traces.
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::sync::Arc;

use super::TraceId;
use super::index::TraceIndex;
use super::join::{Joining, rows_by_trace};
use crate::memory::Charge;
use crate::rows::error::Result;
use crate::rows::piece::{ClosedPiece, Piece, Source};
use crate::rows::reading::Reading;
use crate::rows::row::TraceRows;
use crate::rows::stream_table::StreamTable;

#[derive(Debug)]
enum Slot {
    Closed(ClosedPiece, Arc<StreamTable>),
    /// The rows to come, by falling trace id.
    Open(Arc<Piece>, Vec<(TraceId, u32)>),
    Done,
}

/// A running merge. It holds one granule of each source open if the sources are sorted by trace id.
#[derive(Debug)]
pub(crate) struct IdMerge {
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
    pub(crate) fn new(sources: &[Source], expired_ns: i64, reading: Arc<Reading>) -> Result<Self> {
        let mut slots = Vec::new();
        let mut next = BinaryHeap::new();
        for source in sources {
            for piece in source.pieces.iter() {
                let least = match piece {
                    ClosedPiece::Tail(_) => [0; 16],
                    ClosedPiece::Granule(granule) => granule.meta.min_id,
                };
                next.push(Reverse((least, slots.len())));
                slots.push(Slot::Closed(piece.clone(), source.streams.clone()));
            }
        }
        let held = reading.memory.charge(2 * size_of_val(&slots[..]) as u64)?;
        Ok(Self { slots, next, joining: Joining::default(), expired_ns, reading, _held: held })
    }

    /// The next trace, or `None` at the end. A trace may have no rows.
    pub(crate) fn next_trace(&mut self) -> Result<Option<TraceRows>> {
        let Some(&Reverse((trace_id, _))) = self.next.peek() else { return Ok(None) };
        while let Some(&Reverse((_, at))) = self.next.peek().filter(|next| next.0.0 == trace_id) {
            self.next.pop();
            if let Slot::Closed(closed, streams) = &self.slots[at] {
                let piece = closed.open(streams, &self.reading)?;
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
    sources: &[Source],
    ids: &BTreeSet<TraceId>,
    expired_ns: i64,
    reading: &Arc<Reading>,
) -> Result<Vec<TraceRows>> {
    let mut traces: BTreeMap<TraceId, Joining> = ids.iter().map(|id| (*id, Joining::default())).collect();
    let mut rank = 0;
    for source in sources {
        for at in candidates(source, ids, reading)? {
            let piece = Arc::new(source.pieces[at as usize].open(&source.streams, reading)?);
            for row in 0..piece.len() as u32 {
                if let Some(trace) = traces.get_mut(&piece.trace_id(row)?) {
                    trace.found.push((rank, piece.clone(), row));
                }
            }
            rank += 1;
        }
    }
    traces
        .into_iter()
        .map(|(trace_id, mut trace)| Ok(TraceRows { trace_id, rows: trace.finish(expired_ns)? }))
        .collect()
}

/// Numbers of the pieces that may have spans of the traces.
fn candidates(source: &Source, ids: &BTreeSet<TraceId>, reading: &Arc<Reading>) -> Result<BTreeSet<u32>> {
    let mut found = BTreeSet::new();
    if source.index.is_some() {
        let mut index = TraceIndex::new(source, reading);
        for id in ids {
            found.extend(index.pieces_of(id)?);
        }
        return Ok(found);
    }
    for (piece, at) in source.pieces.iter().zip(0..) {
        let may_have = match piece {
            ClosedPiece::Tail(batch) => batch.trace_ids().iter().any(|id| ids.contains(id)),
            ClosedPiece::Granule(granule) => granule.may_have_traces(ids, reading)?,
        };
        found.extend(may_have.then_some(at));
    }
    Ok(found)
}
