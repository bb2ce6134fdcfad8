//! Cuts the range of a streamed query into slices, newest first. The first one is short, so that its results come soon.
use std::ops::Range;

use crate::error::Result;
use crate::scatter::Completeness;

/// Takes the share of the range that is done, from 0 to 1, and the results of the latest slice with the costs so far. The
/// last slice is not reported, because the complete answer follows it.
pub type OnSlice<'a, T> = dyn FnMut(f64, &T) -> Result<()> + Send + 'a;

const FIRST_NS: i64 = 300_000_000_000;
const GROWTH: i64 = 4;
/// Slices grow to an hour, or to this part of a long range.
const PARTS: i64 = 16;
const HOUR_NS: i64 = 3_600_000_000_000;

/// The slices that are left, in ns after the start of the range.
pub(super) struct Slices {
    length_ns: i64,
    unit_ns: i64,
    left_ns: i64,
    width_ns: i64,
}

impl Slices {
    /// Slices whose edges are multiples of `unit_ns`.
    pub(super) fn new(length_ns: i64, unit_ns: i64) -> Self {
        Self { length_ns, unit_ns, left_ns: length_ns, width_ns: FIRST_NS }
    }

    /// Returns the next slice. Once a shard is missing, this is all the rest, because each slice would wait for the shard.
    pub(super) fn next(&mut self, so_far: &Completeness) -> Option<Range<i64>> {
        let end_ns = Some(self.left_ns).filter(|left_ns| *left_ns > 0)?;
        let is_whole = so_far.whole() == so_far.shards.len();
        self.left_ns = if is_whole { (end_ns - self.width_ns).max(0) / self.unit_ns * self.unit_ns } else { 0 };
        self.width_ns = self.width_ns.saturating_mul(GROWTH).min(HOUR_NS.max(self.length_ns / PARTS));
        Some(self.left_ns..end_ns)
    }

    /// Share of the range that was handed out.
    pub(super) fn done(&self) -> f64 {
        1.0 - self.left_ns as f64 / self.length_ns as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scatter::ShardAnswer;

    #[test]
    fn few_slices_cover_any_range_without_a_gap() {
        for (length_ns, unit_ns) in [(1, 1), (HOUR_NS, HOUR_NS / 8), (168 * HOUR_NS, HOUR_NS), (i64::MAX, 1)] {
            let mut slices = Slices::new(length_ns, unit_ns);
            let all: Vec<_> = std::iter::from_fn(|| slices.next(&Completeness::default())).collect();
            assert_eq!((all[0].end, all[all.len() - 1].start), (length_ns, 0));
            assert!(all.len() < 32 && all.windows(2).all(|w| w[0].start == w[1].end && w[0].start % unit_ns == 0));
        }
    }

    #[test]
    fn a_missing_shard_is_waited_for_only_once_more() {
        let shards = vec![ShardAnswer { error: Some("down".into()), ..ShardAnswer::default() }];
        assert_eq!(Slices::new(HOUR_NS, 1).next(&Completeness { shards, notes: Vec::new() }), Some(0..HOUR_NS));
    }
}
