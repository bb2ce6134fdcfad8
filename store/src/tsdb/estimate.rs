//! The size of a selection, as far as the indexes in memory tell it.
use std::sync::Arc;

use roaring::RoaringBitmap;

use crate::codec::{put_bytes, put_uvarint};
use crate::index::Matcher;

/// The [`Estimate::effort`] of one index.
pub(super) const INDEX_EFFORT: u64 = 16;
/// Longer selectors have no key.
const KEY_BYTES_MAX: usize = 2048;

/// The part of a selector that an estimate uses.
#[derive(Clone, Debug)]
pub struct Probe {
    /// Matchers of the form `name = "value"`, whose value is not empty.
    pub equal: Vec<Matcher>,
    /// Label names of the other matchers.
    pub scanned: Vec<String>,
    /// Both ends are included.
    pub range_ms: (i64, i64),
    /// The key of all matchers.
    pub selector: Option<SelectorKey>,
}

/// Identifies a list of matchers, so that blocks can keep the series that it selects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SelectorKey {
    pub(super) hash: u64,
    pub(super) bytes: Arc<[u8]>,
}

impl SelectorKey {
    /// Takes the name, the number of the operator, and the value of each matcher. `None` if the list is empty or long.
    pub fn new<'a>(matchers: impl Iterator<Item = (&'a str, u32, &'a str)>) -> Option<Self> {
        let mut bytes = Vec::with_capacity(128);
        for (name, op, value) in matchers {
            if bytes.len() + name.len() + value.len() > KEY_BYTES_MAX {
                return None;
            }
            put_bytes(&mut bytes, name.as_bytes());
            put_uvarint(&mut bytes, u64::from(op));
            put_bytes(&mut bytes, value.as_bytes());
        }
        if bytes.is_empty() {
            return None;
        }
        Some(Self { hash: xxhash_rust::xxh3::xxh3_64(&bytes), bytes: bytes.into() })
    }
}

/// Sums over the heads and blocks that overlap the range.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Estimate {
    /// An upper bound. With 0, the selection is empty for certain.
    pub series: u64,
    /// Samples of these series, if they are like the others of their head or block.
    pub samples: u64,
    /// Label values that patterns may be tried on.
    pub values: u64,
    /// Blocks that the selection may read from the disk.
    pub blocks: u64,
    /// Recent samples of any series that the selection may have to scan or sort.
    pub unsorted_rows: u64,
    /// Cost of the estimate itself, in comparisons of a series' labels.
    pub effort: u64,
}

impl Probe {
    /// Samples that an average series of a head or block has in the range.
    pub(super) fn samples_of_series(&self, facts: u64, series: u64, (min_ms, max_ms): (i64, i64)) -> u64 {
        let length = |from_ms: i64, to_ms: i64| to_ms.saturating_sub(from_ms).max(0) as f64 + 1.0;
        let share = length(min_ms.max(self.range_ms.0), max_ms.min(self.range_ms.1)) / length(min_ms, max_ms);
        ((facts / series.max(1)) as f64 * share).ceil() as u64
    }
}

/// An upper bound of the ids that are in all lists; `None` without a list.
pub(super) fn common_max(lists: &[&RoaringBitmap]) -> Option<u64> {
    let shortest = *lists.iter().min_by_key(|ids| ids.len())?;
    let others = lists.iter().filter(|ids| !std::ptr::eq(**ids, shortest));
    let common = |ids: &&RoaringBitmap| match shortest.len() {
        // Searches are faster than a pass over the longer list.
        0..=16 => shortest.iter().filter(|id| ids.contains(*id)).count() as u64,
        _ => shortest.intersection_len(ids),
    };
    Some(others.map(common).fold(shortest.len(), u64::min))
}
