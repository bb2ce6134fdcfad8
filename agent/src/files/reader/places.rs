//! Shares out the places in the table of logs. A file without a place waits until other logs are read and idle.
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::{Bounds, Reader};
use crate::files::checkpoint::Name;
use crate::files::claims::LogId;
use crate::files::handle::Stat;
use crate::files::names;
use crate::files::output::{Output, Time};
use crate::files::walker::{Walk, WalkId};

/// A target with fewer files may use the last quarter of the table, so that greedy patterns cannot shut out a pod.
pub(super) const FEW_FILES: usize = 16;
/// A file without a write for so long is backlog. It gets its place and its first turn after those with new lines.
const BACKLOG_NS: i64 = 60 * 1_000_000_000;
/// Time without a free place after which the status names the patterns that wait.
const CROWDED: Duration = Duration::from_secs(3);

/// The files that have no place yet.
#[derive(Default)]
pub(super) struct Waiting {
    /// Each with whether it is backlog.
    paths: BTreeMap<(WalkId, PathBuf), (Arc<Walk>, bool)>,
    /// Time since which files wait, and none has got a place.
    since: Option<Instant>,
    /// The turn by which each log that was queued at the last scan has been read once.
    scan_turn: usize,
}

impl Waiting {
    pub(super) fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    pub(super) fn has(&self, walk: WalkId) -> bool {
        self.paths.range((walk, PathBuf::new())..).next().is_some_and(|((first, _), _)| *first == walk)
    }

    pub(super) fn forget(&mut self, walks: &BTreeSet<WalkId>) {
        self.paths.retain(|(walk, _), _| !walks.contains(walk));
    }
}

pub(super) fn is_backlog(stat: &Stat, time: Time) -> bool {
    time.wall_ns.saturating_sub(stat.modified_ns) > BACKLOG_NS
}

impl<O: Output> Reader<O> {
    /// The logs that take a place. Dormant ones make room.
    pub(super) fn active_count(&self) -> usize {
        self.logs.len() - self.dormant.len()
    }

    /// Whether the table has a place for an idle log that has changed. Such a log is not bound by its pattern's share.
    pub(super) fn can_wake(&self) -> bool {
        self.active_count() < self.bounds.logs / 8 * 7
    }

    fn has_place(&self, walk: WalkId, is_backlog: bool) -> bool {
        let own = self.log_counts.get(&walk).copied().unwrap_or(0);
        let logs = if is_backlog && own >= FEW_FILES { self.bounds.logs / 8 * 7 } else { self.bounds.logs };
        own < logs / 2 && self.active_count() < if own < FEW_FILES { logs } else { logs / 4 * 3 }
    }

    /// Returns whether a new file gets a place now. Otherwise it waits, or a scan of its folder finds it again.
    pub(super) fn claim_place(&mut self, walk: &Arc<Walk>, name: &Name, time: Time) -> bool {
        if self.has_place(walk.id, true) {
            return true;
        }
        let is_backlog = Stat::find(&name.real).is_ok_and(|stat| stat.is_some_and(|stat| is_backlog(&stat, time)));
        if self.has_place(walk.id, is_backlog) {
            return true;
        }
        if self.waiting.paths.len() < self.bounds.logs || !self.waiting.has(walk.id) {
            self.waiting.paths.insert((walk.id, name.path.clone()), (walk.clone(), is_backlog));
        } else {
            self.walker.scan_later(walk, names::folder_of(&name.path));
        }
        self.next_upkeep.get_or_insert(time.steady + super::UPKEEP_EVERY);
        false
    }

    /// Forgets the oldest dormant log if the table is full. One that this step has woken may still get its target.
    pub(super) fn evict_dormant(&mut self, now: Instant) {
        let is_evictable = |id: &&LogId| self.logs.get(id).is_some_and(|log| log.woken != Some(now));
        if let Some(&oldest) = self.dormant.first().filter(|_| self.logs.len() >= self.bounds.logs).filter(is_evictable)
        {
            self.remove(oldest);
        }
    }

    /// Reports the waiting files again for which a place has become free, and names the patterns that get none.
    pub(super) fn offer_places(&mut self, now: Instant) {
        let paths = std::mem::take(&mut self.waiting.paths).into_iter();
        let (ready, rest): (Vec<_>, Vec<_>) =
            paths.partition(|(_, (walk, is_backlog))| self.has_place(walk.id, *is_backlog));
        self.waiting.paths = rest.into_iter().collect();
        let cannot_wake = self.idle.index.has_due() && !self.can_wake();
        let is_stuck = ready.is_empty() && (!self.waiting.is_empty() || cannot_wake);
        self.waiting.since = is_stuck.then(|| self.waiting.since.unwrap_or(now));
        self.walker.news.found.extend(ready.into_iter().map(|((_, path), (walk, _))| (walk, path)));

        let Bounds { logs, idle_logs, .. } = self.bounds;
        let patterns: BTreeSet<&str> = self.waiting.paths.values().map(|(walk, _)| &*walk.target.pattern).collect();
        let problems = patterns.into_iter().map(|pattern| {
            format!(
                "the pattern {pattern} matches too many files, and some wait: the memory is enough for {idle_logs} idle \
                 files and for {logs} others, of which one pattern gets half; narrow the pattern or raise --memory"
            )
        });
        let wake = cannot_wake.then(|| format!("more than {logs} files have new lines, and some wait; raise --memory"));
        let is_lasting = self.waiting.since.is_some_and(|since| since + CROWDED <= now);
        self.report.set_crowded(problems.chain(wake).filter(|_| is_lasting));
    }

    /// A walk that may report more files. Files that would be closed again before their first turn are not opened.
    pub(super) fn next_scan(&self) -> Option<WalkId> {
        let has_room = self.queued_count() < self.bounds.open_files / 2 || self.turns >= self.waiting.scan_turn;
        self.walker.scanning().find(|walk| has_room && !self.waiting.has(*walk))
    }

    pub(super) fn scan(&mut self) {
        if let Some(walk) = self.next_scan() {
            self.walker.scan(walk);
            // Turns alternate between two queues.
            self.waiting.scan_turn = self.turns + 2 * self.queued_count();
        }
    }

    fn queued_count(&self) -> usize {
        self.queues.iter().map(VecDeque::len).sum()
    }
}
