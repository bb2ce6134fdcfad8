//! Turns targets into walks, and the paths that they find into logs.
use std::collections::{BTreeSet, HashSet};
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;
use std::{fs, io};

use super::Reader;
use crate::files::chain::Chain;
use crate::files::checkpoint::Name;
use crate::files::claims::LogId;
use crate::files::log::{Log, Mode};
use crate::files::names;
use crate::files::output::{Output, Time};
use crate::files::pattern::{Pattern, PatternError, Segment};
use crate::files::trouble::Trouble;
use crate::files::walker::{FOLDERS_MAX, Walk, WalkId};
use crate::targets::FileTarget;

/// Patterns of files without a target. A node has one folder for its pods.
const HOLDING_MAX: usize = 8;

impl<O: Output> Reader<O> {
    /// Replaces the targets of a job.
    pub(in crate::files) fn set_targets(&mut self, job: usize, targets: &[FileTarget], time: Time) {
        let wanted: HashSet<&FileTarget> = targets.iter().collect();
        let gone = self.jobs[job].walks.extract_if(|target, _| !wanted.contains(&**target));
        let gone: BTreeSet<WalkId> = gone.filter_map(|(_, walk)| Some(walk.ok()?.id)).collect();
        let mut added = Vec::new();
        let mut has_errors = false;
        for target in targets {
            if !self.jobs[job].walks.contains_key(target) {
                let target = Arc::new(target.clone());
                let walk = self.walk(job, &target);
                has_errors |= walk.is_err();
                added.extend(walk.as_ref().ok().cloned());
                self.jobs[job].walks.insert(target, walk);
            }
        }
        if has_errors {
            self.note_bad_patterns(time.steady);
        }
        // New walks come first, so that a folder which both need keeps its watch.
        self.walker.add(&added);
        for walk in &added {
            self.missed.add_walk(walk);
            let held = self.held.iter().filter(|held| walk.matches(&held.path));
            self.walker.news.found.extend(held.map(|held| (walk.clone(), held.path.clone())));
        }
        // Known logs must not wait for the scan of a large folder.
        if self.walker.scanning().any(|walk| added.iter().any(|added| added.id == walk)) {
            let known = self.logs.values().filter(|log| !matches!(log.mode, Mode::Following(_)));
            known.for_each(|log| self.walker.visit_path(&log.name.path, false));
        }
        let is_first = !targets.is_empty() && !std::mem::replace(&mut self.jobs[job].has_had_targets, true);
        if gone.is_empty() && !is_first {
            return;
        }
        self.walker.remove(&gone);
        self.waiting.forget(&gone);
        self.missed.accounted.retain(|walk| !gone.contains(walk));
        self.walker.news.found.retain(|(walk, _)| !gone.contains(&walk.id));
        let is_orphan = |log: &Log| match log.mode {
            Mode::Following(walk) => gone.contains(&walk),
            mode => is_first && mode == Mode::Draining,
        };
        let orphans = self.logs.iter().filter(|(_, log)| log.job == Some(job) && is_orphan(log));
        for (id, path) in orphans.map(|(id, log)| (*id, log.name.path.clone())).collect::<Vec<_>>() {
            self.set_mode(id, Mode::Draining);
            self.to_locate.insert(id);
            // Another target may match the file, too.
            self.walker.visit_path(&path, false);
        }
    }

    fn walk(&mut self, job: usize, target: &Arc<FileTarget>) -> Result<Arc<Walk>, PatternError> {
        let patterns = Pattern::parse(&target.pattern, &self.folder)?;
        let exclude = target.exclude.as_deref().filter(|exclude| !exclude.is_empty());
        let excludes = exclude.map(|exclude| Pattern::parse(exclude, &self.folder)).transpose()?.unwrap_or_default();
        if let Some(pattern) = patterns.first().filter(|_| target.pod.is_some()).and_then(all_pods) {
            self.hold_pattern(pattern);
        }
        self.last_id += 1;
        Ok(Arc::new(Walk { id: WalkId(self.last_id), job: Some(job), target: target.clone(), patterns, excludes }))
    }

    pub(super) fn hold_pattern(&mut self, pattern: Pattern) {
        if self.holding.len() < HOLDING_MAX && !self.holding.contains(&pattern) {
            self.holding.push(pattern.clone());
            self.last_id += 1;
            let (patterns, excludes) = (vec![pattern], Vec::new());
            let walk = Walk { id: WalkId(self.last_id), job: None, target: Arc::default(), patterns, excludes };
            self.walker.add(&[Arc::new(walk)]);
        }
    }

    pub(super) fn note_bad_patterns(&self, now: Instant) {
        for job in &self.jobs {
            for (target, error) in job.walks.iter().filter_map(|(target, walk)| Some((target, walk.as_ref().err()?))) {
                let without = target.exclude.as_ref().map(|exclude| format!(" without {exclude}")).unwrap_or_default();
                let (job, pattern) = (&job.settings.name, &target.pattern);
                self.report.note(format!("job {job} cannot use the pattern {pattern}{without}: {error}"), now);
            }
        }
    }

    /// Acts on all that the walker has seen.
    pub(super) fn take_news(&mut self, time: Time) {
        let now = time.steady;
        let mut news = std::mem::take(&mut self.walker.news);
        self.to_locate.extend(news.moved);
        news.written.into_iter().for_each(|id| self.enqueue(id, 0));
        // The order decides which of two names gives a file its label, and must not depend on the file system.
        news.found.sort_by(|(one, first), (other, second)| {
            (one.job.is_none(), first, one.id).cmp(&(other.job.is_none(), second, other.id))
        });
        let mut taken = HashSet::new();
        for (walk, path) in news.found {
            match walk.job {
                Some(job) => taken.extend(self.adopt(job, &walk, &path, time).filter(|_| !self.held.is_empty())),
                None => self.hold(path, now),
            }
        }
        if !taken.is_empty() {
            self.held.retain(|held| !taken.contains(&held.real));
        }
        news.missed.into_iter().for_each(|path| self.miss(path, now));
        for (folder, error) in news.unlisted {
            self.report.note(format!("cannot list the folder {}: {error}", folder.display()), now);
        }
        if news.has_too_many_folders {
            self.report.note(
                format!("the patterns lead through more than {FOLDERS_MAX} folders, or too deep; the rest is not read"),
                now,
            );
        }
    }

    /// Gives a path that a target matches its log. Returns the path without links if the target has got the log.
    fn adopt(&mut self, job: usize, walk: &Arc<Walk>, path: &Path, time: Time) -> Option<PathBuf> {
        let now = time.steady;
        // Most paths have no links, and a sweep over many idle logs need not prove that for each.
        if self.meet_idle(job, path) {
            return None;
        }
        let job_name = &self.jobs[job].settings.name;
        let real = match inspect(path) {
            Ok(Some(real)) => real,
            Ok(None) => self.held.iter().find(|held| held.path == path)?.real.clone(),
            Err(trouble) => {
                self.report.refuse(job_name, path, trouble.to_string(), now);
                return None;
            }
        };
        self.report.accept(job_name, path);
        let (pod, labels) = (walk.target.pod.clone(), walk.target.labels.clone());
        let name = Name { job: job_name.clone(), path: path.to_owned(), real: real.clone(), pod, labels };
        if real != path && self.meet_idle(job, &real) {
            return None;
        }
        // A job that was renamed finds its logs under the old name.
        let id = match self.known(Some(job), &real).or_else(|| self.known(None, &real)) {
            Some(id) => id,
            None if self.claim_place(walk, &name, time) => self.create(job, name.clone(), now),
            None => return None,
        };
        let log = self.logs.get_mut(&id)?;
        if matches!(log.mode, Mode::Following(_)) {
            return None;
        }
        if log.name != name {
            if log.name.job != name.job && log.saved.take().is_some() {
                self.forgotten.extend(super::turns::keys(&log.name));
            }
            (log.name, log.job, log.is_renamed) = (name, Some(job), true);
            if log.mode != Mode::Dormant {
                log.resume(&self.jobs[job].settings.pipeline);
            }
        }
        self.set_mode(id, Mode::Following(walk.id));
        self.to_locate.insert(id);
        Some(real)
    }

    /// The log of a job with this path, unless it is idle. `None` stands for all jobs that the configuration has no more.
    pub(super) fn known(&self, job: Option<usize>, real: &Path) -> Option<LogId> {
        self.by_real.get(real)?.iter().copied().find(|id| self.logs.get(id).is_some_and(|log| log.job == job))
    }

    /// Adds a dormant log for a file that has never been read.
    pub(super) fn create(&mut self, job: usize, name: Name, now: Instant) -> LogId {
        self.evict_dormant(now);
        let mut chain = Chain::new(name.real.clone());
        let held = self.held.iter().filter(|held| held.real == name.real);
        chain.spares = held.map(|held| held.handle.share(&self.descriptors)).collect();
        let mut log = Log::new(name, Some(job), chain, Vec::new(), now);
        log.is_renamed = true;
        log.not_before = now.checked_add(self.jobs[job].settings.decompression.initial_delay);
        self.insert(log)
    }
}

/// The path without links, or `None` if its folder is gone. The file may be missing, but it may not be anything else.
pub(super) fn inspect(path: &Path) -> Result<Option<PathBuf>, Trouble> {
    let unreadable = |error: io::Error| Trouble::Unreadable { path: path.to_owned(), error };
    let real = match names::resolve(path) {
        Err(error) if names::is_missing(&error) => return Ok(None),
        resolved => resolved.map_err(unreadable)?,
    };
    match fs::metadata(&real).map(|metadata| metadata.file_type()) {
        Ok(kind) if kind.is_dir() => Err(Trouble::NoFile("a folder")),
        Ok(kind) if kind.is_fifo() => Err(Trouble::NoFile("a pipe")),
        Ok(kind) if kind.is_socket() => Err(Trouble::NoFile("a socket")),
        Ok(kind) if !kind.is_file() => Err(Trouble::NoFile("a device")),
        Err(error) if !names::is_missing(&error) => Err(unreadable(error)),
        _ => Ok(Some(real)),
    }
}

/// The pattern for the logs of all pods, if this is the pattern of one: `FOLDER/POD/CONTAINER/*.log`.
fn all_pods(pattern: &Pattern) -> Option<Pattern> {
    let [folder @ .., pod, _, Segment::Suffix(suffix)] = &pattern.0[..] else { return None };
    let is_pod = match pod {
        Segment::Name(name) => name.matches('_').count() >= 2,
        other => *other != Segment::Folders,
    };
    let is_fixed = !folder.is_empty() && folder.iter().all(|segment| matches!(segment, Segment::Name(_)));
    (is_pod && is_fixed && suffix == ".log").then(|| Pattern::below(folder.to_vec(), 2, ".log"))
}
