//! Names the pods whose logs were removed before the reader could open them.
//!
//! Such a log leaves only an event for a path that is gone. Its target may come before or after that event.
use std::collections::{HashSet, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use tracing::warn;

use super::Reader;
use crate::files::output::{Output, Time};
use crate::files::trouble::{Lost, Reason};
use crate::files::walker::{Walk, WalkId};

/// Paths that wait for their targets. The oldest make room.
const PATHS_MAX: usize = 1024;

#[derive(Default)]
pub(super) struct Missed {
    /// Files and folders of pods, oldest first.
    paths: VecDeque<(PathBuf, Instant)>,
    /// Walks that lead through such a path. They are judged after the next looks, which may still find their files.
    suspects: Vec<(Arc<Walk>, PathBuf)>,
    /// Walks that have had a file or a loss. An event may come late, when its file is read and removed.
    pub(super) accounted: HashSet<WalkId>,
}

impl Missed {
    pub(super) fn add_walk(&mut self, walk: &Arc<Walk>) {
        let path = self.paths.iter().find(|(path, _)| walk.is_pod_behind(path));
        self.suspects.extend(path.map(|(path, _)| (walk.clone(), path.clone())));
    }

    /// Keeps the paths whose time passes the test.
    pub(super) fn retain(&mut self, is_kept: impl Fn(Instant) -> bool) {
        self.paths.retain(|(_, since)| is_kept(*since));
    }
}

impl<O: Output> Reader<O> {
    /// Notes a file or folder that has existed, and of which nothing is open.
    pub(super) fn miss(&mut self, path: PathBuf, now: Instant) {
        if !self.holding.iter().any(|pattern| pattern.leads_through(&path)) {
            return;
        }
        let walks = self.jobs.iter().flat_map(|job| job.walks.values().flatten());
        let suspects = walks.filter(|walk| !self.missed.accounted.contains(&walk.id) && walk.is_pod_behind(&path));
        self.missed.suspects.extend(suspects.map(|walk| (walk.clone(), path.clone())));
        if self.missed.paths.len() == PATHS_MAX {
            self.missed.paths.pop_front();
        }
        self.missed.paths.push_back((path, now));
    }

    /// Counts one loss for each suspect that has never had a file.
    pub(super) fn judge_missed(&mut self, time: Time) {
        for (walk, path) in std::mem::take(&mut self.missed.suspects) {
            let is_wanted = walk.job.is_some_and(|job| self.jobs[job].walks.contains_key(&walk.target));
            if is_wanted && !self.log_counts.contains_key(&walk.id) && self.missed.accounted.insert(walk.id) {
                let pod = walk.target.pod.as_deref();
                warn!(path = %path.display(), pod, "a log was removed before it could be opened");
                let lost = Lost { reason: Reason::Vanished, bytes: 0, is_exact: false };
                self.report.lock().ledger.add(&path, pod, lost, time.wall_ns);
                self.is_ledger_changed = true;
            }
        }
    }
}
