//! When a query's work must end early: at its deadline, or once nobody waits for it.
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use crate::context::QueryContext;
use crate::error::{Error, Result};
use crate::slots::{Task, check_turn};

/// Looked at inside every long loop. Clones share the cancellation.
#[derive(Clone, Debug)]
pub struct Stop {
    /// Monotonic instant from which on the work fails with [`Error::Timeout`].
    pub deadline: Instant,
    cancelled: Arc<AtomicBool>,
    parent: Option<Arc<AtomicBool>>,
}

impl Stop {
    pub fn at(deadline: Instant) -> Self {
        Self { deadline, cancelled: Arc::default(), parent: None }
    }

    /// Ends with this one, but cancelling it leaves this one alone.
    pub fn child(&self) -> Self {
        Self { parent: Some(self.cancelled.clone()), ..Self::at(self.deadline) }
    }

    /// From now on the work fails with [`Error::Canceled`].
    pub fn cancel(&self) {
        self.cancelled.store(true, Ordering::Relaxed);
    }

    /// Fails if the work must end: call it once a series, and at least every few thousand rows.
    ///
    /// It may pause a job of the [`crate::slots`], so the caller must hold no lock that another query takes.
    pub fn check(&self) -> Result<()> {
        check_turn(self.now_unless_over()?)
    }

    /// The same for the holder of a shared lock. Errors: [`Error::Timeout`], [`Error::Canceled`].
    pub fn check_without_pause(&self) -> Result<()> {
        self.now_unless_over().map(|_| ())
    }

    #[expect(clippy::disallowed_methods, reason = "the one place that compares the time with a query's deadline")]
    fn now_unless_over(&self) -> Result<Instant> {
        if self.parent.iter().chain([&self.cancelled]).any(|flag| flag.load(Ordering::Relaxed)) {
            return Err(Error::Canceled);
        }
        let now = Instant::now();
        if now >= self.deadline { Err(Error::Timeout) } else { Ok(now) }
    }

    /// Returns a check for tight loops. It takes the number of samples that come next, and seldom reads the clock.
    pub(crate) fn paced(&self) -> impl FnMut(usize) -> Result<()> {
        const SAMPLES_PER_CHECK: usize = 1 << 16;
        let mut unchecked = 0;
        move |samples| {
            unchecked += samples;
            if unchecked < SAMPLES_PER_CHECK {
                return Ok(());
            }
            unchecked = 0;
            self.check()
        }
    }

    /// Cancels when it is dropped: held by whoever waits for work on another thread.
    pub fn on_drop(&self) -> StopOnDrop {
        StopOnDrop(self.clone())
    }
}

/// Runs an evaluation or a rendering in its tenant's turns, off the threads that serve requests.
///
/// The job must not wait for a query or a client, because it holds a slot.
pub async fn off_thread<T: Send + 'static>(
    ctx: &QueryContext,
    job: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    if tokio::runtime::Handle::try_current().is_err() {
        return job();
    }
    let mut job = Some(job);
    ctx.slots.run(ctx.memory.tenant(), &ctx.memory, Task::Evaluation, move |_| job.take().map(|job| job())).await
}

/// See [`Stop::on_drop`].
#[derive(Debug)]
pub struct StopOnDrop(Stop);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn ends_at_the_deadline_and_when_nobody_waits() {
        let stop = Stop::at(Instant::now() + Duration::from_secs(60));
        stop.child().cancel();
        let child = stop.child();
        assert!(stop.check().is_ok());
        drop(stop.clone().on_drop());
        assert!(child.check().is_err());
        assert!(matches!(stop.check(), Err(Error::Canceled)));
        assert!(matches!(Stop::at(Instant::now()).check(), Err(Error::Timeout)));
    }
}
