//! Keeps descriptors, the disk space of deleted files, unfinished lines and dormant logs within their bounds.
use std::time::{Duration, Instant};

use super::{Reader, UPKEEP_EVERY};
use crate::files::claims::LogId;
use crate::files::generation::Generation;
use crate::files::listing::Listing;
use crate::files::log::Mode;
use crate::files::names;
use crate::files::output::{Output, Time};
use crate::files::trouble::{Lost, Reason};

/// Time for which a file without a target stays open. Labels are waited for 60 s.
const HOLD: Duration = Duration::from_secs(90);
/// Disk space that deleted files may keep beyond their grace.
const DELETED_BYTES_MAX: u64 = 256 << 20;
/// Time for which a deleted file of any size stays open while the reader makes progress.
const GRACE: Duration = Duration::from_secs(300);
/// Time after which a full outbox counts as an outage. The grace ends with it.
const OUTAGE: Duration = Duration::from_secs(2);

impl<O: Output> Reader<O> {
    pub(super) fn upkeep(&mut self, time: Time) {
        let now = time.steady;
        // Logs that wait for their turn still grow, and the status shows by how much.
        let waiting: Vec<LogId> = self.queues.iter().flatten().copied().filter(|_| self.is_blocked()).collect();
        for id in waiting {
            let is_open = self.logs.get(&id).is_some_and(|log| log.chain.followed().all(|file| file.handle.is_some()));
            if !self.refresh(id, now) && is_open {
                self.to_locate.insert(id);
            }
            self.publish(id, time);
        }
        self.put_idle_away(time);
        self.offer_places(now);
        self.queues.iter_mut().for_each(|queue| queue.retain(|id| self.logs.contains_key(id)));
        self.held.retain(|held| now < held.since + HOLD);
        self.missed.retain(|since| now < since + HOLD);
        let deleted_bytes = self.shed_deleted(now);
        let polled = self.walker.folders.polled_count();
        if self.walker.folders.is_exhausted && polled > 0 {
            self.report.note("some folders are polled; raise fs.inotify.max_user_watches".to_owned(), now);
        }
        let mut state = self.report.lock();
        (state.open_files, state.deleted_bytes, state.polled_folders) =
            (self.descriptors.count(), deleted_bytes, polled);
        state.is_blocked = self.is_outage(now);
        let counts = self.jobs.iter().zip(self.idle.counts()).filter(|(_, count)| *count > 0);
        state.idle = counts.map(|(job, count)| (job.settings.name.clone(), count)).collect();
        let is_catching_up = !self.waiting.is_empty() || self.walker.is_scanning() || self.idle.index.has_due();
        if !is_catching_up {
            self.listing = Listing::default();
        }
        let has_files = deleted_bytes > 0 || !self.held.is_empty() || self.idle.has_other_files();
        let has_work = self.is_blocked() || is_catching_up || has_files;
        self.next_upkeep = has_work.then_some(now + UPKEEP_EVERY);
    }

    fn is_outage(&self, now: Instant) -> bool {
        self.blocked_since.is_some_and(|since| since + OUTAGE <= now)
    }

    /// Closes deleted files that take too much space, and returns the space of the others.
    fn shed_deleted(&mut self, now: Instant) -> u64 {
        let (grace, bytes_max) = match self.is_outage(now) {
            true => (Duration::ZERO, DELETED_BYTES_MAX.min(self.bounds.outbox_bytes)),
            false => (GRACE, DELETED_BYTES_MAX),
        };
        let mut bytes: u64 = self.deleted().map(|(_, _, generation)| generation.disk_bytes).sum();
        if bytes <= bytes_max {
            return bytes;
        }
        let is_due = |generation: &Generation| generation.deleted.is_some_and(|deleted| deleted + grace <= now);
        let due = self.deleted().filter(|(_, _, generation)| is_due(generation));
        let mut due: Vec<_> =
            due.map(|(id, index, file)| (!has_copy(file), file.deleted, id, index, file.disk_bytes)).collect();
        due.sort_unstable();
        for (_, _, id, index, disk_bytes) in due {
            if bytes > bytes_max {
                bytes -= disk_bytes;
                self.give_up(id, index);
            }
        }
        bytes
    }

    fn deleted(&self) -> impl Iterator<Item = (LogId, usize, &Generation)> {
        let files = self
            .logs
            .iter()
            .flat_map(|(id, log)| log.chain.generations.iter().enumerate().map(|(index, file)| (*id, index, file)));
        files.filter(|(_, _, generation)| generation.deleted.is_some())
    }

    /// Closes a deleted file. The next look finds its `.gz`, or counts its unread bytes.
    fn give_up(&mut self, id: LogId, index: usize) {
        if let Some(log) = self.logs.get_mut(&id) {
            log.chain.generations[index].close();
            self.to_locate.insert(id);
        }
    }

    /// Closes files if too many are open: first those that can be opened again, and of those the idle ones.
    pub(super) fn shed_descriptors(&mut self, current: LogId) {
        if self.descriptors.count() <= self.bounds.open_files {
            return;
        }
        let goal = self.bounds.open_files / 8 * 7;
        let mut open = Vec::new();
        for (&id, log) in &self.logs {
            let next = log.chain.generations.iter().position(|generation| !generation.is_read());
            for (index, file) in log.chain.generations.iter().enumerate().filter(|(_, file)| file.handle.is_some()) {
                let is_needed = id == current && Some(index) == next;
                open.extend((!is_needed).then_some((file.deleted.is_some(), !file.is_read(), log.used, id, index)));
            }
        }
        open.sort_unstable();
        for (is_deleted, _, _, id, index) in open {
            if self.descriptors.count() <= if is_deleted { self.bounds.open_files } else { goal } {
                break;
            } else if is_deleted {
                self.give_up(id, index);
            } else if let Some(log) = self.logs.get_mut(&id) {
                log.chain.generations[index].close();
            }
        }
    }

    /// Counts the unfinished lines of a log. Beyond the bound they are sent as they are.
    pub(super) fn count_held_bytes(&mut self, id: LogId) {
        let Some(log) = self.logs.get_mut(&id) else { return };
        let others = self.held_bytes - log.counted_bytes;
        let fair_bytes = self.bounds.held_bytes / self.bounds.logs;
        let Some(session) = log.session() else { return };
        let bytes = session.held_bytes();
        if bytes > fair_bytes && others + bytes > self.bounds.held_bytes {
            session.finish(&mut self.output);
            self.changed.insert(id);
            let problem =
                "unfinished lines and blocks of files fill their memory, and some are sent in parts; raise --memory";
            self.report.note(problem.to_owned(), self.swept);
        }
        log.counted_bytes = session.held_bytes();
        self.held_bytes = others + log.counted_bytes;
    }

    /// Forgets dormant logs whose files are gone, and lets go of logs whose link leads elsewhere now.
    pub(super) fn check_names(&mut self, time: Time) {
        let mut ids: Vec<LogId> = self.logs.keys().copied().collect();
        ids.sort_by_key(|id| self.logs.get(id).map(|log| names::folder_of(&log.name.real)));
        let mut listing = Listing::default();
        for id in ids {
            let Some(log) = self.logs.get_mut(&id) else { continue };
            log.chain.is_watched = false;
            let has_moved = || names::resolve(&log.name.path).is_ok_and(|real| real != log.name.real);
            match log.mode {
                Mode::Following(_) if log.name.path.exists() && has_moved() => self.set_mode(id, Mode::Draining),
                // A folder that cannot be read may still have the files.
                Mode::Dormant if !log.chain.has_files(&mut listing).unwrap_or(true) => {
                    let bytes = log.chain.unread_bytes();
                    let lost = Lost { reason: Reason::Vanished, bytes, is_exact: false };
                    self.desk.findings.losses.extend((bytes > 0 && log.name.pod.is_some()).then_some(lost));
                    self.publish(id, time);
                    self.remove(id);
                }
                _ => {}
            }
        }
    }
}

/// Whether a deleted file has a `.gz`, so that closing it loses nothing yet.
fn has_copy(generation: &Generation) -> bool {
    let mut path = generation.record.path.clone();
    if generation.record.packing.is_none() {
        path.as_mut_os_string().push(".gz");
    }
    path.exists()
}
