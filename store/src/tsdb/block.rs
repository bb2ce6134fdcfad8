//! Sealed blocks of metrics, read by range.
mod compact;
mod estimate;
mod format;
mod inspect;
mod output;
mod retain;
mod rollups;
mod seal;
mod selected;
mod sizes;
mod tables;
mod tenant;
mod weights;

use std::ops::Range;
use std::sync::Arc;

pub use crate::block_cache::BlockCache;
pub use crate::read_at::without_waiting;
pub use compact::{compact, compact_with_rollups, recount, verify};
pub use inspect::contents;
pub use retain::retain_tenants;
pub use seal::{seal, seal_counted, seal_view};
pub use sizes::BlockSizes;
pub(super) use tables::{ChunkRef, Place};
pub(super) use tenant::{PageKind, TenantIndex};

use super::chunk::blobs::unpack;
use super::{Error, FamilyMetadata, Result};
use roaring::RoaringBitmap;

use crate::codec;
use crate::limits::{DeleteSeries, Limits};
use crate::lost::{Contents, Holding};
use crate::model::{Slot, slot_of_key};
use crate::read_at::{DamageKind, ReadAt, ReadError, may_wait};
use format::{Extent, HEADER_LEN, MAGIC, ROLLUPS_VERSION, TAIL_LEN, TenantEntry, VERSION, decode_footer};

/// Decoded pieces that a block keeps when it has no cache to share.
const OWN_CACHE_BYTES: usize = 4 << 20;

/// What a seal wrote. Times are ms, both inclusive; `min_time > max_time` when there is no sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockSummary {
    pub bytes: u64,
    /// Samples of all kinds, without duplicates.
    pub facts: u64,
    pub series: u64,
    pub min_time: i64,
    pub max_time: i64,
    /// xxh3-128 over the canonical decoded content: equal content has an equal digest, however it was encoded.
    pub digest: u128,
}

/// One sealed block. Keeps its footer; the rest is read when asked for.
#[derive(Debug)]
pub struct Block {
    name: String,
    file: Arc<dyn ReadAt>,
    cache: Arc<BlockCache>,
    cache_id: u64,
    version: u8,
    /// By name.
    tenants: Vec<(Arc<str>, TenantEntry)>,
    summary: BlockSummary,
    /// Log index of the entry that made it: a deletion at this index or behind it concerns its samples.
    made_at: u64,
    /// The contents of a block whose file is gone. Reads of them are an [`Error::Lost`].
    lost: Option<Contents>,
}

impl Drop for Block {
    fn drop(&mut self) {
        self.cache.forget(self.cache_id..self.cache_id + 1);
    }
}

impl Block {
    /// Estimate of the memory of the footer, which stays as long as the block is open.
    pub fn memory_bytes(&self) -> usize {
        let names: usize = self.tenants.iter().map(|(name, _)| 2 * name.len()).sum();
        size_of::<Self>() + size_of_val(&self.tenants[..]) + names
    }

    /// Opens a block with a small cache of its own.
    pub fn open(file: Arc<dyn ReadAt>) -> Result<Self> {
        Self::open_with(file, "(unnamed)", Arc::new(BlockCache::new(OWN_CACHE_BYTES)))
    }

    /// Opens a block: reads and checks its header and footer. `name` appears in errors.
    pub fn open_with(file: Arc<dyn ReadAt>, name: &str, cache: Arc<BlockCache>) -> Result<Self> {
        let opening = Opening { file: &*file, name };
        let (version, entries) = opening.footer()?;
        let summary = summary_of(&entries, file.len());
        let tenants = entries.into_iter().map(|entry| (Arc::from(entry.tenant.as_str()), entry)).collect();
        let cache_id = BlockCache::register();
        Ok(Self { name: name.to_owned(), file, cache, cache_id, version, tenants, summary, made_at: 0, lost: None })
    }

    /// A place holder for a block whose file is damaged: reads that it concerns fail with [`Error::Lost`].
    pub fn lost(name: &str, summary: BlockSummary) -> Self {
        let cache = Arc::new(BlockCache::new(0));
        let cache_id = BlockCache::register();
        let file = Arc::new(bytes::Bytes::new());
        Self {
            name: name.to_owned(),
            file,
            cache,
            cache_id,
            version: VERSION,
            tenants: Vec::new(),
            summary,
            made_at: 0,
            lost: Some(Contents::default()),
        }
    }

    /// A place holder that knows the contents of this block.
    pub(crate) fn as_lost(&self) -> Self {
        Self::lost(&self.name, self.summary).holding(self.contents())
    }

    /// Tells a place holder its contents.
    pub(crate) fn holding(mut self, contents: Contents) -> Self {
        self.lost = Some(contents);
        self
    }

    pub(crate) fn contents(&self) -> Contents {
        let holding = |(_, entry): &(_, TenantEntry)| Holding {
            tenant: entry.tenant.as_str().into(),
            facts: Some(entry.facts),
            times: if entry.facts > 0 { (entry.min_ms, entry.max_ms) } else { (i64::MAX, i64::MIN) },
        };
        self.lost.clone().unwrap_or_else(|| Contents(Some(self.tenants.iter().map(holding).collect())))
    }

    /// The same, made by the entry at this log index.
    pub fn made_at(mut self, index: u64) -> Self {
        self.made_at = index;
        self
    }

    /// Whether its samples lie in a bucket.
    pub fn is_cold(&self) -> bool {
        self.file.is_cold()
    }

    /// The pages of samples. Everything else belongs to the outline.
    pub(crate) fn content_ranges(self: &Arc<Self>) -> Result<Vec<Range<u64>>> {
        let mut ranges = Vec::new();
        for (_, entry) in &self.tenants {
            let index = TenantIndex::load(self, entry)?;
            let directory = index.directory();
            // Every query reads times, so these stay local if they are few.
            let times_bytes: u64 = directory.times_pages.iter().map(|page| u64::from(page.len)).sum();
            let times = directory.times_pages.iter().filter(|_| times_bytes > entry.len / 200);
            let pages = directory.value_pages.iter().chain(&directory.rollup_pages).chain(times);
            ranges.extend(pages.map(|page| page.range(entry.start)));
        }
        Ok(ranges)
    }

    /// The outline's note on each piece of the tables of time columns, by the piece's offset.
    pub(crate) fn gap_notes(self: &Arc<Self>) -> Result<Vec<(u64, Vec<u8>)>> {
        let mut notes = Vec::new();
        for (_, entry) in &self.tenants {
            notes.extend(TenantIndex::load(self, entry)?.gap_notes()?);
        }
        Ok(notes)
    }

    /// Whether this is a place holder.
    pub fn is_lost(&self) -> bool {
        self.lost.is_some()
    }

    /// The name it was opened by.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// What the footer says of it; the digest is over all tenants.
    pub fn summary(&self) -> BlockSummary {
        self.summary
    }

    /// Tenants, by name.
    pub fn tenants(&self) -> impl Iterator<Item = &Arc<str>> {
        self.tenants.iter().map(|(tenant, _)| tenant)
    }

    /// Tenants with their samples of all kinds, as the footer says. None for a place holder.
    pub fn tenant_facts(&self) -> impl Iterator<Item = (&str, u64)> {
        self.tenants.iter().map(|(tenant, entry)| (&**tenant, entry.facts))
    }

    /// Calls `see` with the slot of every series of the tenant.
    pub fn slots(self: &Arc<Self>, tenant: &str, mut see: impl FnMut(u16)) -> Result<()> {
        self.tenant(tenant)?.map_or(Ok(()), |index| index.slots(&mut see))
    }

    /// Tenants with the bytes of their sections, as the footer says.
    pub fn tenant_bytes(&self) -> impl Iterator<Item = (&str, u64)> {
        self.tenants.iter().map(|(tenant, entry)| (&**tenant, entry.len))
    }

    /// Tenants with the least and greatest time of their samples, as the footer says; none for those without samples.
    pub fn tenant_times(&self) -> impl Iterator<Item = (&str, i64, i64)> {
        let with_facts = self.tenants.iter().filter(|(_, entry)| entry.facts > 0);
        with_facts
            .map(|(tenant, entry)| (&**tenant, entry.min_ms, entry.max_ms))
            .chain(self.lost.iter().flat_map(Contents::times))
    }

    /// Samples, series, least and greatest time in ms of a tenant, as the footer says; none without samples of it.
    pub fn tenant_summary(&self, tenant: &str) -> Option<(u64, u64, i64, i64)> {
        let entry = &self.tenants[self.section_of(tenant)?].1;
        (entry.facts > 0).then_some((entry.facts, entry.series, entry.min_ms, entry.max_ms))
    }

    /// What a view's limits delete of the tenant's section.
    pub(super) fn deleted<'a>(&self, tenant: &'a str, limits: &'a Limits) -> impl Iterator<Item = &'a DeleteSeries> {
        limits.of(tenant, self.made_at, (self.summary.min_time, self.summary.max_time))
    }

    /// A number that no other block has or had in this process.
    pub(super) fn number(&self) -> u64 {
        self.cache_id
    }

    /// Whether the block may have series of other shards.
    pub(super) fn is_shared(&self, limits: &Limits) -> bool {
        limits.share_of(self.made_at).is_some()
    }

    /// Whether a slot's series or metadata in this block belong to another shard.
    pub(super) fn is_foreign(&self, limits: &Limits, slot: Slot) -> bool {
        limits.share_of(self.made_at).is_some_and(|share| !share.keeps(self.made_at, slot))
    }

    /// Series of a section that belong to other shards.
    pub(super) fn foreign(&self, index: &TenantIndex, limits: &Limits) -> Result<RoaringBitmap> {
        let (mut foreign, mut id) = (RoaringBitmap::new(), 0);
        if self.is_shared(limits) {
            self.check_may_wait("series")?;
            index.slots(&mut |slot| {
                if self.is_foreign(limits, Slot(slot)) {
                    foreign.insert(id);
                }
                id += 1;
            })?;
        }
        Ok(foreign)
    }

    pub(super) fn overlaps(&self, min_ms: i64, max_ms: i64) -> bool {
        self.summary.min_time <= max_ms && self.summary.max_time >= min_ms
    }

    /// Whether a reader of the tenant's samples in a range must look at the block.
    pub(super) fn concerns(&self, tenant: &str, range_ms: (i64, i64)) -> bool {
        self.overlaps(range_ms.0, range_ms.1) && self.lost.as_ref().is_none_or(|lost| lost.may_have(tenant, range_ms))
    }

    /// The tenant's section, if it has one.
    pub(super) fn tenant(self: &Arc<Self>, tenant: &str) -> Result<Option<TenantIndex>> {
        if self.lost.as_ref().is_some_and(|lost| lost.may_have(tenant, (i64::MIN, i64::MAX))) {
            return Err(Error::Lost { block: self.name.clone() });
        }
        self.section_of(tenant).map(|section| TenantIndex::load(self, &self.tenants[section].1)).transpose()
    }

    /// Position of the tenant's section.
    fn section_of(&self, tenant: &str) -> Option<usize> {
        self.tenants.binary_search_by(|(name, _)| (**name).cmp(tenant)).ok()
    }

    pub(super) fn metadata(self: &Arc<Self>, tenant: &str, limits: &Limits) -> Result<Vec<(String, FamilyMetadata)>> {
        let mut families = self.tenant(tenant)?.map_or(Ok(Vec::new()), |index| index.metadata())?;
        if self.is_shared(limits) {
            families.retain(|(family, _)| !self.is_foreign(limits, slot_of_key(tenant, family.as_bytes())));
        }
        Ok(families)
    }

    fn piece<T: Send + Sync + 'static>(
        &self,
        entry: &TenantEntry,
        extent: Extent,
        section: &'static str,
        decode: impl FnOnce(&[u8]) -> Result<(T, usize), codec::Error>,
    ) -> Result<Arc<T>> {
        self.piece_at(entry.start, entry.len, extent, section, decode)
    }

    /// A decoded piece of the section at `start`, from the cache or the file. `decode` also tells its bytes in memory.
    fn piece_at<T: Send + Sync + 'static>(
        &self,
        start: u64,
        len: u64,
        extent: Extent,
        section: &'static str,
        decode: impl FnOnce(&[u8]) -> Result<(T, usize), codec::Error>,
    ) -> Result<Arc<T>> {
        self.cache.get((self.cache_id, start.saturating_add(extent.offset)), || {
            self.check_may_wait(section)?;
            let stored = self.stored(start, len, extent, section)?;
            let raw = unpack(&stored).and_then(|raw| decode(&raw));
            raw.map_err(|source| Error::Decode { block: self.name.clone(), section, source })
        })
    }

    /// Stored bytes, checked.
    fn stored(&self, start: u64, len: u64, extent: Extent, section: &'static str) -> Result<Vec<u8>> {
        if extent.offset.checked_add(u64::from(extent.len)).is_none_or(|end| end > len) {
            return Err(Error::Damaged { block: self.name.clone(), section, reason: "it lies outside its tenant" });
        }
        if !may_wait()
            && let Some(bytes) = self.file.read_ready(start.saturating_add(extent.offset), extent.len as usize)
            && crc32fast::hash(&bytes) == extent.crc
        {
            return Ok(bytes);
        }
        self.check_may_wait(section)?;
        Opening { file: &*self.file, name: &self.name }.checked(start, extent, section)
    }

    /// Fails within [`without_waiting`]. It stands before reads of the disk, and before work that no estimate counts.
    fn check_may_wait(&self, section: &'static str) -> Result<()> {
        if may_wait() {
            return Ok(());
        }
        Err(Error::Read { block: self.name.clone(), section, source: std::io::ErrorKind::WouldBlock.into() })
    }
}

/// Totals over tenants, and the digest over theirs: a block without one of them has the digest that it would have had.
fn summary_of(tenants: &[TenantEntry], bytes: u64) -> BlockSummary {
    let mut canonical = Vec::new();
    for entry in tenants {
        codec::put_bytes(&mut canonical, entry.tenant.as_bytes());
        canonical.extend_from_slice(&entry.digest.to_le_bytes());
    }
    BlockSummary {
        bytes,
        facts: tenants.iter().map(|t| t.facts).fold(0, u64::saturating_add),
        series: tenants.iter().map(|t| t.series).fold(0, u64::saturating_add),
        min_time: tenants.iter().map(|t| t.min_ms).min().unwrap_or(i64::MAX),
        max_time: tenants.iter().map(|t| t.max_ms).max().unwrap_or(i64::MIN),
        digest: xxhash_rust::xxh3::xxh3_128(&canonical),
    }
}

/// A file before it is known to be a block.
struct Opening<'a> {
    file: &'a dyn ReadAt,
    name: &'a str,
}

impl Opening<'_> {
    fn damaged(&self, section: &'static str, reason: &'static str) -> Error {
        Error::Damaged { block: self.name.to_owned(), section, reason }
    }

    fn read(&self, offset: u64, len: usize, section: &'static str) -> Result<Vec<u8>> {
        let read = self.file.read_range(offset, len);
        read.map_err(|source| {
            self.file.report(offset, section, DamageKind::of_read(&source), &source);
            Error::Read { block: self.name.to_owned(), section, source }
        })
    }

    fn checked(&self, start: u64, extent: Extent, section: &'static str) -> Result<Vec<u8>> {
        let offset =
            start.checked_add(extent.offset).ok_or_else(|| self.damaged(section, "its offset is out of range"))?;
        self.file.read_checked(offset, extent.len, extent.crc, section).map_err(|error| match error {
            ReadError::Io(source) => Error::Read { block: self.name.to_owned(), section, source },
            ReadError::Checksum { found } => {
                Error::Checksum { block: self.name.to_owned(), section, expected: extent.crc, found }
            }
        })
    }

    /// Also returns the version.
    fn footer(&self) -> Result<(u8, Vec<TenantEntry>)> {
        let header = self.read(0, HEADER_LEN as usize, "header")?;
        if header[..4] != MAGIC {
            return Err(self.damaged("header", "the magic is missing"));
        }
        if ![VERSION, ROLLUPS_VERSION].contains(&header[4]) {
            return Err(Error::Version { block: self.name.to_owned(), found: header[4], expected: ROLLUPS_VERSION });
        }
        if header[5..] != [0; 3] {
            return Err(self.damaged("header", "reserved bytes are set"));
        }
        let tail_at = self.file.len().checked_sub(TAIL_LEN).filter(|at| *at >= HEADER_LEN);
        let tail_at = tail_at.ok_or_else(|| self.damaged("tail", "the file is too short"))?;
        let footer = self.tail(tail_at)?;
        let packed = self.checked(0, footer, "footer")?;
        let entries = unpack(&packed).and_then(|raw| decode_footer(&raw));
        let entries =
            entries.map_err(|source| Error::Decode { block: self.name.to_owned(), section: "footer", source })?;
        if !entries.is_sorted_by(|a, b| a.tenant < b.tenant) {
            return Err(self.damaged("footer", "tenants are not in order"));
        }
        Ok((header[4], entries))
    }

    fn tail(&self, at: u64) -> Result<Extent> {
        let tail = self.read(at, TAIL_LEN as usize, "tail")?;
        let mut r = codec::Reader::new(&tail);
        let decoded = (|| {
            let extent = Extent { offset: r.u64("footer offset")?, len: r.u32("footer length")?, crc: r.u32("crc")? };
            Ok((extent, r.u32("tail crc")?, r.array::<4>("magic")?))
        })();
        let (extent, crc, magic) =
            decoded.map_err(|source| Error::Decode { block: self.name.to_owned(), section: "tail", source })?;
        let found = crc32fast::hash(&tail[..16]);
        if magic != MAGIC {
            return Err(self.damaged("tail", "the magic is missing"));
        }
        if codec::crc_differs(found, crc) {
            return Err(Error::Checksum { block: self.name.to_owned(), section: "tail", expected: crc, found });
        }
        if extent.offset.checked_add(u64::from(extent.len)) != Some(at) {
            return Err(self.damaged("tail", "the footer is not before it"));
        }
        Ok(extent)
    }
}

/// Runs every decoder of a piece over bytes that no checksum vouches for.
pub(crate) fn decode_tables(raw: &[u8]) {
    super::rollup::decode_page(raw);
    let _unchecked = decode_footer(raw);
    let _unchecked = format::Directory::decode(raw);
    let _unchecked = tables::Symbols::decode(raw);
    let _unchecked = tables::SeriesPiece::decode(raw);
    let _unchecked = tables::decode_times(raw);
    let _unchecked = tables::decode_postings(raw, 10);
    let _unchecked = tables::decode_metadata(raw);
}
