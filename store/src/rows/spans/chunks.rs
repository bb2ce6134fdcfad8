//! The chunks of spans that a query reads in one shard, and the traces that cross their borders.
mod reach;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use hashbrown::{HashMap, HashSet};

use super::TraceId;
use super::by_id::may_have;
use super::chunk::SpanChunk;
use super::index::trace_key;
use super::join::Joining;
use super::pieces::{TracePieces, joined_spans_max};
use super::shown::ShownSpans;
use super::sieve;
use super::source::{PIECES_AHEAD, SpanSource};
use super::splits::{Address, Splits};
use crate::memory::{Charge, Exceeded};
use crate::model::{Scope, intrinsic, slot_of_trace};
use crate::read_at::ReadAhead;
use crate::read_at::without_waiting;
use crate::rows::block::Section;
use crate::rows::columns::{Chunk, Mask};
use crate::rows::error::{Error, Result};
use crate::rows::granule::init;
use crate::rows::piece::{ClosedPiece, Outline};
use crate::rows::reading::{Form, Reading, fingerprint};
use crate::rows::row::RowBatch;
use crate::rows::scan::{AttrTest, RowScan};

/// Bytes of a trace in the set of those that were joined.
const JOINED_BYTES: u64 = 64;
/// Spans of other chunks that a [`Joiner`] keeps open from one trace to the next.
const OPEN_ROWS_MAX: u32 = 1 << 16;
/// Rows of open pieces that take the memory of one copied span.
const OPEN_ROWS_PER_SPAN: usize = 16;

/// The chunks with a span that overlaps the time range of a scan. Threads may share it.
#[derive(Debug)]
pub struct SpanChunks {
    scan: RowScan,
    /// The sources of the tenant within reach of the range or linked to it by a trace, in log order.
    sources: Vec<SpanSource>,
    /// The nearest of the other blocks.
    distant: Vec<Section>,
    chunks: Vec<Address>,
    /// For each source: its split traces.
    splits: Vec<OnceLock<(Arc<Splits>, Charge)>>,
    /// For each source: pieces outside of the range that share a trace with it and may satisfy the scan's conditions.
    outside: Vec<OnceLock<Vec<Address>>>,
    /// For each source: the pieces that pass its sieves.
    sifted: Vec<OnceLock<Mask>>,
    /// For each source: the number of pieces that [`Self::may_match`] has ruled out.
    ruled_out: Vec<AtomicUsize>,
    /// Split traces that were joined, with their first piece.
    joined: Mutex<(HashSet<(TraceId, Address)>, Charge)>,
    reading: Arc<Reading>,
}

impl SpanChunks {
    fn of_sources(
        scan: RowScan,
        sources: Vec<SpanSource>,
        distant: Vec<Section>,
        reading: Arc<Reading>,
    ) -> Result<Self> {
        let mut chunks = Vec::new();
        for (source, at) in sources.iter().zip(0..) {
            let inside = source.outlines.iter().zip(0..).filter(|(outline, _)| scan.overlaps(outline.extent()));
            chunks.extend(inside.map(|(_, piece)| Address { source: at, piece }));
        }
        Ok(Self {
            splits: sources.iter().map(|_| OnceLock::new()).collect(),
            outside: sources.iter().map(|_| OnceLock::new()).collect(),
            sifted: sources.iter().map(|_| OnceLock::new()).collect(),
            ruled_out: sources.iter().map(|_| AtomicUsize::new(0)).collect(),
            joined: Mutex::new((HashSet::new(), scan.memory.charge(size_of_val(&chunks[..]) as u64)?)),
            scan,
            sources,
            distant,
            chunks,
            reading,
        })
    }

    /// The latest start of a span in each chunk, in ns.
    pub fn latest_starts(&self) -> impl Iterator<Item = i64> + '_ {
        self.chunks.iter().map(|address| self.outline(*address).max_ns)
    }

    /// The chunk at a position of [`Self::latest_starts`]. Reads no rows.
    pub fn chunk(&self, at: usize) -> Result<SpanChunk<'_>> {
        self.open(self.chunks[at])
    }

    /// Announces the filters of a cold chunk, if they lie in a stripe and the outline does not rule the chunk out.
    pub fn announce_filters(&self, at: usize, ahead: &mut ReadAhead) -> Result<()> {
        self.announce_filters_of(self.chunks[at], ahead)
    }

    fn announce_filters_of(&self, address: Address, ahead: &mut ReadAhead) -> Result<()> {
        let conditions = &self.scan.conditions;
        let has_texts = conditions.iter().flatten().any(|condition| matches!(condition.test, AttrTest::StrIn(_)));
        if has_texts && self.sources[address.source as usize].is_cold() {
            let chunk = self.open(address)?;
            if let ClosedPiece::Granule(granule) = &chunk.closed
                && granule.has_cold_stripe()
                && without_waiting(|| chunk.may_satisfy(conditions)).is_err()
            {
                granule.announce_filters(conditions, ahead);
            }
        }
        Ok(())
    }

    /// Announces a cold chunk, unless its statistics or filters rule it out. May wait for the filters of a stripe.
    pub fn announce(&self, at: usize, ahead: &mut ReadAhead) -> Result<()> {
        self.announce_piece(self.chunks[at], ahead)
    }

    fn announce_piece(&self, address: Address, ahead: &mut ReadAhead) -> Result<()> {
        if !self.sources[address.source as usize].is_cold() {
            return Ok(());
        }
        let chunk = self.open(address)?;
        let ClosedPiece::Granule(granule) = &chunk.closed else { return Ok(()) };
        let may_satisfy = || chunk.may_satisfy(&self.scan.conditions);
        let is_needed =
            if granule.has_cold_stripe() { may_satisfy()? } else { without_waiting(may_satisfy).unwrap_or(true) };
        if is_needed {
            granule.announce(ahead);
        }
        Ok(())
    }

    /// Whether a trace may have spans that no [`Joiner`] finds, because they are far from the range.
    pub fn has_distant_spans(&self, id: &TraceId) -> Result<bool> {
        let ids = BTreeSet::from([*id]);
        self.distant.iter().try_fold(false, |has, section| Ok(has || may_have(section, &ids, &self.reading)?))
    }

    /// Bytes that were decompressed so far.
    pub fn bytes_decompressed(&self) -> u64 {
        self.reading.decompressed.load(Ordering::Relaxed)
    }

    /// Whether a span of the chunk may satisfy the scan's conditions, by statistics and filters.
    pub fn may_match(&self, chunk: &SpanChunk<'_>) -> Result<bool> {
        if chunk.may_satisfy(&self.scan.conditions)? {
            return Ok(!chunk.is_hidden()?);
        }
        // Sieves need the entries of all granules, so only a query that has read half of them in vain builds them.
        let at = chunk.address.source as usize;
        let count = self.ruled_out[at].fetch_add(1, Ordering::Relaxed) + 1;
        // A cold source would fetch its other granules one by one, so it waits until all of them are ruled out.
        let part = if self.sources[at].is_cold() { 1 } else { 2 };
        if count == self.sources[at].outlines.len() / part && self.reading.cache.is_some() {
            sieve::keep(&self.sources[at], &self.scan.conditions, &self.reading)?;
        }
        Ok(false)
    }

    /// Whether the cache shows that neither [`Self::may_match`] nor [`Self::rows_matching_outside`] would find anything
    /// in the chunk at a position.
    pub fn can_skip(&self, at: usize) -> Result<bool> {
        let Address { source, piece } = self.chunks[at];
        let sift = || sieve::passing(&self.sources[source as usize], &self.scan.conditions, &self.reading);
        Ok(!self.sifted[source as usize].get_or_init(sift).contains(piece) && self.outside(source)?.is_empty())
    }

    /// Visible spans of shown traces that start in the range and have not expired.
    pub fn rows_in_range(&self, chunk: &SpanChunk<'_>) -> Result<Mask> {
        let mut rows = chunk.rows_in(self.scan.min_ns, self.scan.max_ns)?;
        chunk.retain_visible(&mut rows)?;
        if (self.scan.share.is_some() || self.scan.hidden_traces.is_some()) && !rows.is_empty() {
            let table = chunk.traces()?;
            let is_shown = |trace: u32| self.is_shown(chunk, &table.traces[trace as usize].id);
            rows.retain_by_id(&table.trace_of, table.traces.len() as u32, is_shown);
        }
        Ok(rows)
    }

    /// Whether a trace of the chunk is neither deleted nor given to another shard by a split.
    pub fn is_shown(&self, chunk: &SpanChunk<'_>, id: &TraceId) -> bool {
        let made_at = self.sources[chunk.address.source as usize].made_at;
        self.scan.share.as_ref().is_none_or(|share| share.keeps(made_at, slot_of_trace(&self.scan.tenant, id)))
            && self.scan.hidden_traces.as_ref().is_none_or(|hidden| !hidden.contains(id))
    }

    /// Spans of traces that the chunk alone does not describe, because they have spans elsewhere or expired ones. All
    /// traces of a tail batch count, because it may repeat spans.
    pub fn split_rows(&self, chunk: &SpanChunk<'_>) -> Result<Mask> {
        if let ClosedPiece::Tail(_) = chunk.closed {
            return Ok(Mask::all(chunk.rows()));
        }
        let mut rows = rows_with_keys(chunk, self.splits(chunk.address.source)?.keys_in(chunk.address.piece))?;
        if chunk.time_range().0 < self.scan.expired_ns {
            let table = chunk.traces()?;
            let mut expired = Mask::all(chunk.rows());
            expired.retain(|row| table.traces[table.trace_of[row as usize] as usize].start_ns < self.scan.expired_ns);
            rows.add(&expired);
        }
        Ok(rows)
    }

    /// Spans of traces that may satisfy the scan's conditions in a piece outside of the range, if there are any.
    pub fn rows_matching_outside(&self, chunk: &SpanChunk<'_>) -> Result<Option<Mask>> {
        let Address { source, piece } = chunk.address;
        let splits = self.splits(source)?;
        let outside = self.outside(source)?;
        if outside.is_empty() {
            return Ok(None);
        }
        let reaches_out = |key: &u64| splits.pieces_of(*key).any(|address| outside.binary_search(&address).is_ok());
        let rows = rows_with_keys(chunk, splits.keys_in(piece).filter(reaches_out))?;
        Ok((!rows.is_empty()).then_some(rows))
    }

    fn outside(&self, source: u32) -> Result<&[Address]> {
        let outside = init(&self.outside[source as usize], || {
            let mut outside = Vec::new();
            for address in self.linked_outside(source)? {
                if self.may_match(&self.open(address)?)? {
                    outside.push(address);
                }
            }
            Ok(outside)
        })?;
        Ok(outside)
    }

    /// The pieces outside of the range that may share a trace with a source's chunks. Begins to fetch the cold ones.
    fn linked_outside(&self, source: u32) -> Result<Vec<Address>> {
        let splits = self.splits(source)?;
        let is_outside = |address: &Address| !self.scan.overlaps(self.outline(*address).extent());
        let mut pieces = Vec::from_iter(splits.pieces.iter().copied().filter(is_outside));
        if pieces.iter().any(|address| self.sources[address.source as usize].is_cold()) {
            let keys =
                self.chunks.iter().filter(|chunk| chunk.source == source).flat_map(|chunk| splits.keys_in(chunk.piece));
            let linked: HashSet<Address> = keys.flat_map(|key| splits.pieces_of(key)).collect();
            pieces.retain(|address| linked.contains(address));
            for announce in [Self::announce_filters_of, Self::announce_piece] {
                let mut ahead = ReadAhead::default();
                pieces.iter().take(PIECES_AHEAD).try_for_each(|address| announce(self, *address, &mut ahead))?;
                ahead.start();
            }
        }
        Ok(pieces)
    }

    /// Removes the spans that repeat a span at a lower log position.
    pub fn drop_repeats(&self, chunk: &SpanChunk<'_>, rows: &mut Mask) -> Result<()> {
        let Address { source, piece } = chunk.address;
        if matches!(chunk.closed, ClosedPiece::Granule(_)) && self.splits(source)?.keys_in(piece).next().is_none() {
            return Ok(());
        }
        let older = self.sources[..source as usize].iter().flat_map(SpanSource::identity);
        let inputs = fingerprint(older.chain([self.scan.expired_ns as u64]));
        let load = || Ok((self.find_repeats(chunk)?, chunk.rows() as usize / 8));
        rows.subtract(&*self.reading.cached_while(chunk.closed.id(), Form::Repeats, inputs, load)?);
        Ok(())
    }

    fn find_repeats(&self, chunk: &SpanChunk<'_>) -> Result<Mask> {
        let is_tail = matches!(chunk.closed, ClosedPiece::Tail(_));
        let splits = self.splits(chunk.address.source)?;
        // The granules of one source never repeat each other.
        let first = Address { piece: if is_tail { chunk.address.piece } else { 0 }, ..chunk.address };
        let mut older: BTreeMap<Address, Vec<u64>> = BTreeMap::new();
        for key in splits.keys_in(chunk.address.piece) {
            splits.pieces_of(key).take_while(|at| *at < first).for_each(|at| older.entry(at).or_default().push(key));
        }
        let mut repeats = Mask::none(chunk.rows());
        let rows =
            if is_tail { Mask::all(chunk.rows()) } else { rows_with_keys(chunk, older.values().flatten().copied())? };
        let mut own = HashMap::with_capacity(rows.count() as usize);
        self.natural_keys(chunk, &rows, |key, row| {
            if *own.entry(key).or_insert(row) != row {
                repeats.insert(row);
            }
        })?;
        for (address, keys) in older {
            let other = self.open(address)?;
            let rows = rows_with_keys(&other, keys.into_iter())?;
            self.natural_keys(&other, &rows, |key, _| own.get(&key).into_iter().for_each(|row| repeats.insert(*row)))?;
        }
        Ok(repeats)
    }

    /// Calls `each` with trace id, span id and kind of the rows that have not expired.
    fn natural_keys(
        &self,
        chunk: &SpanChunk<'_>,
        rows: &Mask,
        mut each: impl FnMut((TraceId, [u8; 8], i64), u32),
    ) -> Result<()> {
        if rows.is_empty() {
            return Ok(());
        }
        let traces = chunk.values(Scope::Intrinsic, intrinsic::TRACE_ID)?;
        let ids = chunk.values(Scope::Intrinsic, intrinsic::SPAN_ID)?;
        let kinds = chunk.values(Scope::Intrinsic, intrinsic::KIND)?;
        let times = chunk.times()?;
        for row in rows.iter().filter(|row| times[*row as usize] >= self.scan.expired_ns) {
            if let Ok(id) = ids.bytes(row).try_into() {
                each((traces.bytes(row).try_into().unwrap_or_default(), id, kinds.int(row)), row);
            }
        }
        Ok(())
    }

    /// Begins to put traces of a chunk together.
    pub fn joiner<'c>(&'c self, chunk: &'c SpanChunk<'c>) -> Joiner<'c> {
        Joiner { chunks: self, chunk, others: BTreeMap::new(), joining: Joining::default(), has_claimed: false }
    }

    /// Lists the pieces that a [`Joiner`] would join for a trace of the chunk.
    pub fn trace_pieces(&self, chunk: &SpanChunk<'_>, id: TraceId) -> Result<TracePieces> {
        let mut sources = Vec::new();
        for same in self.pieces_of(&id, chunk.address)?.chunk_by(|a, b| a.source == b.source) {
            let pieces = Vec::from_iter(same.iter().map(|address| address.piece));
            sources.push((self.sources[same[0].source as usize].clone(), pieces));
        }
        let shown =
            ShownSpans { expired_ns: self.scan.expired_ns, restriction: self.scan.streams.restriction().cloned() };
        Ok(TracePieces { id, sources, shown, reading: self.reading.clone() })
    }

    /// All pieces of a trace in log order. Each part leads to its neighbours, so every part gives the same list.
    fn pieces_of(&self, id: &TraceId, known: Address) -> Result<Vec<Address>> {
        let mut pieces = vec![known];
        let mut asked = Vec::new();
        while let Some(source) = pieces.iter().map(|piece| piece.source).find(|source| !asked.contains(source)) {
            asked.push(source);
            pieces.extend(self.splits(source)?.pieces_of(trace_key(id)));
            pieces.sort_unstable();
            pieces.dedup();
        }
        Ok(pieces)
    }

    fn splits(&self, source: u32) -> Result<&Splits> {
        let (splits, _) = init(&self.splits[source as usize], || {
            let splits = Splits::find(&self.sources, source as usize, &self.reading)?;
            let held = self.scan.memory.charge(splits.memory_bytes() as u64)?;
            Ok((splits, held))
        })?;
        Ok(splits)
    }

    fn outline(&self, address: Address) -> &Outline {
        &self.sources[address.source as usize].outlines[address.piece as usize]
    }

    fn open(&self, address: Address) -> Result<SpanChunk<'_>> {
        let chunk = Chunk::of(&self.sources[address.source as usize], address.piece as usize, &self.reading)?;
        Ok(SpanChunk::new(chunk, address, self.scan.streams.restriction().map(Arc::as_ref)))
    }
}

/// Puts the traces of one chunk together.
#[derive(Debug)]
pub struct Joiner<'c> {
    chunks: &'c SpanChunks,
    chunk: &'c SpanChunk<'c>,
    others: BTreeMap<Address, SpanChunk<'c>>,
    joining: Joining,
    /// Whether the latest claim came so far that no other chunk gets its trace.
    has_claimed: bool,
}

impl Joiner<'_> {
    /// All spans of a trace by start, without repeated, expired and hidden ones. Returns `None` if another chunk has asked for
    /// the trace before, so a query sees each trace once.
    ///
    /// A large trace fails with [`Exceeded::Query`] before it fills the account, which other threads need too.
    /// It counts as claimed, and the caller reads it with [`SpanChunks::trace_pieces`].
    pub fn claim(&mut self, id: &TraceId) -> Result<Option<RowBatch>> {
        self.has_claimed = false;
        let pieces = self.chunks.pieces_of(id, self.chunk.address)?;
        if pieces.len() > 1 {
            let (joined, held) = &mut *self.chunks.joined.lock().unwrap_or_else(PoisonError::into_inner);
            if !joined.insert((*id, pieces[0])) {
                return Ok(None);
            }
            held.add(JOINED_BYTES)?;
        }
        if self.others.values().map(|other| other.rows()).sum::<u32>() > OPEN_ROWS_MAX {
            self.others.clear();
        }
        self.has_claimed = true;
        let spans_max = joined_spans_max(&self.chunks.scan.memory);
        let open_rows_max = spans_max.saturating_mul(OPEN_ROWS_PER_SPAN).max(OPEN_ROWS_MAX as usize);
        let mut open_rows = 0;
        for (rank, address) in pieces.into_iter().enumerate() {
            let part = match self.others.entry(address) {
                _ if address == self.chunk.address => self.chunk,
                Entry::Occupied(open) => open.into_mut(),
                Entry::Vacant(place) => place.insert(self.chunks.open(address)?),
            };
            let (piece, visible) = (part.piece()?, part.visible()?);
            let rows =
                part.traces()?.rows_with_id(id).iter().filter(|row| visible.is_none_or(|all| all.contains(**row)));
            self.joining.found.extend(rows.map(|row| (rank, piece.clone(), *row)));
            open_rows += part.rows() as usize;
            if self.joining.found.len() > spans_max || open_rows > open_rows_max {
                return Err(self.too_large());
            }
        }
        self.joining.finish(self.chunks.scan.expired_ns).map(Some)
    }

    /// Closes all other pieces. Must follow a failed claim, whose spans would otherwise join the next trace.
    /// Fails if the memory ran out before the trace was claimed, because the query could then see it twice.
    pub fn reset(&mut self) -> Result<()> {
        self.others.clear();
        self.joining = Joining::default();
        if self.has_claimed { Ok(()) } else { Err(self.too_large()) }
    }

    fn too_large(&self) -> Error {
        Error::Memory(Exceeded::Query { bytes_max: self.chunks.scan.memory.bytes_max() })
    }
}

/// The spans of the traces with some index keys. Reads nothing without keys.
fn rows_with_keys(chunk: &SpanChunk<'_>, keys: impl Iterator<Item = u64>) -> Result<Mask> {
    let mut rows = Mask::none(chunk.rows());
    for key in keys {
        let table = chunk.traces()?;
        table.with_key(key).flat_map(|trace| table.rows_of(trace)).for_each(|row| rows.insert(*row));
    }
    Ok(rows)
}
