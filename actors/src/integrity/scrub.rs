//! Scrubbing: every block of this node's replicas is read from the disk and checked, and its digest compared with those
//! of the other replicas. What is damaged or outvoted is handed to its replica's healer. One scrub a node at a time,
//! slowly.
mod compare;
mod last;

use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use tracing::{info, warn};
use trine_collect::panics::ChildPanics;
use trine_query::panics::Panicked;
use trine_store::shard::{BLOCKS_DIR, BlockDamage, BlockEntry, FileCheck, entry_of};

use crate::context::NodeContext;
use crate::context::background::Background;
use crate::error::chain;
use crate::host::clock::unix_ms;
use crate::host::pace::Pace;
use crate::jobs::{Job, JobSpec, Jobs};
use crate::rpc::proto::{ScrubFinding, ScrubReply};
use crate::shard::{Complaint, ShardHandle, WorkError};

/// Share of the objects that are read in a week. The store keeps its own checksums, and reads cost money.
const OBJECTS_PER_WEEK: f64 = 0.01;
const WEEK_MS: f64 = 7.0 * 24.0 * 3_600_000.0;
/// Findings and errors kept of one scrub; the list of damage has all.
const FINDINGS_MAX: usize = 256;
/// Interval at which the node looks whether a scrub is due.
const TICK: Duration = Duration::from_secs(10);

/// A scrub has a task of its own, because an operator may start it.
static PANICS: ChildPanics = ChildPanics::none();

/// The service that scrubs this node's blocks.
pub(crate) struct Scrubber {
    context: Arc<NodeContext>,
    scrubs: Background<ScrubReply>,
}

/// Starts the job that schedules scrubs.
pub(crate) fn start(jobs: &Jobs, scrubber: &Arc<Scrubber>) {
    let spec = JobSpec::always("scrub");
    jobs.job(spec).adopt(&PANICS);
    jobs.supervise_with(spec, scrubber.clone(), Scrubber::schedule);
}

impl Scrubber {
    pub(crate) fn new(context: Arc<NodeContext>) -> Self {
        Self { context, scrubs: Background::default() }
    }

    /// Progress of the current or last scrub.
    pub(crate) fn progress(&self) -> ScrubReply {
        self.scrubs.report()
    }

    fn state(&self) -> MutexGuard<'_, ScrubReply> {
        self.scrubs.update()
    }

    fn found(&self, shard: u32, file: &str, text: String) {
        let mut state = self.state();
        if state.findings.len() < FINDINGS_MAX {
            state.findings.push(ScrubFinding { shard, file: file.to_owned(), text });
        }
    }

    fn failed(&self, text: String) {
        let mut state = self.state();
        if state.errors.len() < FINDINGS_MAX {
            state.errors.push(text);
        }
    }

    /// Starts a scrub in the background; `false` when one is running.
    pub(crate) fn start(self: &Arc<Self>, scheduled: bool) -> bool {
        if !self.scrubs.begin(ScrubReply { scheduled, ..ScrubReply::default() }) {
            return false;
        }
        let scrubber = self.clone();
        tokio::spawn(async move {
            // A scrub that never ends would keep all later ones from beginning.
            if !PANICS.contain(scrubber.run()).await {
                scrubber.failed(Panicked.to_string());
            }
            let done = scrubber.scrubs.end();
            let ScrubReply { blocks_done, bytes_done, damaged, disagreeing, .. } = done;
            info!(blocks = blocks_done, bytes = bytes_done, damaged, disagreeing, "scrubbed");
            if let Err(error) = last::save(&scrubber.context.config.data_dir, done.finished_unix_ms) {
                warn!(%error, "the time of this scrub could not be saved");
            }
        });
        true
    }

    /// Scrubs whenever the last one is long enough ago. Ends with the node.
    async fn schedule(self: Arc<Self>, job: Job) {
        let interval_ms = self.context.config.scrub_interval_ms;
        if interval_ms == 0 {
            return;
        }
        // A node that never scrubbed has a whole interval before it.
        let mut last_ms = match last::load(&self.context.config.data_dir) {
            Some(ms) => ms,
            None => {
                let now_ms = unix_ms();
                if let Err(error) = last::save(&self.context.config.data_dir, now_ms) {
                    warn!(%error, "the time of the next scrub could not be saved");
                }
                now_ms
            }
        };
        let mut ticks = tokio::time::interval(TICK.min(Duration::from_millis(interval_ms)));
        loop {
            ticks.tick().await;
            last_ms = Some(self.progress().finished_unix_ms).filter(|ms| *ms > 0).unwrap_or(last_ms);
            if last::is_due(last_ms, unix_ms(), interval_ms) && self.context.ready().is_ok() {
                self.start(true);
            }
            job.succeed();
        }
    }

    async fn run(&self) {
        let handles = self.context.handles();
        let manifests: Vec<_> = handles.values().map(|h| (h.clone(), h.observed().manifest.load_full())).collect();
        {
            let mut state = self.state();
            let blocks = || manifests.iter().flat_map(|(_, m)| &m.blocks);
            state.shards_total = manifests.len() as u64;
            state.blocks_total = blocks().count() as u64;
            state.bytes_total = blocks().map(|b| b.bytes).sum();
        }
        let mut pace = Pace::new(self.context.config.scrub_bytes_per_second);
        for (handle, manifest) in manifests {
            for entry in &manifest.blocks {
                if *self.context.stopping.borrow() {
                    return self.failed("the node is stopping".into());
                }
                self.check(&handle, entry, &mut pace).await;
                let mut state = self.state();
                state.blocks_done += 1;
                // What could not be read counts as done too.
                state.bytes_done = state.bytes_done.max(pace.bytes);
            }
            self.compare(&handle).await;
            self.choose_objects(&handle);
            self.state().shards_done += 1;
        }
    }

    /// Has a leader verify a random share of its objects. The service `tier` reads them.
    fn choose_objects(&self, handle: &ShardHandle) {
        let weeks =
            if self.progress().scheduled { self.context.config.scrub_interval_ms as f64 / WEEK_MS } else { 1.0 };
        for object in handle.observed().objects.load().iter().filter(|_| handle.group.is_leader()) {
            if rand::random::<f64>() < OBJECTS_PER_WEEK * weeks {
                handle.observed().set_suspect(&object.path(), true);
            }
        }
    }

    /// Reads a block's file; what is damaged is handed on.
    async fn check(&self, handle: &ShardHandle, entry: &BlockEntry, pace: &mut Pace) {
        let before = pace.bytes;
        match self.read(handle, entry, pace).await {
            Ok(Ok(())) => {}
            Ok(Err(damage)) => {
                self.state().damaged += 1;
                self.found(handle.shard, &entry.file, damage.to_string());
                handle.complain(Complaint::Damage(damage)).await;
            }
            Err(error) => {
                self.failed(format!("shard {}: {}: {}", handle.shard, entry.file, chain(&error)));
            }
        }
        pace.bytes = before + entry.bytes;
    }

    /// A step at a time, each a job of its own on the pool, so that nothing else waits for more than one.
    async fn read(
        &self,
        handle: &ShardHandle,
        entry: &BlockEntry,
        pace: &mut Pace,
    ) -> Result<Result<(), BlockDamage>, WorkError> {
        let is_current = || entry_of(&handle.observed().manifest.load(), &entry.file) == Some(entry);
        if !is_current() {
            return Ok(Ok(()));
        }
        if let Some(lost) = handle.observed().lost.load().get(&entry.file) {
            return Ok(Err(lost.damage.clone()));
        }
        let dir = crate::shard::directory(&self.context.config.data_dir, handle.shard, handle.replica);
        let (path, opened) = (dir.join(BLOCKS_DIR).join(&*entry.local_file()), entry.clone());
        let mut check = match self.context.pool.run(move || FileCheck::open(&path, &opened)).await?? {
            Ok(check) => check,
            Err(damage) => return Ok(is_current().then_some(damage).map_or(Ok(()), Err)),
        };
        loop {
            let (step, stepped) = self.context.pool.run(move || (check.step(), check)).await?;
            check = stepped;
            match step {
                Ok(0) => return Ok(Ok(())),
                Ok(bytes) => {
                    pace.take(bytes as u64).await;
                    let mut state = self.state();
                    state.bytes_done = state.bytes_done.max(pace.bytes);
                }
                // A block that was replaced meanwhile was read as half of each.
                Err(damage) => return Ok(is_current().then_some(damage).map_or(Ok(()), Err)),
            }
        }
    }

    /// Compares the digests of a shard's blocks over all replicas.
    async fn compare(&self, handle: &ShardHandle) {
        let me = self.context.node_id();
        let status = handle.group.status();
        let members = status.voters.values().chain(status.learners.values());
        let mut others = Vec::new();
        for node in members.filter(|node| node.0 != me) {
            match crate::shard::BlockSource::list_blocks(&*self.context.peers, *node, handle.shard).await {
                Ok(listed) => others.push((node.0, listed)),
                Err(error) => {
                    let name = self.context.node_name(node.0);
                    self.failed(format!("shard {}: {name} did not list its blocks: {error}", handle.shard));
                }
            }
        }
        let manifest = handle.observed().manifest.load_full();
        let compacted = handle.observed().pending.load().is_empty().then(|| handle.observed().compaction());
        for disagreement in compare::compare(&manifest, compacted, &others) {
            self.state().disagreeing += 1;
            let compare::Disagreement { file, majority, text } = disagreement;
            self.found(handle.shard, &file, text);
            if let Some(digest) = majority {
                handle.complain(Complaint::Outvoted { file, digest }).await;
            }
        }
    }
}
