//! A job's right to run, which all its threads share.
//!
//! It is a property of the thread, like the reader of cold blocks. So a `Stop` never pauses a thread of the runtime.
use std::cell::RefCell;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};
use std::sync::{Arc, Condvar, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::Thread;
use std::time::{Duration, Instant};

use tokio::runtime::Handle;

use super::queue::{LONG, Phase, SLICE, Seat};
use super::{Body, Slots, TICK};
use crate::error::{Error, Result};
use crate::memory::{Account, FRAGMENT_BYTES};

/// A trial ends once it has taken this part of its query's memory, because fragments with a seat may need the rest.
const TRIAL_MEMORY_PARTS: u64 = 16;

thread_local! {
    static TURN: RefCell<Option<Arc<Turn>>> = const { RefCell::new(None) };
}

/// One job in the slots.
pub struct Turn {
    slots: Slots,
    pub(super) id: u64,
    pub(super) tenant: Arc<str>,
    memory: Account,
    /// End of its slice since the epoch of the slots. A check before that takes no lock.
    until_ns: AtomicU64,
    trial_bytes_max: AtomicU64,
    threads: AtomicU32,
    has_seat: AtomicBool,
    has_left: AtomicBool,
    is_cancelled: AtomicBool,
    granted: Condvar,
}

/// Runs `work` as a thread of a job.
pub(crate) fn with_turn<T>(turn: Option<Arc<Turn>>, work: impl FnOnce() -> T) -> T {
    struct Restore(Option<Arc<Turn>>);
    impl Drop for Restore {
        fn drop(&mut self) {
            if let Some(turn) = TURN.replace(self.0.take()) {
                turn.threads.fetch_sub(1, Relaxed);
            }
        }
    }
    if let Some(turn) = &turn {
        turn.threads.fetch_add(1, Relaxed);
    }
    let _restore = Restore(TURN.replace(turn));
    work()
}

pub(crate) fn current_turn() -> Option<Arc<Turn>> {
    TURN.with_borrow(Clone::clone)
}

/// Whether this thread's job must do without helpers, because long jobs have all cores.
pub(crate) fn is_crowded() -> bool {
    TURN.with_borrow(|turn| turn.as_ref().is_some_and(|turn| turn.slots.0.is_crowded.load(Relaxed)))
}

/// Pauses this thread if its job's turn is over. Fails if that job must end.
pub(crate) fn check_turn(now: Instant) -> Result<()> {
    TURN.with_borrow(|turn| turn.as_ref().map_or(Ok(()), |turn| turn.check(now)))
}

impl Turn {
    pub(super) fn new(slots: &Slots, id: u64, tenant: &Arc<str>, memory: &Account) -> Self {
        Self {
            slots: slots.clone(),
            id,
            tenant: tenant.clone(),
            memory: memory.clone(),
            until_ns: AtomicU64::new(0),
            trial_bytes_max: AtomicU64::new(0),
            threads: AtomicU32::new(0),
            has_seat: AtomicBool::new(false),
            has_left: AtomicBool::new(false),
            is_cancelled: AtomicBool::new(false),
            granted: Condvar::new(),
        }
    }

    /// Whether the job has only one turn. Its checks then fail instead of pausing, so it must have no effect before its end.
    pub fn is_trial(&self) -> bool {
        !self.has_seat()
    }

    /// Whether fragments have their bytes from a bucket, and wait for a slot.
    pub fn has_cold_backlog(&self) -> bool {
        let (state, _) = self.slots.lock();
        state.queue.entries().any(|entry| entry.seat == Seat::Parked && entry.phase == Phase::Paused)
    }

    /// Lets other jobs run and begin during `wait`. Fails if the tenant has its share of such waits.
    pub fn wait_for_bucket(&self, wait: &mut dyn FnMut()) -> Result<()> {
        if self.is_trial() || self.has_left() {
            return Err(Error::Canceled);
        }
        if !self.park() {
            self.slots.0.tallies.count_refusals(&self.tenant, 1);
            return Err(Error::Overloaded { reason: "too many queries wait for the bucket: try again later".into() });
        }
        self.away(wait)
    }

    /// Blocks until `sending` is done. Other jobs have the slot meanwhile, and after some time the seat.
    pub fn wait_for_reader<T>(&self, deadline: Instant, sending: impl Future<Output = T>) -> Result<T> {
        let mut sending = std::pin::pin!(sending);
        if let Poll::Ready(sent) = sending.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return Ok(sent);
        }
        let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
        let epoch = self.slots.0.epoch;
        let stalled = epoch.elapsed() + 2 * LONG;
        self.away(|| {
            loop {
                if let Poll::Ready(sent) = sending.as_mut().poll(&mut Context::from_waker(&waker)) {
                    return Ok(sent);
                }
                self.check_end()?;
                let now = epoch.elapsed();
                if epoch + now >= deadline {
                    return Err(Error::Timeout);
                }
                if now >= stalled {
                    self.park();
                }
                std::thread::park_timeout(TICK);
            }
        })?
    }

    fn park(&self) -> bool {
        self.slots.change(|queue, now| queue.park(self.id, now))
    }

    /// Gives the slot up during `wait`. The job's few helpers go on, so that their requests to a bucket overlap.
    fn away<T>(&self, wait: impl FnOnce() -> T) -> Result<T> {
        self.slots.change(|queue, now| {
            let Some(entry) = queue.get(self.id) else { return };
            if entry.phase == Phase::Paused {
                // No grant will wake the threads that have paused.
                self.granted.notify_all();
            }
            entry.job.away += 1;
            self.until_ns.store(u64::MAX, Relaxed);
            queue.shift(self.id, Phase::Away, self.threads.load(Relaxed), now);
        });
        let waited = wait();
        self.slots.change(|queue, now| {
            let Some(entry) = queue.get(self.id) else { return };
            entry.job.away -= 1;
            if entry.job.away == 0 {
                self.until_ns.store(0, Relaxed);
                queue.shift(self.id, Phase::Paused, 1, now);
            }
        });
        self.wait_for_slot().map(|()| waited)
    }

    fn check(&self, now: Instant) -> Result<()> {
        self.check_end()?;
        if self.is_trial() && self.memory.held_bytes() > self.trial_bytes_max.load(Relaxed) {
            self.until_ns.store(0, Relaxed);
        }
        if !self.is_over(now.saturating_duration_since(self.slots.0.epoch)) {
            return Ok(());
        }
        if self.is_trial() {
            return Err(Error::Canceled);
        }
        self.slots.change(|queue, now| {
            // Another thread of the job may have been here first.
            if self.is_over(now) && queue.get(self.id).is_some_and(|entry| entry.phase == Phase::Running) {
                queue.shift(self.id, Phase::Paused, self.threads.load(Relaxed), now);
            }
        });
        self.wait_for_slot()
    }

    fn is_over(&self, now: Duration) -> bool {
        now.as_nanos() as u64 >= self.until_ns.load(Relaxed)
    }

    /// A job that must end needs no slot for that, so its memory is free soon.
    fn wait_for_slot(&self) -> Result<()> {
        loop {
            let (mut state, _) = self.slots.lock();
            if state.queue.get(self.id).is_none_or(|entry| entry.phase != Phase::Paused) {
                return Ok(());
            }
            // `cancel` sets its flag before it takes the lock, so its signal is never missed.
            if self.is_cancelled.load(Relaxed) {
                return Err(Error::Canceled);
            }
            drop(self.granted.wait_timeout(state, TICK).unwrap_or_else(PoisonError::into_inner));
            self.check_end()?;
            self.slots.tick();
        }
    }

    pub(super) fn check_end(&self) -> Result<()> {
        if self.is_cancelled.load(Relaxed) {
            return Err(Error::Canceled);
        }
        Ok(self.memory.check_yield()?)
    }

    pub(super) fn has_seat(&self) -> bool {
        self.has_seat.load(Relaxed)
    }

    pub(super) fn has_left(&self) -> bool {
        self.has_left.load(Relaxed)
    }

    /// Begins a slice. The caller holds the lock of the slots.
    pub(super) fn begin(&self, seat: Seat, now: Duration) {
        self.until_ns.store((now + SLICE).as_nanos() as u64, Relaxed);
        if seat == Seat::Trial {
            let more = FRAGMENT_BYTES + self.memory.bytes_max() / TRIAL_MEMORY_PARTS;
            self.trial_bytes_max.store(self.memory.held_bytes().saturating_add(more), Relaxed);
        } else if self.has_seat.swap(true, Relaxed) {
            self.granted.notify_all();
        }
    }

    /// Takes the job's old place in the line after a failed trial.
    pub(super) fn wait_anew(&self, body: Body) {
        debug_assert!(self.is_trial(), "only a trial begins anew");
        let mut start = Some((Handle::current(), body));
        self.slots.change(|queue, now| {
            if !self.is_cancelled.load(Relaxed)
                && let Some(entry) = queue.get(self.id)
            {
                entry.job.start = start.take();
                queue.shift(self.id, Phase::New, 1, now);
            }
        });
        if start.is_some() {
            self.leave();
        }
    }

    /// A job without a thread leaves at once. That frees no slot.
    pub(super) fn cancel(&self) {
        self.is_cancelled.store(true, Relaxed);
        if self.has_left() {
            return;
        }
        let (mut state, now) = self.slots.lock();
        let is_new = state.queue.get(self.id).is_some_and(|entry| entry.phase == Phase::New);
        let left = if is_new { state.queue.leave(self.id, now) } else { None };
        drop(state);
        match left {
            Some(entry) => self.note_left(entry.waited),
            None => self.granted.notify_all(),
        }
    }

    pub(super) fn leave(&self) {
        if let Some(entry) = self.slots.change(|queue, now| queue.leave(self.id, now)) {
            self.note_left(entry.waited);
        }
        // The paused helpers of a failed job still hold its memory.
        if self.threads.load(Relaxed) > 0 {
            self.granted.notify_all();
        }
    }

    pub(super) fn note_left(&self, waited: Duration) {
        self.has_left.store(true, Relaxed);
        if !waited.is_zero() {
            self.slots.0.tallies.count_wait(&self.tenant, waited);
        }
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}
