//! Moves logs that are read out of the table, and wakes them when their files change.
//!
//! A woken log is restored from its checkpoint as after a restart, so any rotation in between is handled in the usual way.
use std::path::Path;
use std::time::{Duration, Instant};

use tracing::warn;

use super::Reader;
use super::places::FEW_FILES;
use crate::files::chain::Gap;
use crate::files::claims::LogId;
use crate::files::generation::Generation;
use crate::files::handle::Stat;
use crate::files::idle_index::{SlotId, path_hash, stamp};
use crate::files::log::{Log, Mode};
use crate::files::names;
use crate::files::output::{Output, Time};
use crate::files::walker::{FOLDERS_MAX, WalkId};

/// Time without a write after which a log is idle.
const IDLE: Duration = Duration::from_secs(300);
/// Idle logs in folders without events that one poll looks at.
const POLLED_MAX: usize = 512;
/// Time for which an audit waits for scans, which do most of its work.
const AUDIT_PATIENCE: Duration = Duration::from_secs(30);

/// A log that has nothing to do. The one with the oldest write sorts first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Resting {
    modified_ns: i64,
    id: LogId,
    walk: WalkId,
    is_idle: bool,
    is_pod: bool,
}

impl<O: Output> Reader<O> {
    /// Moves idle logs to disk. If files wait for a place, half of the other logs that are read follow.
    pub(super) fn put_idle_away(&mut self, time: Time) {
        let mut ids = self.choose_idle(time);
        // The event of a write may have been taken, and the turn that it causes may not have come yet.
        ids.retain(|id| self.logs.get(id).is_some_and(is_unchanged));
        ids.truncate(self.bounds.idle_logs.saturating_sub(self.idle.index.len()));
        let logs = ids.iter().filter_map(|id| self.logs.get(id));
        let result = if ids.is_empty() { Ok(Vec::new()) } else { self.idle.put(logs) };
        let result = result.and_then(|slots| {
            ids.iter().zip(slots).for_each(|(id, slot)| self.drop_idle(*id, slot));
            self.idle.tidy(&self.output)
        });
        if let Err(error) = result {
            self.report.note(format!("cannot keep idle files in the state folder: {error}"), time.steady);
        }
    }

    fn choose_idle(&self, time: Time) -> Vec<LogId> {
        let mut active = self.active_count();
        let is_full = self.idle.index.has_due() && !self.can_wake()
            || !self.waiting.is_empty() && active >= self.bounds.logs / 8 * 5;
        let is_pressed = |log: &Resting| is_full || self.waiting.has(log.walk);
        let mut resting: Vec<Resting> = self.logs.iter().filter_map(|(id, log)| self.resting(*id, log, time)).collect();
        resting.retain(|log| log.is_idle || is_pressed(log));
        resting.sort_unstable();
        let wanted = resting.iter().filter(|log| is_pressed(log)).count().div_ceil(2);
        let mut counts = self.log_counts.clone();
        let mut ids = Vec::new();
        for log in resting {
            let own = counts.entry(log.walk).or_default();
            // The newest files of each target stay open, so that even a write just before their deletion is read.
            let is_spare = *own > FEW_FILES || is_full || !log.is_pod && active > self.bounds.logs / 4;
            if is_spare && (log.is_idle || ids.len() < wanted) {
                *own = own.saturating_sub(1);
                active -= 1;
                ids.push(log.id);
            }
        }
        ids
    }

    fn resting(&self, id: LogId, log: &Log, time: Time) -> Option<Resting> {
        let (Mode::Following(walk), Some(live)) = (log.mode, log.chain.live()) else { return None };
        let chain = &log.chain;
        let now = time.steady;
        let has_work =
            log.retry.is_some() || log.timer.is_some() || log.counted_bytes > 0 || self.to_locate.contains(&id);
        if has_work || live.deleted.is_some() || chain.next(now).is_some() || chain.due().is_some() {
            return None;
        }
        let modified_ns = live.record.modified_ns;
        let is_old = time.wall_ns.saturating_sub(modified_ns) >= IDLE.as_nanos() as i64 || live.changed + IDLE <= now;
        // Only an open file keeps its unfinished last line through a deletion, or follows its writer under any name.
        let is_done = chain.unread_bytes() == 0 && chain.followed().count() == 1;
        // The clock of a file server may be behind, so that each write looks old.
        let is_idle = is_old && is_done && log.woken.is_none_or(|woken| woken + IDLE <= now);
        Some(Resting { modified_ns, id, walk, is_idle, is_pod: log.name.pod.is_some() })
    }

    /// Drops a log whose checkpoint the file of idle logs has now.
    fn drop_idle(&mut self, id: LogId, slot: Option<SlotId>) {
        let (Some(log), Some(slot)) = (self.logs.get_mut(&id), slot) else { return };
        self.idle.index.meet(slot, self.walker.folders.keep(&log.name.real, FOLDERS_MAX));
        self.idle.index.check(slot, log.chain.live().map(Generation::stat));
        // The files are not left to other logs, which find this one by its inode.
        log.chain.generations.clear();
        self.remove(id);
    }

    /// Compares the file with its idle log, and returns whether a job has one with this path.
    pub(super) fn meet_idle(&mut self, job: usize, real: &Path) -> bool {
        let path = path_hash(real);
        if let Some(slot) = self.idle.index.find(job, path) {
            // The watch comes before the look, so that it reports whatever the look misses.
            self.idle.index.meet(slot, self.walker.folders.keep(real, FOLDERS_MAX));
            self.idle.index.check(slot, Stat::find(real).ok().flatten());
            return true;
        }
        // A job that was renamed finds its logs under the old name.
        let is_orphan = |slot: &SlotId| usize::from(self.idle.index.get(*slot).job) >= self.jobs.len();
        let orphan = self.idle.index.with_path(path).into_iter().find(is_orphan);
        let Some(orphan) = orphan.filter(|_| self.known(Some(job), real).is_none()) else { return false };
        self.idle.index.make_due(orphan, false);
        true
    }

    /// Passes events to the logs whose files are closed.
    pub(super) fn take_touched(&mut self) {
        for (path, is_written) in std::mem::take(&mut self.walker.news.touched) {
            for id in
                self.by_real.get(&path).into_iter().flatten().filter(|id| is_written && !self.dormant.contains(id))
            {
                if let Some(log) = self.logs.get_mut(id)
                    && log.chain.gap == Gap::None
                    && log.chain.live().is_some_and(|live| live.handle.is_none())
                {
                    log.chain.gap = Gap::Written;
                }
            }
            let index = &mut self.idle.index;
            if !index.is_empty() {
                let bases =
                    names::bases(names::name_of(&path)).map(|base| (path_hash(&path.with_file_name(base)), false));
                for (hash, is_written) in bases.chain([(path_hash(&path), is_written)]) {
                    index.with_path(hash).into_iter().for_each(|slot| index.make_due(slot, is_written));
                }
            }
        }
    }

    pub(super) fn wake_due(&mut self, time: Time) {
        for _ in 0..self.bounds.portion() {
            let Some(slot) = self.can_wake().then(|| self.idle.index.next_due()).flatten() else { break };
            self.wake(slot, time);
        }
        if self.idle.index.has_due() {
            self.next_upkeep.get_or_insert(time.steady + super::UPKEEP_EVERY);
        }
    }

    /// Puts an idle log back into the table, and lets the patterns find it.
    pub(super) fn wake(&mut self, slot: SlotId, time: Time) -> Option<LogId> {
        let flags = self.idle.index.get(slot);
        let (name, place) = match self.idle.take(slot) {
            Ok(saved) => saved,
            Err(error) => {
                warn!(%error, "cannot read the checkpoint of an idle file, files without one are read from their end");
                self.lose_positions(time);
                self.next_sweep = self.next_sweep.min(self.swept + super::SWEEP_PAUSE);
                return None;
            }
        };
        self.evict_dormant(time.steady);
        self.walker.visit_path(&name.path, false);
        let id = self.restore_log(name, place, !flags.is_checked(), time);
        let log = self.logs.get_mut(&id)?;
        (log.is_renamed, log.woken) = (true, Some(time.steady));
        if flags.is_written() {
            log.chain.gap = Gap::Written;
        }
        self.changed.insert(id);
        Some(id)
    }

    pub(super) fn is_audit_due(&self, now: Instant) -> bool {
        let patience = if self.walker.is_scanning() { AUDIT_PATIENCE } else { Duration::ZERO };
        self.audit.is_some_and(|(_, due)| due + patience <= now)
    }

    /// Looks at a portion of the idle logs that no pattern has led to. Their files may be gone, or their links turned.
    pub(super) fn audit(&mut self, now: Instant) {
        // The paths that wait for this step may still lead to some.
        let is_due = self.is_audit_due(now) && self.walker.news.found.is_empty();
        let Some((mut cursor, due)) = self.audit.take_if(|_| is_due) else { return };
        for _ in 0..self.bounds.portion() {
            let Some(slot) = self.idle.index.next_unmet(&mut cursor) else { return };
            self.check_idle(slot);
        }
        self.audit = Some((cursor, due));
    }

    /// Looks at the next idle logs in folders without events.
    pub(super) fn poll_idle(&mut self) {
        for _ in 0..POLLED_MAX {
            let Some(slot) = self.idle.index.next_polled(&mut self.poll_cursor) else {
                self.poll_cursor = 0;
                return;
            };
            self.check_idle(slot);
        }
    }

    fn check_idle(&mut self, slot: SlotId) {
        match self.idle.real(slot).map(|real| Stat::find(&real)) {
            Some(Ok(found)) => self.idle.index.check(slot, found),
            // A folder that cannot be read may still have the file.
            Some(Err(_)) => {}
            None => self.idle.index.make_due(slot, false),
        }
    }
}

/// Whether the live file is as the log has last measured it.
fn is_unchanged(log: &Log) -> bool {
    let found = Stat::find(&log.name.real).ok().flatten();
    found.zip(log.chain.live()).is_some_and(|(found, live)| stamp(&found) == stamp(&live.stat()))
}
