//! A granule: up to some thousand sorted rows, one compressed column an attribute, with statistics to skip it by.
mod build;
mod copy;
mod dictionary;
mod meta;
mod open;
mod prune;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

pub(crate) use build::GranuleBuilder;
pub(crate) use meta::{
    ColumnMeta, ColumnStats, Derived, GranuleMeta, LineRegions, StreamSpan, decode_optional, encode_optional,
};
pub(crate) use open::{OpenGranule, RowHeads, decode_pieces, init};

use super::demand::Demand;
use super::error::{Result, decoding};
use super::piece::ClosedPiece;
use super::reading::{Form, Reading};
use super::region::Region;
use super::templates::Templates;
use super::words::WordFilter;
use crate::block_cache::BlockCache;
use crate::read_at::ReadAhead;
use crate::read_at::ReadAt;

const GRANULES_AHEAD: usize = 256;

/// A granule of one tenant with its directory entry; its regions lie in `file` from `base` on.
#[derive(Debug)]
pub(crate) struct Granule {
    pub(crate) meta: GranuleMeta,
    pub(crate) file: Arc<dyn ReadAt>,
    pub(crate) base: u64,
    /// Names the granule in the cache.
    pub(crate) id: u64,
    /// Granules of one run or block have the same number. None of them repeats a log line of another.
    pub(crate) origin: u64,
    /// Log index of the entry that made its block; the greatest number in a head.
    pub(crate) made_at: u64,
    /// No span ends later. For log rows, this is the greatest time.
    pub(crate) end_ns: i64,
    /// The columns of the spans' events.
    pub(crate) events: Option<ClosedPiece>,
    /// Log lines of version 2 have this in the place of a token filter.
    pub(crate) words: Option<WordFilter>,
    /// Only the granules of runs have this. Queries build the indexes of their lines.
    pub(crate) demand: Option<Demand>,
    /// Its bytes in the file, if they lie in a bucket.
    pub(crate) cold_extent: Option<Range<u64>>,
}

impl Granule {
    pub(crate) fn new(meta: GranuleMeta, file: Arc<dyn ReadAt>, base: u64) -> Self {
        Self::with_id(BlockCache::register_many(2).start, meta, file, base)
    }

    /// The granule of its events has the next id.
    pub(crate) fn with_id(id: u64, meta: GranuleMeta, file: Arc<dyn ReadAt>, base: u64) -> Self {
        let events = meta.derived.as_ref().and_then(|derived| derived.events.clone()).map(|(offset, events)| {
            ClosedPiece::Granule(Arc::new(Self::with_id(id + 1, *events, file.clone(), base.saturating_add(offset))))
        });
        let granule = Self {
            end_ns: meta.end_ns(),
            meta,
            file,
            base,
            id,
            origin: id,
            made_at: u64::MAX,
            events,
            words: None,
            demand: None,
            cold_extent: None,
        };
        Self { cold_extent: granule.file.is_cold().then(|| granule.extent()), ..granule }
    }

    /// Estimate of the memory of its directory entry.
    pub(crate) fn memory_bytes(&self) -> usize {
        let events = self.meta.derived.iter().flat_map(|derived| &derived.events);
        size_of::<Self>() + self.meta.memory_bytes() + events.map(|(_, meta)| 2 * meta.memory_bytes()).sum::<usize>()
    }

    /// The templates of the log lines, if they are stored so. The caller charges them.
    pub(crate) fn templates(&self, reading: &Reading) -> Result<Option<Arc<Templates>>> {
        let Some(region) = self.meta.of_lines.as_ref().and_then(|regions| regions.templates) else { return Ok(None) };
        let load = || {
            let _held = reading.memory.charge(2 * u64::from(region.raw_len) + 4 * u64::from(self.meta.rows))?;
            let raw = self.read_counted(&region, "templates", reading)?;
            let line_bytes = self.meta.spans.iter().map(|span| span.body_bytes as usize).sum();
            let table = Templates::decode(&raw, self.meta.rows as usize, line_bytes).map_err(decoding("templates"))?;
            let bytes = table.memory_bytes();
            Ok((table, bytes))
        };
        reading.cached(self.id, Form::Templates, load).map(Some)
    }

    /// Reads a region, and adds it to the statistics of a scan.
    pub(crate) fn read_counted(&self, region: &Region, name: &'static str, reading: &Reading) -> Result<Vec<u8>> {
        let raw = self.read(region, name)?;
        reading.read.fetch_add(u64::from(region.len), Ordering::Relaxed);
        reading.decompressed.fetch_add(raw.len() as u64, Ordering::Relaxed);
        Ok(raw)
    }

    pub(crate) fn read(&self, region: &Region, name: &'static str) -> Result<Vec<u8>> {
        // One request for the whole granule costs less than two for its regions.
        if let Some(extent) = self.cold_extent.as_ref().filter(|extent| extent.contains(&region.range(self.base).start))
        {
            self.file.prefetch(std::slice::from_ref(extent));
        }
        region.read(&*self.file, self.base, name)
    }

    /// Begins to fetch the cold ones among some granules.
    pub(crate) fn read_ahead<'g>(granules: impl Iterator<Item = &'g Arc<Self>>) {
        let mut ahead = ReadAhead::default();
        granules
            .filter(|granule| granule.cold_extent.is_some())
            .take(GRANULES_AHEAD)
            .for_each(|granule| granule.announce(&mut ahead));
        ahead.start();
    }

    /// Announces the read of the whole granule, if it is cold.
    pub(crate) fn announce(&self, ahead: &mut ReadAhead) {
        if let Some(extent) = &self.cold_extent {
            ahead.add(&self.file, extent.clone());
        }
    }
}
