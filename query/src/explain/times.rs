//! The explained time range and its baseline, in steps of equal length.
use crate::error::{Error, Result};
use crate::promql::format_duration_ms;

const DAY_MS: i64 = 86_400_000;
const RANGE_MS_MIN: i64 = 10_000;
const RANGE_MS_MAX: i64 = 7 * DAY_MS;
/// Length of the default baseline, in ranges.
const BASELINE_RANGES: i64 = 6;
const BASELINE_STEPS_MAX: i64 = 360;
/// Window of a rate. It has two samples at the usual scrape intervals.
const WINDOW_MS_MIN: i64 = 120_000;
/// Later times do not fit into Unix ns.
const TIME_MS_MAX: i64 = 9_000_000_000_000;
pub(super) const NS_PER_MS: i64 = 1_000_000;

/// The times `start_ms < t <= end_ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Range {
    pub start_ms: i64,
    pub end_ms: i64,
}

impl Range {
    pub(super) fn ms(self) -> i64 {
        self.end_ms - self.start_ms
    }

    /// The same as `start_ns <= t < end_ns`.
    pub fn ns(self) -> (i64, i64) {
        (self.start_ms * NS_PER_MS + 1, self.end_ms * NS_PER_MS + 1)
    }

    /// One of `count` equal parts.
    pub(super) fn part(self, at: i64, count: i64) -> Self {
        let edge = |at: i64| self.start_ms + self.ms() * at / count;
        Self { start_ms: edge(at), end_ms: edge(at + 1) }
    }

    fn checked(self, prefix: &str) -> Result<Self> {
        let [start_ms, end_ms] = [self.start_ms, self.end_ms].map(|ms| ms / 1000 * 1000);
        if start_ms < 0 || start_ms.max(end_ms) > TIME_MS_MAX {
            return Err(wrong(format!(
                "{prefix}start and {prefix}end must be between 1970 and 2255; give Unix seconds or RFC 3339"
            )));
        }
        if end_ms < start_ms + RANGE_MS_MIN {
            return Err(wrong(format!("{prefix}end must be at least {} after {prefix}start", duration(RANGE_MS_MIN))));
        }
        Ok(Self { start_ms, end_ms })
    }
}

/// Both ranges. Each has a whole number of steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Times {
    pub(super) now: Range,
    pub(super) before: Range,
    pub(super) step_ms: i64,
}

impl Times {
    /// Rounds to seconds, and fills in the baseline. Errors: [`Error::Parse`].
    pub fn new(now: Range, baseline_start_ms: Option<i64>, baseline_end_ms: Option<i64>) -> Result<Self> {
        let now = now.checked("")?;
        if now.ms() > RANGE_MS_MAX {
            return Err(wrong(format!(
                "start and end may be max {} apart; choose the time of the change",
                duration(RANGE_MS_MAX)
            )));
        }
        let end_ms = baseline_end_ms.unwrap_or(now.start_ms);
        let start_ms = baseline_start_ms.unwrap_or(end_ms.saturating_sub((BASELINE_RANGES * now.ms()).min(DAY_MS)));
        let before = Range { start_ms, end_ms }.checked("baseline_")?;
        if before.start_ms < now.end_ms && now.start_ms < before.end_ms {
            return Err(wrong(
                "the baseline overlaps the explained range; set baseline_end to start or earlier".to_owned(),
            ));
        }
        let fits = |step_ms: &i64| (1..=BASELINE_STEPS_MAX).contains(&(before.ms() / step_ms));
        let Some(step_ms) = [10, 5, 2, 1].map(|steps| now.ms() / steps).into_iter().find(fits) else {
            let [min, max] = [now.ms() / 10, now.ms() * BASELINE_STEPS_MAX].map(duration);
            return Err(wrong(format!(
                "for this range, baseline_start must be between {min} and {max} before baseline_end"
            )));
        };
        Ok(Self { now, before: Range { start_ms: before.start_ms + before.ms() % step_ms, ..before }, step_ms })
    }

    /// The first steps of the baseline, as many as the range has. In much data, they tell whether the rest is worth reading.
    pub(super) fn first_stretch(self) -> Range {
        Range { end_ms: self.before.end_ms.min(self.before.start_ms + self.now.ms()), ..self.before }
    }

    /// The window of a rate at each step, as queries take it.
    pub(super) fn window(self) -> String {
        duration(self.window_ms())
    }

    pub(super) fn window_ms(self) -> i64 {
        self.step_ms.max(WINDOW_MS_MIN)
    }

    pub(super) fn steps_of(self, range: Range) -> usize {
        (range.ms() / self.step_ms) as usize
    }
}

/// A duration as queries take it.
pub(super) fn duration(ms: i64) -> String {
    format_duration_ms(ms.unsigned_abs())
}

fn wrong(message: String) -> Error {
    Error::Parse { message }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_default_baseline_is_six_times_as_long_and_at_most_a_day() {
        for (ms, baseline_ms) in [(600_000, 3_600_000), (DAY_MS / 2, DAY_MS)] {
            let times = Times::new(Range { start_ms: 9 * DAY_MS, end_ms: 9 * DAY_MS + ms }, None, None).unwrap();
            assert_eq!((times.before.end_ms, times.before.ms()), (9 * DAY_MS, baseline_ms));
        }
    }

    proptest! {
        #[test]
        fn any_times_give_whole_steps_or_an_error(ms in prop::array::uniform4(prop_oneof![9 => 0..DAY_MS, 1 => any::<i64>()])) {
            if let Ok(times) = Times::new(Range { start_ms: ms[0], end_ms: ms[1] }, Some(ms[2]), Some(ms[3])) {
                for range in [times.now, times.before] {
                    prop_assert!(range.ms() % times.step_ms == 0 && (1..=360).contains(&times.steps_of(range)));
                }
            }
        }
    }
}
