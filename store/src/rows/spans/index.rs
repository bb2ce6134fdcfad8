//! The index of trace ids of one source: it names the pieces that have spans of a trace.
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use super::TraceId;
use super::source::SpanSource;
use crate::codec::{self, Reader, put_uvarint};
use crate::model::{Scope, intrinsic};
use crate::rows::block::{Section, TracePages};
use crate::rows::columns::Chunk;
use crate::rows::error::{Error, Result, decoding};
use crate::rows::filter::value_hash;
use crate::rows::piece::ClosedPiece;
use crate::rows::reading::{Form, Reading};

/// Bits of an entry for the number of its piece. The others are the key.
const PIECE_BITS: u32 = 24;
/// Greatest key.
pub(super) const KEY_MAX: u64 = u64::MAX >> PIECE_BITS;
/// Entries of a stored page. Each has about 5 bytes.
const PAGE_ENTRIES: RangeInclusive<usize> = 64..=1024;

/// The upper 40 bits of the id's hash. Two traces with one key cost time, but change no answer.
pub(super) fn trace_key(id: &TraceId) -> u64 {
    value_hash(id) >> PIECE_BITS
}

/// A trace's key, and a piece with spans of it. Entries sort by key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct IndexEntry(u64);

impl IndexEntry {
    pub(crate) fn new(id: &TraceId, piece: usize) -> Self {
        assert!(piece < 1 << PIECE_BITS, "a source has {piece} pieces");
        Self(trace_key(id) << PIECE_BITS | piece as u64)
    }

    pub(super) fn key(self) -> u64 {
        self.0 >> PIECE_BITS
    }

    pub(super) fn piece(self) -> u32 {
        (self.0 & ((1 << PIECE_BITS) - 1)) as u32
    }
}

/// Numbers of the granules of a section that may have spans of some traces. `None` if it has no stored index.
pub(crate) fn pieces_with(section: &Section, ids: &BTreeSet<TraceId>) -> Result<Option<BTreeSet<u32>>> {
    let Some(pages) = section.trace_pages()? else { return Ok(None) };
    let mut found = BTreeSet::new();
    for key in ids.iter().map(trace_key) {
        found.extend(with_key(&stored_page(section, &pages, page_of(&pages, key))?, key).iter().map(|e| e.piece()));
    }
    Ok(Some(found))
}

/// Whether a section has a trace with one of some rising keys. Reads only pages of its index, if it has one.
pub(super) fn has_any(section: &Section, keys: &[u64], reading: &Arc<Reading>) -> Result<bool> {
    let Some(pages) = section.trace_pages()? else {
        let source = SpanSource::stored(section.clone())?;
        let mut index = TraceIndex::new(&source, reading)?;
        return keys.iter().try_fold(false, |has, key| Ok(has || !index.find(*key)?.is_empty()));
    };
    for keys in keys.chunk_by(|a, b| page_of(&pages, *a) == page_of(&pages, *b)) {
        let page = stored_page(section, &pages, page_of(&pages, keys[0]))?;
        if keys.iter().any(|key| !with_key(&page, *key).is_empty()) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The most rows of the granules that one trace of a section is split over. A merge holds these granules open at once.
pub(crate) fn split_rows_max(section: Section) -> Result<u64> {
    let source = SpanSource::stored(section)?;
    let reading = Arc::<Reading>::default();
    let mut rows_max = 0_u64;
    TraceIndex::new(&source, &reading)?.for_each(0..=KEY_MAX, |entries| {
        if entries.len() > 1 {
            let rows: u64 = entries.iter().map(|entry| u64::from(source.outlines[entry.piece() as usize].rows)).sum();
            rows_max = rows_max.max(rows);
        }
        Ok(())
    })?;
    Ok(rows_max)
}

fn page_of(pages: &TracePages, key: u64) -> usize {
    pages.partition_point(|(first_key, _)| *first_key <= key).saturating_sub(1)
}

fn with_key(page: &[IndexEntry], key: u64) -> &[IndexEntry] {
    let rest = &page[page.partition_point(|entry| entry.key() < key)..];
    &rest[..rest.iter().take_while(|entry| entry.key() == key).count()]
}

fn stored_page(section: &Section, pages: &TracePages, number: usize) -> Result<Arc<Vec<IndexEntry>>> {
    let Some((first_key, region)) = pages.get(number) else { return Ok(Arc::default()) };
    section.kept(Form::IndexPage(number), || {
        let raw = section.read(region, "trace index")?;
        let entries = decode_page(&raw, *first_key, 1 << PIECE_BITS).map_err(decoding("trace index"))?;
        let bytes = entries.capacity() * size_of::<IndexEntry>();
        Ok((entries, bytes))
    })
}

/// Reads the index of a source. A source without a stored index has one page, which is built from its trace ids.
#[derive(Debug)]
pub(crate) struct TraceIndex<'a> {
    source: &'a SpanSource,
    reading: &'a Arc<Reading>,
    stored: Option<(&'a Section, Arc<TracePages>)>,
    /// The page that was read last, with its number.
    page: Option<(usize, Arc<Vec<IndexEntry>>)>,
}

impl<'a> TraceIndex<'a> {
    pub(crate) fn new(source: &'a SpanSource, reading: &'a Arc<Reading>) -> Result<Self> {
        let pages = source.section().map(Section::trace_pages).transpose()?.flatten();
        Ok(Self { source, reading, stored: source.section().zip(pages), page: None })
    }

    /// The entries with a key. Rising keys read each page once.
    pub(super) fn find(&mut self, key: u64) -> Result<&[IndexEntry]> {
        Ok(with_key(self.page(self.page_of(key))?, key))
    }

    /// Calls `each` with the entries of each key in a range.
    pub(super) fn for_each(
        &mut self,
        keys: RangeInclusive<u64>,
        mut each: impl FnMut(&[IndexEntry]) -> Result<()>,
    ) -> Result<()> {
        for number in self.page_of(*keys.start())..=self.page_of(*keys.end()) {
            let page = self.page(number)?;
            let rest = &page[page.partition_point(|entry| entry.key() < *keys.start())..];
            let by_key = rest.chunk_by(|a, b| a.key() == b.key());
            by_key.take_while(|entries| entries[0].key() <= *keys.end()).try_for_each(&mut each)?;
        }
        Ok(())
    }

    fn page_of(&self, key: u64) -> usize {
        self.stored.as_ref().map_or(0, |(_, pages)| page_of(pages, key))
    }

    fn page(&mut self, number: usize) -> Result<&[IndexEntry]> {
        let page = match self.page.take() {
            Some((known, page)) if known == number => page,
            _ => self.load(number)?,
        };
        Ok(&self.page.insert((number, page)).1)
    }

    fn load(&self, number: usize) -> Result<Arc<Vec<IndexEntry>>> {
        let [first, last] = self.source.identity();
        let Some((section, pages)) = &self.stored else {
            return self.reading.cached_while(first, Form::IndexPage(number), last, || {
                let entries = self.build()?;
                let bytes = size_of_val(&entries[..]);
                Ok((entries, bytes))
            });
        };
        let page = stored_page(section, pages, number)?;
        let is_sound = page.iter().all(|entry| (entry.piece() as usize) < self.source.outlines.len());
        if is_sound { Ok(page) } else { Err(Error::Mismatch { region: "trace index" }) }
    }

    fn build(&self) -> Result<Vec<IndexEntry>> {
        // Pieces outside of a query's range are read, too. Their columns would only crowd the cache.
        let reading = Reading::new(&self.reading.memory, None);
        let mut held = reading.memory.open();
        let mut entries = Vec::new();
        for at in 0..self.source.outlines.len() {
            let chunk = Chunk::of(self.source, at, &reading)?;
            match &chunk.closed {
                ClosedPiece::Tail(batch) => {
                    entries.extend(batch.trace_ids().chunk_by(|a, b| a == b).map(|ids| IndexEntry::new(&ids[0], at)));
                }
                ClosedPiece::Granule(_) => {
                    let ids = chunk.values(Scope::Intrinsic, intrinsic::TRACE_ID)?;
                    let firsts = (0..chunk.rows())
                        .filter(|&row| row == 0 || ids.ids()[row as usize - 1] != ids.ids()[row as usize]);
                    entries
                        .extend(firsts.map(|row| IndexEntry::new(&ids.bytes(row).try_into().unwrap_or_default(), at)));
                }
            }
            held.set(size_of_val(&entries[..]) as u64)?;
        }
        entries.sort_unstable();
        entries.dedup();
        entries.shrink_to_fit();
        Ok(entries)
    }
}

/// Cuts sorted entries into pages, each with its first key. A page has `uv key - key before, uv piece` for each entry.
/// All entries of a key are in one page.
pub(crate) fn encode_pages(mut entries: &[IndexEntry]) -> impl Iterator<Item = (u64, Vec<u8>)> {
    // A lookup reads the list of all pages and one page, so both get about the same size.
    let page_entries = (4 * entries.len()).isqrt().clamp(*PAGE_ENTRIES.start(), *PAGE_ENTRIES.end());
    std::iter::from_fn(move || {
        let first_key = entries.first()?.key();
        let last_key = entries[entries.len().min(page_entries) - 1].key();
        let (page, rest) = entries.split_at(entries.partition_point(|entry| entry.key() <= last_key));
        entries = rest;
        let mut out = Vec::new();
        let mut key = first_key;
        for entry in page {
            put_uvarint(&mut out, entry.key() - std::mem::replace(&mut key, entry.key()));
            put_uvarint(&mut out, u64::from(entry.piece()));
        }
        Some((first_key, out))
    })
}

pub(super) fn decode_page(
    bytes: &[u8],
    mut key: u64,
    pieces: usize,
) -> std::result::Result<Vec<IndexEntry>, codec::Error> {
    let mut r = Reader::new(bytes);
    let mut entries = Vec::new();
    while !r.is_empty() {
        let at = r.position();
        key = key.saturating_add(r.uvarint("index key")?);
        let piece = r.uvarint("index granule")?;
        if key > KEY_MAX || piece >= pieces as u64 {
            return Err(codec::Error::Invalid { what: "index entry", at });
        }
        entries.push(IndexEntry(key << PIECE_BITS | piece));
    }
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_holds_all_entries_of_its_keys() {
        let mut entries: Vec<_> =
            (0..3000usize).map(|n| IndexEntry::new(&(n as u128 / 3).to_le_bytes(), n % 3)).collect();
        entries.sort_unstable();
        let pages: Vec<_> = encode_pages(&entries).map(|(key, page)| decode_page(&page, key, 3).unwrap()).collect();
        assert_eq!(pages.iter().map(Vec::len).collect::<Vec<_>>(), [[111; 27].as_slice(), &[3]].concat());
        assert_eq!(pages.concat(), entries);
    }
}
