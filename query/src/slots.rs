//! The slots in which the fragments and evaluations of a node take turns (ADR 0068).
//!
//! A job runs on a blocking thread, and pauses inside a check of its `Stop`. `queue` decides, and [`Turn`] is the job's side.
mod brake;
mod queue;
#[cfg(test)]
mod tests;
mod turn;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::runtime::Handle;
use tokio::sync::oneshot;
use trine_store::fair::{Limit, Pool, Report};

use self::brake::{Brake, PROBE_INTERVAL};
use self::queue::{Owner, Phase, Queue, SLICE, Seat, Trial};
pub use self::turn::Turn;
pub(crate) use self::turn::{check_turn, current_turn, is_crowded, with_turn};
use crate::error::{Error, Result};
use crate::memory::Account;
use crate::panics::contain;

/// A waiting job looks this often whether it must end, and whether a running one hangs.
const TICK: Duration = Duration::from_millis(100);
const FULL: &str =
    "too many queries wait for the query slots, and this tenant has its share: send fewer at once, or try again later";

/// The slots of one node. Cheap to clone.
#[derive(Clone)]
pub struct Slots(Arc<Shared>);

struct Shared {
    epoch: Instant,
    state: Mutex<State>,
    /// A copy from the queue, which helpers read without its lock.
    is_crowded: AtomicBool,
    /// Only counts waits and refusals.
    tallies: Pool,
}

struct State {
    queue: Queue<Job>,
    dispatched: Duration,
    /// Whether a task measures the lateness of the runtime.
    has_probe: bool,
}

struct Job {
    turn: Arc<Turn>,
    /// Present while the job waits for a thread.
    start: Option<(Handle, Body)>,
    /// Its threads that wait for a bucket or a reader.
    away: usize,
}

/// Returns false after a failed trial.
type Body = Box<dyn FnMut(&Arc<Turn>) -> bool + Send>;

/// The kinds of work.
#[derive(Clone, Copy, Debug)]
pub enum Task {
    /// May get a trial: see [`Turn::is_trial`].
    Fragment,
    /// The same with a low estimate of its cost.
    SmallFragment,
    /// Work of the asking node. It runs once, and a full queue does not refuse it.
    Evaluation,
}

/// A slot for work on the caller's thread, until it is dropped.
pub struct Slot(Arc<Turn>);

impl Drop for Slot {
    fn drop(&mut self) {
        self.0.leave();
    }
}

/// Ends a job whose caller has gone.
struct Caller(Arc<Turn>);

impl Drop for Caller {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

impl Slots {
    pub fn new(cores: usize) -> Self {
        let queue = Queue::new(cores);
        let tallies = Pool::new(Limit { capacity: queue.slots(), reserve: 0 });
        #[expect(clippy::disallowed_methods, reason = "turns are measured in real time")]
        let epoch = Instant::now();
        let state = Mutex::new(State { queue, dispatched: Duration::ZERO, has_probe: false });
        Self(Arc::new(Shared { epoch, state, is_crowded: AtomicBool::new(false), tallies }))
    }

    /// Blocking threads that jobs and their helpers can hold. The runtime needs them on top of those for other work.
    pub fn threads_max(cores: usize) -> usize {
        Queue::<()>::new(cores).seats_max() as usize + cores
    }

    /// Returns a slot for a small fragment, if it is the tenant's turn now.
    pub fn free_slot(&self, tenant: &Arc<str>, memory: &Account) -> Option<Slot> {
        let turn = self.enter(tenant, memory, Seat::Inline, Trial::Never, None);
        if turn.has_seat() { Some(Slot(turn)) } else { None }
    }

    /// Runs `job` on a blocking thread, in the turns of `tenant`. Dropping the future ends it at its next check.
    ///
    /// Only a trial may return `None`. The job is then called once more.
    pub async fn run<T: Send + 'static>(
        &self,
        tenant: &Arc<str>,
        memory: &Account,
        task: Task,
        job: impl FnMut(&Arc<Turn>) -> Option<Result<T>> + Send + 'static,
    ) -> Result<T> {
        let (seat, trial) = match task {
            Task::Fragment => (Seat::Fragment, Trial::BehindLong),
            Task::SmallFragment => (Seat::Fragment, Trial::AtOnce),
            Task::Evaluation => (Seat::Evaluation, Trial::Never),
        };
        let (sender, mut receiver) = oneshot::channel();
        let caller = Caller(self.enter(tenant, memory, seat, trial, Some((Handle::current(), body(job, sender)))));
        let ended = loop {
            if caller.0.has_seat() {
                break receiver.await;
            }
            if let Ok(ended) = tokio::time::timeout(TICK, &mut receiver).await {
                break ended;
            }
            caller.0.check_end()?;
            self.tick();
        };
        match ended {
            Ok(ended) => ended,
            Err(_) if caller.0.has_left() => Err(Error::Overloaded { reason: FULL.to_owned() }),
            // A runtime that stops drops its work.
            Err(_) => Err(Error::Canceled),
        }
    }

    /// The slots that each tenant has now, with its waits and refusals.
    pub fn report(&self) -> Report {
        let mut report = self.0.tallies.report();
        let (state, _) = self.lock();
        for entry in state.queue.entries() {
            let own = report.tenants.entry(entry.job.turn.tenant.clone()).or_default();
            own.used += u64::from(entry.phase == Phase::Running);
            own.waits += u64::from(entry.phase == Phase::New || !entry.waited.is_zero());
            own.waited += entry.waited;
        }
        report
    }

    /// Whether several tenants have had queries or rules here in the last minutes. Rules of `ignored` do not count.
    pub fn is_shared(&self, ignored: Option<&str>) -> bool {
        let (state, now) = self.lock();
        state.queue.is_shared(ignored, now)
    }

    /// Whether jobs wait for a slot, or the node is shared.
    pub(crate) fn is_contended(&self) -> bool {
        self.0.is_crowded.load(Ordering::Relaxed) || self.is_shared(None)
    }

    /// Whether the rules of a tenant have lately used much time in the slots.
    pub fn has_busy_rules(&self, tenant: &Arc<str>) -> bool {
        let (state, now) = self.lock();
        state.queue.was_busy(&Owner { tenant: tenant.clone(), is_rules: true }, now)
    }

    fn enter(
        &self,
        tenant: &Arc<str>,
        memory: &Account,
        seat: Seat,
        trial: Trial,
        start: Option<(Handle, Body)>,
    ) -> Arc<Turn> {
        let owner = Owner { tenant: tenant.clone(), is_rules: memory.is_for_rules() };
        let make = |id| Job { turn: Arc::new(Turn::new(self, id, tenant, memory)), start, away: 0 };
        let (mut state, now) = self.lock();
        let turn = state.queue.enter(owner, seat, trial, now, make).turn.clone();
        let starts = state.grant(now, &self.0.is_crowded);
        if seat == Seat::Inline && !turn.has_seat() {
            state.queue.leave(turn.id, now);
        }
        let refused = state.queue.overflow(turn.id).and_then(|id| state.queue.leave(id, now));
        drop(state);
        spawn(starts);
        if let Some(refused) = refused {
            self.0.tallies.count_refusals(&refused.job.turn.tenant, 1);
            refused.job.turn.note_left(refused.waited);
        }
        turn
    }

    /// Reads the time under the lock, so that the queue never sees it go back.
    fn lock(&self) -> (MutexGuard<'_, State>, Duration) {
        let state = self.0.state.lock().unwrap_or_else(PoisonError::into_inner);
        (state, self.0.epoch.elapsed())
    }

    /// Changes the queue, and gives the free slots away.
    fn change<T>(&self, change: impl FnOnce(&mut Queue<Job>, Duration) -> T) -> T {
        let (mut state, now) = self.lock();
        let changed = change(&mut state.queue, now);
        let starts = state.grant(now, &self.0.is_crowded);
        let needs_probe = !state.has_probe && state.queue.has_busy_tenants(now);
        let runtime = needs_probe.then(Handle::try_current).and_then(|runtime| runtime.ok());
        state.has_probe |= runtime.is_some();
        drop(state);
        spawn(starts);
        if let Some(runtime) = runtime {
            runtime.spawn(self.clone().probe());
        }
        changed
    }

    /// Tells the brake the lateness of the runtime, while several tenants are busy. That also ends its rests.
    async fn probe(self) {
        loop {
            let due = tokio::time::Instant::now() + PROBE_INTERVAL;
            tokio::time::sleep_until(due).await;
            self.change(|queue, _| queue.brake.note_lateness(due.elapsed()));
            let (mut state, now) = self.lock();
            if !state.queue.has_busy_tenants(now) {
                (state.has_probe, state.queue.brake) = (false, Brake::default());
                return;
            }
        }
    }

    /// Time alone frees the slots of jobs that hang, and allows trials.
    fn tick(&self) {
        let (state, now) = self.lock();
        let is_due = now >= state.dispatched + SLICE;
        drop(state);
        if is_due {
            self.change(|_, _| ());
        }
    }
}

/// Slots of their own with room for all, for tools and tests.
impl Default for Slots {
    fn default() -> Self {
        Self::new(256)
    }
}

impl std::fmt::Debug for Slots {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Slots").finish_non_exhaustive()
    }
}

type Starts = Vec<(Arc<Turn>, Handle, Body)>;

impl State {
    fn grant(&mut self, now: Duration, is_crowded: &AtomicBool) -> Starts {
        self.dispatched = now;
        let mut starts = Vec::new();
        while let Some(entry) = self.queue.grant(now) {
            entry.job.turn.begin(entry.seat, now);
            if let Some((runtime, body)) = entry.job.start.take() {
                starts.push((entry.job.turn.clone(), runtime, body));
            }
        }
        is_crowded.store(self.queue.is_crowded, Ordering::Relaxed);
        starts
    }
}

/// The grant starts a job, because its caller may be a stream that is not read. That one would hold the slot.
fn spawn(starts: Starts) {
    for (turn, runtime, mut body) in starts {
        drop(runtime.spawn_blocking(move || {
            if !body(&turn) {
                turn.wait_anew(body);
            }
        }));
    }
}

fn body<T: Send + 'static>(
    job: impl FnMut(&Arc<Turn>) -> Option<Result<T>> + Send + 'static,
    sender: oneshot::Sender<Result<T>>,
) -> Body {
    let mut parts = Some((job, sender));
    Box::new(move |turn: &Arc<Turn>| {
        let Some((mut job, sender)) = parts.take() else { return true };
        let ran = contain(|| with_turn(Some(turn.clone()), || job(turn)));
        let Some(ended) = ran.unwrap_or_else(|panicked| Some(Err(panicked.into()))) else {
            parts = Some((job, sender));
            return false;
        };
        // The caller's next job finds the memory and the slot free.
        drop(job);
        turn.leave();
        drop(sender.send(ended));
        true
    })
}
