//! The state of one lane's files for the board.
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use tracing::warn;

use super::claims::LogId;
use super::ledger::Ledger;
use super::trouble::Reason;
use crate::status::{Kind, Metric, Part, SourceState, Status};

const fn metric(name: &'static str, kind: Kind, help: &'static str) -> Metric {
    Metric { name, kind, help }
}

const FOLLOWED: Metric = metric("trine_agent_files", Kind::Gauge, "Logs that are followed.");
const IDLE: Metric =
    metric("trine_agent_files_idle", Kind::Gauge, "Followed logs that are read, and closed until they change.");
const OPEN: Metric = metric("trine_agent_files_open", Kind::Gauge, "Files that are open.");
const READ: Metric = metric("trine_agent_files_read_bytes_total", Kind::Counter, "Bytes read from files.");
const LINES: Metric = metric("trine_agent_files_read_lines_total", Kind::Counter, "Lines read from files.");
const BEHIND: Metric = metric("trine_agent_files_behind_bytes", Kind::Gauge, "Bytes in files that are not read yet.");
const DELETED: Metric =
    metric("trine_agent_files_deleted_bytes", Kind::Gauge, "Bytes of deleted files that are held open to be read.");
const POLLED: Metric =
    metric("trine_agent_files_polled_folders", Kind::Gauge, "Folders that are polled because they give no events.");
const LOST: Metric =
    metric("trine_agent_files_lost_bytes_total", Kind::Counter, "Bytes of files that will never be read, by reason.");
pub const METRICS: &[Metric] = &[FOLLOWED, IDLE, OPEN, READ, LINES, BEHIND, DELETED, POLLED, LOST];

/// Refused paths, and other problems, that are listed and logged.
const NOTES_MAX: usize = 100;

#[derive(Debug)]
pub(super) struct Report {
    client: String,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) sources: BTreeMap<LogId, Source>,
    /// Jobs that have idle logs, with the number of these.
    pub(super) idle: Vec<(String, usize)>,
    /// Problems of patterns whose files wait for a place.
    crowded: BTreeSet<String>,
    /// Errors by job and path, each with the time at which it was last met.
    refused: BTreeMap<(String, PathBuf), (String, Instant)>,
    problems: BTreeMap<String, Instant>,
    /// Time at which a refused path last found no room.
    overflowed: Option<Instant>,
    pub(super) ledger: Ledger,
    pub(super) read_bytes: u64,
    pub(super) read_lines: u64,
    pub(super) open_files: usize,
    pub(super) deleted_bytes: u64,
    pub(super) polled_folders: usize,
    /// Whether the reader waits for room in the outbox.
    pub(super) is_blocked: bool,
}

#[derive(Debug, Default)]
pub(super) struct Source {
    pub(super) job: String,
    pub(super) path: PathBuf,
    pub(super) offset: u64,
    pub(super) behind_bytes: u64,
    /// Time since which the log has had lines to read.
    pub(super) behind_since: Option<Instant>,
    pub(super) error: Option<String>,
}

impl Report {
    pub(super) fn new(client: &str) -> Self {
        Self { client: client.to_owned(), state: Mutex::default() }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lists a problem, and logs it if it is new.
    pub(super) fn note(&self, problem: String, now: Instant) {
        let mut state = self.lock();
        let has_room = state.problems.len() < NOTES_MAX || state.problems.contains_key(&problem);
        if has_room && state.problems.insert(problem.clone(), now).is_none() {
            drop(state);
            warn!("{problem}");
        }
    }

    /// Replaces the problems of patterns whose files wait for a place, and logs the new ones.
    pub(super) fn set_crowded(&self, problems: impl Iterator<Item = String>) {
        let problems: BTreeSet<String> = problems.take(NOTES_MAX).collect();
        let before = std::mem::replace(&mut self.lock().crowded, problems.clone());
        problems.difference(&before).for_each(|problem| warn!("{problem}"));
    }

    /// Lists a path that a pattern matches and that cannot be read, and logs it if it is new.
    pub(super) fn refuse(&self, job: &str, path: &Path, error: String, now: Instant) {
        let mut state = self.lock();
        let key = (job.to_owned(), path.to_owned());
        if state.refused.len() >= NOTES_MAX && !state.refused.contains_key(&key) {
            state.overflowed = Some(now);
        } else if state.refused.insert(key, (error.clone(), now)).is_none() {
            drop(state);
            warn!(job, path = %path.display(), "{error}");
        }
    }

    pub(super) fn accept(&self, job: &str, path: &Path) {
        let mut state = self.lock();
        if !state.refused.is_empty() {
            state.refused.remove(&(job.to_owned(), path.to_owned()));
        }
    }

    /// Drops the notes that were last met before this time.
    pub(super) fn expire(&self, before: Instant) {
        let mut state = self.lock();
        state.refused.retain(|_, (_, met)| *met >= before);
        state.problems.retain(|_, met| *met >= before);
        state.overflowed.take_if(|met| *met < before);
    }
}

impl Part for Report {
    fn report(&self, status: &mut Status) {
        let state = self.lock();
        let source = |job: &str, path: &Path, last_error| SourceState {
            kind: "file".to_owned(),
            job: job.to_owned(),
            name: path.display().to_string(),
            client: Some(self.client.clone()),
            last_error,
            ..SourceState::default()
        };
        status.sources.extend(state.sources.values().map(|log| SourceState {
            position: Some(log.offset.to_string()),
            behind_bytes: Some(log.behind_bytes),
            behind_seconds: Some(log.behind_since.map_or(0.0, |since| since.elapsed().as_secs_f64())),
            ..source(&log.job, &log.path, log.error.clone())
        }));
        status
            .sources
            .extend(state.refused.iter().map(|((job, path), (error, _))| source(job, path, Some(error.clone()))));
        let idle = |(job, count): &(String, usize)| source(job, Path::new(&format!("{count} idle files")), None);
        status.sources.extend(state.idle.iter().map(idle));
        let idle_count: usize = state.idle.iter().map(|(_, count)| count).sum();
        status.losses.extend(state.ledger.losses());
        let more = state.overflowed.map(|_| format!("more than {NOTES_MAX} paths match a pattern but cannot be read"));
        let blocked = state.is_blocked.then(|| format!("files wait for room in the outbox of client {}", self.client));
        for problem in state.problems.keys().chain(&state.crowded).cloned().chain(more).chain(blocked) {
            // Each lane meets the same problems.
            if !status.problems.contains(&problem) {
                status.problems.push(problem);
            }
        }
        let client = ("client", self.client.as_str());
        for (metric, value) in [
            (FOLLOWED, (state.sources.len() + idle_count) as u64),
            (IDLE, idle_count as u64),
            (OPEN, state.open_files as u64),
            (READ, state.read_bytes),
            (LINES, state.read_lines),
            (BEHIND, state.sources.values().map(|log| log.behind_bytes).sum()),
            (DELETED, state.deleted_bytes),
            (POLLED, state.polled_folders as u64),
        ] {
            status.measure(&metric, &[client], value as f64);
        }
        for (reason, bytes) in Reason::ALL.into_iter().zip(state.ledger.totals) {
            status.measure(&LOST, &[client, ("reason", reason.word())], bytes as f64);
        }
    }
}
