//! Merges spans trace by trace, in the order of the traces' starts, and drops repeated ones.
//!
//! Each source is read from front to back, one granule at a time. So a source in another order, such as a block of
//! version 1, costs no memory; its traces only come less sorted. A trace with spans in several pieces comes whole at its
//! first part, for which the other pieces are opened early.
use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::sync::Arc;

use super::TraceId;
use super::index::{KEY_MAX, TraceIndex, trace_key};
use super::join::{Joining, rows_by_trace};
use super::source::SpanSource;
use crate::memory::Charge;
use crate::rows::error::Result;
use crate::rows::piece::Piece;
use crate::rows::reading::Reading;
use crate::rows::row::TraceRows;

/// Pieces that stay open ahead of their turn. A decoded granule has about 1 MiB.
const EARLY_PIECES_MAX: usize = 32;
/// The indexes are compared in slices of keys that stand for about this many spans.
const SLICE_ROWS: u64 = 1 << 18;
/// Bytes of a part of a split trace: in `shared`, and its id in `done`.
const SHARED_BYTES: u64 = 40;

/// A running merge.
#[derive(Debug)]
pub(crate) struct StartMerge {
    sources: Vec<SpanSource>,
    /// The pieces of all sources, in log order.
    slots: Vec<Slot>,
    /// Start, id and slot of the next trace of each piece whose turn it is.
    next: BinaryHeap<Reverse<(i64, TraceId, usize)>>,
    /// Key and slot of each part of a split trace, sorted.
    shared: Vec<(u64, usize)>,
    /// Split traces that have come.
    done: hashbrown::HashSet<TraceId>,
    /// Slots that were opened early, oldest first.
    early: VecDeque<usize>,
    pub(crate) joining: Joining,
    expired_ns: i64,
    reading: Arc<Reading>,
    _held: Charge,
}

#[derive(Debug)]
struct Slot {
    /// Numbers of its source and of its piece there.
    source: usize,
    piece: usize,
    min_ns: i64,
    /// Whether its turn comes after that of the slot before.
    follows: bool,
    open: Option<Open>,
    /// Start and id of the traces to come, the next one last; `None` before its turn.
    left: Option<Vec<(i64, TraceId)>>,
}

#[derive(Debug)]
struct Open {
    piece: Arc<Piece>,
    rows: Vec<(TraceId, u32)>,
}

impl StartMerge {
    /// `sources` come oldest first. Spans before `expired_ns` are left out.
    pub(crate) fn new(sources: Vec<SpanSource>, expired_ns: i64, reading: Arc<Reading>) -> Result<Self> {
        let mut slots = Vec::new();
        for (source, pieces) in sources.iter().enumerate() {
            slots.extend(pieces.outlines.iter().enumerate().map(|(piece, outline)| {
                let follows = piece > 0 && !outline.is_tail;
                Slot { source, piece, min_ns: outline.min_ns, follows, open: None, left: None }
            }));
        }
        let mut held = reading.memory.charge(size_of_val(&slots[..]) as u64)?;
        let firsts = slots.iter().enumerate().filter(|(_, slot)| !slot.follows);
        Ok(Self {
            next: firsts.map(|(at, slot)| slot.turn(at)).collect(),
            shared: shared_keys(&sources, &reading, &mut held)?,
            sources,
            slots,
            done: hashbrown::HashSet::new(),
            early: VecDeque::new(),
            joining: Joining::default(),
            expired_ns,
            reading,
            _held: held,
        })
    }

    /// The next trace, or `None` at the end. A trace has no rows if all have expired.
    pub(crate) fn next_trace(&mut self) -> Result<Option<TraceRows>> {
        while let Some(Reverse((_, trace_id, at))) = self.next.pop() {
            let has_begun = self.slots[at].left.is_some();
            if has_begun {
                self.collect(&trace_id, at)?
            } else {
                self.begin(at)?
            }
            self.advance(at);
            if !self.joining.found.is_empty() {
                return Ok(Some(TraceRows { trace_id, rows: self.joining.finish(self.expired_ns)? }));
            }
        }
        Ok(None)
    }

    /// Lists the traces of a piece whose turn has come.
    fn begin(&mut self, at: usize) -> Result<()> {
        self.early.retain(|early| *early != at);
        let Open { piece, rows } = self.slots[at].open(&self.sources, &self.reading)?;
        let start = |spans: &[(TraceId, u32)]| spans.iter().map(|(id, row)| (piece.time_ns(*row), *id)).min();
        let mut left: Vec<(i64, TraceId)> = rows.chunk_by(|a, b| a.0 == b.0).filter_map(start).collect();
        left.sort_unstable_by_key(|trace| Reverse(*trace));
        self.slots[at].left = Some(left);
        Ok(())
    }

    /// Queues the next trace of a piece, or else the next piece of its source.
    fn advance(&mut self, at: usize) {
        let slot = &mut self.slots[at];
        match slot.left.as_mut().and_then(Vec::pop) {
            Some((start_ns, id)) => self.next.push(Reverse((start_ns, id, at))),
            None => {
                slot.open = None;
                slot.left = Some(Vec::new());
                self.next.extend(self.slots.get(at + 1).filter(|slot| slot.follows).map(|slot| slot.turn(at + 1)));
            }
        }
    }

    /// Collects the spans of a trace of slot `at`, unless the trace has come already.
    fn collect(&mut self, id: &TraceId, at: usize) -> Result<()> {
        let key = trace_key(id);
        let from = self.shared.partition_point(|part| part.0 < key);
        let count = self.shared[from..].iter().take_while(|part| part.0 == key).count();
        if count == 0 {
            return self.take(id, at);
        }
        if self.done.insert(*id) {
            (from..from + count).try_for_each(|part| self.take(id, self.shared[part].1))?;
        }
        Ok(())
    }

    fn take(&mut self, id: &TraceId, at: usize) -> Result<()> {
        if self.slots[at].open.is_none() {
            self.early.push_back(at);
            if self.early.len() > EARLY_PIECES_MAX
                && let Some(oldest) = self.early.pop_front()
            {
                self.slots[oldest].open = None;
            }
        }
        let Open { piece, rows } = self.slots[at].open(&self.sources, &self.reading)?;
        let spans = rows[rows.partition_point(|span| span.0 < *id)..].iter().take_while(|span| span.0 == *id);
        self.joining.found.extend(spans.map(|(_, row)| (at, piece.clone(), *row)));
        Ok(())
    }
}

impl Slot {
    /// The entry of the queue that comes before all traces of the piece.
    fn turn(&self, at: usize) -> Reverse<(i64, TraceId, usize)> {
        Reverse((self.min_ns, [0; 16], at))
    }

    fn open(&mut self, sources: &[SpanSource], reading: &Arc<Reading>) -> Result<&Open> {
        let open = match self.open.take() {
            Some(open) => open,
            None => {
                let piece = Arc::new(sources[self.source].open(self.piece, reading)?);
                Open { rows: rows_by_trace(&piece)?, piece }
            }
        };
        Ok(self.open.insert(open))
    }
}

/// Key and slot of all index entries whose key occurs more than once, sorted.
fn shared_keys(sources: &[SpanSource], reading: &Arc<Reading>, held: &mut Charge) -> Result<Vec<(u64, usize)>> {
    let mut indexes = sources.iter().map(|source| TraceIndex::new(source, reading)).collect::<Result<Vec<_>>>()?;
    let slices = sources.iter().map(|source| source.rows).sum::<u64>() / SLICE_ROWS + 1;
    let width = KEY_MAX / slices + 1;
    let mut shared = Vec::new();
    let mut parts = Vec::new();
    for slice in 0..slices {
        parts.clear();
        let mut first_slot = 0;
        for (index, source) in indexes.iter_mut().zip(sources) {
            index.for_each(slice * width..=(slice + 1) * width - 1, |entries| {
                parts.extend(entries.iter().map(|entry| (entry.key(), first_slot + entry.piece() as usize)));
                Ok(())
            })?;
            first_slot += source.outlines.len();
        }
        parts.sort();
        for same_key in parts.chunk_by(|a, b| a.0 == b.0).filter(|same_key| same_key.len() > 1) {
            held.add(same_key.len() as u64 * SHARED_BYTES)?;
            shared.extend_from_slice(same_key);
        }
    }
    Ok(shared)
}
