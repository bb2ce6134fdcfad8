//! The wall clock. No decision about stored data depends on it; spans of time are measured with `Instant`.
use std::time::{Duration, SystemTime, UNIX_EPOCH};

#[expect(clippy::disallowed_methods, reason = "the owner of the wall clock")]
fn since_epoch() -> Duration {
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
