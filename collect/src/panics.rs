//! Keeps a panic within one child task, such as the scrape of one target, so that its siblings go on.
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::FutureExt;
use tokio::task::JoinError;
use trine_query::panics::contain_async;

/// Pause before a child task restarts. Its input may cause the same panic again.
pub const RESTART_PAUSE: Duration = Duration::from_secs(10);

/// Panics of scrapes and discovery. The count belongs to the process, because the process shares its watches.
pub static COLLECTING: ChildPanics = ChildPanics::none();

/// Contains and counts the panics of one kind of child tasks.
#[derive(Debug)]
pub struct ChildPanics(AtomicU64);

impl ChildPanics {
    pub const fn none() -> Self {
        Self(AtomicU64::new(0))
    }

    pub fn count(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Runs work, and returns whether it has ended without a panic.
    pub fn contain(&'static self, work: impl Future<Output = ()>) -> impl Future<Output = bool> {
        contain_async(work).map(move |ended| {
            self.0.fetch_add(u64::from(ended.is_err()), Ordering::Relaxed);
            ended.is_ok()
        })
    }

    /// Runs work, and begins it again after each panic.
    pub async fn restart<F: Future<Output = ()>>(&'static self, mut begin: impl FnMut() -> F) {
        while !self.contain(begin()).await {
            tokio::time::sleep(RESTART_PAUSE).await;
        }
    }
}

/// Passes the panic of a joined task on to the caller. Returns `None` if the task was cancelled.
pub fn pass_on<T>(joined: Result<T, JoinError>) -> Option<T> {
    match joined {
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        joined => joined.ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_child_restarts_until_it_ends_without_a_panic() {
        static PANICS: ChildPanics = ChildPanics::none();
        let mut runs = 0;
        let begin = || {
            runs += 1;
            let task = tokio::spawn(async move { assert!(runs > 2, "a panic on purpose") });
            async move { pass_on(task.await).unwrap() }
        };
        PANICS.restart(begin).await;
        assert_eq!((runs, PANICS.count()), (3, 2));
    }
}
