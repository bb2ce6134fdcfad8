//! Slows the searches of busy tenants while the threads that serve requests are late. Pure: delays and the time come in.
//!
//! A node may have less CPU than it counts, and writes and seals need their part. A lower priority is no cure: the kernel then
//! suspends searches while they hold the allocator's locks.
use std::time::Duration;

/// Time between two measurements of the lateness.
pub(super) const PROBE_INTERVAL: Duration = Duration::from_millis(10);
/// A write changes its thread some twenty times, and is late by this much each time.
const LATENESS_MAX: Duration = Duration::from_millis(5);
/// Measurements in the moving average.
const PROBES: u32 = 32;
/// Max length of a rest, in lengths of the turn before it.
const REST_FACTOR_MAX: f64 = 2.0;
const REST_MAX: Duration = Duration::from_millis(200);

#[derive(Debug, Default)]
pub(super) struct Brake {
    lateness: Duration,
    rest_ends: Duration,
}

impl Brake {
    pub(super) fn note_lateness(&mut self, lateness: Duration) {
        self.lateness = (self.lateness * (PROBES - 1) + lateness.min(REST_MAX)) / PROBES;
    }

    pub(super) fn is_on(&self) -> bool {
        self.lateness > LATENESS_MAX
    }

    /// Begins the rest after a busy tenant's turn. It grows with the lateness.
    pub(super) fn note_turn(&mut self, lasted: Duration, now: Duration) {
        let factor = (self.lateness.div_duration_f64(LATENESS_MAX) - 1.0).clamp(0.0, REST_FACTOR_MAX);
        self.rest_ends = self.rest_ends.max(now + lasted.mul_f64(factor).min(REST_MAX));
    }

    pub(super) fn is_resting(&self, now: Duration) -> bool {
        now < self.rest_ends
    }
}
