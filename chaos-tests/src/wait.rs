//! Waiting for conditions: always a condition and a deadline, never a time.
use std::time::Duration;

use trine_test_kit::{TimedOut, try_until};

use crate::error::{Error, Result};

/// Looks until `look` gives `Ok`, or `timeout` has passed; `Err` of `look` says what was seen instead.
pub async fn until<T, F>(what: &str, timeout: Duration, look: impl FnMut() -> F) -> Result<T>
where
    F: Future<Output = std::result::Result<T, String>>,
{
    try_until(what, timeout, look).await.map_err(|TimedOut { what, waited, last }| Error::TimedOut {
        what,
        waited,
        last,
    })
}
