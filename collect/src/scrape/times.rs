//! The scheduled times of a target. They follow from its hash alone, so every owner has the same.
use std::sync::atomic::{AtomicI64, Ordering};

/// A scrape that begins so shortly after its scheduled time is stamped with that time.
const TOLERANCE_MS: i64 = 10;
/// Targets are scraped in bursts with at most this distance, and each burst is stored in one write.
const BURST_DISTANCE_MS_MAX: i64 = 250;
const BURSTS_MIN: i64 = 8;
/// Distance between two scrapes outside of their scheduled times. A new owner has many of them.
const UNSCHEDULED_DISTANCE_MS: i64 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Times {
    pub(super) interval_ms: i64,
    offset_ms: i64,
}

impl Times {
    pub(super) fn new(hash: u64, interval_ms: u64) -> Self {
        // The upper limit keeps sums of some intervals from overflowing.
        let interval_ms = interval_ms.clamp(1, 1 << 50) as i64;
        let distance_ms = (interval_ms / BURSTS_MIN).clamp(1, BURST_DISTANCE_MS_MAX);
        Self { interval_ms, offset_ms: (hash % (interval_ms / distance_ms) as u64) as i64 * distance_ms }
    }

    /// The latest scheduled time that is not after `time_ms`.
    pub(super) fn last(self, time_ms: i64) -> i64 {
        time_ms - (time_ms - self.offset_ms).rem_euclid(self.interval_ms)
    }

    /// The first scheduled time after `time_ms`.
    pub(super) fn next(self, time_ms: i64) -> i64 {
        self.last(time_ms) + self.interval_ms
    }

    /// The scheduled time of the scrape after the one at `last_ms`. It has passed if that scrape is to begin at once.
    pub(super) fn due(self, last_ms: Option<i64>, now_ms: i64) -> i64 {
        // A scrape just before a scheduled time would fill no gap.
        let soonest_ms = self.last(now_ms + self.interval_ms / 10);
        last_ms.map_or(soonest_ms, |last_ms| self.next(last_ms).max(soonest_ms))
    }

    /// The time of the samples of a scrape that begins now.
    pub(super) fn stamp(self, now_ms: i64) -> i64 {
        let scheduled_ms = self.last(now_ms);
        if now_ms - scheduled_ms <= TOLERANCE_MS { scheduled_ms } else { now_ms }
    }
}

/// Spreads the scrapes that are to begin at once.
#[derive(Debug, Default)]
pub(super) struct Unscheduled {
    latest_ms: AtomicI64,
}

impl Unscheduled {
    /// The time for one more. It is `scheduled_ms` if there is none before that.
    pub(super) fn take(&self, now_ms: i64, scheduled_ms: i64) -> i64 {
        let after = |latest_ms: i64| now_ms.max(latest_ms + UNSCHEDULED_DISTANCE_MS);
        let free = |latest_ms| Some(after(latest_ms)).filter(|time_ms| *time_ms < scheduled_ms);
        self.latest_ms.try_update(Ordering::Relaxed, Ordering::Relaxed, free).map_or(scheduled_ms, after)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn no_scrape_waits_beyond_its_scheduled_time() {
        let unscheduled = Unscheduled::default();
        assert_eq!(
            [105, 105, 105, 105, 200].map(|scheduled_ms| unscheduled.take(100, scheduled_ms)),
            [100, 102, 104, 105, 106]
        );
    }

    #[test]
    fn targets_share_a_few_times_in_each_second() {
        let offsets = |interval_ms| (0..1000).map(move |hash| Times::new(hash, interval_ms).next(-1));
        assert_eq!(offsets(15_000).collect::<BTreeSet<_>>(), (0..15_000).step_by(250).collect());
        assert_eq!(offsets(400).collect::<BTreeSet<_>>(), (0..400).step_by(50).collect());
        let times = Times::new(1, 5000);
        assert_eq!(
            [times.last(5250), times.next(5250), times.stamp(5260), times.stamp(5261)],
            [5250, 10_250, 5250, 5261]
        );
    }
}
