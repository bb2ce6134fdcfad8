//! Tells the clients that send back to back from the others. Only the writes of the others may wait for a window (ADR 0072).
use std::cell::Cell;
use std::time::Duration;

/// A request that follows an answer within this time has waited for that answer.
const PAUSE_MIN: Duration = Duration::from_millis(5);

tokio::task_local! {
    static MAY_WAIT: Cell<bool>;
}

/// Runs a request that came `pause` after the last answer on its connection. The first request has no pause, and never waits:
/// its client may open a connection for each request.
pub(crate) fn after<F: Future>(pause: Option<Duration>, request: F) -> impl Future<Output = F::Output> {
    MAY_WAIT.scope(Cell::new(pause.is_some_and(|pause| pause >= PAUSE_MIN)), request)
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
        for (pause_ms, may_wait) in [(None, false), (Some(4), false), (Some(5), true)] {
            let writes = after(pause_ms.map(Duration::from_millis), async { [take_may_wait(), take_may_wait()] });
            assert_eq!(writes.await, [may_wait, false]);
        }
        assert!(!take_may_wait());
    }
}
