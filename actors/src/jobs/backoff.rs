//! Pauses between the tries of failing work, and the one warning about a failure that lasts.
use std::time::Duration;

use tokio::time::Instant;
use tracing::{debug, error, info, warn};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Job;
use crate::error::chain;

/// Time for which failures are retried in silence. It covers an election.
const QUIET_FOR: Duration = Duration::from_secs(15);
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// The pause is this fraction of the time that the failure has lasted, so recovery adds little to an outage.
const PAUSE_DIVISOR: u32 = 8;
/// A task that has run for so long since its last panic restarts quickly again.
const PANIC_FORGOTTEN_AFTER: Duration = Duration::from_secs(10 * 60);
const TEXT_BYTES_MAX: usize = 1024;

/// The reason why a step has failed. `?` makes one from any error. Operators read it, so it must hold no secret.
#[derive(Debug)]
pub(crate) struct Failure {
    text: String,
    is_lasting: bool,
    pause_min: Duration,
}

impl Failure {
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), is_lasting: false, pause_min: Duration::ZERO }
    }

    /// Names the action that has failed, before the error and its causes.
    pub(crate) fn to(action: &str, error: &dyn std::error::Error) -> Self {
        Self::new(format!("{action}: {}", chain(error)))
    }

    /// Marks a failure that no election explains. It is reported at once.
    pub(crate) fn lasting(self) -> Self {
        Self { is_lasting: true, ..self }
    }

    /// Sets the min pause before the next try, for work that is expensive.
    pub(crate) fn retry_after(self, pause_min: Duration) -> Self {
        Self { pause_min, ..self }
    }
}

impl<E: std::error::Error + 'static> From<E> for Failure {
    fn from(error: E) -> Self {
        Self::new(chain(&error))
    }
}

/// The failures of one piece of work since its last success. Dropping it takes them out of the job's status.
pub(crate) struct Backoff {
    job: Job,
    id: u64,
    key: String,
    /// The state of the jitter. It comes from names alone, so that a run in virtual time can be replayed.
    jitter: u64,
    since: Option<Instant>,
    is_lasting: bool,
    /// The time of the last panic, and the pause after it.
    panicked: Option<(Instant, Duration)>,
}

impl Job {
    /// Returns a backoff for work that retries by itself. The key names that work in the log, and may be empty.
    pub(crate) fn backoff(&self, key: impl Into<String>) -> Backoff {
        let key: String = key.into();
        let jitter = xxh3_64_with_seed(key.as_bytes(), self.seed());
        Backoff { job: self.clone(), id: self.new_id(), key, jitter, since: None, is_lasting: false, panicked: None }
    }
}

impl Backoff {
    /// Counts a failure, and returns the pause before the next try.
    pub(crate) fn fail(&mut self, failure: impl Into<Failure>) -> Duration {
        let Failure { text, is_lasting, pause_min } = failure.into();
        let since = *self.since.get_or_insert_with(Instant::now);
        let (job, key, error) = (self.job.spec().name, self.key.as_str(), text.as_str());
        if !self.is_lasting && (is_lasting || since.elapsed() >= QUIET_FOR) {
            self.is_lasting = true;
            warn!(job, key, error, "a job fails, retrying");
        } else {
            debug!(job, key, error, "a step of a job has failed, retrying");
        }
        let problem = if key.is_empty() { text } else { format!("{key}: {text}") };
        let problem = &problem[..problem.floor_char_boundary(TEXT_BYTES_MAX)];
        self.job.count_failure(self.id, self.is_lasting.then(|| (since, problem.to_owned())));
        self.jittered((since.elapsed() / PAUSE_DIVISOR).clamp(PAUSE_MIN, PAUSE_MAX)).max(pause_min)
    }

    /// Notes a success, which ends the failure.
    pub(crate) fn succeed(&mut self) {
        self.since = None;
        if std::mem::take(&mut self.is_lasting) {
            info!(job = self.job.spec().name, key = self.key.as_str(), "a job works again");
            self.job.forget_problem(self.id);
        }
        self.job.succeed();
    }

    /// Notes the outcome of a round, for a loop that has its own pace.
    pub(crate) fn note(&mut self, outcome: Result<(), Failure>) {
        match outcome {
            Ok(()) => self.succeed(),
            Err(failure) => {
                self.fail(failure);
            }
        }
    }

    /// The time since the first failure.
    pub(crate) fn lasted(&self) -> Duration {
        self.since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Whether the failure has been reported.
    pub(crate) fn is_lasting(&self) -> bool {
        self.is_lasting
    }

    /// Counts a panic, and returns the pause before the restart. It doubles, because each panic writes to the log.
    pub(super) fn panicked(&mut self) -> Duration {
        let (job, key) = (self.job.spec().name, self.key.as_str());
        error!(job, key, "a job has panicked and restarts; please report this defect with the node's log");
        self.job.count_panic();
        let recent = self.panicked.filter(|(time, _)| time.elapsed() < PANIC_FORGOTTEN_AFTER);
        let pause = recent.map_or(PAUSE_MIN, |(_, pause)| (pause * 2).min(PAUSE_MAX));
        self.panicked = Some((Instant::now(), pause));
        self.jittered(pause)
    }

    /// Shortens a pause by up to a quarter, so that tasks that have failed together do not retry together.
    fn jittered(&mut self, pause: Duration) -> Duration {
        self.jitter = xxh3_64_with_seed(&[], self.jitter);
        pause - pause * (self.jitter % 256) as u32 / 1024
    }
}

impl Drop for Backoff {
    fn drop(&mut self) {
        self.job.forget_problem(self.id);
    }
}
