//! A granule: up to some thousand sorted rows, one compressed column an attribute, with statistics to skip it by.
mod build;
mod meta;
mod open;
mod prune;

use std::sync::Arc;

pub(crate) use build::GranuleBuilder;
pub(crate) use meta::{
    ColumnMeta, ColumnStats, Derived, GranuleMeta, LineRegions, StreamSpan, decode_optional, encode_optional,
};
pub(crate) use open::{OpenGranule, RowHeads, decode_pieces, init};

use super::error::Result;
use super::piece::ClosedPiece;
use super::region::Region;
use super::words::WordFilter;
use crate::block_cache::BlockCache;
use crate::model::{Scope, intrinsic};
use crate::read_at::ReadAt;

/// A granule of one tenant with its directory entry; its regions lie in `file` from `base` on.
#[derive(Debug)]
pub(crate) struct Granule {
    pub(crate) meta: GranuleMeta,
    pub(crate) file: Arc<dyn ReadAt>,
    pub(crate) base: u64,
    /// Names the granule in the cache.
    pub(crate) id: u64,
    /// No span ends later. For log rows, this is the greatest time.
    pub(crate) end_ns: i64,
    /// The columns of the spans' events.
    pub(crate) events: Option<ClosedPiece>,
    /// Sealed log lines of version 2 have this in the place of a token filter.
    pub(crate) words: Option<WordFilter>,
}

impl Granule {
    pub(crate) fn new(meta: GranuleMeta, file: Arc<dyn ReadAt>, base: u64) -> Self {
        let longest_ns = meta.columns.iter().find_map(|column| match column.stats {
            ColumnStats::Ints(_, max) if column.is(Scope::Intrinsic, intrinsic::DURATION_NS) => Some(max.max(0)),
            _ => None,
        });
        let end_ns = meta.max_ns.saturating_add(longest_ns.unwrap_or_default());
        let events = meta.derived.as_ref().and_then(|derived| derived.events.clone()).map(|(offset, events)| {
            ClosedPiece::Granule(Arc::new(Self::new(*events, file.clone(), base.saturating_add(offset))))
        });
        Self { meta, file, base, id: BlockCache::register(), end_ns, events, words: None }
    }

    pub(crate) fn read(&self, region: &Region, name: &'static str) -> Result<Vec<u8>> {
        region.read(&*self.file, self.base, name)
    }
}
