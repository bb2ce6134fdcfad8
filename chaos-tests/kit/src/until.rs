//! Waiting for a condition, with a deadline.
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::Instant;

/// Time between two looks at a condition.
const PAUSE: Duration = Duration::from_millis(25);

/// A condition did not come true in time.
#[derive(Debug, thiserror::Error)]
#[error("{what}: not within {waited:?}: {last}")]
pub struct TimedOut {
    pub what: String,
    pub waited: Duration,
    /// The probe's last reason.
    pub last: String,
}

/// Asks `probe` until it says `Ok`, at least once. Its `Err` says what it saw instead.
pub async fn try_until<T, P>(what: &str, timeout: Duration, mut probe: impl FnMut() -> P) -> Result<T, TimedOut>
where
    P: Future<Output = Result<T, String>>,
{
    let start = Instant::now();
    loop {
        if let Some(end) = judge(what, timeout, start, probe().await) {
            return end;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Asks `probe` until it says `Ok`, and panics with its last reason after `timeout`.
pub async fn until<T, P>(what: &str, timeout: Duration, probe: impl FnMut() -> P) -> T
where
    P: Future<Output = Result<T, String>>,
{
    try_until(what, timeout, probe).await.unwrap_or_else(|error| panic!("{error}"))
}

/// Works like [`until`] in a test without a runtime.
pub fn until_blocking<T>(what: &str, timeout: Duration, mut probe: impl FnMut() -> Result<T, String>) -> T {
    let start = Instant::now();
    loop {
        if let Some(end) = judge(what, timeout, start, probe()) {
            return end.unwrap_or_else(|error| panic!("{error}"));
        }
        std::thread::sleep(PAUSE);
    }
}

/// Returns `None` if the wait goes on.
fn judge<T>(what: &str, timeout: Duration, start: Instant, seen: Result<T, String>) -> Option<Result<T, TimedOut>> {
    let is_over = seen.is_ok() || start.elapsed() >= timeout;
    is_over.then(|| seen.map_err(|last| TimedOut { what: what.to_owned(), waited: timeout, last }))
}

/// Unix time, ns.
#[expect(clippy::disallowed_methods, reason = "the owner of the wall clock in tests")]
pub fn now_ns() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is past 1970");
    i64::try_from(since.as_nanos()).expect("the clock is before 2262")
}

/// Unix time, ms.
pub fn now_ms() -> i64 {
    now_ns() / 1_000_000
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    #[tokio::test]
    async fn a_condition_that_never_holds_is_reported_with_what_was_seen() {
        let mut looks = (1..).map(|look| if look % 3 == 0 { Ok(look) } else { Err(look.to_string()) });
        assert_eq!(until("three looks", Duration::MAX, || ready(looks.next().unwrap())).await, 3);
        assert_eq!(until_blocking("three more", Duration::MAX, || looks.next().unwrap()), 6);
        let never = try_until("light", Duration::ZERO, || ready(Err::<(), _>("still dark".to_owned()))).await;
        assert_eq!(never.unwrap_err().to_string(), "light: not within 0ns: still dark");
    }

    #[test]
    #[should_panic(expected = "still dark")]
    fn a_timeout_fails_the_test() {
        until_blocking("light", Duration::ZERO, || Err::<(), _>("still dark".to_owned()));
    }
}
