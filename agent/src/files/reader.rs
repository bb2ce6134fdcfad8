//! The reader of one lane: it owns all logs, gives them turns, and appends their lines with their checkpoints.
//!
//! The caller passes the time and the events, and does all the waiting. One invariant carries "exactly once": a batch
//! is appended only together with the checkpoints of all logs that have added lines to it.
mod bounds;
mod found;
mod held;
mod idle;
mod missed;
mod places;
mod relatives;
mod restore;
mod turns;

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use smallvec::SmallVec;

use self::held::Held;
pub(super) use self::held::REPORT_DELAY;
use self::missed::Missed;
use self::places::Waiting;
pub(super) use self::restore::{Saved, Setup};
use super::chain::Start;
use super::checkpoint;
use super::claims::{Claims, LogId};
use super::format::{Decompression, Encoding};
use super::handle::Tally;
use super::idle::Idle;
use super::inbox::Events;
use super::listing::Listing;
use super::log::{Desk, Log};
use super::output::{Output, Time};
use super::pattern::{Pattern, PatternError};
use super::report::Report;
use super::walker::{Walk, WalkId, Walker};
use crate::files::promtail_positions::PromtailPositions;
use crate::stage::Pipeline;
use crate::targets::FileTarget;

/// Shortest time between two appends of batches that are not full. Each costs an fsync.
const FLUSH_EVERY: Duration = Duration::from_millis(50);
/// The same while the outbox is full. Checkpoints then go to its reserve, so that a restart knows what was unread.
const FLUSH_BLOCKED_EVERY: Duration = Duration::from_millis(500);
/// Part of the outbox's reserve that one wait for room may use. The rest is for the sources that stop.
const RESERVE_BYTES_MAX: usize = 2 << 20;
const POLL_EVERY: Duration = Duration::from_millis(250);
/// Time between two looks at everything. They find what gives no event, such as a new mount.
const SWEEP_EVERY: Duration = Duration::from_secs(60);
/// Each idle log adds so much to that time once they are many, so that the looks take a fixed share of a core.
const SWEEP_PER_IDLE_LOG: Duration = Duration::from_millis(3);
/// Shortest time between two such looks after events were lost.
const SWEEP_PAUSE: Duration = Duration::from_secs(1);
/// Time between two checks of the bounds while the reader has work.
const UPKEEP_EVERY: Duration = Duration::from_millis(500);

/// A step back of the host's clock that counts as a jump.
const JUMP_NS: i64 = 10_000_000_000;

/// The settings of a job, without its targets.
pub(super) struct JobSettings {
    pub(super) name: String,
    pub(super) pipeline: Pipeline,
    pub(super) encoding: Encoding,
    pub(super) decompression: Decompression,
}

struct Job {
    settings: JobSettings,
    start: Start,
    walks: HashMap<Arc<FileTarget>, Result<Arc<Walk>, PatternError>>,
    /// Whether discovery has answered since the start.
    has_had_targets: bool,
    /// Whether the host has booted since the job last ran.
    is_rebooted: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    pub(super) logs: usize,
    pub(super) idle_logs: usize,
    pub(super) open_files: usize,
    /// Memory of the unfinished lines and blocks of all logs.
    pub(super) held_bytes: usize,
    /// Size of the outbox.
    pub(super) outbox_bytes: u64,
}

impl Bounds {
    /// Files that one step takes from a large folder or wakes. They stay open until their turns.
    fn portion(self) -> usize {
        (self.open_files / 4).clamp(32, 256)
    }
}

pub(super) struct Reader<O> {
    pub(super) output: O,
    report: Arc<Report>,
    bounds: Bounds,
    jobs: Vec<Job>,
    former: PromtailPositions,
    /// Folder of relative patterns.
    folder: PathBuf,
    /// Hash of the host's boot id.
    boot: u64,
    /// The last write that the checkpoints know of. The agent has run at least until then.
    ran_ns: i64,
    walker: Walker,
    listing: Listing,
    /// Number of the last log or walk.
    last_id: u64,

    logs: HashMap<LogId, Log>,
    by_real: HashMap<PathBuf, SmallVec<[LogId; 1]>>,
    log_counts: HashMap<WalkId, usize>,
    dormant: BTreeSet<LogId>,
    idle: Idle,
    /// The next idle log of the audit, and the time at which that became due.
    audit: Option<(usize, Instant)>,
    /// The next idle log that a poll looks at.
    poll_cursor: usize,
    waiting: Waiting,
    claims: Claims,
    /// Losses of unknown size by job and inode. One is retracted if another log finds its file.
    missing: HashMap<(usize, u64), PathBuf>,
    /// Files without a target, oldest first, and the patterns that find them.
    held: VecDeque<Held>,
    holding: Vec<Pattern>,
    missed: Missed,
    descriptors: Tally,
    held_bytes: usize,
    desk: Desk,

    to_locate: BTreeSet<LogId>,
    /// Logs that had nothing to read before, and logs that have more after their turn. Turns alternate between them.
    queues: [VecDeque<LogId>; 2],
    turns: usize,
    timers: BTreeSet<(Instant, LogId)>,

    /// Logs whose checkpoints may have changed, and keys of checkpoints that are gone.
    changed: BTreeSet<LogId>,
    forgotten: Vec<String>,
    is_ledger_changed: bool,
    scratch: Vec<u8>,
    reserve_bytes: usize,
    blocked_since: Option<Instant>,

    flushed: Option<Instant>,
    next_poll: Instant,
    next_sweep: Instant,
    swept: Instant,
    /// The clock of the host at the last step.
    wall_ns: i64,
    next_upkeep: Option<Instant>,
}

impl<O: Output> Reader<O> {
    /// Takes in the events, reads one buffer, and returns the time at which the next step is due.
    pub(super) fn step(&mut self, events: Events, time: Time) -> Instant {
        let now = time.steady;
        self.follow_clock(time);
        self.listen(events, time);
        self.wake_due(time);
        self.scan();
        self.audit(now);
        self.take_news(time);
        while let Some(&(_, id)) = self.timers.first().filter(|(due, _)| *due <= now) {
            self.ring(id, now);
        }
        let to_locate = std::mem::take(&mut self.to_locate);
        self.locate_all(to_locate, time);
        self.judge_missed(time);

        let has_room = self.output.has_room();
        if has_room && !self.output.is_full() {
            self.next_turn(time);
        }
        if self.flush_due(has_room).is_some_and(|due| due.is_none_or(|due| due <= now)) {
            self.flush(now);
        }
        let has_turns = self.queues.iter().any(|queue| !queue.is_empty());
        let is_blocked = !has_room && (has_turns || self.has_unsaved());
        self.blocked_since = is_blocked.then(|| self.blocked_since.unwrap_or(now));
        if self.next_upkeep.is_some_and(|due| due <= now) {
            self.upkeep(time);
        }

        let has_chores = !self.to_locate.is_empty()
            || !self.walker.news.found.is_empty()
            || self.idle.index.has_due() && self.can_wake()
            || self.next_scan().is_some()
            || self.is_audit_due(now);
        if has_turns && has_room || has_chores {
            return now;
        }
        let timer = self.timers.first().map(|(due, _)| *due);
        let poll = (self.walker.folders.polled_count() > 0).then_some(self.next_poll);
        let flush = self.flush_due(has_room).map(|due| due.unwrap_or(now));
        let audit = self.audit.map(|(_, due)| due).filter(|due| *due > now);
        [timer, poll, flush, audit, self.next_upkeep].into_iter().flatten().fold(self.next_sweep, Instant::min)
    }

    /// Whether the reader has work that waits for room in the outbox.
    pub(super) fn is_blocked(&self) -> bool {
        self.blocked_since.is_some()
    }

    /// Starts all sessions anew after the clock has jumped back, because a rate limit would wait for the old time.
    fn follow_clock(&mut self, time: Time) {
        if std::mem::replace(&mut self.wall_ns, time.wall_ns).saturating_sub(time.wall_ns) > JUMP_NS {
            for (id, log) in self.logs.iter_mut().filter(|(id, _)| !self.dormant.contains(id)) {
                log.job.into_iter().for_each(|job| log.resume(&self.jobs[job].settings.pipeline));
                self.to_locate.insert(*id);
            }
        }
    }

    fn listen(&mut self, events: Events, time: Time) {
        let now = time.steady;
        if events.is_deaf {
            self.walker.folders.deafen();
        }
        if events.is_overflowed || events.is_deaf {
            self.next_sweep = self.next_sweep.min(self.swept + SWEEP_PAUSE);
        }
        self.walker.handle(events.changes);
        self.take_touched();
        if self.next_poll <= now && self.walker.folders.polled_count() > 0 {
            self.next_poll = now + POLL_EVERY;
            self.walker.poll();
            self.poll_idle();
        }
        if self.next_sweep <= now {
            self.sweep(time);
        }
    }

    /// Looks at all folders and files, whatever the events have said.
    pub(super) fn sweep(&mut self, time: Time) {
        self.report.expire(self.swept);
        self.report.lock().ledger.expire(time.wall_ns);
        let pause = SWEEP_EVERY.max(SWEEP_PER_IDLE_LOG * self.idle.index.len() as u32);
        (self.swept, self.next_sweep) = (time.steady, time.steady + pause);
        if self.jobs.iter().any(|job| job.start.takes_over(time.wall_ns)) {
            self.former.problems.iter().for_each(|problem| self.report.note(problem.clone(), time.steady));
        } else {
            self.former = PromtailPositions::default();
        }
        self.note_bad_patterns(time.steady);
        self.check_names(time);
        if !self.walker.is_scanning() {
            self.walker.folders.age();
            self.missing.clear();
        }
        self.idle.index.begin_sweep();
        self.audit = Some((0, time.steady));
        self.walker.walk_again(Path::new("/"));
    }

    fn has_unsaved(&self) -> bool {
        let has_marks = !self.changed.is_empty() || !self.forgotten.is_empty() || self.is_ledger_changed;
        has_marks || self.idle.is_unsaved() || self.output.bytes() > 0
    }

    /// `None` if no flush is wanted, and `Some(None)` if it is wanted at once.
    fn flush_due(&self, has_room: bool) -> Option<Option<Instant>> {
        if !self.has_unsaved() || !has_room && self.reserve_bytes >= RESERVE_BYTES_MAX {
            return None;
        }
        let pause = if has_room { FLUSH_EVERY } else { FLUSH_BLOCKED_EVERY };
        Some(self.flushed.filter(|_| !has_room || !self.output.is_full()).map(|flushed| flushed + pause))
    }

    /// Appends the batch with its checkpoints. A batch that is refused stays, and gets newer checkpoints next time.
    fn flush(&mut self, now: Instant) -> bool {
        self.forgotten.drain(..).for_each(|key| self.output.forget(&key));
        for id in std::mem::take(&mut self.changed) {
            if let Some(log) = self.logs.get_mut(&id) {
                log.mark(&mut self.scratch, &mut self.output);
            }
        }
        if std::mem::take(&mut self.is_ledger_changed) {
            self.scratch.clear();
            checkpoint::write_ledger(&self.report.lock().ledger, &mut self.scratch);
            self.output.mark(checkpoint::LOSSES, &self.scratch);
        }
        self.idle.mark(&mut self.output);
        let bytes = self.output.bytes();
        if bytes == 0 {
            return true;
        }
        self.flushed = Some(now);
        if self.output.append() {
            self.reserve_bytes = 0;
        } else {
            self.reserve_bytes = self.reserve_bytes.saturating_add(bytes);
            if !self.output.append_to_reserve() {
                return false;
            }
        }
        self.idle.note_appended();
        true
    }

    /// Reads one buffer of a deleted file, which the next start could not open. Returns whether there may be more.
    pub(super) fn rescue(&mut self, time: Time) -> bool {
        let is_deleted = |log: &Log| log.chain.followed().any(|file| file.deleted.is_some() && !file.is_read());
        let can_read = |log: &Log| log.paused_until(time).is_none() && log.chain.next(time.steady).is_some();
        let id = self.logs.iter().find(|(_, log)| is_deleted(log) && can_read(log)).map(|(id, _)| *id);
        let Some(id) = id.filter(|_| self.output.has_room()) else { return false };
        self.turn(id, time);
        !self.output.is_full() || self.flush(time.steady)
    }

    /// Saves all logs with their present sizes. Returns `false` if the next start must read the last batch again.
    pub(super) fn stop(&mut self, time: Time) -> bool {
        let active = self.logs.keys().filter(|id| !self.dormant.contains(id)).copied().collect();
        self.locate_all(active, time);
        self.release_held(time);
        self.flush(time.steady)
    }
}
