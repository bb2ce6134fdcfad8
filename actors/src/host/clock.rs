//! The wall clock. It may jump, so data is deleted only by the trusted time of `clock_skew`.
//! Spans of time are measured with `Instant`.
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Lead from which on a stored time is the work of a wrong clock. Clocks of serving nodes differ by less.
pub(crate) const FUTURE_MS: u64 = 10 * 60_000;

#[expect(clippy::disallowed_methods, reason = "the owner of the wall clock")]
fn since_epoch() -> Duration {
    #[cfg(debug_assertions)]
    if trine_raft::virtual_time::is_on() {
        // Virtual time is counted from one moment, so that all nodes agree on it.
        static ORIGIN: std::sync::LazyLock<(Duration, std::time::Instant)> =
            std::sync::LazyLock::new(|| (UNIX_EPOCH.elapsed().unwrap_or_default(), std::time::Instant::now()));
        let (unix, instant) = *ORIGIN;
        let now = unix + (tokio::time::Instant::now().into_std() - instant) - trine_raft::virtual_time::HEAD_START;
        let error_ms = super::virtual_host::CLOCK_ERROR_MS.get().map_or(0, |read| read());
        let error = Duration::from_millis(error_ms.unsigned_abs());
        return if error_ms < 0 { now - error } else { now + error };
    }
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO)
}

/// Unix time in ms.
pub(crate) fn unix_ms() -> u64 {
    since_epoch().as_millis() as u64
}

/// Unix time in ns.
pub(crate) fn unix_ns() -> i64 {
    i64::try_from(since_epoch().as_nanos()).unwrap_or(i64::MAX)
}
