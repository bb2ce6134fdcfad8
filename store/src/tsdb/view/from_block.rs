//! A selection's samples in one block.
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};

use roaring::RoaringBitmap;
use smallvec::SmallVec;

use super::presence::{Known, Presence, is_seen};
use super::reader::FloatReader;
use super::selection::Batch;
use super::series::{PART_BYTES, Part};
use crate::codec;
use crate::index::select;
use crate::limits::Limits;
use crate::memory::Charge;
use crate::model::Labels;
use crate::part::SampleKind;
use crate::read_at::ReadAhead;
use crate::tsdb::block::{ChunkRef, PageKind, Place, TenantIndex};
use crate::tsdb::chunk::{Scratch, blobs, floats, ints};
use crate::tsdb::rollup::{Gap, StoredRollup, Summary};
use crate::tsdb::{Block, Error, Result};

/// Pages that a selection keeps a block: neighbours in label order share them.
const PAGES_KEPT: usize = 16;
/// Pages of one kind that a selection fetches ahead of its reads in a cold block.
const PAGES_AHEAD: usize = 128;
const FALLBACK_PAGES_AHEAD: usize = 8;
/// Series for which a listing makes room before they are charged.
const PARTS_RESERVED_MAX: u64 = 256;

/// One tenant's section of a block, and the pages that were read from it last.
#[derive(Debug)]
pub(in crate::tsdb) struct BlockSource {
    pub(in crate::tsdb) index: TenantIndex,
    /// Series of which samples were deleted, with the time range.
    deleted: Vec<(RoaringBitmap, i64, i64)>,
    /// Series that belong to other shards. They count as deleted at all times, too.
    pub(in crate::tsdb) foreign: RoaringBitmap,
    /// The last used at the end.
    pages: Mutex<Vec<Page>>,
    /// Only for a cold block: the pages of each kind that the listed series need and that are not announced.
    unannounced: Option<Mutex<[RoaringBitmap; 3]>>,
}

/// The pages that a series is about to read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    Samples,
    Rollup,
    /// Raw samples, while the next series probably read rollups.
    Fallback,
}

/// A page in memory.
#[derive(Debug)]
struct Page {
    kind: PageKind,
    number: u32,
    bytes: Arc<Vec<u8>>,
}

impl BlockSource {
    /// `None` when the block has nothing of the tenant.
    pub(in crate::tsdb) fn select(block: &Arc<Block>, tenant: &str, limits: &Limits) -> Result<Option<Self>> {
        let Some(index) = block.tenant(tenant)? else { return Ok(None) };
        let deleted = block.deleted(tenant, limits).map(|d| Ok((select(&index, &d.matchers)?, d.min_ms, d.max_ms)));
        let mut deleted: Vec<_> = deleted.collect::<Result<_>>()?;
        let foreign = block.foreign(&index, limits)?;
        if !foreign.is_empty() {
            deleted.push((foreign.clone(), i64::MIN, i64::MAX));
        }
        Ok(Some(Self {
            unannounced: index.is_cold().then(Mutex::default),
            index,
            deleted,
            foreign,
            pages: Mutex::default(),
        }))
    }

    /// Drops the symbols, which only a listing needs, and charges the rest. A selection keeps a source for each block.
    pub(super) fn for_samples(mut self, held: &mut Charge) -> Result<Self> {
        self.index.drop_symbols();
        held.add(self.index.held_bytes() as u64)?;
        Ok(self)
    }

    /// Whether samples of any series were deleted.
    pub(super) fn has_deleted(&self) -> bool {
        !self.deleted.is_empty()
    }

    /// Time ranges that were deleted of a series.
    pub(in crate::tsdb) fn deleted_of(&self, series: u32) -> impl Iterator<Item = (i64, i64)> + Clone {
        self.deleted
            .iter()
            .filter(move |(ids, _, _)| ids.contains(series))
            .map(|(_, min_ms, max_ms)| (*min_ms, *max_ms))
    }

    /// Appends the series of a batch that are among `ids` and have records of one of `kinds` in chunks overlapping the range.
    pub(super) fn list(
        &self,
        (ids, batch): (&RoaringBitmap, Batch),
        (min_ms, max_ms): (i64, i64),
        kinds: &[SampleKind],
        source: usize,
        found: &mut Vec<(Labels, Part)>,
        held: &mut Charge,
    ) -> Result<()> {
        let mut buffer = Vec::new();
        found.reserve(ids.len().min(PARTS_RESERVED_MAX) as usize);
        self.index.series(ids, &mut |series| {
            if !batch.has(series.slot()) || self.foreign.contains(series.id) {
                return Ok(());
            }
            let mut overlapping: SmallVec<[ChunkRef; 1]> = SmallVec::new();
            for chunk in series.chunks() {
                let times = self.index.times(chunk.times)?;
                let is_deleted = self.deleted_of(series.id).any(|d| d.0 <= times.min_ms && d.1 >= times.max_ms);
                if times.min_ms <= max_ms && times.max_ms >= min_ms && !is_deleted {
                    overlapping.push(*chunk);
                    if let Some(pages) = self.unannounced.as_ref().filter(|_| kinds.contains(&chunk.kind)) {
                        let [values, columns, rollups] = &mut *pages.lock().unwrap_or_else(PoisonError::into_inner);
                        values.insert(chunk.place.page);
                        columns.insert(times.place.page);
                        rollups.extend(self.index.rollup_page(series.id).map(|(page, _)| page));
                    }
                }
            }
            if overlapping.iter().any(|chunk| kinds.contains(&chunk.kind)) {
                let labels = series.labels(&mut buffer)?;
                let spilled = if overlapping.spilled() { overlapping.len() * size_of::<ChunkRef>() } else { 0 };
                held.add(PART_BYTES + (labels.as_bytes().len() + spilled) as u64)?;
                found.push((labels, Part::Block { source, series: series.id, chunks: overlapping }));
            }
            Ok(())
        })
    }

    /// Begins to fetch a series' pages from the bucket, with those of the next series.
    pub(super) fn read_ahead(&self, series: u32, chunks: &[ChunkRef], need: Need) -> Result<()> {
        let Some(unannounced) = &self.unannounced else { return Ok(()) };
        let mut unannounced = unannounced.lock().unwrap_or_else(PoisonError::into_inner);
        let mut ahead = ReadAhead::default();
        let mut announce = |kind: PageKind, first: u32| {
            let pages = &mut unannounced[kind as usize];
            if pages.contains(first) {
                let next: RoaringBitmap = pages
                    .range(first..)
                    .take(if need == Need::Fallback { FALLBACK_PAGES_AHEAD } else { PAGES_AHEAD })
                    .collect();
                next.iter().for_each(|page| self.index.announce(kind, page, &mut ahead));
                *pages -= next;
            }
        };
        let rollup = self.index.rollup_page(series).filter(|_| need == Need::Rollup);
        for chunk in chunks {
            // A rollup's times lie behind those of its chunks.
            announce(PageKind::Times, self.index.times(chunk.times)?.place.page);
            match rollup {
                Some((page, _)) => announce(PageKind::Rollups, page),
                None => announce(PageKind::Values, chunk.place.page),
            }
        }
        ahead.start();
        Ok(())
    }

    /// Appends a series' rollup in the range. Returns `false`, and appends nothing, if the query needs the raw samples.
    pub(super) fn read_rollup(
        &self,
        (source, series): (usize, u32),
        (range, summary): ((i64, i64), Summary),
        reader: &mut FloatReader,
        (times_ms, values): (&mut Vec<i64>, &mut Vec<f64>),
        gaps: &mut Vec<Gap>,
    ) -> Result<bool> {
        let is_whole = self.deleted_of(series).next().is_none();
        let Some((page, distance)) = self.index.rollup_page(series).filter(|_| is_whole) else { return Ok(false) };
        let page = self.page(PageKind::Rollups, page)?;
        let damaged = |error| self.error(PageKind::Rollups.name(), error);
        let Some(rollup) = StoredRollup::find(&page, distance).map_err(damaged)?.filter(|rollup| rollup.has(summary))
        else {
            return Ok(false);
        };
        let from = times_ms.len();
        let (count, positions) = self.read_times((source, rollup.times), range, reader, times_ms)?;
        if !positions.is_empty() {
            reader.values_into(rollup.values, count, positions.clone(), values).map_err(damaged)?;
        }
        let kept = (positions.start, &times_ms[from..], &values[from..]);
        let fits = rollup.gaps_into(summary, kept, &mut reader.gaps, gaps).map_err(damaged)?;
        if !fits {
            times_ms.truncate(from);
            values.truncate(from);
        }
        Ok(fits)
    }

    /// Appends a column's times in the range. Returns the column's length, and their positions in it.
    fn read_times(
        &self,
        (source, column): (usize, u32),
        range: (i64, i64),
        reader: &mut FloatReader,
        times_ms: &mut Vec<i64>,
    ) -> Result<(usize, std::ops::Range<usize>)> {
        let times = self.index.times(column)?;
        let count = times.count as usize;
        let positions = reader.times_into((source as u32, 0, column), range, times_ms, |out| {
            self.with_bytes(PageKind::Times, times.place, |bytes| ints::decode_between(bytes, count, range, out))
        })?;
        Ok((count, positions))
    }

    /// The series among `ids` with records of any kind in the presence's range.
    pub(super) fn present(&self, ids: &RoaringBitmap, source: usize, presence: &mut Presence) -> Result<RoaringBitmap> {
        let mut present = RoaringBitmap::new();
        self.index.series(ids, &mut |series| {
            for chunk in series.chunks() {
                if self.has_records((source, series.id), chunk, presence)? {
                    present.insert(series.id);
                    break;
                }
            }
            Ok(())
        })?;
        Ok(present)
    }

    /// Whether a chunk of the series has a record in the presence's range that was not deleted. The chunk's times are read only
    /// where its first and last time and its longest gap do not tell.
    pub(super) fn has_records(
        &self,
        (source, series): (usize, u32),
        chunk: &ChunkRef,
        presence: &mut Presence,
    ) -> Result<bool> {
        let row = self.index.times_row(chunk.times)?;
        let deleted = self.deleted_of(series);
        let gap_ms_max = row.gap_ms_max.load(Ordering::Relaxed);
        match presence.by_ends((row.column.min_ms, row.column.max_ms), deleted.clone()) {
            Known::Yes => Ok(true),
            Known::No => Ok(false),
            // The chunk begins before the range and ends after it, so only a gap could keep it out.
            Known::ByTimes if deleted.clone().next().is_none() && presence.outlasts(gap_ms_max) => Ok(true),
            Known::ByTimes => {
                let column = presence.times((source as u32, 0, chunk.times), |out| {
                    self.index.check_may_wait("time page")?;
                    self.times_into(chunk, out)?;
                    let gap_ms = out.windows(2).map(|pair| pair[0].abs_diff(pair[1])).max().unwrap_or(0);
                    row.gap_ms_max.store(u32::try_from(gap_ms).unwrap_or(0), Ordering::Relaxed);
                    Ok(())
                })?;
                Ok(column.iter().any(|time_ms| is_seen(*time_ms, deleted.clone())))
            }
        }
    }

    /// Float samples of the chunks.
    pub(super) fn floats_count(&self, chunks: &[ChunkRef]) -> Result<u64> {
        let floats = chunks.iter().filter(|chunk| chunk.kind == SampleKind::Float);
        floats.map(|chunk| Ok(u64::from(self.index.times(chunk.times)?.count))).sum()
    }

    /// Appends the float samples of a series' chunks, whole but for what was deleted.
    pub(in crate::tsdb) fn floats_into(
        &self,
        series: u32,
        chunks: &[ChunkRef],
        scratch: &mut Scratch,
        times_ms: &mut Vec<i64>,
        bits: &mut Vec<u64>,
    ) -> Result<()> {
        let from = times_ms.len();
        for chunk in chunks.iter().filter(|chunk| chunk.kind == SampleKind::Float) {
            let count = self.times_into(chunk, times_ms)?;
            self.with_bytes(PageKind::Values, chunk.place, |bytes| floats::decode(bytes, count, scratch, bits))?;
        }
        forget(times_ms, bits, from, self.deleted_of(series));
        Ok(())
    }

    /// Appends the records of `kind` of a series' chunks, whole but for what was deleted.
    pub(in crate::tsdb) fn blobs_into(
        &self,
        series: u32,
        chunks: &[ChunkRef],
        kind: SampleKind,
        times_ms: &mut Vec<i64>,
        payloads: &mut Vec<Vec<u8>>,
    ) -> Result<()> {
        let from = times_ms.len();
        for chunk in chunks.iter().filter(|chunk| chunk.kind == kind && kind != SampleKind::Float) {
            let count = self.times_into(chunk, times_ms)?;
            self.with_bytes(PageKind::Values, chunk.place, |bytes| blobs::decode(bytes, count, payloads))?;
        }
        forget(times_ms, payloads, from, self.deleted_of(series));
        Ok(())
    }

    /// Appends what the chunks have in the range but for what was deleted, in the order of the chunks.
    pub(super) fn read_floats(
        &self,
        (source, series): (usize, u32),
        chunks: &[ChunkRef],
        range: (i64, i64),
        reader: &mut FloatReader,
        times_ms: &mut Vec<i64>,
        values: &mut Vec<f64>,
    ) -> Result<()> {
        let from = times_ms.len();
        for chunk in chunks.iter().filter(|chunk| chunk.kind == SampleKind::Float) {
            let (count, positions) = self.read_times((source, chunk.times), range, reader, times_ms)?;
            if positions.is_empty() {
                continue;
            }
            let page = match &reader.page {
                Some((of, number, page)) if (*of, *number) == (source, chunk.place.page) => page.clone(),
                _ => {
                    let page = self.page(PageKind::Values, chunk.place.page)?;
                    reader.page = Some((source, chunk.place.page, page.clone()));
                    page
                }
            };
            self.decode_in(&page, PageKind::Values, chunk.place, |bytes| {
                reader.values_into(bytes, count, positions, values)
            })?;
        }
        forget(times_ms, values, from, self.deleted_of(series));
        Ok(())
    }

    fn times_into(&self, chunk: &ChunkRef, times_ms: &mut Vec<i64>) -> Result<usize> {
        let times = self.index.times(chunk.times)?;
        let count = times.count as usize;
        self.with_bytes(PageKind::Times, times.place, |bytes| ints::decode(bytes, count, times_ms))?;
        Ok(count)
    }

    /// Appends the bytes of a chunk's values as they are stored.
    pub(in crate::tsdb) fn stored_into(&self, chunk: &ChunkRef, out: &mut Vec<u8>) -> Result<()> {
        self.with_bytes(PageKind::Values, chunk.place, |bytes| {
            out.extend_from_slice(bytes);
            Ok(())
        })
    }

    fn with_bytes<T>(
        &self,
        kind: PageKind,
        place: Place,
        decode: impl FnOnce(&[u8]) -> Result<T, codec::Error>,
    ) -> Result<T> {
        self.decode_in(&self.page(kind, place.page)?, kind, place, decode)
    }

    fn decode_in<T>(
        &self,
        page: &[u8],
        kind: PageKind,
        place: Place,
        decode: impl FnOnce(&[u8]) -> Result<T, codec::Error>,
    ) -> Result<T> {
        let section = kind.name();
        let from = place.start as usize;
        let bytes = from.checked_add(place.len as usize).and_then(|to| page.get(from..to));
        let decoded = match bytes {
            Some(bytes) => decode(bytes),
            None => Err(codec::Error::Truncated { what: "column", at: from }),
        };
        decoded.map_err(|source| self.error(section, source))
    }

    fn error(&self, section: &'static str, source: codec::Error) -> Error {
        self.index.decode_error(section, source)
    }

    fn page(&self, kind: PageKind, number: u32) -> Result<Arc<Vec<u8>>> {
        let mut pages = self.pages.lock().unwrap_or_else(PoisonError::into_inner);
        let bytes = match pages.iter().position(|kept| (kept.kind, kept.number) == (kind, number)) {
            Some(at) => pages.remove(at).bytes,
            None => {
                if pages.len() >= PAGES_KEPT {
                    pages.remove(0);
                }
                Arc::new(self.index.page(kind, number)?)
            }
        };
        pages.push(Page { kind, number, bytes: bytes.clone() });
        Ok(bytes)
    }
}

/// Takes the samples from `from` on out that lie in one of the time ranges.
pub(in crate::tsdb) fn forget<T>(
    times_ms: &mut Vec<i64>,
    values: &mut Vec<T>,
    from: usize,
    deleted: impl Iterator<Item = (i64, i64)> + Clone,
) {
    if deleted.clone().next().is_none() {
        return;
    }
    let mut kept = from;
    for at in from..times_ms.len() {
        let time_ms = times_ms[at];
        if !deleted.clone().any(|(min_ms, max_ms)| min_ms <= time_ms && time_ms <= max_ms) {
            times_ms.swap(kept, at);
            values.swap(kept, at);
            kept += 1;
        }
    }
    times_ms.truncate(kept);
    values.truncate(kept);
}
