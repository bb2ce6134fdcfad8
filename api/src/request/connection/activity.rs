//! The work in progress on a connection, and the wish to break it off.
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use futures::task::AtomicWaker;
use tokio::time::Instant;

#[derive(Debug)]
pub(crate) struct Activity {
    opened: Instant,
    busy: AtomicUsize,
    /// The end of the last work, counted from `opened`. It is 0 before the first.
    worked_us: AtomicU64,
    is_broken: AtomicBool,
    /// The task of the connection.
    task: AtomicWaker,
}

/// A request or an answer in progress, until it is dropped.
#[derive(Debug)]
pub(crate) struct Busy(Arc<Activity>);

impl Activity {
    pub(crate) fn new() -> Self {
        Self {
            opened: Instant::now(),
            busy: AtomicUsize::new(0),
            worked_us: AtomicU64::new(0),
            is_broken: AtomicBool::new(false),
            task: AtomicWaker::new(),
        }
    }

    pub(crate) fn busy(self: &Arc<Self>) -> Busy {
        self.busy.fetch_add(1, Ordering::Relaxed);
        Busy(self.clone())
    }

    /// Time since the last work.
    pub(crate) fn idle_time(&self) -> Duration {
        if self.busy.load(Ordering::Acquire) > 0 {
            return Duration::ZERO;
        }
        self.pause().unwrap_or_else(|| self.opened.elapsed())
    }

    /// Time since any work has ended, even if other work goes on.
    pub(crate) fn pause(&self) -> Option<Duration> {
        let worked_us = self.worked_us.load(Ordering::Relaxed);
        (worked_us > 0).then(|| self.opened.elapsed().saturating_sub(Duration::from_micros(worked_us)))
    }

    /// Tells the task of the connection to end it with a reset.
    pub(crate) fn break_off(&self) {
        self.is_broken.store(true, Ordering::Release);
        self.task.wake();
    }

    pub(super) fn is_broken(&self) -> bool {
        self.is_broken.load(Ordering::Acquire)
    }

    /// Returns after [`Self::break_off`]. Only the task of the connection may wait here.
    pub(crate) async fn broken(&self) {
        std::future::poll_fn(|cx| {
            self.task.register(cx.waker());
            if self.is_broken() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.worked_us.store(self.0.opened.elapsed().as_micros() as u64, Ordering::Relaxed);
        self.0.busy.fetch_sub(1, Ordering::Release);
    }
}
