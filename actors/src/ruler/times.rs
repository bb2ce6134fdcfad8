//! Evaluation times of a group: one interval apart, at an offset that the hash of the group gives. So every owner evaluates at
//! the same times.
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Times {
    interval_ms: i64,
    offset_ms: i64,
}

impl Times {
    pub(super) fn new(hash: u64, interval_ms: u64) -> Self {
        let interval_ms = interval_ms.max(1);
        Self { interval_ms: interval_ms as i64, offset_ms: (hash % interval_ms) as i64 }
    }

    pub(super) fn interval_ms(&self) -> i64 {
        self.interval_ms
    }

    /// The newest evaluation time up to `now_ms`.
    pub(super) fn last(&self, now_ms: i64) -> i64 {
        now_ms - (now_ms - self.offset_ms).rem_euclid(self.interval_ms)
    }

    /// The first evaluation time after `time_ms`.
    pub(super) fn after(&self, time_ms: i64) -> i64 {
        self.last(time_ms) + self.interval_ms
    }
}

/// Slow evaluations in a row before a group skips times. A few may only have waited for a new leader or a missing shard.
const SLOW_MAX: u32 = 3;
/// Evaluations of old times in a row that show whether a group catches up.
const BEHIND_WINDOW: usize = 12;

/// Whether a group keeps up with its evaluation times.
#[derive(Debug, Default)]
pub(super) struct Pace {
    /// The last evaluations in a row that took longer than an interval.
    slow: u32,
    /// Milliseconds of the last evaluations in a row whose next time had passed at their beginning.
    behind_ms: Vec<i64>,
    /// Whether a whole window of these has gained hardly any time.
    is_stuck: bool,
}

impl Pace {
    /// Notes the time that an evaluation took, with the storage of its results and state.
    pub(super) fn note(&mut self, took: Duration, is_newest: bool, times: &Times) {
        let took_ms = took.as_millis() as i64;
        self.slow = if took_ms > times.interval_ms { self.slow.saturating_add(1) } else { 0 };
        self.is_stuck = false;
        if is_newest {
            self.behind_ms.clear();
            return;
        }
        self.behind_ms.push(took_ms);
        if self.behind_ms.len() == BEHIND_WINDOW {
            self.behind_ms.sort_unstable();
            // The longest ones may have waited for an outage.
            let usual_ms = &self.behind_ms[..BEHIND_WINDOW - (SLOW_MAX as usize - 1)];
            self.is_stuck = usual_ms.iter().sum::<i64>() / usual_ms.len() as i64 >= times.interval_ms / 10 * 9;
            self.behind_ms.clear();
        }
    }

    /// Whether the group skips the times that it has missed. Otherwise it would stay behind, and send no new alert.
    pub(super) fn skips(&self) -> bool {
        self.slow >= SLOW_MAX || self.is_stuck
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_group_that_stays_slow_skips_times() {
        let (times, mut pace) = (Times::new(0, 1000), Pace::default());
        let mut skips = |took_ms: u64| {
            pace.note(Duration::from_millis(took_ms), false, &times);
            pace.skips()
        };
        // An outage of a minute, and the evaluations that catch up.
        assert_eq!([60_000, 1001, 1000, 20].map(&mut skips), [false; 4]);
        assert_eq!([1001, 1500, 1001, 1001, 999].map(&mut skips), [false, false, true, true, false]);
    }

    #[test]
    fn a_group_that_does_not_catch_up_skips_times() {
        let skips_after = |pattern_ms: &[u64], is_newest| {
            let (times, mut pace) = (Times::new(0, 1000), Pace::default());
            pattern_ms.iter().cycle().take(100).position(|took_ms| {
                pace.note(Duration::from_millis(*took_ms), is_newest, &times);
                pace.skips()
            })
        };
        assert_eq!(skips_after(&[1500, 1500, 400], false), Some(BEHIND_WINDOW - 1));
        assert_eq!(skips_after(&[990], false), Some(BEHIND_WINDOW - 1));
        assert_eq!(skips_after(&[990], true), None);
        assert_eq!(skips_after(&[60_000, 300, 300, 300, 300, 300], false), None);
    }

    #[test]
    fn times_are_one_interval_apart() {
        let times = Times::new(1_000_000_000_007, 15_000);
        let first = times.last(1_700_000_000_000);
        assert!((1_699_999_985_000..=1_700_000_000_000).contains(&first));
        assert_eq!(times.last(first), first);
        assert_eq!(
            (times.after(first), times.after(first + 1), times.after(first - 1)),
            (first + 15_000, first + 15_000, first)
        );
        assert_eq!(times.last(-1_000_000_000_000).rem_euclid(15_000), first % 15_000);
    }
}
