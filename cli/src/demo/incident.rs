//! The incident that repeats: a pod leaks memory, gets slow and fails, and is restarted.

/// Time from one restart of the pod to the next.
pub(super) const CYCLE_MS: i64 = 420_000;
/// Age of the pod at which its memory begins to grow.
const LEAK_FROM_MS: i64 = 180_000;
/// Age of the pod at which its requests begin to fail. Explain needs ten failures by the start of the demo.
const FAILING_FROM_MS: i64 = 230_000;
/// Age of the pod when the demo starts: in the middle of the failures.
const AGE_AT_START_MS: i64 = 345_000;

/// Times of all incidents.
#[derive(Clone, Copy, Debug)]
pub(super) struct Incidents {
    restart_ms: i64,
}

impl Incidents {
    /// Incidents of which one is under way at `now_ms`.
    pub(super) fn around(now_ms: i64) -> Self {
        Self { restart_ms: now_ms / 1000 * 1000 - AGE_AT_START_MS }
    }

    /// Time since the pod's last restart. Restarts are at whole seconds.
    pub(super) fn age_ms(self, time_ms: i64) -> i64 {
        (time_ms - self.restart_ms).rem_euclid(CYCLE_MS)
    }

    /// Share of the pod's spare memory that has leaked, from 0 to 1.
    pub(super) fn leaked(self, time_ms: i64) -> f64 {
        (self.age_ms(time_ms) - LEAK_FROM_MS).max(0) as f64 / (CYCLE_MS - LEAK_FROM_MS) as f64
    }

    pub(super) fn is_failing(self, time_ms: i64) -> bool {
        self.age_ms(time_ms) >= FAILING_FROM_MS
    }
}
