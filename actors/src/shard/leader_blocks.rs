//! A follower's wait for the blocks that its leader seals and compacts (ADR 0044). It only brings files: the seal or the
//! compaction compares them with the replica's own rows, and writes each block that has not come.
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tracing::{error, info};
use trine_raft::{GroupStatus, NodeId};
use trine_store::entry::SealReason;
use trine_store::model::Signal;
use trine_store::shard::{BlockEntry, CompactJob, MERGES_DIR, Offer, SealJob};

use super::awaited::Awaited;
use super::fetch::{BlockSource, Fetches, partial_of};
use crate::error::chain;
use crate::host::budget::Budget;
use crate::host::level::Level;
use crate::meta::MetaState;

/// Smaller heads and inputs are not worth the calls.
const BYTES_MIN: u64 = 64 << 10;
/// Min interval between two checks of whether a follower may wait on. The interval grows with the wait.
const PAUSE_MIN: Duration = Duration::from_millis(100);
/// Time that a running call or transfer gets once the follower stops waiting.
const GRACE: Duration = Duration::from_secs(1);
/// Transfers that a node runs at once for seals, and again for compactions. Each one buffers a window of its stream.
const TRANSFERS_MAX: usize = 2;

/// The origin of a block that a seal or a compaction has added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockOrigin {
    /// The replica wrote it without asking the leader.
    Written,
    Fetched,
    /// The replica wrote it, because the leader's block differed from its own rows.
    Refused,
    /// The replica wrote it, because the leader's block did not come in time.
    Late,
}

impl BlockOrigin {
    pub const ALL: [Self; 4] = [Self::Written, Self::Fetched, Self::Refused, Self::Late];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Written => "written",
            Self::Fetched => "fetched",
            Self::Refused => "refused",
            Self::Late => "late",
        }
    }
}

/// Limits and counts of the new blocks of all replicas on a node.
#[derive(Debug)]
pub struct NewBlocks {
    bytes_min: u64,
    /// By [`Work`], so that no seal waits for the large block of a compaction.
    transfers: [Semaphore; 2],
    counts: [AtomicU64; BlockOrigin::ALL.len()],
}

impl NewBlocks {
    /// With `fetches_small`, followers fetch blocks of any size.
    pub(crate) fn new(fetches_small: bool) -> Self {
        Self {
            bytes_min: if fetches_small { 0 } else { BYTES_MIN },
            transfers: [TRANSFERS_MAX; 2].map(Semaphore::new),
            counts: Default::default(),
        }
    }

    pub(crate) fn count(&self, origin: BlockOrigin) -> u64 {
        self.counts[origin as usize].load(Ordering::Relaxed)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Work {
    Seal,
    Compaction,
}

impl Work {
    /// A seal holds memory and the log. A compaction holds neither, and may queue behind others at the leader.
    fn timeout(self) -> Duration {
        Duration::from_secs(if self == Self::Seal { 30 } else { 15 * 60 })
    }

    fn pause(self, waited: Duration) -> Duration {
        (waited / 4).clamp(PAUSE_MIN, Duration::from_millis(if self == Self::Seal { 250 } else { 2_000 }))
    }
}

/// The blocks of one log entry that a follower expects from its leader.
#[derive(Debug)]
pub(super) struct Wanted {
    work: Work,
    index: u64,
    files: Vec<String>,
    leader: NodeId,
    since: Instant,
    /// The actor sets it to end the wait.
    hurry: Arc<AtomicBool>,
}

/// The result of a wait.
#[derive(Debug, Default)]
pub(super) struct Fetched {
    offers: Vec<Offer>,
    /// The blocks that were waited for, by file.
    origins: Vec<(String, BlockOrigin)>,
    refusals: Vec<io::Error>,
}

impl Fetched {
    /// Checks each block that has come, and returns those that pass. A second call finds none.
    pub(super) fn accept<T>(&mut self, mut check: impl FnMut(Offer) -> io::Result<T>) -> Vec<T> {
        let mut accepted = Vec::new();
        for (offer, (_, origin)) in self.offers.drain(..).zip(&mut self.origins) {
            let checked = check(offer).map_err(|error| self.refusals.push(error)).ok();
            *origin = if checked.is_some() { BlockOrigin::Fetched } else { BlockOrigin::Refused };
            accepted.extend(checked);
        }
        accepted
    }
}

/// The way of one replica to its leader's blocks.
pub(super) struct LeaderBlocks {
    pub(super) shard: u32,
    pub(super) dir: PathBuf,
    pub(super) node: NodeId,
    /// Unset while the replica replays its log.
    pub(super) status: OnceLock<watch::Receiver<GroupStatus>>,
    pub(super) meta: watch::Receiver<Arc<MetaState>>,
    pub(super) source: Arc<dyn BlockSource>,
    pub(super) fetches: Arc<Fetches>,
    pub(super) budget: Arc<Budget>,
    pub(super) new_blocks: Arc<NewBlocks>,
    /// Runs the transfers, because an actor's thread must not touch a disk.
    pub(super) runtime: Handle,
}

impl std::fmt::Debug for LeaderBlocks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LeaderBlocks").field("shard", &self.shard).finish_non_exhaustive()
    }
}

/// Whether a split or a backup waits for the seal.
pub(super) fn is_urgent(job: &SealJob) -> bool {
    job.child.is_some() || job.reason == SealReason::Mark
}

impl LeaderBlocks {
    /// Returns the blocks of a seal that are worth a wait.
    pub(super) fn of_seal(&self, job: &SealJob, hurry: &Arc<AtomicBool>) -> Option<Wanted> {
        let heads = [(Signal::Logs, job.logs.bytes), (Signal::Traces, job.traces.bytes)].into_iter();
        let large = heads.filter(|(signal, bytes)| job.touched.contains(signal) && *bytes >= self.new_blocks.bytes_min);
        let files: Vec<String> = large.map(|(signal, _)| job.file_name(signal)).collect();
        let pays = job.level >= Level::THIRD && !is_urgent(job) && !files.is_empty() && !self.is_memory_short();
        self.wanted(Work::Seal, job.position.index, files, hurry).filter(|_| pays)
    }

    /// Returns the block of a compaction, if it is worth a wait.
    pub(super) fn of_compaction(&self, job: &CompactJob, level: Level, hurry: &Arc<AtomicBool>) -> Option<Wanted> {
        let compaction = &job.compaction;
        let pays = level >= Level::THIRD && !job.copies_most() && job.bytes() >= self.new_blocks.bytes_min;
        self.wanted(Work::Compaction, compaction.index, vec![compaction.output()], hurry).filter(|_| pays)
    }

    fn wanted(&self, work: Work, index: u64, files: Vec<String>, hurry: &Arc<AtomicBool>) -> Option<Wanted> {
        let leader = self.leader().filter(|leader| !self.meta.borrow().writes_own_blocks(self.node.0, leader.0))?;
        Some(Wanted { work, index, files, leader, since: Instant::now(), hurry: hurry.clone() })
    }

    /// The leader's node, if it is another one.
    pub(super) fn leader(&self) -> Option<NodeId> {
        self.status.get()?.borrow().leader.map(|(_, node)| node).filter(|node| *node != self.node)
    }

    /// Waits for blocks, and fetches them. It holds `files` while it may write. Dropping the future ends it at once.
    pub(super) async fn fetch(self: &Arc<Self>, wanted: Option<Wanted>, files: &Arc<Semaphore>) -> Fetched {
        let Some(wanted) = wanted else { return Fetched::default() };
        let origins = wanted.files.iter().map(|file| (file.clone(), BlockOrigin::Late)).collect();
        let mut task = JoinSet::new();
        task.spawn_on(self.clone().fetch_in_time(wanted, files.clone().acquire_owned().await.ok()), &self.runtime);
        let offers = task.join_next().await.and_then(Result::ok).unwrap_or_default();
        Fetched { offers, origins, refusals: Vec::new() }
    }

    /// Returns the blocks that have come, which are the first ones of those wanted.
    async fn fetch_in_time(self: Arc<Self>, wanted: Wanted, _held: Option<OwnedSemaphorePermit>) -> Vec<Offer> {
        let given_up = async {
            let reason = self.end_of_wait(&wanted).await;
            sleep(GRACE).await;
            Err(reason)
        };
        let mut offers = Vec::new();
        let result = tokio::select! {
            biased;
            result = self.transfer(&wanted, &mut offers) => result,
            result = given_up => result,
        };
        if let Err(reason) = result {
            info!(shard = self.shard, index = wanted.index, %reason, "going on without the leader's block");
            for file in &wanted.files {
                // A file that stays goes at the next start.
                std::fs::remove_file(partial_of(&self.path(file))).ok();
            }
        }
        offers
    }

    fn is_memory_short(&self) -> bool {
        self.budget.facts_bytes() >= self.budget.shares.heads_replay
    }

    /// Returns the reason once the follower may wait no longer.
    async fn end_of_wait(&self, wanted: &Wanted) -> io::Error {
        loop {
            if let Err(reason) = self.may_wait(wanted) {
                return reason;
            }
            sleep(wanted.work.pause(wanted.since.elapsed())).await;
        }
    }

    fn may_wait(&self, wanted: &Wanted) -> io::Result<()> {
        let reason = if self.leader() != Some(wanted.leader) {
            "the leader has changed"
        } else if wanted.hurry.load(Ordering::Relaxed) {
            "other work of the replica waits"
        } else if wanted.work == Work::Seal && self.is_memory_short() {
            "memory for unsealed data is short"
        } else if wanted.since.elapsed() >= wanted.work.timeout() {
            "timeout"
        } else {
            return Ok(());
        };
        Err(io::Error::other(reason))
    }

    async fn transfer(&self, wanted: &Wanted, offers: &mut Vec<Offer>) -> io::Result<()> {
        let entries = self.until_written(wanted).await?;
        let _turn = tokio::select! {
            biased;
            turn = self.new_blocks.transfers[wanted.work as usize].acquire() => turn.map_err(io::Error::other)?,
            reason = self.end_of_wait(wanted) => return Err(reason),
        };
        std::fs::create_dir_all(self.dir.join(MERGES_DIR))?;
        for entry in entries {
            let path = self.path(&entry.file);
            self.fetches.fetch_new((&*self.source, wanted.leader), self.shard, &path, &entry).await?;
            offers.push(Offer { path, entry });
        }
        Ok(())
    }

    /// Waits until the leader has the blocks. It asks at least once, because a finished block is the fastest way.
    async fn until_written(&self, wanted: &Wanted) -> io::Result<Vec<BlockEntry>> {
        let is_compaction = wanted.work == Work::Compaction;
        loop {
            let may_wait = self.may_wait(wanted);
            let waits = may_wait.is_ok();
            let awaited = Awaited { index: wanted.index, is_compaction, files: wanted.files.clone(), waits };
            let answer = tokio::select! {
                biased;
                answer = self.source.new_blocks(wanted.leader, self.shard, awaited) => answer?,
                // The blocks may be ready, with the answer on its way. The leader does not hold the next one.
                _ = self.end_of_wait(wanted), if waits => continue,
            };
            if let Some(entries) = answer {
                let entry_of = |file: &String| entries.iter().find(|entry| entry.file == *file).cloned();
                let found: Option<Vec<_>> = wanted.files.iter().map(entry_of).collect();
                return found.ok_or_else(|| io::Error::other("the leader has no such block"));
            }
            may_wait?;
        }
    }

    /// A start empties this directory.
    fn path(&self, file: &str) -> PathBuf {
        self.dir.join(MERGES_DIR).join(format!("fetched-{file}"))
    }

    /// Counts the blocks of finished work. It logs refusals only now, because damaged inputs fail a comparison, too.
    pub(super) fn report(&self, fetched: &Fetched, blocks: &[BlockEntry]) {
        let mut refusals = fetched.refusals.iter();
        for BlockEntry { file, .. } in blocks {
            let waited = fetched.origins.iter().find(|(wanted, _)| wanted == file);
            let origin = waited.map_or(BlockOrigin::Written, |(_, origin)| *origin);
            self.new_blocks.counts[origin as usize].fetch_add(1, Ordering::Relaxed);
            if origin == BlockOrigin::Refused
                && let Some(refusal) = refusals.next()
            {
                error!(shard = self.shard, file, reason = chain(refusal), "refused the leader's block; run a scrub");
            }
        }
    }
}

#[cfg(test)]
pub(super) mod tests;
