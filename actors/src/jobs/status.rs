//! The successes, failures and panics of each job since the node started.
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;
use tokio::time::Instant;
use trine_collect::panics::ChildPanics;
use trine_protocol::admin::{JobState, JobStatus};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::JobSpec;
use crate::host::clock::unix_ms;

/// All jobs of a node, by name.
pub(crate) struct Board {
    seed: u64,
    jobs: Mutex<BTreeMap<&'static str, Job>>,
}

impl Board {
    /// The node's name gives each node its own jitter.
    pub(crate) fn new(node_name: &str) -> Self {
        Self { seed: xxh3_64(node_name.as_bytes()), jobs: Mutex::default() }
    }

    pub(super) fn job(&self, spec: JobSpec) -> Job {
        let seed = xxh3_64_with_seed(spec.name.as_bytes(), self.seed);
        let new = || Job(Arc::new(Shared { spec, seed, wake: Notify::new(), record: Mutex::default() }));
        self.jobs.lock().unwrap_or_else(PoisonError::into_inner).entry(spec.name).or_insert_with(new).clone()
    }

    /// Returns the status of each job, by name.
    pub(crate) fn statuses(&self) -> Vec<JobStatus> {
        self.jobs.lock().unwrap_or_else(PoisonError::into_inner).values().map(Job::status).collect()
    }
}

/// The handle of a job. A service with its own loop reports through it.
#[derive(Clone)]
pub(crate) struct Job(Arc<Shared>);

struct Shared {
    spec: JobSpec,
    seed: u64,
    wake: Notify,
    record: Mutex<Record>,
}

#[derive(Default)]
struct Record {
    is_claimed: bool,
    /// The reason why the job does not run here.
    hindrance: Option<JobState>,
    tasks: u64,
    last_success_unix_ms: Option<u64>,
    failures: u64,
    panics: u64,
    children: Option<&'static ChildPanics>,
    /// The start and the latest text of each lasting failure, by the id of its backoff.
    problems: BTreeMap<u64, (Instant, String)>,
    last_id: u64,
}

/// Counts a task until it is dropped.
pub(super) struct CountedTask(Job);

impl Drop for CountedTask {
    fn drop(&mut self) {
        self.0.record().tasks -= 1;
    }
}

impl Job {
    /// Has the job ask for its wanted keys again. Only keys that depend on more than the situation need this.
    pub(crate) fn wake(&self) {
        self.0.wake.notify_one();
    }

    /// Notes that a round of the work has succeeded.
    pub(crate) fn succeed(&self) {
        self.record().last_success_unix_ms = Some(unix_ms());
    }

    /// Counts a panic that the job has contained.
    pub(crate) fn count_panic(&self) {
        self.record().panics += 1;
    }

    /// Counts the panics of child tasks that restart by themselves as this job's.
    pub(crate) fn adopt(&self, children: &'static ChildPanics) {
        self.record().children = Some(children);
    }

    pub(super) async fn woken(&self) {
        self.0.wake.notified().await;
    }

    pub(super) fn spec(&self) -> JobSpec {
        self.0.spec
    }

    pub(super) fn seed(&self) -> u64 {
        self.0.seed
    }

    pub(super) fn claim(&self) {
        let was_claimed = std::mem::replace(&mut self.record().is_claimed, true);
        debug_assert!(!was_claimed, "two jobs have the name {}", self.0.spec.name);
    }

    pub(super) fn new_id(&self) -> u64 {
        let mut record = self.record();
        record.last_id += 1;
        record.last_id
    }

    pub(super) fn set_hindrance(&self, hindrance: Option<JobState>) {
        self.record().hindrance = hindrance;
    }

    pub(super) fn count_task(&self) -> CountedTask {
        self.record().tasks += 1;
        CountedTask(self.clone())
    }

    pub(super) fn count_failure(&self, id: u64, problem: Option<(Instant, String)>) {
        let mut record = self.record();
        record.failures += 1;
        record.problems.extend(problem.map(|problem| (id, problem)));
    }

    pub(super) fn forget_problem(&self, id: u64) {
        self.record().problems.remove(&id);
    }

    pub(super) fn status(&self) -> JobStatus {
        let record = self.record();
        let oldest = record.problems.values().min();
        let state = match record.hindrance {
            Some(hindrance) => hindrance,
            None if oldest.is_some() => JobState::Failing,
            None if record.tasks > 0 => JobState::Running,
            None => JobState::Idle,
        };
        JobStatus {
            name: self.0.spec.name.to_owned(),
            state,
            tasks: record.tasks,
            last_success_unix_ms: record.last_success_unix_ms,
            failures: record.failures,
            panics: record.panics + record.children.map_or(0, ChildPanics::count),
            failing_for_s: oldest.map_or(0, |(since, _)| since.elapsed().as_secs()),
            problem: oldest.map(|(_, text)| text.clone()),
        }
    }

    fn record(&self) -> MutexGuard<'_, Record> {
        self.0.record.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
