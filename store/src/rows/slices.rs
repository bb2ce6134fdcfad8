//! Cuts a scan of log lines into slices whose tables fit into memory (ADR 0034).
//!
//! Repeated lines have the same stream and time, so no slice needs the lines of another.
use super::scan::{RowScan, StreamClass};
use crate::memory::Account;

/// Bounds of the tables that a reader holds at a time.
const BYTES_MIN: u64 = 64 << 10;
const BYTES_MAX: u64 = 64 << 20;
/// Each class reads the same pages again, so a query with very little memory is rather refused.
const CLASSES_MAX: u64 = 64;

/// Some of the lines of a scan.
#[derive(Clone, Debug)]
pub struct Slice {
    pub scan: RowScan,
    /// Estimate of the memory for its tables.
    pub bytes: u64,
}

impl Slice {
    /// The bytes of tables that a query should hold at a time.
    pub fn bytes_max(memory: &Account) -> u64 {
        (memory.bytes_max() / 4).clamp(BYTES_MIN, BYTES_MAX)
    }
}

/// The times of a block or head, and the memory for its tables.
#[derive(Clone, Copy, Debug)]
pub(super) struct Extent {
    pub(super) min_ns: i64,
    pub(super) max_ns: i64,
    pub(super) bytes: u64,
}

/// Slices that together have each line of the scan once, oldest first. They are cut by time where blocks begin, and by
/// streams where that is not enough.
pub(super) fn cut(scan: &RowScan, mut extents: Vec<Extent>) -> Vec<Slice> {
    let bytes_max = Slice::bytes_max(&scan.memory);
    extents.retain(|extent| scan.overlaps((extent.min_ns, extent.max_ns)));
    extents.sort_unstable_by_key(|extent| extent.min_ns);
    let sum = |extents: &[Extent]| extents.iter().fold(0u64, |sum, extent| sum.saturating_add(extent.bytes));
    let mut slices = Vec::new();
    let mut push = |min_ns: i64, max_ns: i64, bytes: u64| {
        let count = bytes.div_ceil(bytes_max).clamp(1, CLASSES_MAX);
        slices.extend((0..count).map(|number| Slice {
            scan: RowScan { min_ns, max_ns, class: StreamClass { number, count }, ..scan.clone() },
            bytes: bytes / count,
        }));
    };
    let (mut start_ns, mut open, mut bytes) = (scan.min_ns, Vec::new(), 0u64);
    for next in extents {
        // The greatest time is no end of a range.
        let may_cut = start_ns < next.min_ns && next.min_ns < i64::MAX;
        if may_cut && bytes > 0 && bytes.saturating_add(next.bytes) > bytes_max {
            open.retain(|extent: &Extent| extent.max_ns >= next.min_ns);
            // Blocks that go on are read again, so a cut must leave most of the bytes behind.
            if sum(&open) <= bytes / 2 {
                push(std::mem::replace(&mut start_ns, next.min_ns), next.min_ns, bytes);
                bytes = sum(&open);
            }
        }
        bytes = bytes.saturating_add(next.bytes);
        open.push(next);
    }
    push(start_ns, scan.max_ns, bytes);
    slices
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::memory::QueryMemory;

    fn scan(min_ns: i64, max_ns: i64) -> RowScan {
        RowScan { memory: QueryMemory::new(u64::MAX, 4 * BYTES_MIN).account(), ..RowScan::new("t", min_ns, max_ns) }
    }

    fn ranges(slices: &[Slice]) -> Vec<(i64, i64, u64)> {
        slices.iter().map(|slice| (slice.scan.min_ns, slice.scan.max_ns, slice.scan.class.count)).collect()
    }

    #[test]
    fn blocks_that_follow_each_other_are_cut_by_time_and_a_large_one_by_streams() {
        let day = |day: i64, bytes| Extent { min_ns: day * 10, max_ns: day * 10 + 9, bytes };
        let half = BYTES_MIN / 2;
        assert_eq!(ranges(&cut(&scan(0, 50), vec![day(0, half), day(1, half)])), [(0, 50, 1)]);
        let days = vec![day(0, half), day(1, half), day(2, half), day(3, 2 * BYTES_MIN), day(9, u64::MAX)];
        assert_eq!(ranges(&cut(&scan(5, 50), days)), [(5, 20, 1), (20, 30, 1), (30, 50, 2), (30, 50, 2)]);
    }

    proptest! {
        #[test]
        fn slices_cover_the_range_once_and_keep_the_bound(
            blocks in prop::collection::vec((0..100i64, 0..30i64, 0..2 * BYTES_MIN), 0..20),
            (min_ns, len) in (0..50i64, 1..100i64),
        ) {
            let extents: Vec<_> =
                blocks.iter().map(|&(min_ns, len, bytes)| Extent { min_ns, max_ns: min_ns + len, bytes }).collect();
            let slices = cut(&scan(min_ns, min_ns + len), extents.clone());
            let mut end_ns = min_ns;
            for classes in slices.chunk_by(|a, b| a.scan.min_ns == b.scan.min_ns) {
                let first = &classes[0].scan;
                prop_assert_eq!((first.min_ns, first.class.count), (end_ns, classes.len() as u64));
                let read = extents.iter().filter(|extent| first.overlaps((extent.min_ns, extent.max_ns)));
                prop_assert!(read.map(|extent| extent.bytes).sum::<u64>() <= first.class.count * BYTES_MIN);
                end_ns = first.max_ns;
            }
            prop_assert_eq!(end_ns, min_ns + len);
        }
    }
}
