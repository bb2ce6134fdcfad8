//! Sealed blocks of rows: one file, per-tenant sections, read by range.
mod compare;
mod digest;
mod directory;
mod footer;
mod inspect;
mod labels;
mod seal;
mod section;
mod streams;
mod stripe;
#[cfg(test)]
mod tests;
mod verify;

use std::ops::Range;
use std::sync::Arc;

pub(crate) use directory::TracePages;
pub use inspect::contents;
pub use seal::{compact, compact_without, seal, seal_counted};
pub(crate) use section::{Granules, Section};
pub use verify::{recount, verify};

use self::directory::{Directory, decode_trace_pages};
use self::footer::{Footer, SectionEntry, decode_header, decode_trailer};
use self::labels::{LabelPage, add_exceptions};
use self::section::SECTION_IDS;
use self::streams::{StreamPage, StreamPages, decode_streams};
use super::error::{Error, Result, decoding};
use super::format::{HEADER_BYTES, TRAILER_BYTES, Version};
use super::piece::Source;
use super::region::{Codec, Region};
use super::spans::split_rows_max;
use crate::block_cache::BlockCache;
use crate::codec::Reader;
use crate::index::{MatchOp, Matcher};
use crate::limits::StreamAges;
use crate::lost::{Contents, Holding};
use crate::memory::Account;
use crate::model::Signal;
use crate::read_at::ReadAt;

/// Size of the cache of a block that shares none.
const OWN_CACHE_BYTES: usize = 64 << 20;

/// What a seal wrote, and what an open block says of itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockSummary {
    /// Length of the file.
    pub bytes: u64,
    /// Rows after natural-key deduplication.
    pub facts: u64,
    /// Streams with rows.
    pub series: u64,
    /// Earliest and latest time in ns; `None` without rows.
    pub min_time: Option<i64>,
    pub max_time: Option<i64>,
    /// xxh3-128 of the canonical decoded content: the same on every replica and in every version.
    pub digest: u128,
}

impl BlockSummary {
    fn of(footer: &Footer, bytes: u64) -> Self {
        Self {
            bytes,
            facts: footer.sections.iter().fold(0, |sum, s| s.rows.saturating_add(sum)),
            series: footer.sections.iter().map(|s| u64::from(s.series)).sum(),
            min_time: footer.sections.iter().map(|s| s.min_ns).min(),
            max_time: footer.sections.iter().map(|s| s.max_ns).max(),
            digest: footer.digest,
        }
    }
}

/// An open block file. It keeps its footer, and the cache has everything else that was read.
#[derive(Debug)]
pub struct Block {
    name: String,
    file: Arc<dyn ReadAt>,
    signal: Signal,
    pub(super) version: Version,
    footer: Footer,
    summary: BlockSummary,
    cache: Arc<BlockCache>,
    /// They name its sections and granules in the cache.
    ids: Range<u64>,
    /// Log index of the entry that made it.
    pub(super) made_at: u64,
    /// The contents of a block whose file is gone. Reads of them are an [`Error::Lost`].
    lost: Option<Contents>,
    /// The cold block that a place holder stands for. Its index of traces is in the outline, and so still there.
    pub(super) outline: Option<Arc<Block>>,
}

impl Drop for Block {
    /// Directory entries in the cache would keep the file open.
    fn drop(&mut self) {
        self.cache.forget(self.ids.clone());
    }
}

impl Block {
    /// Opens a block that has no name.
    pub fn open(file: Arc<dyn ReadAt>) -> Result<Self> {
        Self::open_with(file, "(unnamed)")
    }

    /// A place holder for a block whose file is damaged: reads fail with [`Error::Lost`].
    pub fn lost(name: &str, signal: Signal, summary: BlockSummary) -> Self {
        let footer = Footer { digest: summary.digest, ..Footer::default() };
        let mut block = Self::new(name, Arc::new(bytes::Bytes::new()), (signal, Version::First), footer);
        block.summary = summary;
        block.holding(Contents::default())
    }

    /// A place holder that knows the contents of this block.
    pub(crate) fn as_lost(self: &Arc<Self>) -> Self {
        let mut lost = Self::lost(&self.name, self.signal, self.summary).holding(self.contents());
        lost.outline = if self.is_cold() { Some(self.clone()) } else { self.outline.clone() };
        lost
    }

    /// Tells a place holder its contents.
    pub(crate) fn holding(mut self, contents: Contents) -> Self {
        self.lost = Some(contents);
        self
    }

    pub(crate) fn contents(&self) -> Contents {
        let holding = |s: &SectionEntry| Holding {
            tenant: s.tenant.as_str().into(),
            facts: Some(s.rows),
            times: (s.min_ns, s.max_ns),
        };
        self.lost.clone().unwrap_or_else(|| Contents(Some(self.footer.sections.iter().map(holding).collect())))
    }

    /// Whether this is a place holder that may stand for rows of the tenant between two times, both inclusive.
    pub(super) fn has_lost(&self, tenant: &str, times_ns: (i64, i64)) -> bool {
        self.lost.as_ref().is_some_and(|lost| self.overlaps(times_ns.0, times_ns.1) && lost.may_have(tenant, times_ns))
    }

    fn new(name: &str, file: Arc<dyn ReadAt>, (signal, version): (Signal, Version), footer: Footer) -> Self {
        Self {
            name: name.to_owned(),
            summary: BlockSummary::of(&footer, file.len()),
            cache: Arc::new(BlockCache::new(OWN_CACHE_BYTES)),
            ids: BlockCache::register_many(footer.sections.len() as u64 * SECTION_IDS),
            made_at: 0,
            lost: None,
            outline: None,
            file,
            signal,
            version,
            footer,
        }
    }

    /// Says which log entry has made the block.
    #[must_use]
    pub fn made_at(mut self, index: u64) -> Self {
        self.made_at = index;
        self
    }

    /// Keeps the pieces of its tables in a cache that it shares with other blocks.
    #[must_use]
    pub fn cached_in(mut self, cache: Arc<BlockCache>) -> Self {
        self.cache = cache;
        self
    }

    /// Estimate of the memory of the footer, which stays as long as the block is open.
    pub fn memory_bytes(&self) -> usize {
        let names: usize = self.footer.sections.iter().map(|section| section.tenant.len()).sum();
        size_of::<Self>() + size_of_val(&self.footer.sections[..]) + names
    }

    /// The name it was opened by.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Whether its rows lie in a bucket.
    pub fn is_cold(&self) -> bool {
        self.file.is_cold()
    }

    /// The granules and word filters of each section. The tables behind them belong to the outline.
    pub(crate) fn content_ranges(self: &Arc<Self>) -> Result<Vec<Range<u64>>> {
        let mut ranges = Vec::new();
        for (at, entry) in self.footer.sections.iter().enumerate() {
            let section = Section::uncached(self, at);
            let index = section.trace_pages()?.and_then(|pages| pages.first().map(|(_, region)| *region));
            let first_table = index.or(section.stream_pages()?.in_file().next()).unwrap_or(entry.streams);
            ranges.push(entry.at..first_table.range(entry.at).start);
        }
        Ok(ranges)
    }

    /// Estimates the spans of the largest trace in a block of spans, from its index. It is 0 if no trace exceeds a granule.
    pub(crate) fn largest_trace_rows(self: &Arc<Self>) -> Result<u64> {
        let mut rows = 0_u64;
        for at in 0..self.footer.sections.len() {
            rows = rows.max(split_rows_max(Section::uncached(self, at))?);
        }
        Ok(rows)
    }

    /// Whether this is a place holder.
    pub fn is_lost(&self) -> bool {
        self.lost.is_some()
    }

    /// Whether it may have rows in `min_ns..=max_ns`.
    pub(crate) fn overlaps(&self, min_ns: i64, max_ns: i64) -> bool {
        let summary = self.summary();
        summary.min_time.is_some_and(|at| at <= max_ns) && summary.max_time.is_some_and(|at| at >= min_ns)
    }

    /// Checks header, trailer and footer. `name` appears in errors.
    pub fn open_with(file: Arc<dyn ReadAt>, name: &str) -> Result<Self> {
        let len = file.len();
        let short = Error::Mismatch { region: "block file" };
        let trailer_at = len.checked_sub(TRAILER_BYTES as u64).filter(|&at| at >= HEADER_BYTES as u64).ok_or(short)?;
        let mut header = [0; HEADER_BYTES];
        let mut trailer = [0; TRAILER_BYTES];
        let read = |region, at| move |source| Error::Read { region, at, source };
        file.read_exact_at(&mut header, 0).map_err(read("block header", 0))?;
        file.read_exact_at(&mut trailer, trailer_at).map_err(read("block trailer", trailer_at))?;
        let (signal, version) = decode_header(&header)?;
        let footer = decode_trailer(&trailer, trailer_at)?.read(&*file, 0, "block footer")?;
        let footer = Footer::decode(&footer, version).map_err(decoding("block footer"))?;
        let is_inside = |s: &SectionEntry| s.at.checked_add(s.len).is_some_and(|end| end <= len);
        if !footer.sections.iter().all(is_inside) {
            return Err(Error::Mismatch { region: "block footer" });
        }
        Ok(Self::new(name, file, (signal, version), footer))
    }

    pub fn signal(&self) -> Signal {
        self.signal
    }

    /// The summary that the seal returned.
    pub fn summary(&self) -> BlockSummary {
        self.summary
    }

    /// Tenants with a section, sorted.
    pub fn tenants(&self) -> impl Iterator<Item = &str> {
        self.footer.sections.iter().map(|s| s.tenant.as_str())
    }

    /// Tenants with their rows, as the footer says. None for a place holder.
    pub fn tenant_facts(&self) -> impl Iterator<Item = (&str, u64)> {
        self.footer.sections.iter().map(|s| (s.tenant.as_str(), s.rows))
    }

    /// Tenants with the bytes of their sections, as the footer says.
    pub fn tenant_bytes(&self) -> impl Iterator<Item = (&str, u64)> {
        self.footer.sections.iter().map(|s| (s.tenant.as_str(), s.len))
    }

    /// Tenants with the least and greatest time of their rows, as the footer says.
    pub fn tenant_times(&self) -> impl Iterator<Item = (&str, i64, i64)> {
        self.footer
            .sections
            .iter()
            .map(|s| (s.tenant.as_str(), s.min_ns, s.max_ns))
            .chain(self.lost.iter().flat_map(Contents::times))
    }

    /// Whether the retention of some stream has passed all lines of its tenant here. May read the tables of streams.
    pub fn has_expired_stream(self: &Arc<Self>, ages: &StreamAges) -> Result<bool> {
        for (at, (tenant, _, last_ns)) in self.tenant_times().enumerate().filter(|_| !self.is_lost()) {
            let Some(cutoffs) = ages.of(tenant, last_ns) else { continue };
            let section = Section::uncached(self, at);
            if section.any_stream(|stream| stream.labels().is_some_and(|labels| last_ns < cutoffs.of(labels)))? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The tenant's section, if it has one. `memory` is charged for what is read of it.
    pub(crate) fn section(self: &Arc<Self>, tenant: &str, memory: &Account) -> Result<Option<Section>> {
        Ok(self.position(tenant)?.map(|at| Section::cached(self, at, memory)))
    }

    /// All streams and pieces of the tenant, or `None` when it has no section. The cache gets none of them.
    pub(crate) fn source(self: &Arc<Self>, tenant: &str) -> Result<Option<Source>> {
        self.position(tenant)?.map(|at| Section::uncached(self, at).load_all()).transpose()
    }

    fn position(&self, tenant: &str) -> Result<Option<usize>> {
        if self.is_lost() {
            return Err(Error::Lost { block: self.name.clone() });
        }
        Ok(self.footer.sections.binary_search_by(|section| section.tenant.as_str().cmp(tenant)).ok())
    }
}

/// Runs every decoder of a table of a block over bytes that no checksum vouches for.
pub(crate) fn decode_tables(bytes: &[u8]) {
    const STREAMS: u32 = 3;
    let region = Region { at: 0, len: 0, raw_len: 0, codec: Codec::Raw, crc: 0 };
    for version in [Version::First, Version::Second, Version::Third] {
        drop(Footer::decode(bytes, version));
        drop(Directory::decode(bytes, region, STREAMS, (Signal::Logs, version)));
        drop(Directory::decode(bytes, region, STREAMS, (Signal::Traces, version)));
    }
    drop(StreamPage::decode_all(bytes, STREAMS));
    drop(StreamPages::cut(bytes, STREAMS));
    drop(decode_streams(bytes, STREAMS, Signal::Logs));
    drop(decode_streams(bytes, STREAMS, Signal::Traces));
    drop(LabelPage::decode_all(bytes));
    if let Ok(matcher) = Matcher::new("app", MatchOp::NotEq, "") {
        drop(add_exceptions(bytes, &matcher, &mut roaring::RoaringBitmap::new()));
    }
    drop(decode_trace_pages(&mut Reader::new(bytes)));
    super::fields::decode_fields(bytes);
    super::templates::decode_templates(bytes);
    super::spans::decode_derived(bytes);
    super::granule::decode_pieces(bytes);
}
