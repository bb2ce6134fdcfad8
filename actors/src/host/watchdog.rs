//! A thread that logs and counts threads of the node's runtimes that a task or a lock blocks.
//!
//! A runtime's thread reports to tokio's metrics whenever it parks, and after 61 tasks. One that is awake and reports
//! nothing is blocked, or runs several long tasks in a row. Either way it polls no socket and no timer.
//!
//! The watchdog counts its own checks and not time, so a pause of the whole process does not count.
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use tokio::runtime::{Handle, RuntimeMetrics};
use tracing::{info, warn};

const CHECK_EVERY: Duration = Duration::from_millis(250);
const CHECKS_PER_SECOND: u32 = 4;

/// The work of a runtime.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RuntimeKind {
    /// Requests and services.
    Main,
    Raft,
    /// Shard actors.
    Shards,
}

impl RuntimeKind {
    pub const ALL: [Self; 3] = [Self::Main, Self::Raft, Self::Shards];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Main => "main",
            Self::Raft => "raft",
            Self::Shards => "shards",
        }
    }
}

/// Counts blocked time and tasks by runtime.
#[derive(Debug, Default)]
pub struct Watchdog {
    blocked_seconds: [AtomicU64; RuntimeKind::ALL.len()],
    tasks: [AtomicU64; RuntimeKind::ALL.len()],
}

/// The watchdog's thread ends when this is dropped.
#[derive(Debug)]
pub(crate) struct Watching {
    _running: mpsc::Sender<()>,
}

impl Watchdog {
    /// Whole seconds for which threads were blocked. It rises while a thread is blocked.
    pub fn blocked_seconds(&self, kind: RuntimeKind) -> u64 {
        self.blocked_seconds[kind as usize].load(Ordering::Relaxed)
    }

    /// Tasks that had not ended at the last check.
    pub fn tasks(&self, kind: RuntimeKind) -> u64 {
        self.tasks[kind as usize].load(Ordering::Relaxed)
    }

    /// Starts the thread.
    pub(crate) fn watch(self: Arc<Self>, runtimes: &[(RuntimeKind, Handle)]) -> io::Result<Watching> {
        let mut workers: Vec<Worker> = runtimes.iter().flat_map(|(kind, handle)| Worker::all(*kind, handle)).collect();
        let (running, stop) = mpsc::channel();
        std::thread::Builder::new().name("trine-watchdog".into()).spawn(move || {
            while stop.recv_timeout(CHECK_EVERY) == Err(RecvTimeoutError::Timeout) {
                workers.iter_mut().for_each(|worker| self.check(worker));
                self.count_tasks(&workers);
            }
        })?;
        Ok(Watching { _running: running })
    }

    fn count_tasks(&self, workers: &[Worker]) {
        for kind in RuntimeKind::ALL {
            // The threads of a runtime share its count.
            let firsts = workers.iter().filter(|worker| worker.kind == kind && worker.number == 0);
            let tasks: usize = firsts.map(|worker| worker.metrics.num_alive_tasks()).sum();
            self.tasks[kind as usize].store(tasks as u64, Ordering::Relaxed);
        }
    }

    fn check(&self, worker: &mut Worker) {
        let (runtime, thread) = (worker.kind.as_str(), worker.number);
        if worker.is_blocked() {
            worker.blocked_checks += 1;
            if worker.blocked_checks.is_multiple_of(CHECKS_PER_SECOND) {
                self.blocked_seconds[worker.kind as usize].fetch_add(1, Ordering::Relaxed);
            }
            if worker.blocked_checks == CHECKS_PER_SECOND {
                warn!(runtime, thread, "long tasks or a lock have blocked a thread for a second");
            }
            return;
        }
        let checks = std::mem::take(&mut worker.blocked_checks);
        if checks >= CHECKS_PER_SECOND {
            info!(runtime, thread, blocked = ?(CHECK_EVERY * checks), "a blocked thread runs again");
        }
    }
}

/// One thread of a runtime.
#[derive(Debug)]
struct Worker {
    kind: RuntimeKind,
    metrics: RuntimeMetrics,
    number: usize,
    /// Count of parks and unparks, and busy time, at the last check.
    reported: Option<(u64, Duration)>,
    blocked_checks: u32,
}

impl Worker {
    fn all(kind: RuntimeKind, runtime: &Handle) -> Vec<Self> {
        let worker = |number| Self { kind, metrics: runtime.metrics(), number, reported: None, blocked_checks: 0 };
        (0..runtime.metrics().num_workers()).map(worker).collect()
    }

    /// Whether the thread is awake and has reported nothing since the last call.
    fn is_blocked(&mut self) -> bool {
        let parks = self.metrics.worker_park_unpark_count(self.number);
        let reported = Some((parks, self.metrics.worker_total_busy_duration(self.number)));
        std::mem::replace(&mut self.reported, reported) == reported && parks.is_multiple_of(2)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;
    use crate::shard::Arbiters;

    /// Checks the thread until the condition holds.
    fn check_until(watchdog: &Watchdog, worker: &mut Worker, is_done: impl Fn(&Worker) -> bool) {
        let deadline = Instant::now() + Duration::from_secs(60);
        while !is_done(worker) {
            assert!(Instant::now() < deadline, "{worker:?}");
            watchdog.check(worker);
            std::thread::yield_now();
        }
    }

    #[test]
    fn a_task_counts_once_in_the_kind_of_its_runtime() {
        let runtimes = [(); 2].map(|()| tokio::runtime::Builder::new_multi_thread().worker_threads(2).build().unwrap());
        let mut workers = Vec::new();
        for runtime in &runtimes {
            (0..3).for_each(|_| drop(runtime.spawn(std::future::pending::<()>())));
            workers.extend(Worker::all(RuntimeKind::Shards, runtime.handle()));
        }
        let watchdog = Watchdog::default();
        watchdog.count_tasks(&workers);
        assert_eq!(RuntimeKind::ALL.map(|kind| watchdog.tasks(kind)), [0, 0, 6]);
    }

    #[test]
    fn a_blocked_thread_is_counted_each_second_and_an_idle_one_never() {
        let main = tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().unwrap();
        let arbiters = Arbiters::start(1).unwrap();
        let of_shards = main.block_on(arbiters.runtimes()).remove(0);
        for (kind, runtime) in [(RuntimeKind::Main, main.handle()), (RuntimeKind::Shards, &of_shards)] {
            let mut worker = Worker::all(kind, runtime).remove(0);
            let (began, has_begun) = mpsc::channel();
            let (release, released) = mpsc::channel::<()>();
            runtime.spawn(async move {
                began.send(()).unwrap();
                released.recv().unwrap();
            });
            has_begun.recv().unwrap();
            let watchdog = Watchdog::default();
            (0..CHECKS_PER_SECOND).for_each(|_| watchdog.check(&mut worker));
            assert_eq!(watchdog.blocked_seconds(kind), 0);
            (0..10 * CHECKS_PER_SECOND).for_each(|_| watchdog.check(&mut worker));
            assert_eq!(watchdog.blocked_seconds(kind), 10);

            release.send(()).unwrap();
            check_until(&watchdog, &mut worker, |worker| worker.reported.is_some_and(|(parks, _)| parks % 2 == 1));
            assert_eq!(worker.blocked_checks, 0);
            assert!((0..100).all(|_| !worker.is_blocked()), "{kind:?} is idle");
        }
        arbiters.stop();
    }
}
