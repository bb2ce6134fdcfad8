//! The life of a log in the reader: its looks at the folder, its turns, its modes and its end.
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use tracing::{info, warn};

use super::Reader;
use super::places::is_backlog;
use crate::files::chain::{Context, Gap, Outcome};
use crate::files::checkpoint::{self, Name};
use crate::files::claims::{LogId, Owner};
use crate::files::handle::Stat;
use crate::files::log::{Log, Mode};
use crate::files::names;
use crate::files::output::{Output, Time};
use crate::files::report::Source;
use crate::files::trouble::Trouble;

/// Pause after a look that a rotation has crossed.
const RACE_PAUSE: Duration = Duration::from_millis(2);
/// Pause after a look or a read that has failed.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Missing files that are remembered, in case they turn up.
const MISSING_MAX: usize = 4096;

pub(super) fn keys(name: &Name) -> [String; 2] {
    [checkpoint::NAME, checkpoint::PLACE].map(|prefix| format!("{prefix}{}", name.hash()))
}

impl<O: Output> Reader<O> {
    /// Adds a dormant log.
    pub(super) fn insert(&mut self, log: Log) -> LogId {
        self.last_id += 1;
        let id = LogId(self.last_id);
        self.by_real.entry(log.name.real.clone()).or_default().push(id);
        self.dormant.insert(id);
        self.logs.insert(id, log);
        id
    }

    /// Drops a log with its checkpoint.
    pub(super) fn remove(&mut self, id: LogId) {
        self.set_mode(id, Mode::Dormant);
        let Some(log) = self.logs.remove(&id) else { return };
        self.dormant.remove(&id);
        self.changed.remove(&id);
        if let Some(ids) = self.by_real.get_mut(&log.name.real) {
            ids.retain(|other| *other != id);
            if ids.is_empty() {
                self.by_real.remove(&log.name.real);
            }
        }
        if log.saved.is_some() {
            self.forgotten.extend(keys(&log.name));
        }
    }

    pub(super) fn set_mode(&mut self, id: LogId, mode: Mode) {
        let Some(log) = self.logs.get_mut(&id) else { return };
        let Some(job) = log.job.filter(|_| log.mode != mode) else { return };
        let old = std::mem::replace(&mut log.mode, mode);
        if let Mode::Following(walk) = old
            && let Some(count) = self.log_counts.remove(&walk).filter(|&count| count > 1)
        {
            self.log_counts.insert(walk, count - 1);
        }
        if let Mode::Following(walk) = mode {
            *self.log_counts.entry(walk).or_default() += 1;
        }
        self.changed.insert(id);
        if old == Mode::Dormant {
            log.resume(&self.jobs[job].settings.pipeline);
            self.dormant.remove(&id);
            self.walker.folders.attach(&log.name.real, id);
            self.to_locate.insert(id);
        } else if mode == Mode::Dormant {
            log.suspend(&mut self.output);
            log.chain.followed().for_each(|generation| self.claims.leave(Owner { job, log: id }, &generation.record));
            self.claims.set(Owner { job, log: id }, std::iter::empty());
            self.held_bytes -= std::mem::take(&mut log.counted_bytes);
            self.dormant.insert(id);
            self.walker.folders.detach(&log.name.real, id);
            self.report.lock().sources.remove(&id);
            self.set_timer(id, None);
        }
    }

    pub(super) fn enqueue(&mut self, id: LogId, queue: usize) {
        if let Some(log) = self.logs.get_mut(&id).filter(|log| !log.is_queued) {
            log.is_queued = true;
            self.queues[queue].push_back(id);
        }
    }

    fn set_timer(&mut self, id: LogId, due: Option<Instant>) {
        if let Some(log) = self.logs.get_mut(&id).filter(|log| log.timer != due) {
            if let Some(old) = std::mem::replace(&mut log.timer, due) {
                self.timers.remove(&(old, id));
            }
            self.timers.extend(due.map(|due| (due, id)));
        }
    }

    /// Acts on the timer of a log. Looks at the folder go on while the outbox is full, so they wait in no queue.
    pub(super) fn ring(&mut self, id: LogId, now: Instant) {
        self.set_timer(id, None);
        let Some(log) = self.logs.get(&id) else { return };
        if log.retry.is_some_and(|retry| retry <= now) || log.chain.has_finished(now) {
            self.to_locate.insert(id);
        }
        self.enqueue(id, 0);
    }

    /// Looks at the folders of these logs. Known logs come first, because a new name may lead to one of their files.
    pub(super) fn locate_all(&mut self, mut ids: BTreeSet<LogId>, time: Time) {
        if ids.is_empty() {
            return;
        }
        self.add_originals(&mut ids, time);
        let logs =
            ids.into_iter().filter_map(|id| Some((id, self.logs.get(&id).filter(|log| log.mode != Mode::Dormant)?)));
        let mut logs: Vec<_> = logs.collect();
        logs.sort_by_key(|(_, log)| (!log.chain.is_started, names::folder_of(&log.name.real)));
        let looks: Vec<_> = logs.into_iter().map(|(id, log)| (id, Stat::find(&log.name.real))).collect();
        self.listing.expire();
        for (id, live) in looks {
            let queue = usize::from(matches!(&live, Ok(Some(stat)) if is_backlog(stat, time)));
            self.locate(id, live, time);
            self.settle(id, queue, time);
            self.shed_descriptors(id);
        }
        if std::mem::take(&mut self.claims.has_news) {
            let is_waiting = |log: &Log| log.has_failed;
            let timers = self.timers.iter().map(|(_, id)| *id);
            self.to_locate.extend(timers.filter(|id| self.logs.get(id).is_some_and(is_waiting)));
        }
    }

    fn locate(&mut self, id: LogId, live: std::io::Result<Option<Stat>>, time: Time) {
        let Some((job, log)) = self.logs.get_mut(&id).and_then(|log| Some((log.job?, log))) else { return };
        let start = self.jobs[job].start;
        // Positions of a former agent are older than lost ones of this agent.
        let takes_over = start.takes_over(time.wall_ns) && (start.blind_ns == 0 || self.former.is_damaged);
        let mut context = Context {
            owner: Owner { job, log: id },
            claims: &mut self.claims,
            idle: &self.idle.index,
            listing: &mut self.listing,
            descriptors: &self.descriptors,
            buffer: &mut self.desk.buffer,
            packing: self.jobs[job].settings.decompression.packing,
            start,
            former: if takes_over && !log.chain.is_started { self.former.get(&log.name.path) } else { None },
            is_rebooted: log.is_rebooted,
            now: time.steady,
            now_ns: time.wall_ns,
            findings: &mut self.desk.findings,
        };
        let outcome = live.map(|live| log.chain.locate(live, &mut context)).unwrap_or_else(|error| {
            context.findings.troubles.push(Trouble::Unreadable { path: log.name.real.clone(), error });
            Outcome::Later
        });
        log.has_failed |= outcome == Outcome::Later;
        if let (Mode::Following(walk), false) = (log.mode, log.chain.generations.is_empty()) {
            self.missed.accounted.insert(walk);
        }
        log.used = time.steady;
        log.retry = match outcome {
            Outcome::Done => None,
            Outcome::Raced | Outcome::Idle(_) => Some(time.steady + RACE_PAUSE),
            Outcome::Later => Some(time.steady + RETRY_PAUSE),
        };
        if outcome == Outcome::Done {
            log.is_rebooted = false;
            if std::mem::take(&mut log.has_failed)
                && let Some(source) = self.report.lock().sources.get_mut(&id)
            {
                source.error = None;
            }
        }
        self.changed.insert(id);
        if let Some(file) = self.desk.findings.missing.take().filter(|_| self.missing.len() < MISSING_MAX) {
            self.missing.insert((job, file.inode), log.name.path.clone());
        }
        for file in std::mem::take(&mut self.desk.findings.inherited) {
            if let Some(path) = self.missing.remove(&(job, file.inode)) {
                info!(path = %path.display(), "a missing log was found under another name, and nothing of it is lost");
                self.report.lock().ledger.retract(&path);
                self.is_ledger_changed = true;
            }
        }
        if let Outcome::Idle(slot) = outcome
            && let Some(owner) = self.wake(slot, time).and_then(|owner| self.logs.get_mut(&owner))
            && owner.chain.live().is_some_and(|live| live.record.identity.born_ns != 0)
        {
            // Its file has been seen, so nothing has vanished.
            owner.chain.gap = Gap::None;
        }
    }

    pub(super) fn next_turn(&mut self, time: Time) {
        self.turns += 1;
        let first = self.turns % 2;
        let Some(id) = self.queues[first].pop_front().or_else(|| self.queues[1 - first].pop_front()) else { return };
        let Some(log) = self.logs.get_mut(&id) else { return };
        log.is_queued = false;
        if matches!(log.mode, Mode::Waiting(_)) {
            self.settle(id, 1, time);
        } else if log.mode != Mode::Dormant {
            self.turn(id, time);
        }
    }

    /// Reads one buffer of a log.
    pub(super) fn turn(&mut self, id: LogId, time: Time) {
        let now = time.steady;
        if !self.refresh(id, now) {
            // The look comes at once, because a file that was closed for lack of descriptors may be closed again soon.
            self.locate_all(BTreeSet::from([id]), time);
        }
        let Some((job, log)) = self.logs.get_mut(&id).and_then(|log| Some((log.job?, log))) else { return };
        let next = log.chain.next(now);
        if let Some(next) = next.filter(|_| log.paused_until(time).is_none()) {
            log.used = now;
            self.changed.insert(id);
            if let Err(error) = log.read(next, self.jobs[job].settings.encoding, &mut self.desk, &mut self.output, time)
            {
                let path = log.chain.generations[next.index].record.path.clone();
                self.desk.findings.troubles.push(Trouble::Unreadable { path, error });
                log.not_before = Some(now + RETRY_PAUSE);
            }
            if log.chain.generations[next.index].handle.is_none() && log.retry.is_none() {
                self.to_locate.insert(id);
            }
        } else if let Some(session) = log.session().filter(|_| next.is_none()) {
            // A block is cut only when its file has nothing more, so that a busy agent cuts no more than an idle one.
            let held_bytes = session.held_bytes();
            session.expire(time.wall_ns, &mut self.output);
            self.changed.extend((session.held_bytes() != held_bytes).then_some(id));
        }
        self.settle(id, 1, time);
    }

    /// Learns the sizes of a log's files. Returns `false` if it is time to look at its folder.
    pub(super) fn refresh(&mut self, id: LogId, now: Instant) -> bool {
        let Some(log) = self.logs.get_mut(&id) else { return true };
        // The look meets an error again, and names it.
        log.chain.refresh(now).unwrap_or(false) || log.retry.is_some()
    }

    /// Reports on a log, and decides what it waits for next.
    pub(super) fn settle(&mut self, id: LogId, queue: usize, time: Time) {
        let now = time.steady;
        self.publish(id, time);
        self.count_held_bytes(id);
        self.next_upkeep.get_or_insert(now + super::UPKEEP_EVERY);
        while let Some(mode) = self.next_mode(id, time) {
            if mode == Mode::Dormant && self.logs.get(&id).is_some_and(|log| log.chain.is_gone()) {
                return self.remove(id);
            }
            self.set_mode(id, mode);
        }
        let Some(log) = self.logs.get_mut(&id).filter(|log| log.mode != Mode::Dormant) else { return };
        let has_others = log.chain.followed().any(|generation| !generation.is_live);
        self.walker.folders.set_attentive(&log.name.real, id, has_others);
        if log.retry.is_none() && log.chain.has_finished(now) {
            self.to_locate.insert(id);
        }
        let pause = if let Mode::Waiting(until) = log.mode { Some(until) } else { log.paused_until(time) };
        let is_open = |index: usize| log.retry.is_none() || log.chain.generations[index].handle.is_some();
        let next = log.chain.next(now);
        let is_ready = pause.is_none() && next.is_some_and(|next| is_open(next.index));
        let block =
            log.session().and_then(|session| session.deadline_ns()).filter(|_| pause.is_none() && next.is_none());
        let block = block.map(|deadline_ns| time.deadline(deadline_ns));
        let due = [pause, log.retry, block, log.chain.due().filter(|&due| due > now)].into_iter().flatten().min();
        self.set_timer(id, due);
        if is_ready {
            self.enqueue(id, queue);
        }
    }

    /// The mode into which a log passes by itself.
    fn next_mode(&self, id: LogId, time: Time) -> Option<Mode> {
        let log = self.logs.get(&id)?;
        let chain = &log.chain;
        let is_pod = log.name.pod.is_some();
        let has_live = chain.live().is_some();
        let is_at_rest = || !self.to_locate.contains(&id) && chain.next(time.steady).is_none() && chain.due().is_none();
        match log.mode {
            Mode::Dormant => None,
            Mode::Waiting(until) if time.steady < until && (has_live || log.retry.is_some()) => None,
            // Other targets are there at once, so the configuration has dropped this one.
            Mode::Waiting(_) if !is_pod && has_live => Some(Mode::Dormant),

            Mode::Waiting(_) => Some(Mode::Draining),
            // The saved labels are the best ones while Kubernetes does not answer.
            Mode::Draining if is_pod && has_live && !self.jobs[log.job?].has_had_targets => None,
            Mode::Draining => is_at_rest().then_some(Mode::Dormant),
            // A file that returns behind a link causes no event in the link's folder, so its log must keep watch.
            Mode::Following(_) => {
                let is_idle = !has_live && log.retry.is_none() && is_at_rest();
                (is_idle && !log.name.path.is_symlink()).then_some(Mode::Dormant)
            }
        }
    }

    /// Passes the state of a log and the findings on the desk to the agent's log and to the board.
    pub(super) fn publish(&mut self, id: LogId, time: Time) {
        let findings = std::mem::take(&mut self.desk.findings);
        let Some(log) = self.logs.get_mut(&id) else { return };
        for trouble in &findings.troubles {
            if log.should_log(trouble, time.steady) {
                warn!(job = log.name.job, path = %log.name.path.display(), "{trouble}");
            }
        }
        // A partial line or a block must not be joined with the lines behind a gap.
        if let Some(session) = log.session().filter(|_| findings.losses.iter().any(|lost| lost.bytes > 0)) {
            session.finish(&mut self.output);
            self.changed.insert(id);
        }
        let Name { job, path, pod, .. } = &log.name;
        for lost in &findings.losses {
            let (reason, bytes, exact) = (lost.reason.word(), lost.bytes, lost.is_exact);
            warn!(job, path = %path.display(), pod, reason, bytes, exact, "bytes of a log will never be read");
            self.report.lock().ledger.add(path, pod.as_deref(), *lost, time.wall_ns);
            self.is_ledger_changed = true;
        }
        if log.mode == Mode::Dormant {
            return;
        }
        let mut state = self.report.lock();
        (state.read_bytes, state.read_lines) = (self.desk.read_bytes, self.desk.read_lines);
        let source = state.sources.entry(id).or_insert_with(|| Source { job: job.clone(), ..Source::default() });
        if source.path.as_os_str() != path.as_os_str() {
            source.path.clone_from(path);
        }
        let current = log.chain.followed().find(|generation| !generation.is_read()).or(log.chain.generations.last());
        source.offset = current.map_or(0, |generation| generation.record.offset);
        source.behind_bytes = log.chain.unread_bytes();
        source.behind_since = log.chain.next(time.steady).map(|_| source.behind_since.unwrap_or(time.steady));
        if let Some(trouble) = findings.troubles.last() {
            source.error = Some(trouble.to_string());
        }
    }
}
