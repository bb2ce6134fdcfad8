//! Builds a reader from the checkpoints of an outbox.
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tracing::warn;
use trine_store::codec;

use super::{Bounds, Job, JobSettings, Reader, SWEEP_EVERY};
use crate::files::chain::{Chain, Gap, Start};
use crate::files::checkpoint::{self, Name, Place};
use crate::files::claims::{Claims, LogId, Owner};
use crate::files::folders::Folders;
use crate::files::handle::Tally;
use crate::files::idle::Idle;
use crate::files::listing::Listing;
use crate::files::log::{Desk, Log, Mode};
use crate::files::names;
use crate::files::output::{Output, Time};
use crate::files::pattern::Pattern;
use crate::files::promtail_positions::PromtailPositions;
use crate::files::report::Report;
use crate::files::walker::Walker;

/// Time for which the lines of a known log wait for its target after a start. Its saved labels serve after that.
const TARGET_WAIT: Duration = Duration::from_secs(10);
/// Time for which the audit of idle logs waits for the targets after a start.
const AUDIT_WAIT: Duration = Duration::from_secs(2);
/// A file that had no write for so long before a stop, and is gone without a successor after it, was cleaned up.
const QUIET_NS: i64 = 48 * 3600 * 1_000_000_000;

/// The state that an earlier run has left.
pub(in crate::files) struct Saved {
    pub(in crate::files) checkpoints: BTreeMap<String, Vec<u8>>,
    /// Whether checkpoints may be missing.
    pub(in crate::files) is_damaged: bool,
}

pub(in crate::files) struct Setup {
    pub(in crate::files) jobs: Vec<JobSettings>,
    pub(in crate::files) bounds: Bounds,
    pub(in crate::files) former_positions: Vec<PathBuf>,
    /// Patterns of the files that are opened before their targets are known.
    pub(in crate::files) holding: Vec<Pattern>,
    /// Folder of relative patterns.
    pub(in crate::files) folder: PathBuf,
    /// Folder for the file of idle logs.
    pub(in crate::files) state_dir: PathBuf,
    /// Hash of the host's boot id.
    pub(in crate::files) boot: u64,
    pub(in crate::files) folders: Folders,
}

impl<O: Output> Reader<O> {
    pub(in crate::files) fn new(setup: Setup, saved: &Saved, output: O, report: Arc<Report>, time: Time) -> Self {
        let now = time.steady;
        let job = |settings| Job {
            settings,
            start: Start::default(),
            walks: HashMap::new(),
            has_had_targets: false,
            is_rebooted: false,
        };
        let idle = Idle::new(&setup.state_dir, setup.jobs.iter().map(|job| job.name.as_str()));
        let mut reader = Self {
            output,
            report,
            bounds: setup.bounds,
            jobs: setup.jobs.into_iter().map(job).collect(),
            former: PromtailPositions::default(),
            folder: setup.folder,
            boot: setup.boot,
            ran_ns: 0,
            walker: Walker::new(setup.folders, setup.bounds.portion()),
            listing: Listing::default(),
            last_id: 0,
            logs: HashMap::new(),
            by_real: HashMap::new(),
            log_counts: HashMap::new(),
            dormant: BTreeSet::new(),
            idle,
            audit: Some((0, now + AUDIT_WAIT)),
            poll_cursor: 0,
            waiting: super::Waiting::default(),
            claims: Claims::default(),
            missing: HashMap::new(),
            held: VecDeque::new(),
            holding: Vec::new(),
            missed: super::Missed::default(),
            descriptors: Tally::default(),
            held_bytes: 0,
            desk: Desk::new(),
            to_locate: BTreeSet::new(),
            queues: Default::default(),
            turns: 0,
            timers: BTreeSet::new(),
            changed: BTreeSet::new(),
            forgotten: Vec::new(),
            is_ledger_changed: false,
            scratch: Vec::new(),
            reserve_bytes: 0,
            blocked_since: None,
            flushed: None,
            next_poll: now,
            next_sweep: now + SWEEP_EVERY,
            swept: now,
            wall_ns: time.wall_ns,
            next_upkeep: Some(now + super::UPKEEP_EVERY),
        };
        let (logs, is_whole) = reader.decode(saved);
        reader.restore_jobs(saved, is_whole, &setup.former_positions, time);
        let writes = logs.iter().flat_map(|(_, place, _)| &place.records).map(|record| record.modified_ns);
        reader.ran_ns = writes.max().unwrap_or(0).min(time.wall_ns);
        let mut ids = Vec::new();
        for (name, place, hash) in logs {
            reader.idle.forget(&name);
            let id = reader.restore_log(name, place, true, time);
            reader.logs.get_mut(&id).into_iter().for_each(|log| log.saved = Some(hash));
            ids.push(id);
        }
        ids.into_iter().for_each(|id| reader.add_former_targets(id, time));
        setup.holding.into_iter().for_each(|pattern| reader.hold_pattern(pattern));
        reader
    }

    /// The logs by path, each with the hash of its place, and whether no checkpoint is missing.
    fn decode(&mut self, saved: &Saved) -> (Vec<(Name, Place, u64)>, bool) {
        let mut logs = Vec::new();
        let mut is_whole = !saved.is_damaged;
        for (key, state) in &saved.checkpoints {
            let other = |prefix: &str, hash: &str| {
                let missing = codec::Error::Truncated { what: "checkpoint", at: 0 };
                saved.checkpoints.get(&format!("{prefix}{hash}")).ok_or(missing)
            };
            let read_log = |hash: &str| {
                let (name, place) = (Name::read(other(checkpoint::NAME, hash)?)?, other(checkpoint::PLACE, hash)?);
                Ok((Place::read(place, &name.real)?, name, xxhash_rust::xxh3::xxh3_64(place)))
            };
            let mut loaded = Ok(());
            let result = if let Some(hash) = key.strip_prefix(checkpoint::PLACE) {
                read_log(hash).map(|(place, name, hash)| logs.push((name, place, hash)))
            } else if let Some(hash) = key.strip_prefix(checkpoint::NAME) {
                read_log(hash).map(drop)
            } else if key == checkpoint::LOSSES {
                checkpoint::read_ledger(state).map(|ledger| self.report.lock().ledger = ledger)
            } else if key == checkpoint::IDLE {
                checkpoint::read_extent(state).map(|extent| loaded = self.idle.load(extent))
            } else {
                checkpoint::read_job(state).map(drop)
            };
            if let Err(error) = result.map_err(std::io::Error::other).and(loaded) {
                warn!(key, %error, "cannot read a checkpoint, files without one are read from their end");
                self.forgotten.push(key.clone());
                is_whole = false;
            }
        }
        // A log must take its rotated files before a log that is named after one of them can.
        logs.sort_by(|(one, ..), (other, ..)| one.real.cmp(&other.real));
        (logs, is_whole)
    }

    /// Gives each job its history.
    fn restore_jobs(&mut self, saved: &Saved, is_whole: bool, former: &[PathBuf], time: Time) {
        let (now_ns, boot) = (time.wall_ns, self.boot);
        let known = |job: &Job| saved.checkpoints.get(&key(job)).and_then(|state| checkpoint::read_job(state).ok());
        if self.jobs.iter().any(|job| known(job).is_none_or(|(start, _)| start.takes_over(now_ns))) {
            self.former = PromtailPositions::load(former);
            self.former.problems.iter().for_each(|problem| self.report.note(problem.clone(), time.steady));
        }
        let keys: Vec<String> = self.jobs.iter().map(key).collect();
        let is_unused = |key: &&String| key.starts_with(checkpoint::JOB) && !keys.contains(key);
        self.forgotten.extend(saved.checkpoints.keys().filter(is_unused).cloned());
        self.forgotten.drain(..).for_each(|key| self.output.forget(&key));
        for (job, key) in self.jobs.iter_mut().zip(keys) {
            let known = known(job);
            job.start = match known {
                _ if !is_whole => Start { since_ns: now_ns, blind_ns: now_ns },
                // The clock may have been ahead.
                Some((start, _)) => {
                    Start { since_ns: start.since_ns.min(now_ns), blind_ns: start.blind_ns.min(now_ns) }
                }
                None => Start { since_ns: now_ns, blind_ns: if self.former.is_damaged { now_ns } else { 0 } },
            };
            if known != Some((job.start, boot)) {
                self.output.mark(&key, &checkpoint::write_job(job.start, boot));
            }
            job.is_rebooted = known.is_some_and(|(_, known)| known != boot);
        }
    }

    /// Lets all jobs read older files without a checkpoint from their end.
    pub(super) fn lose_positions(&mut self, time: Time) {
        for job in &mut self.jobs {
            job.start = Start { since_ns: time.wall_ns, blind_ns: time.wall_ns };
            self.output.mark(&key(job), &checkpoint::write_job(job.start, self.boot));
        }
    }

    /// Adds a log from its checkpoints. `is_after_stop` says that this run has not seen its files yet.
    pub(super) fn restore_log(&mut self, name: Name, place: Place, is_after_stop: bool, time: Time) -> LogId {
        let job = self.jobs.iter().position(|job| job.settings.name == name.job);
        let mut chain = Chain::restore(name.real.clone(), place.records, place.settled, place.floor_ns, time.steady);
        if let (Some(job), Some(live)) = (job.filter(|_| is_after_stop && !place.is_dormant), chain.live()) {
            let ran_ns = self.ran_ns.max(self.jobs[job].start.since_ns);
            let was_quiet = ran_ns.saturating_sub(live.record.modified_ns) > QUIET_NS;
            chain.gap = Gap::Stopped { was_quiet, ran_ns };
        }
        // No target will match a file whose link leads elsewhere now.
        let has_turned = name.path != name.real && !names::resolve(&name.path).is_ok_and(|real| real == name.real);
        let mut log = Log::new(name, job, chain, place.session, time.steady);
        let jobs = job.map_or(&self.jobs[..], |job| &self.jobs[job..=job]);
        log.is_rebooted = is_after_stop && jobs.iter().any(|job| job.is_rebooted);
        let id = self.insert(log);
        let (Some(job), Some(log)) = (job, self.logs.get(&id)) else { return id };
        // A file may have moved to a name whose log looks at its folder first.
        log.chain.followed().for_each(|generation| self.claims.leave(Owner { job, log: id }, &generation.record));
        if !place.is_dormant {
            self.set_mode(id, if has_turned { Mode::Draining } else { Mode::Waiting(time.steady + TARGET_WAIT) });
        }
        id
    }
}

fn key(job: &Job) -> String {
    format!("{}{}", checkpoint::JOB, job.settings.name)
}
