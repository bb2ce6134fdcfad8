//! The actor that owns one shard replica's state. Its handlers stay under a millisecond: they apply committed entries,
//! swap pieces that the pool has made, and publish views; they never touch a disk.
mod install;
mod observed;
mod seal;

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use actix::{Actor, ActorContext, Addr, Context, Handler, Message};
use bytes::Bytes;
use tokio::sync::{Semaphore, oneshot, watch};
use tracing::error;
use trine_query::panics;
use trine_raft::{Committed, Payload, Position};
use trine_store::shard::{
    Applied, BlockDamage, Compacted, FileError, Ledger, LogPosition, Manifest, SealJob, ShardState, ShardView,
};

pub(super) use self::install::{Install, Reset};
pub(super) use self::observed::{Lost, Observed};
use super::error::{Failed, WorkError};
use super::freezer::Freezes;
use super::leader_blocks::{LeaderBlocks, is_urgent};
use super::merger::{Merges, Merging, Retired};
use super::pool::Pool;
use super::repair::Repair;
use super::reply::EntryReply;
use crate::error::chain;
use crate::host::budget::Budget;
use crate::host::level::Level;

/// With more seals that are not on disk, a follower does not wait for its leader's blocks.
const WAITING_SEALS_MAX: usize = 4;

/// Owner of a [`ShardState`].
#[derive(Debug)]
pub struct ShardActor {
    pub(super) shard: u32,
    pub(super) dir: PathBuf,
    pub(super) state: ShardState,
    pub(super) config: trine_store::shard::ShardConfig,
    pub(super) observed: Arc<Observed>,
    pub(super) budget: Arc<Budget>,
    pub(super) pool: Pool,
    pub(super) leader_blocks: Arc<LeaderBlocks>,
    /// Ends the wait of a seal for the leader's blocks.
    hurry: Arc<AtomicBool>,
    /// Seals waiting to be written.
    seals: VecDeque<Box<SealJob>>,
    /// Log indexes of the seals that are not on disk, oldest first.
    pub(super) sealing_at: VecDeque<u64>,
    pub(super) merges: Arc<Merges>,
    /// The merge that is being made.
    pub(super) merging: Option<Merging>,
    /// Whether a merged block is being put in.
    pub(super) swapping: bool,
    /// Held while a merge is made, which goes on after this actor has stopped.
    pub(super) merge_files: Arc<Semaphore>,
    /// Merged blocks waiting to be put in.
    pub(super) merged: VecDeque<Box<Compacted>>,
    pub(super) retired: Vec<Retired>,
    /// Jobs that are removing retired files.
    pub(super) removals: usize,
    /// Snapshots that are being installed. Meanwhile no merged or repaired block is put in, and no file is removed.
    pub(super) installs: usize,
    /// Repaired blocks waiting to be put in.
    pub(super) repairs: VecDeque<Repair>,
    /// Whether a seal, a merged block or a repair is being written: one at a time, since each makes a new manifest of
    /// the last one.
    pub(super) writing: bool,
    /// Held while the pool writes, which goes on after this actor has stopped.
    pub(super) files: Arc<Semaphore>,
    /// Senders that tell waiting callers once nothing is being written.
    pub(super) waiting: Vec<oneshot::Sender<()>>,
    /// Bytes of sealing heads, by seal.
    sealing_bytes: VecDeque<SealingBytes>,
    accounted_bytes: u64,
    accounted_series_bytes: u64,
    pub(super) freezes: Freezes,
    /// Counts snapshots that replaced the state.
    pub(super) resets: u64,
    /// Log index of the newest durable manifest.
    sealed: watch::Sender<u64>,
    failed: watch::Sender<Option<Failed>>,
}

/// Parts of an actor besides its state.
#[derive(Debug)]
pub(super) struct ActorParts {
    /// One permit, for whoever writes to the directory.
    pub(super) files: Arc<Semaphore>,
    /// One permit, for whoever merges blocks beside it.
    pub(super) merge_files: Arc<Semaphore>,
    pub(super) merges: Arc<Merges>,
    pub(super) shard: u32,
    pub(super) dir: PathBuf,
    pub(super) config: trine_store::shard::ShardConfig,
    pub(super) budget: Arc<Budget>,
    pub(super) pool: Pool,
    pub(super) observed: Arc<Observed>,
    pub(super) leader_blocks: Arc<LeaderBlocks>,
    pub(super) sealed: watch::Sender<u64>,
    pub(super) failed: watch::Sender<Option<Failed>>,
}

/// The memory that a closed head holds beyond its successor.
#[derive(Debug)]
struct SealingBytes {
    all: u64,
    /// Series that the successor has not taken over. They stay in the share of series until the seal ends.
    /// Counted as facts, they would seal all other heads at once, and stop all writes.
    series: u64,
}

impl ShardActor {
    pub(super) fn new(parts: ActorParts, state: ShardState) -> Self {
        let ActorParts {
            files,
            merge_files,
            merges,
            shard,
            dir,
            config,
            budget,
            pool,
            observed,
            leader_blocks,
            sealed,
            failed,
        } = parts;
        let (seals, sealing_bytes, sealing_at) = (VecDeque::new(), VecDeque::new(), VecDeque::new());
        Self {
            shard,
            dir,
            state,
            config,
            observed,
            budget,
            pool,
            leader_blocks,
            hurry: Arc::default(),
            seals,
            sealing_at,
            merges,
            merging: None,
            swapping: false,
            merge_files,
            merged: VecDeque::new(),
            retired: Vec::new(),
            removals: 0,
            installs: 0,
            repairs: VecDeque::new(),
            waiting: Vec::new(),
            writing: false,
            files,
            sealing_bytes,
            accounted_bytes: 0,
            accounted_series_bytes: 0,
            freezes: Freezes::default(),
            resets: 0,
            sealed,
            failed,
        }
    }

    /// Publishes what the last change made visible, and the account of memory.
    pub(super) fn publish(&mut self) {
        self.observed.view.store(Arc::new(self.state.view()));
        if !Arc::ptr_eq(&self.observed.objects.load(), self.state.objects()) {
            self.observed.objects.store(self.state.objects().clone());
        }
        let head = self.state.head_bytes();
        self.observed.head_bytes.store(head, Ordering::Relaxed);
        self.observed.time_ms.store(self.state.time_ms(), Ordering::Relaxed);
        self.observed.head_facts.store(self.state.head_facts(), Ordering::Relaxed);
        self.observed.level.store(self.state.level().number(), Ordering::Relaxed);
        self.observed.generator.store(Arc::new(self.state.generator().status()));
        let now = head + self.sealing_bytes.iter().map(|bytes| bytes.all).sum::<u64>();
        self.budget.heads_changed(self.accounted_bytes, now);
        self.accounted_bytes = now;
        let sealing: u64 = self.sealing_bytes.iter().map(|bytes| bytes.series).sum();
        let series =
            if self.state.level() >= Level::THIRD { self.state.metrics.stats().series_bytes + sealing } else { 0 };
        self.budget.series_changed(std::mem::replace(&mut self.accounted_series_bytes, series), series);
    }

    pub(super) fn fail(&mut self, failed: Failed, ctx: &mut Context<Self>) {
        error!(shard = self.shard, reason = chain(&failed), "shard replica stopped");
        self.failed.send_replace(Some(failed));
        ctx.stop();
    }

    /// Puts in a merged block, or else writes the next seal, or else puts in a repaired block.
    pub(super) fn start_writing(&mut self, ctx: &mut Context<Self>) {
        let holds_others_up = !self.waiting.is_empty()
            || !self.repairs.is_empty()
            || self.sealing_at.len() > WAITING_SEALS_MAX
            || self.seals.iter().any(|job| is_urgent(job));
        // The hurry lasts until all seals are written, or a slow leader would keep the queue full.
        let hurries = holds_others_up || self.hurry.load(Ordering::Relaxed);
        self.hurry.store(hurries && !self.sealing_at.is_empty(), Ordering::Relaxed);
        if self.writing {
            return;
        }
        // A swap is short. Behind the seals of a busy shard, it might never get its turn.
        if self.installs == 0
            && let Some(compacted) = self.merged.pop_front()
        {
            self.start_swap(compacted, ctx);
        } else if let Some(job) = self.seals.pop_front() {
            self.start_seal(job.into(), ctx);
        } else if self.installs == 0
            && self.removals == 0
            && let Some(repair) = self.repairs.pop_front()
        {
            // It has waited for the removals, because it may bring back a file of the same name.
            self.start_repair(repair, ctx);
        } else if self.removals == 0 {
            for quiet in self.waiting.drain(..) {
                // The caller may have given up.
                quiet.send(()).ok();
            }
        }
    }

    fn apply_entry(
        &mut self,
        position: LogPosition,
        bytes: &[u8],
        ctx: &mut Context<Self>,
    ) -> Result<EntryReply, Failed> {
        let head_bytes = self.state.head_bytes();
        panics::provoke("apply", bytes);
        match self.state.apply(position, bytes) {
            Ok(Applied::Parts(parts)) => Ok(EntryReply::Parts(parts)),
            Ok(Applied::UnknownTable) => Ok(EntryReply::UnknownTable),
            Ok(Applied::Limited) => Ok(EntryReply::Noted),
            Ok(Applied::Register(result)) => Ok(EntryReply::Register(result)),
            Ok(Applied::Compacting) => {
                self.observed.compaction.store(position.index, Ordering::Relaxed);
                self.publish_pending();
                self.start_merge(ctx);
                Ok(EntryReply::Noted)
            }
            Ok(Applied::Sealed(job)) => {
                self.sealing_bytes.push_back(SealingBytes {
                    all: head_bytes.saturating_sub(self.state.head_bytes()),
                    series: job.metrics.stats().series_bytes.saturating_sub(self.state.metrics.stats().series_bytes),
                });
                self.sealing_at.push_back(position.index);
                self.freezes.forget(job.only);
                self.seals.push_back(job);
                self.start_writing(ctx);
                Ok(EntryReply::Sealed)
            }
            Err(source) => {
                let failed = Failed::Entry { index: position.index, source };
                self.fail(failed.clone(), ctx);
                Err(failed)
            }
        }
    }
}

impl Actor for ShardActor {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        // One message is in flight from raft, a few from the pool; nothing else talks to this actor.
        ctx.set_mailbox_capacity(64);
        self.publish();
        self.publish_pending();
        self.start_merge(ctx);
    }

    fn stopped(&mut self, _ctx: &mut Self::Context) {
        self.budget.heads_changed(self.accounted_bytes, 0);
        self.budget.series_changed(self.accounted_series_bytes, 0);
        if let Some(merging) = &self.merging {
            merging.cancel();
        }
        self.failed.send_if_modified(|f| {
            let first = f.is_none();
            if first {
                *f = Some(Failed::Stopped);
            }
            first
        });
    }
}

/// Applies committed entries in order. Replies once readers see them.
#[derive(Debug, Message)]
#[rtype(result = "Result<Vec<Bytes>, Failed>")]
pub(super) struct Apply {
    pub(super) batch: Vec<Committed>,
}

pub(super) fn log_position(p: Position) -> LogPosition {
    LogPosition { term: p.term, leader: p.leader, index: p.index }
}

impl Handler<Apply> for ShardActor {
    type Result = Result<Vec<Bytes>, Failed>;

    fn handle(&mut self, msg: Apply, ctx: &mut Self::Context) -> Self::Result {
        // The state may hold half of an entry after a panic, so the replica stops without publishing it.
        panics::contain(|| self.apply_batch(msg.batch, ctx)).unwrap_or_else(|_| {
            self.fail(Failed::Panicked, ctx);
            Err(Failed::Panicked)
        })
    }
}

impl ShardActor {
    fn apply_batch(&mut self, batch: Vec<Committed>, ctx: &mut Context<Self>) -> Result<Vec<Bytes>, Failed> {
        let mut replies = Vec::with_capacity(batch.len());
        let mut term = 0;
        let last_compaction = self.observed.compaction();
        for entry in batch {
            let position = log_position(entry.position);
            term = position.term;
            let reply = match entry.payload {
                Payload::Blank => {
                    self.state.skip(position);
                    Bytes::new()
                }
                Payload::Membership(bytes) => {
                    self.state.set_membership(position, bytes.to_vec());
                    Bytes::new()
                }
                Payload::Normal(bytes) => self.apply_entry(position, &bytes, ctx)?.encode(),
            };
            replies.push(reply);
        }
        self.publish();
        self.observed.applied_term.store(term, Ordering::Release);
        // A void compaction has left `pending` before a view had its entry, so its followers still wait.
        if self.observed.compaction() != last_compaction {
            self.observed.carried_out.notify_waiters();
        }
        self.start_freezes(ctx);
        Ok(replies)
    }
}

/// Asks to be told once all seals are on disk, and no job changes the manifest or the blocks. Until then, no seal waits
/// for the leader.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(super) struct WhenQuiet {
    quiet: oneshot::Sender<()>,
}

impl WhenQuiet {
    pub(super) async fn wait(addr: &Addr<ShardActor>) -> Result<(), WorkError> {
        let (quiet, becomes_quiet) = oneshot::channel();
        addr.send(Self { quiet }).await.map_err(|_| WorkError::Stopped)?;
        becomes_quiet.await.map_err(|_| WorkError::Stopped)
    }
}

impl Handler<WhenQuiet> for ShardActor {
    type Result = ();

    fn handle(&mut self, msg: WhenQuiet, ctx: &mut Self::Context) {
        self.waiting.push(msg.quiet);
        self.start_writing(ctx);
    }
}

/// Content of a replica and its books, at one position.
#[derive(Clone, Debug)]
pub(crate) struct LedgerCut {
    pub view: Arc<ShardView>,
    /// Manifest on disk; its blocks are those of the view.
    pub manifest: Arc<Manifest>,
    pub books: Ledger,
}

/// Takes a [`LedgerCut`].
#[derive(Debug, Message)]
#[rtype(result = "Box<LedgerCut>")]
pub(super) struct Cut;

impl Handler<Cut> for ShardActor {
    type Result = actix::MessageResult<Cut>;

    fn handle(&mut self, _msg: Cut, _ctx: &mut Self::Context) -> Self::Result {
        let (view, manifest) = (self.observed.view.load_full(), self.observed.manifest.load_full());
        let books = self.state.ledger().clone().with_blocks_of(&manifest.ledger);
        actix::MessageResult(Box::new(LedgerCut { view, manifest, books }))
    }
}

/// Stops the actor.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(super) struct Stop;

impl Handler<Stop> for ShardActor {
    type Result = ();

    fn handle(&mut self, _msg: Stop, ctx: &mut Self::Context) {
        ctx.stop();
    }
}

/// A shard's state as its directory has it.
pub(super) struct Recovered {
    pub(super) state: ShardState,
    pub(super) manifest: Manifest,
    /// Blocks that are missing or do not open: the others are served.
    pub(super) damaged: Vec<BlockDamage>,
}

/// Recovers a shard's state from its directory: manifest, blocks, no strays. Its log has dropped the entries before `log_first`.
pub(super) fn recover(
    shard: u32,
    dir: &std::path::Path,
    config: trine_store::shard::ShardConfig,
    log_first: u64,
) -> Result<Recovered, FileError> {
    let manifest = trine_store::shard::read_manifest(dir)?.unwrap_or_else(|| Manifest { shard, ..Manifest::default() });
    let (blocks, damaged) = config.opener().open(dir, &manifest.blocks)?;
    // A stray may have the last copy of a damaged block's data, or of data that an outdated manifest does not know.
    if damaged.is_empty() && log_first <= manifest.position.index + 1 {
        trine_store::shard::remove_strays(dir, Some(&manifest))?;
    }
    trine_store::shard::forget_merges(dir)?;
    let state = ShardState::new(shard, config, Some((manifest.clone(), blocks)));
    Ok(Recovered { state, manifest, damaged })
}

#[cfg(test)]
mod tests;
