//! Keeps passes over large states of rules off the threads that serve requests.
//!
//! Such a pass borrows its state and must not fail half way, so it cannot use [`crate::stop::off_thread`]. Its time is linear
//! in memory that is charged.
use tokio::runtime::{Handle, RuntimeFlavor};

/// A pass over so many alerts or series takes about a millisecond.
const INLINE_ITEMS_MAX: usize = 1_000;

/// Runs a pass over so many items. Before a long one, this thread hands its other tasks to another thread.
///
/// A runtime with one thread cannot do that, so the pass runs in place there. Only tools and tests have one.
pub fn in_bulk<T>(items: usize, pass: impl FnOnce() -> T) -> T {
    let has_threads = |runtime: Handle| runtime.runtime_flavor() == RuntimeFlavor::MultiThread;
    if items > INLINE_ITEMS_MAX && Handle::try_current().is_ok_and(has_threads) {
        tokio::task::block_in_place(pass)
    } else {
        pass()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn other_tasks_run_during_a_long_pass() {
        let passing = tokio::spawn(async {
            let (sender, receiver) = std::sync::mpsc::channel();
            tokio::spawn(async move { sender.send(1) });
            in_bulk(usize::MAX, || in_bulk(usize::MAX, || receiver.recv_timeout(Duration::from_secs(60))))
        });
        assert_eq!(passing.await.unwrap(), Ok(1));
    }

    #[tokio::test]
    async fn a_long_pass_needs_no_second_thread() {
        assert_eq!(in_bulk(usize::MAX, || 1), 1);
    }
}
