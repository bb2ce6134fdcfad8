//! Parts that the journal and the listeners share: addresses, TLS, HTTP, the labels of a message, counters, and the way
//! into all outboxes.
mod address;
pub(crate) mod batches;
mod error;
pub(crate) mod http;
pub(crate) mod labeller;
pub(crate) mod report;
pub(crate) mod running;
pub(crate) mod setting;
#[cfg(test)]
pub(crate) mod testing;
pub(crate) mod tls;

use std::time::Duration;

pub use self::address::Address;
pub use self::error::Error;
pub use self::report::METRICS;

/// The time from now to a Unix time, and zero for one that has passed.
pub(crate) fn time_until(time_ns: i64) -> Duration {
    Duration::from_nanos(u64::try_from(time_ns.saturating_sub(crate::line::now_ns())).unwrap_or(0))
}
