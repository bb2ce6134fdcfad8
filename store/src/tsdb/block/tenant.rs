//! One tenant's section of a block: its index, piece by piece.
use std::sync::atomic::AtomicU32;
use std::sync::{Arc, OnceLock};

use roaring::{MultiOps, RoaringBitmap};
use smallvec::SmallVec;
use xxhash_rust::xxh3::Xxh3;

use super::Block;
use super::format::{Directory, Extent, ROWS_PER_PIECE, TenantEntry};
use super::tables::{
    ChunkRef, PAIR_BYTES, SeriesPiece, SeriesRow, Symbols, TimesRef, decode_metadata, decode_postings, decode_times,
};
use crate::codec;
use crate::index::{Postings, SeeValue, has_prefix, postings_bytes};
use crate::model::{Labels, Slot};
use crate::read_at::ReadAhead;
use crate::tsdb::chunk::ints;
use crate::tsdb::{Error, FamilyMetadata, Result};

/// A section with more series does not keep their labels in the cache, where they take four times the room of its table.
const KEPT_LABELS_SERIES_MAX: u32 = 16 << 10;
/// Marks the key under which the cache has the digest of the postings at an offset.
const DIGEST: u64 = 1 << 62;
/// Memory of a digest in the cache.
const DIGEST_BYTES: usize = 128;

/// A tenant's section. Holds its directory and symbols; other pieces come from the cache.
#[derive(Clone, Debug)]
pub(in crate::tsdb) struct TenantIndex {
    block: Arc<Block>,
    start: u64,
    len: u64,
    directory: Arc<Directory>,
    symbols: Arc<Symbols>,
    /// Pieces of the table of time columns that were asked for: every chunk asks, so they are found without a lock.
    times: Arc<[OnceLock<Arc<Vec<TimesRow>>>]>,
}

/// A time column in the cache.
#[derive(Debug)]
pub(in crate::tsdb) struct TimesRow {
    pub(in crate::tsdb) column: TimesRef,
    /// No neighbouring times lie further apart. It comes from an outline, or from a lookup that has decoded them. 0: unknown.
    pub(in crate::tsdb) gap_ms_max: AtomicU32,
}

/// One series of a section.
#[derive(Debug)]
pub(in crate::tsdb) struct SeriesAt<'a> {
    /// Position in the series table.
    pub(in crate::tsdb) id: u32,
    index: &'a TenantIndex,
    row: SeriesRow<'a>,
}

impl<'a> SeriesAt<'a> {
    pub(in crate::tsdb) fn slot(&self) -> Slot {
        Slot(self.row.slot)
    }

    /// By kind and time.
    pub(in crate::tsdb) fn chunks(&self) -> &'a [ChunkRef] {
        self.row.chunks
    }

    /// Its labels, made once for as long as its piece of the table is in the cache, unless they are longer than what the piece
    /// is charged for. `buffer` is overwritten.
    pub(in crate::tsdb) fn labels(&self, buffer: &mut Vec<u8>) -> Result<Labels> {
        let Some(kept) = self.row.labels else { return self.index.labels(self.row.pairs, buffer) };
        if let Some(labels) = kept.get() {
            return Ok(labels.clone());
        }
        let labels = self.index.labels(self.row.pairs, buffer)?;
        if labels.as_bytes().len() > self.row.pairs.len() * PAIR_BYTES {
            return Ok(labels);
        }
        Ok(kept.get_or_init(|| labels).clone())
    }
}

/// Postings of one label name, by symbol of the value.
pub(super) type NamePostings = Vec<(u32, RoaringBitmap)>;

fn directory_bytes(directory: &Directory) -> usize {
    let extents = directory.value_pages.len() + directory.times_pages.len() + directory.series.len();
    (extents + directory.times.len() + directory.rollup_pages.len()) * size_of::<Extent>() + directory.names.len() * 64
}

impl TenantIndex {
    pub(super) fn load(block: &Arc<Block>, entry: &TenantEntry) -> Result<Self> {
        let directory = block.piece(entry, entry.directory, "directory", |raw| {
            let directory = Directory::decode(raw)?;
            let bytes = directory_bytes(&directory);
            Ok((directory, bytes))
        })?;
        let symbols = block.piece(entry, directory.symbols, "symbols", |raw| {
            let symbols = Symbols::decode(raw)?;
            let bytes = symbols.bytes();
            Ok((symbols, bytes))
        })?;
        let times = directory.times.iter().map(|_| OnceLock::new()).collect();
        Ok(Self { block: block.clone(), start: entry.start, len: entry.len, directory, symbols, times })
    }

    /// Leaves the symbols to the cache. Labels and postings cannot be read afterwards.
    pub(in crate::tsdb) fn drop_symbols(&mut self) {
        self.symbols = Arc::default();
    }

    /// Memory of the directory, and of the time columns that were asked for so far.
    pub(in crate::tsdb) fn held_bytes(&self) -> usize {
        let times = self.times.iter().filter_map(OnceLock::get).map(|piece| size_of_val(&piece[..]));
        directory_bytes(&self.directory) + times.sum::<usize>()
    }

    fn piece<T: Send + Sync + 'static>(
        &self,
        extent: Extent,
        section: &'static str,
        decode: impl FnOnce(&[u8]) -> Result<(T, usize), codec::Error>,
    ) -> Result<Arc<T>> {
        self.block.piece_at(self.start, self.len, extent, section, decode)
    }

    fn damaged(&self, section: &'static str, reason: &'static str) -> Error {
        Error::Damaged { block: self.block.name().to_owned(), section, reason }
    }

    /// Fails within [`super::without_waiting`].
    pub(in crate::tsdb) fn check_may_wait(&self, section: &'static str) -> Result<()> {
        self.block.check_may_wait(section)
    }

    /// Names the block in an error of a decoder.
    pub(in crate::tsdb) fn decode_error(&self, section: &'static str, source: codec::Error) -> Error {
        Error::Decode { block: self.block.name().to_owned(), section, source }
    }

    fn postings_extent(&self, name: &str) -> Option<Extent> {
        let names = &self.directory.names;
        names.binary_search_by(|(n, _)| n.as_str().cmp(name)).ok().map(|at| names[at].1)
    }

    pub(super) fn postings_of(&self, name: &str) -> Result<Option<Arc<NamePostings>>> {
        let Some(extent) = self.postings_extent(name) else { return Ok(None) };
        let series_count = self.directory.series_count;
        let postings = self.piece(extent, "postings", |raw| {
            let values = decode_postings(raw, series_count)?;
            let bytes = values.iter().map(|(_, ids)| postings_bytes("", ids)).sum();
            Ok((values, bytes))
        })?;
        Ok(Some(postings))
    }

    pub(super) fn symbol(&self, at: u32) -> Result<&str> {
        self.symbols.get(at).map_err(|source| self.decode_error("symbols", source))
    }

    pub(in crate::tsdb) fn label_names(&self) -> Vec<&str> {
        self.directory.names.iter().map(|(name, _)| name.as_str()).collect()
    }

    /// Calls `see` with every value of the label `name`.
    pub(in crate::tsdb) fn label_values(&self, name: &str, see: &mut SeeValue<'_>) -> Result<()> {
        for (value, ids) in self.postings_of(name)?.as_deref().into_iter().flatten() {
            // Most callers need one id at most, so the bitmap's iterator is made on demand.
            let first = std::iter::once(ids).filter_map(RoaringBitmap::min);
            let others = std::iter::once(ids).flat_map(|ids| ids.iter().skip(1));
            see(self.symbol(*value)?, &mut first.chain(others));
        }
        Ok(())
    }

    /// A digest of the values of the label `name`. Sections with the same values have the same one.
    pub(in crate::tsdb) fn values_digest(&self, name: &str) -> Result<Option<u128>> {
        let Some(extent) = self.postings_extent(name) else { return Ok(None) };
        let key = (self.block.cache_id, DIGEST | self.start.saturating_add(extent.offset));
        let digest = self.block.cache.get(key, || -> Result<(u128, usize)> {
            let mut hasher = Xxh3::new();
            self.label_values(name, &mut |value, _| {
                hasher.update(value.as_bytes());
                // UTF-8 never has this byte.
                hasher.update(&[0xff]);
            })?;
            Ok((hasher.digest128(), DIGEST_BYTES))
        })?;
        Ok(Some(*digest))
    }

    /// Reads the postings of every name: all else is read by reading all samples.
    pub(super) fn check_postings(&self) -> Result<()> {
        self.directory.names.iter().try_for_each(|(name, _)| self.label_values(name, &mut |_, _| ()))
    }

    pub(super) fn metadata(&self) -> Result<Vec<(String, FamilyMetadata)>> {
        let families = self.piece(self.directory.metadata, "metadata", |raw| {
            let families = decode_metadata(raw)?;
            let bytes = raw.len() + families.len() * 96;
            Ok((families, bytes))
        })?;
        Ok((*families).clone())
    }

    /// Calls `see` with each of `ids`, in order.
    pub(in crate::tsdb) fn series(
        &self,
        ids: &RoaringBitmap,
        see: &mut dyn FnMut(SeriesAt<'_>) -> Result<()>,
    ) -> Result<()> {
        let mut loaded: Option<(usize, Arc<SeriesPiece>)> = None;
        for number in ids {
            let (at, row) = (number as usize / ROWS_PER_PIECE, number as usize % ROWS_PER_PIECE);
            let piece = match loaded.take() {
                Some((of, piece)) if of == at => piece,
                _ => self.series_piece(at)?,
            };
            let Some(row) = piece.row(row) else {
                return Err(self.damaged("series", "a series is missing"));
            };
            see(SeriesAt { id: number, index: self, row })?;
            loaded = Some((at, piece));
        }
        Ok(())
    }

    fn series_piece(&self, at: usize) -> Result<Arc<SeriesPiece>> {
        let extent = self.directory.series.get(at).ok_or_else(|| self.damaged("series", "a piece is missing"))?;
        self.piece(*extent, "series", |raw| {
            let mut piece = SeriesPiece::decode(raw)?;
            if self.series_count() <= KEPT_LABELS_SERIES_MAX {
                piece.keep_labels();
            }
            let bytes = piece.bytes();
            Ok((piece, bytes))
        })
    }

    /// Where everything of the section lies.
    pub(super) fn directory(&self) -> &Directory {
        &self.directory
    }

    /// Series of the section.
    pub(in crate::tsdb) fn series_count(&self) -> u32 {
        self.directory.series_count
    }

    /// Every label name and value of the section, in order of bytes.
    pub(super) fn symbols(&self) -> &Symbols {
        &self.symbols
    }

    /// Slots of all series, in order: what a split of the shard goes by.
    pub(super) fn slots(&self, see: &mut dyn FnMut(u16)) -> Result<()> {
        for at in 0..self.directory.series.len() {
            let piece = self.series_piece(at)?;
            (0..ROWS_PER_PIECE).map_while(|row| piece.slot(row)).for_each(&mut *see);
        }
        Ok(())
    }

    fn labels(&self, pairs: &[(u32, u32)], buffer: &mut Vec<u8>) -> Result<Labels> {
        let mut texts: SmallVec<[(&str, &str); 24]> = SmallVec::with_capacity(pairs.len());
        for (name, value) in pairs {
            texts.push((self.symbol(*name)?, self.symbol(*value)?));
        }
        let labels = Labels::from_sorted(&texts, buffer);
        labels.ok_or_else(|| self.damaged("series", "its labels are not in order or one is empty"))
    }

    /// A time column by its number.
    pub(in crate::tsdb) fn times(&self, column: u32) -> Result<TimesRef> {
        Ok(self.times_row(column)?.column)
    }

    pub(in crate::tsdb) fn times_row(&self, column: u32) -> Result<&TimesRow> {
        let (at, row) = (column as usize / ROWS_PER_PIECE, column as usize % ROWS_PER_PIECE);
        let missing = || self.damaged("time columns", "a column is missing");
        let kept = self.times.get(at).ok_or_else(missing)?;
        let found = match kept.get() {
            Some(piece) => piece.get(row),
            None => {
                let piece = self.times_piece(self.directory.times[at])?;
                kept.get_or_init(|| piece).get(row)
            }
        };
        found.ok_or_else(missing)
    }

    fn times_piece(&self, extent: Extent) -> Result<Arc<Vec<TimesRow>>> {
        self.piece(extent, "time columns", |raw| {
            let mut gap_bits = self.block.file.note(extent.range(self.start).start).into_iter().flatten();
            let row = |column: TimesRef| {
                let gap_ms = gap_bits.next().and_then(|bits| 1u32.checked_shl(u32::from(bits)));
                TimesRow { column, gap_ms_max: AtomicU32::new(gap_ms.unwrap_or(0)) }
            };
            let columns: Vec<TimesRow> = decode_times(raw)?.into_iter().map(row).collect();
            let bytes = columns.len() * size_of::<TimesRow>();
            Ok((columns, bytes))
        })
    }

    /// For each piece of the table of time columns: its offset, and the bits of each column's longest gap in ms.
    pub(super) fn gap_notes(&self) -> Result<Vec<(u64, Vec<u8>)>> {
        let mut page = (None, Vec::new());
        let mut times_ms = Vec::new();
        let mut gap_bits = |row: &TimesRow| -> Result<u8> {
            let TimesRef { count, place, .. } = row.column;
            if page.0 != Some(place.page) {
                page = (Some(place.page), self.page(PageKind::Times, place.page)?);
            }
            let bytes = page.1.get(place.start as usize..place.start as usize + place.len as usize).unwrap_or_default();
            times_ms.clear();
            ints::decode(bytes, count as usize, &mut times_ms)
                .map_err(|error| self.decode_error("time page", error))?;
            let gap_ms = times_ms.windows(2).map(|pair| pair[0].abs_diff(pair[1])).max().unwrap_or(0);
            Ok((u64::BITS - gap_ms.leading_zeros()) as u8)
        };
        let mut notes = Vec::new();
        for piece in &self.directory.times {
            notes.push((
                piece.range(self.start).start,
                self.times_piece(*piece)?.iter().map(&mut gap_bits).collect::<Result<_>>()?,
            ));
        }
        Ok(notes)
    }

    pub(in crate::tsdb) fn is_cold(&self) -> bool {
        self.block.is_cold()
    }

    fn pages(&self, kind: PageKind) -> &[Extent] {
        match kind {
            PageKind::Values => &self.directory.value_pages,
            PageKind::Times => &self.directory.times_pages,
            PageKind::Rollups => &self.directory.rollup_pages,
        }
    }

    /// The page that may have a series' rollup, and the series' distance from the page's first one.
    pub(in crate::tsdb) fn rollup_page(&self, series: u32) -> Option<(u32, u32)> {
        let firsts = &self.directory.rollup_series;
        let page = firsts.partition_point(|first| *first <= series).checked_sub(1)?;
        Some((page as u32, series.checked_sub(firsts[page])?))
    }

    pub(super) fn check_rollups(&self) -> Result<()> {
        (0..self.directory.rollup_pages.len() as u32).try_for_each(|page| self.page(PageKind::Rollups, page).map(drop))
    }

    /// Announces the read of a page.
    pub(in crate::tsdb) fn announce(&self, kind: PageKind, page: u32, ahead: &mut ReadAhead) {
        if let Some(extent) = self.pages(kind).get(page as usize) {
            ahead.add(&self.block.file, extent.range(self.start));
        }
    }

    /// Reads a page and checks it. Not cached here: see [`crate::tsdb::view`].
    pub(in crate::tsdb) fn page(&self, kind: PageKind, page: u32) -> Result<Vec<u8>> {
        let extent =
            self.pages(kind).get(page as usize).ok_or_else(|| self.damaged(kind.name(), "a page is missing"))?;
        self.block.stored(self.start, self.len, *extent, kind.name())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::tsdb) enum PageKind {
    Values,
    Times,
    Rollups,
}

impl PageKind {
    pub(in crate::tsdb) fn name(self) -> &'static str {
        match self {
            Self::Values => "value page",
            Self::Times => "time page",
            Self::Rollups => "rollup page",
        }
    }
}

/// Goes through the series of a section one after the other, holding one piece of its table.
#[derive(Debug, Default)]
pub(in crate::tsdb) struct SeriesCursor {
    next: u32,
    piece: Option<(usize, Arc<SeriesPiece>)>,
}

/// A series of a section, by itself.
#[derive(Debug)]
pub(in crate::tsdb) struct OwnedSeries {
    /// Position in the series table.
    pub(in crate::tsdb) id: u32,
    pub(in crate::tsdb) labels: Labels,
    /// By kind and time.
    pub(in crate::tsdb) chunks: Vec<ChunkRef>,
}

impl SeriesCursor {
    /// The next series of `index`, which must be the same at every call; `None` at the end.
    pub(in crate::tsdb) fn next(&mut self, index: &TenantIndex) -> Result<Option<OwnedSeries>> {
        let id = self.next;
        if id >= index.series_count() {
            return Ok(None);
        }
        let (at, row) = (id as usize / ROWS_PER_PIECE, id as usize % ROWS_PER_PIECE);
        let piece = match self.piece.take() {
            Some((of, piece)) if of == at => piece,
            _ => index.series_piece(at)?,
        };
        let Some(found) = piece.row(row) else {
            return Err(index.damaged("series", "a series is missing"));
        };
        let series =
            OwnedSeries { id, labels: index.labels(found.pairs, &mut Vec::new())?, chunks: found.chunks.to_vec() };
        self.piece = Some((at, piece));
        self.next += 1;
        Ok(Some(series))
    }
}

impl Postings for TenantIndex {
    type Error = Error;

    fn all(&self) -> Result<RoaringBitmap> {
        let mut all = RoaringBitmap::new();
        all.insert_range(0..self.directory.series_count);
        Ok(all)
    }

    fn with_value(&self, name: &str, value: &str) -> Result<RoaringBitmap> {
        let Some(symbol) = self.symbols.find(value) else { return Ok(RoaringBitmap::new()) };
        let Some(postings) = self.postings_of(name)? else { return Ok(RoaringBitmap::new()) };
        let found = postings.binary_search_by_key(&symbol, |(symbol, _)| *symbol);
        Ok(found.map(|at| postings[at].1.clone()).unwrap_or_default())
    }

    fn with_values(&self, name: &str, prefix: &str, keep: &mut dyn FnMut(&str) -> bool) -> Result<RoaringBitmap> {
        let Some(postings) = self.postings_of(name)? else { return Ok(RoaringBitmap::new()) };
        // Symbols are in order of their texts, and so are the values of a name.
        let from = self.symbols.first_not_before(prefix);
        let mut kept = Vec::new();
        for (symbol, of_value) in &postings[postings.partition_point(|(symbol, _)| *symbol < from)..] {
            let value = self.symbol(*symbol)?;
            if !has_prefix(value, prefix) {
                break;
            }
            if keep(value) {
                kept.push(of_value);
            }
        }
        Ok(kept.into_iter().union())
    }
}
