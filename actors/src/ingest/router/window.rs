//! The window of writes (ADR 0072). Under steady traffic, the writes of one window share an entry in each shard.
//!
//! Windows follow the wall clock, so they end together on all nodes. Waiting must pay: a client that sends one write after
//! another to several nodes looks like steady traffic, but no other write ever joins its window. The node then rests from waiting.
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::host::clock::unix_ns;

/// A rest ends at a multiple of this time on the wall clock, so that all nodes try again together.
const REST: Duration = Duration::from_secs(2);
/// Max number of windows with a lone write that earlier ones with company can make up for.
const CREDIT_MAX: u32 = 16;
/// Timers and the wall clock round to ms.
const SLACK: Duration = Duration::from_millis(2);

/// Whether a write may wait for others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Haste {
    /// Its writer sends one write after another, so a wait would bound its rate.
    AtOnce,
    MayWait,
}

/// The traffic that one node sees: its own writes that may wait, and those of other nodes.
#[derive(Debug, Default)]
pub(super) struct Window(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    last_write: Option<Instant>,
    /// The window in which a write waits.
    open: Option<Open>,
    credit: u32,
    rest_end: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
struct Open {
    end: Instant,
    has_company: bool,
}

impl Window {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes a write of this node. Returns the end of the window, if it is to wait.
    pub(super) fn enter(&self, length: Duration) -> Option<Instant> {
        let (now, mut state) = (Instant::now(), self.state());
        // The small writes of other nodes come once a window.
        let is_steady = state.note(now).is_some_and(|last| now <= last + length * 3 / 2);
        let rests = state.rest_end.is_some_and(|end| now < end);
        (state.open.is_some() || (is_steady && !rests)).then(|| state.wait(next_multiple(now, length)))
    }

    /// The same for a write of another node, which has decided on the max wait.
    pub(super) fn follow(&self, length: Duration, wait_max: Duration) -> Option<Instant> {
        let (now, mut state) = (Instant::now(), self.state());
        state.note(now);
        let end = state.open.map_or_else(|| next_multiple(now, length), |open| open.end);
        (!wait_max.is_zero() && end <= now + wait_max + SLACK).then(|| state.wait(end))
    }
}

impl State {
    /// Judges the window that has ended. Returns the time of the write before this one.
    fn note(&mut self, now: Instant) -> Option<Instant> {
        match self.open.take_if(|open| open.end <= now) {
            Some(Open { has_company: true, .. }) => self.credit = CREDIT_MAX.min(self.credit + 1),
            Some(_) if self.credit > 0 => self.credit -= 1,
            Some(_) => self.rest_end = Some(next_multiple(now, REST)),
            None => self.open.iter_mut().for_each(|open| open.has_company = true),
        }
        if self.last_write.is_some_and(|last| now > last + REST) {
            self.credit = 0;
        }
        self.last_write.replace(now)
    }

    fn wait(&mut self, end: Instant) -> Instant {
        self.open.get_or_insert(Open { end, has_company: false }).end
    }
}

/// The next time at which the wall clock shows a multiple of `interval`, which must not be zero.
pub(super) fn next_multiple(now: Instant, interval: Duration) -> Instant {
    now + interval - Duration::from_nanos(unix_ns().unsigned_abs() % interval.as_nanos() as u64)
}
