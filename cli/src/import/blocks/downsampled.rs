//! The times for which Thanos has kept only downsampled blocks. Each resolution has a retention of its own.
use std::collections::BTreeMap;

use super::meta::{Block, Labels};
use crate::transfer::Range;

/// The finest resolution of downsampled blocks. They have nothing to fill a shorter hole between raw ones.
const STEP_MS: i64 = 300_000;

/// The times of the blocks, for each set of external labels.
#[derive(Default)]
pub(super) struct Coverage(BTreeMap<Labels, Times>);

#[derive(Default)]
struct Times {
    raw: Vec<Range>,
    downsampled: Vec<Range>,
}

impl Coverage {
    pub(super) fn add(&mut self, labels: Labels, block: &Block) {
        let Times { raw, downsampled } = self.0.entry(labels).or_default();
        let times = if block.is_downsampled { downsampled } else { raw };
        times.push(block.times);
    }

    /// The parts of `range` that have downsampled blocks and no raw one.
    pub(super) fn gaps(self, range: Range) -> Vec<(Labels, Range)> {
        let mut gaps = Vec::new();
        for (labels, Times { raw, downsampled }) in self.0 {
            let raw = joined(raw, STEP_MS);
            let lacking = joined(downsampled, 1).into_iter().flat_map(|times| without(times, &raw));
            gaps.extend(lacking.filter_map(|gap| gap.overlap(range)).map(|gap| (labels.clone(), gap)));
        }
        gaps
    }
}

/// Sorts ranges, and joins each with the one before if it starts max `distance_ms` after that one's end.
fn joined(mut ranges: Vec<Range>, distance_ms: i64) -> Vec<Range> {
    ranges.sort_unstable_by_key(|range| range.start_ms);
    ranges.dedup_by(|next, last| {
        let is_near = next.start_ms <= last.end_ms.saturating_add(distance_ms);
        if is_near {
            last.end_ms = last.end_ms.max(next.end_ms);
        }
        is_near
    });
    ranges
}

/// The parts of `times` that none of the sorted `others` has.
fn without(mut times: Range, others: &[Range]) -> Vec<Range> {
    let mut parts = Vec::new();
    for other in others {
        if times.overlap(*other).is_some() {
            parts.extend(times.overlap(Range { end_ms: other.start_ms.saturating_sub(1), ..times }));
            times.start_ms = other.end_ms.saturating_add(1);
        }
    }
    parts.extend(times.overlap(times));
    parts
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transfer::DAY_MS;

    fn days((first, last): (i64, i64)) -> Range {
        Range { start_ms: first * DAY_MS, end_ms: (last + 1) * DAY_MS - 1 }
    }

    #[test]
    fn each_day_without_a_raw_block_is_a_gap() {
        type Days = &'static [(i64, i64)];
        let cases: [[Days; 3]; 6] = [
            [&[(1, 4)], &[(1, 4), (1, 4)], &[]],
            [&[(3, 4), (1, 2)], &[(1, 4)], &[]],
            [&[], &[(3, 4), (1, 2), (6, 6)], &[(1, 4), (6, 6)]],
            [&[(0, 0)], &[(2, 2)], &[(2, 2)]],
            [&[(2, 2), (4, 4)], &[(1, 5)], &[(1, 1), (3, 3), (5, 5)]],
            [&[], &[(8, 12), (20, 21)], &[(8, 9)]],
        ];
        for case in cases {
            let [raw, downsampled, gaps] = case.map(|all| Vec::from_iter(all.iter().copied().map(days)));
            let coverage = Coverage([(Vec::new(), Times { raw, downsampled })].into());
            assert_eq!(Vec::from_iter(coverage.gaps(days((0, 9))).into_iter().map(|(_, gap)| gap)), gaps, "{case:?}");
        }
    }
}
