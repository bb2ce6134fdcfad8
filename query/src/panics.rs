//! Keeps a panic within the query, rule or shard that has caused it, and counts all panics of the process.
//!
//! The caller must drop whatever the failed work was changing. Shared locks stay usable, because none heeds poison.
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};

use futures::FutureExt;

use crate::error::Error;

static COUNT: AtomicU64 = AtomicU64::new(0);

/// The outcome of work that has panicked. Only the log gets the panic's text, because that may quote data.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("a defect of Trine caused a panic; please report it with the node's log")]
pub struct Panicked;

impl From<Panicked> for Error {
    fn from(panicked: Panicked) -> Self {
        Self::Execution { message: panicked.to_string() }
    }
}

/// Runs work, and turns its panic into an error.
#[inline]
pub fn contain<T>(work: impl FnOnce() -> T) -> Result<T, Panicked> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|_| Panicked)
}

/// Does the same as [`contain`] for a future.
pub fn contain_async<T>(work: impl Future<Output = T>) -> impl Future<Output = Result<T, Panicked>> {
    AssertUnwindSafe(work).catch_unwind().map(|ended| ended.map_err(|_| Panicked))
}

/// Counts the panics of all threads from now on. A process calls it once.
pub fn start_counting() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        COUNT.fetch_add(1, Ordering::Relaxed);
        print(panic);
    }));
}

/// Panics since [`start_counting`].
pub fn count() -> u64 {
    COUNT.load(Ordering::Relaxed)
}

/// A hook for tests: with `TRINE_TEST_BUG=panics`, panics if the input has `panic_in_` and the place.
#[cfg(debug_assertions)]
pub fn provoke(place: &str, input: &[u8]) {
    use std::sync::LazyLock;
    static IS_ON: LazyLock<bool> =
        LazyLock::new(|| std::env::var_os("TRINE_TEST_BUG").is_some_and(|bug| bug == "panics"));
    let is_asked = *IS_ON && memchr::memmem::find(input, format!("panic_in_{place}").as_bytes()).is_some();
    assert!(!is_asked, "a test asks for a panic in {place}");
}

/// Optimised builds have no hook for tests.
#[cfg(not(debug_assertions))]
#[inline]
pub fn provoke(_place: &str, _input: &[u8]) {}
