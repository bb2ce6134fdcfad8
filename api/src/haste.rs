//! Tells the clients that send back to back from the others. Only the writes of the others may wait for a window (ADR 0072).
use std::cell::Cell;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// A request that follows an answer within this time has waited for that answer.
const PAUSE_MIN: Duration = Duration::from_millis(5);
/// The pauses of a client that sends back to back have its round trip and its own work, but they stay short.
const SHORT_PAUSE: Duration = Duration::from_millis(40);
/// A client with a fixed rate has some short pauses in a row too, after requests that have waited.
const SHORT_PAUSES_MAX: u32 = 8;
/// Its first short pauses follow its longest waits, so they may be shorter than `PAUSE_MIN`.
const LATE_REQUESTS_MAX: u32 = 2;

tokio::task_local! {
    static MAY_WAIT: Cell<bool>;
}

/// The pace of the requests on one connection.
#[derive(Debug, Default)]
pub(crate) struct Pace {
    short_pauses: AtomicU32,
}

impl Pace {
    /// Notes a request that came `pause` after the last answer. The first request has no pause, and never waits: its client may
    /// open a connection for each request.
    pub(crate) fn may_wait(&self, pause: Option<Duration>) -> bool {
        let Some(pause) = pause else {
            // Only a client that has made a long pause can be late.
            self.short_pauses.store(LATE_REQUESTS_MAX, Ordering::Relaxed);
            return false;
        };
        let before = self.short_pauses.load(Ordering::Relaxed);
        let short_pauses = if pause < SHORT_PAUSE { before.saturating_add(1) } else { 0 };
        self.short_pauses.store(short_pauses, Ordering::Relaxed);
        short_pauses <= if pause < PAUSE_MIN { LATE_REQUESTS_MAX } else { SHORT_PAUSES_MAX }
    }
}

/// Runs a request, whose first write gets `may_wait`.
pub(crate) fn scope<F: Future>(may_wait: bool, request: F) -> impl Future<Output = F::Output> {
    MAY_WAIT.scope(Cell::new(may_wait), request)
}

/// Whether the next write may wait. A request waits at most once, and not at all once it is large and has left its task.
pub(crate) fn take_may_wait() -> bool {
    MAY_WAIT.try_with(Cell::take).unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_first_write_of_a_request_after_a_pause_may_wait() {
        let pace = Pace::default();
        for (pause_ms, may_wait) in [(None, false), (Some(4), false), (Some(5), true)] {
            let request = async { [take_may_wait(), take_may_wait()] };
            let writes = scope(pace.may_wait(pause_ms.map(Duration::from_millis)), request);
            assert_eq!(writes.await, [may_wait, false]);
        }
        assert!(!take_may_wait());
    }

    #[test]
    fn a_distant_client_that_sends_back_to_back_waits_only_at_first() {
        let pace = Pace::default();
        let waits = |pause_ms: u64| (0..100).filter(|_| pace.may_wait(Some(Duration::from_millis(pause_ms)))).count();
        assert_eq!([waits(10), waits(39), waits(40), waits(10)], [8, 0, 100, 8]);
    }

    #[test]
    fn a_client_with_a_fixed_rate_goes_on_waiting_when_a_wait_has_made_it_late() {
        let pace = Pace::default();
        let waits = [76, 0, 4, 13, 22, 31, 76, 0, 0, 0].map(|ms| pace.may_wait(Some(Duration::from_millis(ms))));
        assert_eq!(waits, [true, true, true, true, true, true, true, true, true, false]);
    }
}
