//! Cuts a range into slices of steps, if the whole does not fit the query's memory (ADR 0070). It evaluates nothing.
//!
//! A series takes room for every step of its grid. A slice has fewer steps, and only the series that live during them.
use std::future::poll_fn;
use std::ops::Range;
use std::time::{Duration, Instant};

use crate::aside;
use crate::error::{Error, Result};
use crate::memory::{Account, Exceeded};
use crate::scatter::QueryContext;

/// A range or a slice that does not fit is cut into this many.
const CUTS: usize = 8;
/// Bounds the fragments of one query, and its failed attempts.
const SLICES_MAX: usize = 256;
/// Bounds the wait for the memory of a failed attempt, because other queries of the request may hold it instead.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(1);

/// Whether a query holds too much at a time by itself, on any node.
pub(crate) fn holds_too_much(error: &Error) -> bool {
    matches!(error, Error::Memory(Exceeded::Query { .. } | Exceeded::Tenant { .. }) | Error::TooManySamples)
}

/// The progress of a query through its steps.
pub(crate) struct Slices {
    memory: Account,
    /// Memory that the account held before the query.
    held_before: u64,
    count: usize,
    done: usize,
    slice_steps: usize,
    began: Instant,
    time_max_ms: u64,
}

impl Slices {
    /// Begins the slices of `count` steps, after an attempt at once has failed.
    pub(crate) async fn begin(ctx: &QueryContext, count: usize, held_before: u64) -> Result<Self> {
        aside::leave(ctx).await?;
        let memory = ctx.memory.clone();
        wait_for_release(&memory, held_before).await;
        #[expect(clippy::disallowed_methods, reason = "slices that cannot meet the deadline are given up")]
        let began = Instant::now();
        let time_max_ms = ctx.deadline.saturating_duration_since(began).as_millis() as u64;
        Ok(Self { memory, held_before, count, done: 0, slice_steps: count.div_ceil(CUTS), began, time_max_ms })
    }

    /// The steps to evaluate now; `None` at the end.
    pub(crate) fn current(&self) -> Option<Range<usize>> {
        (self.done < self.count).then(|| self.done..self.count.min(self.done + self.slice_steps))
    }

    /// Notes that the current slice has its result.
    pub(crate) fn advance(&mut self) {
        self.done = self.count.min(self.done + self.slice_steps);
    }

    /// Shortens the current slice after its error. Returns the error if that cannot help.
    /// `kept_bytes` is the memory of the results so far.
    pub(crate) async fn cut(&mut self, error: Error, kept_bytes: u64) -> Result<()> {
        let steps = self.slice_steps.min(self.count - self.done);
        let steps_min = self.count.div_ceil(SLICES_MAX);
        if steps <= steps_min || !holds_too_much(&error) {
            return Err(error);
        }
        self.slice_steps = steps.div_ceil(CUTS).max(steps_min);
        wait_for_release(&self.memory, self.held_before + kept_bytes).await;
        Ok(())
    }

    /// Whether the steps so far have used more than their share of the time, or of a limit of the answer.
    pub(crate) fn is_hopeless(&self, used: u64, limit: u64) -> bool {
        let elapsed_ms = self.began.elapsed().as_millis() as u64;
        (self.done < self.count && self.outruns(elapsed_ms, self.time_max_ms)) || self.outruns(used, limit)
    }

    fn outruns(&self, used: u64, limit: u64) -> bool {
        // A few steps say little about the range.
        let steps = self.done.max(self.count.div_ceil(CUTS));
        u128::from(used) * self.count as u128 > u128::from(limit) * steps as u128
    }
}

/// The cancelled fragment of a failed attempt holds memory of the same account until its threads have noticed.
async fn wait_for_release(memory: &Account, kept_bytes: u64) {
    if tokio::runtime::Handle::try_current().is_ok() {
        let bytes = kept_bytes + memory.bytes_max().div_ceil(8);
        let released = poll_fn(|context| memory.poll_below(bytes, context));
        tokio::time::timeout(RELEASE_TIMEOUT, released).await.unwrap_or_default();
    }
}
