//! Counts the queries that missed an index of fresh lines, and so decides which of them builds it.
use std::sync::atomic::{AtomicU8, Ordering};

/// Building an index costs several searches of its lines. So one that the cache has evicted is built again only after
/// this many misses, and a cache that is too small costs little.
pub(super) const MISSES_PER_BUILD: u8 = 32;

/// An index that a block stores, and that queries build for a piece of a head.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Index {
    /// The word filter and the templates.
    Words,
    Fields,
}

/// The misses of each index of one piece.
#[derive(Debug, Default)]
pub(crate) struct Demand([AtomicU8; 2]);

impl Demand {
    /// Counts a miss. Returns whether the caller builds the index, as the first one does.
    pub(crate) fn miss(&self, index: Index) -> bool {
        self.0[index as usize].fetch_add(1, Ordering::Relaxed).is_multiple_of(MISSES_PER_BUILD)
    }
}
