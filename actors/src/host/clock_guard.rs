//! Guard against jumps of this node's wall clock (ADR 0058). It reads no clock itself.
//!
//! The *steady time* advances with the running time. The *trusted time* is that of the wall clock, unless the wall clock
//! is ahead of the steady time. So it is never later than either of them allows. All times are ms.

/// Difference between the wall clock and the steady time from which on it is a jump.
pub(super) const JUMP_MS: u64 = 60_000;
/// Longest stop that a node believes without a confirmation.
const STOP_MS_MAX: u64 = 3 * 24 * 3_600_000;
/// Time after which a step back of up to [`STOP_MS_MAX`] counts as a correction.
const BEHIND_MS_MAX: u64 = 3_600_000;
/// The steady time follows the wall clock by 1 ms in so many. Thus many small steps still add up to a jump.
const DRIFT_PART: u64 = 100;

/// The last jump ahead that the trusted time has made.
#[derive(Clone, Copy, Debug, Default)]
struct Leap {
    /// The trusted time was late from `first_ms` to `last_ms`.
    first_ms: u64,
    last_ms: u64,
    by_ms: u64,
}

/// Steady time, lead of the wall clock, begin of the open jump, and the last leap.
pub(super) type Note = [u64; 6];

#[derive(Debug, Default)]
pub(super) struct ClockGuard {
    wall_ms: u64,
    running_ms: u64,
    steady_ms: u64,
    /// Time that may have passed before the start. It is 0 once the wall clock has been believed.
    stop_ms_max: u64,
    /// Trusted time at which the open jump began.
    jumped_ms: Option<u64>,
    /// Running time at which the last jump began or ended.
    changed_ms: u64,
    leap: Leap,
}

impl ClockGuard {
    /// Continues after the note of the last process.
    pub(super) fn new([steady_ms, ahead_ms, jumped_ms, first_ms, last_ms, by_ms]: Note, wall_ms: u64) -> Self {
        let mut guard = Self {
            wall_ms,
            steady_ms,
            // A restart confirms nothing. A clock that was ahead must have been set back.
            stop_ms_max: if ahead_ms > 0 { (ahead_ms / 2).min(STOP_MS_MAX) } else { STOP_MS_MAX },
            jumped_ms: (jumped_ms > 0).then_some(jumped_ms),
            leap: Leap { first_ms, last_ms, by_ms },
            ..Self::default()
        };
        guard.look(wall_ms, 0);
        guard
    }

    pub(super) fn note(&self) -> Note {
        let Leap { first_ms, last_ms, by_ms } = self.leap;
        [self.steady_ms, self.jump_ms().max(0).unsigned_abs(), self.jumped_ms.unwrap_or(0), first_ms, last_ms, by_ms]
    }

    /// Takes a reading of both clocks.
    pub(super) fn look(&mut self, wall_ms: u64, running_ms: u64) {
        let passed_ms = running_ms.saturating_sub(self.running_ms);
        let drift_ms = (running_ms / DRIFT_PART).saturating_sub(self.running_ms / DRIFT_PART);
        let expected_ms = self.trusted_ms().saturating_add(passed_ms);
        (self.wall_ms, self.running_ms) = (wall_ms, running_ms);
        self.steady_ms = self.steady_ms.saturating_add(passed_ms);

        let is_stop =
            self.stop_ms_max > 0 && wall_ms.checked_sub(self.steady_ms).is_some_and(|ms| ms <= self.stop_ms_max);
        let is_correction = self.jumped_ms.is_some()
            && running_ms.saturating_sub(self.changed_ms) >= BEHIND_MS_MAX
            && self.steady_ms.checked_sub(wall_ms).is_some_and(|ms| ms <= STOP_MS_MAX);
        if is_stop || is_correction {
            self.steady_ms = wall_ms;
        }
        if self.jump_ms() == 0 {
            self.steady_ms =
                wall_ms.clamp(self.steady_ms.saturating_sub(drift_ms), self.steady_ms.saturating_add(drift_ms));
            self.end_jump(expected_ms);
        } else if self.jumped_ms.is_none() {
            (self.jumped_ms, self.changed_ms) = (Some(self.trusted_ms()), running_ms);
        }
    }

    /// Believes the wall clock.
    pub(super) fn confirm(&mut self) {
        let before_ms = self.trusted_ms();
        self.steady_ms = self.wall_ms;
        self.end_jump(before_ms);
    }

    /// Takes the steady time of a node that knows the past better.
    pub(super) fn doubt(&mut self, steady_ms: u64) {
        self.steady_ms = steady_ms;
    }

    fn end_jump(&mut self, last_ms: u64) {
        self.stop_ms_max = 0;
        let Some(first_ms) = self.jumped_ms.take() else { return };
        self.changed_ms = self.running_ms;
        let by_ms = self.wall_ms.saturating_sub(last_ms);
        if by_ms > JUMP_MS {
            self.leap = Leap { first_ms, last_ms, by_ms };
        }
    }

    /// Size of the open jump, negative for one back. 0 if there is none.
    pub(super) fn jump_ms(&self) -> i64 {
        let ahead_ms = self.wall_ms.checked_signed_diff(self.steady_ms).unwrap_or(-i64::MAX);
        if ahead_ms.unsigned_abs() > JUMP_MS { ahead_ms } else { 0 }
    }

    /// Whether the wall clock has jumped ahead while this process ran. A long stop cannot explain that.
    pub(super) fn is_disproved(&self) -> bool {
        self.jump_ms() > 0 && self.stop_ms_max == 0
    }

    pub(super) fn trusted_ms(&self) -> u64 {
        if self.jump_ms() > 0 { self.steady_ms } else { self.wall_ms }
    }

    /// Time that has passed for certain since a stored time. It also grows for one in the future.
    pub(super) fn age_ms(&self, made_ms: u64) -> u64 {
        let unchanged_ms = self.running_ms.saturating_sub(self.changed_ms);
        if made_ms > self.wall_ms.saturating_add(super::clock::FUTURE_MS) {
            return unchanged_ms;
        }
        let Some(age_ms) = self.trusted_ms().checked_sub(made_ms) else {
            return self.wall_ms.saturating_sub(made_ms).min(unchanged_ms);
        };
        // Another node may have stored it, by a clock that differs a little.
        let late = self.leap.first_ms.saturating_sub(JUMP_MS)..=self.leap.last_ms.saturating_add(JUMP_MS);
        if late.contains(&made_ms) { age_ms.saturating_sub(self.leap.by_ms) } else { age_ms }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600_000;
    const DAY: u64 = 24 * HOUR;
    const YEAR: u64 = 365 * DAY;
    const NOW: u64 = 50 * YEAR;

    fn started_at(wall_ms: u64) -> ClockGuard {
        ClockGuard::new([NOW, 0, 0, 0, 0, 0], wall_ms)
    }

    #[test]
    fn a_jump_is_not_followed_ahead_and_ends_with_the_right_time() {
        for wrong_ms in [NOW + YEAR, NOW + HOUR, NOW - HOUR, NOW - YEAR] {
            let mut guard = started_at(NOW);
            guard.look(wrong_ms + 5, 5);
            assert_eq!((guard.trusted_ms(), guard.jump_ms()), (wrong_ms.min(NOW) + 5, wrong_ms as i64 - NOW as i64));
            assert_eq!(guard.is_disproved(), wrong_ms > NOW);
            guard.look(NOW + 9, 9);
            assert_eq!((guard.trusted_ms(), guard.jump_ms()), (NOW + 9, 0));
        }
    }

    #[test]
    fn drift_is_followed_but_a_racing_clock_is_not() {
        for (second_ms, is_jump) in [(1_001, false), (999, false), (30_000, true)] {
            let mut guard = started_at(NOW);
            (1..=86_400).for_each(|second| guard.look(NOW + second * second_ms, second * 1_000));
            assert_eq!(guard.jump_ms() != 0, is_jump);
            assert!(guard.trusted_ms().abs_diff(NOW + DAY) < 100_000);
        }
    }

    #[test]
    fn after_a_long_stop_only_running_time_counts_until_the_confirmation() {
        assert_eq!(started_at(NOW + 2 * DAY).trusted_ms(), NOW + 2 * DAY);
        let mut guard = started_at(NOW + 9 * DAY);
        guard.look(NOW + 9 * DAY + HOUR, HOUR);
        let mut guard = ClockGuard::new(guard.note(), NOW + 10 * DAY);
        assert_eq!((guard.trusted_ms(), guard.is_disproved()), (NOW + HOUR, false));
        guard.confirm();
        assert_eq!(guard.trusted_ms(), NOW + 10 * DAY);
    }

    #[test]
    fn a_restart_confirms_no_jump_and_a_corrected_start_needs_no_operator() {
        let mut guard = started_at(NOW);
        guard.look(NOW + DAY, 0);
        assert_eq!(ClockGuard::new(guard.note(), NOW + DAY).trusted_ms(), NOW);
        assert_eq!(ClockGuard::new(guard.note(), NOW + HOUR).jump_ms(), 0);
        for wrong_ms in [1, NOW + YEAR] {
            let mut guard = started_at(wrong_ms);
            guard.look(NOW + DAY, 5);
            assert_eq!((guard.trusted_ms(), guard.jump_ms()), (NOW + DAY, 0));
        }
    }

    #[test]
    fn only_a_small_step_back_becomes_the_time_by_itself() {
        for (back_ms, jump_ms) in [(DAY, 0), (YEAR, -(YEAR as i64))] {
            let mut guard = started_at(NOW - back_ms);
            guard.look(NOW - back_ms + HOUR, HOUR);
            assert_eq!(guard.jump_ms(), jump_ms);
        }
    }

    #[test]
    fn no_jump_shortens_a_wait_and_none_makes_it_endless() {
        let mut behind = started_at(NOW);
        behind.look(NOW - YEAR, 0);
        behind.look(NOW + 7, 7);
        assert_eq!([NOW - YEAR, NOW - DAY].map(|made_ms| behind.age_ms(made_ms)), [7, DAY + 7]);

        let mut late = started_at(NOW + YEAR);
        late.look(NOW + YEAR + 7, 7);
        assert_eq!([NOW, NOW + YEAR + 2, NOW + 2 * YEAR].map(|made_ms| late.age_ms(made_ms)), [7, 5, 7]);
        late.confirm();
        assert_eq!(ClockGuard::new(late.note(), NOW + YEAR + 9).age_ms(NOW), 9);
    }
}
