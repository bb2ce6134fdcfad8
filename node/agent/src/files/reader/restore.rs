//! Builds a reader from the checkpoints of an outbox.
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tracing::warn;
use trine_store::codec;

use super::{Bounds, Job, JobSettings, Reader, SWEEP_EVERY};
use crate::files::chain::{Chain, Start};
use crate::files::checkpoint::{self, Name, Place};
use crate::files::claims::{Claims, Owner};
use crate::files::folders::Folders;
use crate::files::former::Former;
use crate::files::handle::Tally;
use crate::files::log::{Desk, Log, Mode};
use crate::files::output::{Output, Time};
use crate::files::pattern::Pattern;
use crate::files::report::Report;
use crate::files::walker::Walker;

/// Time for which the lines of a known log wait for its target after a start. Its saved labels serve after that.
const TARGET_WAIT: Duration = Duration::from_secs(10);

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
    /// Hash of the host's boot id.
    pub(in crate::files) boot: u64,
    pub(in crate::files) folders: Folders,
}

impl<O: Output> Reader<O> {
    pub(in crate::files) fn new(setup: Setup, saved: &Saved, output: O, report: Arc<Report>, time: Time) -> Self {
        let now = time.steady;
        let job = |settings| Job { settings, start: Start::default(), walks: HashMap::new(), has_had_targets: false };
        let mut reader = Self {
            output,
            report,
            bounds: setup.bounds,
            jobs: setup.jobs.into_iter().map(job).collect(),
            former: Former::default(),
            folder: setup.folder,
            walker: Walker::new(setup.folders, setup.bounds.logs),
            last_id: 0,
            logs: HashMap::new(),
            by_real: HashMap::new(),
            log_counts: HashMap::new(),
            dormant: BTreeSet::new(),
            claims: Claims::default(),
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
            next_upkeep: None,
        };
        let (logs, is_whole) = reader.decode(saved);
        let rebooted = reader.restore_jobs(saved, is_whole, &setup.former_positions, setup.boot, time);
        for (name, place, hash) in logs {
            reader.restore_log(name, place, hash, &rebooted, time);
        }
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
            let result = if let Some(hash) = key.strip_prefix(checkpoint::PLACE) {
                read_log(hash).map(|(place, name, hash)| logs.push((name, place, hash)))
            } else if let Some(hash) = key.strip_prefix(checkpoint::NAME) {
                read_log(hash).map(drop)
            } else if key == checkpoint::LOSSES {
                checkpoint::read_ledger(state).map(|ledger| self.report.lock().ledger = ledger)
            } else {
                checkpoint::read_job(state).map(drop)
            };
            if let Err(error) = result {
                warn!(key, %error, "cannot read a checkpoint, files without one are read from their end");
                self.forgotten.push(key.clone());
                is_whole = false;
            }
        }
        // A log must take its rotated files before a log that is named after one of them can.
        logs.sort_by(|(one, ..), (other, ..)| one.real.cmp(&other.real));
        (logs, is_whole)
    }

    /// Gives each job its history. Returns for each whether the host has booted since it last ran.
    fn restore_jobs(&mut self, saved: &Saved, is_whole: bool, former: &[PathBuf], boot: u64, time: Time) -> Vec<bool> {
        let now_ns = time.wall_ns;
        let key = |job: &Job| format!("{}{}", checkpoint::JOB, job.settings.name);
        let known = |job: &Job| saved.checkpoints.get(&key(job)).and_then(|state| checkpoint::read_job(state).ok());
        if self.jobs.iter().any(|job| known(job).is_none_or(|(start, _)| start.takes_over(now_ns))) {
            self.former = Former::load(former);
            self.former.problems.iter().for_each(|problem| self.report.note(problem.clone(), time.steady));
        }
        let keys: Vec<String> = self.jobs.iter().map(key).collect();
        let is_unused = |key: &&String| key.starts_with(checkpoint::JOB) && !keys.contains(key);
        self.forgotten.extend(saved.checkpoints.keys().filter(is_unused).cloned());
        self.forgotten.drain(..).for_each(|key| self.output.forget(&key));
        let mut rebooted = Vec::new();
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
            rebooted.push(known.is_some_and(|(_, known)| known != boot));
        }
        rebooted
    }

    fn restore_log(&mut self, name: Name, place: Place, hash: u64, rebooted: &[bool], time: Time) {
        let job = self.jobs.iter().position(|job| job.settings.name == name.job);
        let chain = Chain::restore(name.real.clone(), place.records, place.settled, place.floor_ns, time.steady);
        let mut log = Log::new(name, job, chain, place.session, time.steady);
        log.saved = Some(hash);
        log.is_rebooted = job.map_or(rebooted.contains(&true), |job| rebooted[job]);
        let id = self.insert(log);
        let (Some(job), Some(log)) = (job, self.logs.get(&id)) else { return };
        // A file may have moved to a name whose log looks at its folder first.
        log.chain.followed().for_each(|generation| self.claims.leave(Owner { job, log: id }, &generation.record));
        if !place.is_dormant {
            self.set_mode(id, Mode::Waiting(time.steady + TARGET_WAIT));
        }
    }
}
