//! Whether series have records in a time range: by the first and last time of their chunks, and by all times where those do
//! not tell.
use std::sync::Arc;

use hashbrown::HashMap;

use super::reader::TimesKey;
use crate::memory::{Account, Charge};
use crate::tsdb::Result;

/// Bytes of a kept column besides its times.
const COLUMN_BYTES: u64 = 64;

/// Answer of the ends of a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Known {
    Yes,
    No,
    /// Only the times between the ends tell.
    ByTimes,
}

/// One time range, and what was read to find out which series have records in it. For one selection only.
#[derive(Debug)]
pub struct Presence {
    min_ms: i64,
    max_ms: i64,
    /// Times within the range of the columns that were read: series of one scrape share theirs.
    columns: HashMap<TimesKey, Arc<[i64]>>,
    held: Charge,
}

impl Presence {
    /// A range with both ends included. `memory` is charged for the time columns that are kept.
    pub(super) fn new((min_ms, max_ms): (i64, i64), memory: &Account) -> Self {
        Self { min_ms, max_ms, columns: HashMap::new(), held: memory.open() }
    }

    pub(super) fn range(&self) -> (i64, i64) {
        (self.min_ms, self.max_ms)
    }

    pub(super) fn contains(&self, time_ms: i64) -> bool {
        self.min_ms <= time_ms && time_ms <= self.max_ms
    }

    /// Whether the range is too long to lie within a gap between two times. A gap of 0 is not known.
    pub(super) fn outlasts(&self, gap_ms: u32) -> bool {
        gap_ms > 0 && self.max_ms.saturating_sub(self.min_ms) >= i64::from(gap_ms)
    }

    /// Whether a chunk with these first and last times has a record in the range that was not deleted.
    pub(super) fn by_ends(
        &self,
        (first_ms, last_ms): (i64, i64),
        deleted: impl Iterator<Item = (i64, i64)> + Clone,
    ) -> Known {
        if first_ms > self.max_ms || last_ms < self.min_ms {
            return Known::No;
        }
        if [first_ms, last_ms].into_iter().any(|end| self.contains(end) && is_seen(end, deleted.clone())) {
            return Known::Yes;
        }
        // The part of the chunk that lies in the range may be deleted as a whole.
        let (from, to) = (first_ms.max(self.min_ms), last_ms.min(self.max_ms));
        if deleted.clone().any(|(min_ms, max_ms)| min_ms <= from && max_ms >= to) { Known::No } else { Known::ByTimes }
    }

    /// The times of a column that are in the range. `decode` appends the column, unless it was read before.
    pub(super) fn times(
        &mut self,
        key: TimesKey,
        decode: impl FnOnce(&mut Vec<i64>) -> Result<()>,
    ) -> Result<Arc<[i64]>> {
        if let Some(known) = self.columns.get(&key) {
            return Ok(known.clone());
        }
        let mut times_ms = Vec::new();
        decode(&mut times_ms)?;
        times_ms.retain(|time_ms| self.contains(*time_ms));
        self.held.add(size_of_val(times_ms.as_slice()) as u64 + COLUMN_BYTES)?;
        let times_ms: Arc<[i64]> = times_ms.into();
        self.columns.insert(key, times_ms.clone());
        Ok(times_ms)
    }
}

/// Whether a time is in none of the deleted ranges, which include both ends.
pub(super) fn is_seen(time_ms: i64, mut deleted: impl Iterator<Item = (i64, i64)>) -> bool {
    !deleted.any(|(min_ms, max_ms)| min_ms <= time_ms && time_ms <= max_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// First and last time of a chunk, the deleted ranges, and the answer.
    type Case = ((i64, i64), &'static [(i64, i64)], Known);

    #[test]
    fn the_ends_of_a_chunk_tell_where_they_can() {
        let presence = Presence::new((10, 20), &Account::unbounded());
        let cases: [Case; 10] = [
            ((0, 9), &[], Known::No),
            ((21, 30), &[], Known::No),
            ((0, 10), &[], Known::Yes),
            ((20, 30), &[], Known::Yes),
            ((0, 30), &[], Known::ByTimes),
            ((0, 30), &[(10, 20)], Known::No),
            ((0, 15), &[(15, 15)], Known::ByTimes),
            ((12, 15), &[(15, 15)], Known::Yes),
            ((12, 15), &[(0, 100)], Known::No),
            ((12, 15), &[(11, 13), (14, 16)], Known::ByTimes),
        ];
        for (ends, deleted, expected) in cases {
            assert_eq!(presence.by_ends(ends, deleted.iter().copied()), expected, "{ends:?} {deleted:?}");
        }
    }
}
