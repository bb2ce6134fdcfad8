//! Keeps passes over large states of rules off the threads that serve requests.
//!
//! Such a pass borrows its state and must not fail half way, so it cannot use [`crate::stop::off_thread`]. Its time is linear
//! in memory that is charged.
use tokio::runtime::{Handle, RuntimeFlavor};

/// A pass over so many alerts or series takes about a millisecond.
const INLINE_ITEMS_MAX: usize = 1_000;

/// Runs a pass over so many items. Before a long one, this thread hands its other tasks to another thread.
pub fn in_bulk<T>(items: usize, pass: impl FnOnce() -> T) -> T {
    let has_threads = |runtime: Handle| runtime.runtime_flavor() == RuntimeFlavor::MultiThread;
    if items > INLINE_ITEMS_MAX && Handle::try_current().is_ok_and(has_threads) {
        tokio::task::block_in_place(pass)
    } else {
        pass()
    }
}
