//! The only way to a shard's leader on this node; cheap to clone.
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use actix::Addr;
use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};
use tokio::time::Instant;
use trine_raft::Group;
use trine_store::entry::{SealReason, encode_register, encode_seal, encode_seal_rows};
use trine_store::fair::Claim;
use trine_store::model::Signal;
use trine_store::part::PartHead;
use trine_store::registers::{Register, RegisterChange, RegisterRefusal};
use trine_store::shard::{BlockEntry, PartOutcome, ShardView};

use super::actor::{Cut, LedgerCut, Observed, ShardActor, WhenQuiet};
use super::error::WorkError;
use super::healer::Complaint;
use super::registers::ReadRegisters;
use super::reply::EntryReply;
use crate::host::budget::Budget;
use crate::host::disk::DiskGuard;

/// Failure of a part, as the leader's node sees it.
#[derive(Clone, Debug, thiserror::Error)]
pub enum SubmitError {
    /// Nothing was proposed.
    #[error("not the leader")]
    NotLeader { leader_node: Option<u64> },
    /// Nothing was proposed.
    #[error("{what} is over its memory bound")]
    Busy { what: &'static str },
    /// Nothing was proposed: the leader's disk is full.
    #[error("{reason}")]
    DiskFull { reason: String },
    /// Nothing was proposed: no replica would take it.
    #[error("invalid part: {reason}")]
    Invalid { reason: String },
    /// It may have been applied: repeat it.
    #[error("outcome unknown: {reason}")]
    Unknown { reason: String },
}

impl SubmitError {
    const PARTS: &str = "the pool of writes in flight";
    const HEADS: &str = "the pool of unsealed data";
    const QUEUE: &str = "the queue of a shard";

    /// The refusal of a leader on another node, which names its pool.
    pub(crate) fn busy_leader(pool: &str) -> Self {
        let known = [Self::PARTS, Self::HEADS, Self::QUEUE].into_iter().find(|known| *known == pool);
        Self::Busy { what: known.unwrap_or("a pool of the shard's leader") }
    }
}

/// Work that waits for the proposer.
#[derive(Debug)]
pub(super) enum Work {
    Part {
        part: Bytes,
        done: oneshot::Sender<Result<PartOutcome, SubmitError>>,
        _held: PartRoom,
        /// The part may wait for others until then.
        window_end: Option<Instant>,
    },
    /// An entry without parts.
    Entry { payload: Vec<u8>, ends: Ends, done: oneshot::Sender<Result<Answered, SubmitError>> },
}

/// The memory of a part in flight, until it is dropped.
#[derive(Debug)]
pub(super) enum PartRoom {
    Share { _permit: OwnedSemaphorePermit },
    Reserve { _claim: Claim },
}

/// The references that end once an entry is applied.
#[derive(Clone, Copy, Debug)]
pub(super) enum Ends {
    Nothing,
    Signal(Signal),
    Table,
}

/// Answer to an entry without parts, once it is applied.
#[derive(Debug)]
pub(super) struct Answered {
    /// Log index of the entry.
    pub(super) index: u64,
    pub(super) reply: EntryReply,
}

fn stopped() -> SubmitError {
    SubmitError::Unknown { reason: "the shard stopped".into() }
}

/// Between two looks at whether a seal waits for room on the disk.
const NO_ROOM_EVERY: Duration = Duration::from_millis(100);

/// Parts that wait for a shard's proposer: bounded by the node's byte budget, and by this count.
pub(super) const QUEUE_PARTS: usize = 4096;

/// A shard's replica on this node.
#[derive(Clone)]
pub struct ShardHandle {
    pub shard: u32,
    pub replica: u64,
    pub group: Group,
    pub(super) addr: Addr<ShardActor>,
    pub(super) observed: Arc<Observed>,
    pub(super) budget: Arc<Budget>,
    pub(super) disk: Arc<DiskGuard>,
    pub(super) work: mpsc::Sender<Work>,
    pub(super) complain: mpsc::Sender<Complaint>,
    pub(super) sealed: tokio::sync::watch::Receiver<u64>,
}

impl ShardHandle {
    /// Proposes a part; returns once it is committed and visible. Refuses instead of queueing without bound.
    pub async fn submit(&self, part: Bytes) -> Result<PartOutcome, SubmitError> {
        self.submit_by(part, None).await
    }

    /// The same for a part that may wait for others until `window_end`.
    pub(crate) async fn submit_by(&self, part: Bytes, window_end: Option<Instant>) -> Result<PartOutcome, SubmitError> {
        if !self.group.is_leader() {
            return Err(SubmitError::NotLeader { leader_node: self.group.leader_node().map(|node| node.0) });
        }
        if self.disk.is_full() {
            return Err(SubmitError::DiskFull { reason: self.disk.refuse() });
        }
        let held = self.room_for(&part)?;
        let (done, outcome) = oneshot::channel();
        let work = Work::Part { part, done, _held: held, window_end };
        self.work.try_send(work).map_err(|_| SubmitError::Busy { what: SubmitError::QUEUE })?;
        let outcome = outcome.await.map_err(|_| stopped())??;
        self.observed.marks.released().await;
        Ok(outcome)
    }

    fn room_for(&self, part: &[u8]) -> Result<PartRoom, SubmitError> {
        let reserves = &self.budget.write_reserves;
        // The proposer refuses a part that cannot be read.
        let tenant = || PartHead::decode(part).map_or("", |head| head.tenant);
        let room = match self.budget.try_inflight(part.len()) {
            Some(permit) => PartRoom::Share { _permit: permit },
            None => {
                let claim = reserves.try_inflight(tenant(), part.len());
                PartRoom::Reserve { _claim: claim.ok_or(SubmitError::Busy { what: SubmitError::PARTS })? }
            }
        };
        if !self.budget.admit_part(tenant, part.len()) {
            return Err(SubmitError::Busy { what: SubmitError::HEADS });
        }
        Ok(room)
    }

    /// Proposes an entry without parts; returns its log index once it is applied. `ends_table` says that applying it
    /// closes the head. Leader only.
    pub(crate) async fn propose(&self, payload: Vec<u8>, ends_table: bool) -> Result<u64, SubmitError> {
        Ok(self.propose_entry(payload, if ends_table { Ends::Table } else { Ends::Nothing }).await?.index)
    }

    /// Closes the head of log lines or of spans alone. Returns before its block is written. Leader only.
    pub(super) async fn seal_rows(&self, signal: Signal) -> Result<(), SubmitError> {
        self.propose_entry(encode_seal_rows(signal), Ends::Signal(signal)).await.map(drop)
    }

    /// Queues an entry ahead of all later parts, and does not wait for it. Returns whether the queue had room.
    pub(crate) fn propose_ahead(&self, payload: Vec<u8>) -> bool {
        let (done, _) = oneshot::channel();
        self.work.try_send(Work::Entry { payload, ends: Ends::Nothing, done }).is_ok()
    }

    async fn propose_entry(&self, payload: Vec<u8>, ends: Ends) -> Result<Answered, SubmitError> {
        let (done, proposed) = oneshot::channel();
        let work = Work::Entry { payload, ends, done };
        self.work.send(work).await.map_err(|_| stopped())?;
        proposed.await.map_err(|_| stopped())?
    }

    /// Changes a register; returns its new version, 0 after a deletion, or the refusal once that is applied. Leader only.
    pub(crate) async fn change_register(
        &self,
        change: &RegisterChange,
    ) -> Result<Result<u64, RegisterRefusal>, SubmitError> {
        if self.disk.is_full() {
            return Err(SubmitError::DiskFull { reason: self.disk.refuse() });
        }
        // Taken before the change waits anywhere: what is deleted meanwhile does not come back.
        let seen = self.view().position;
        match self.propose_entry(encode_register(change, seen), Ends::Nothing).await?.reply {
            EntryReply::Register(result) => Ok(result),
            other => Err(SubmitError::Unknown { reason: format!("the shard answered {other:?} to a register") }),
        }
    }

    /// Registers whose keys begin with `prefix`, as of the last applied entry.
    pub(crate) async fn registers(&self, prefix: Bytes) -> Result<Vec<Register>, WorkError> {
        self.addr.send(ReadRegisters { prefix }).await.map_err(|_| WorkError::Stopped)
    }

    /// Seals the head and returns once every fact before the call is in a durable block. Leader only.
    pub async fn seal(&self, reason: SealReason, timeout: Duration) -> Result<(), SubmitError> {
        let target = self.propose(encode_seal(reason), true).await?;
        let mut sealed = self.sealed.clone();
        let wait = sealed.wait_for(|index| *index >= target);
        match tokio::time::timeout(timeout, wait).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(stopped()),
            Err(_) => Err(SubmitError::Unknown { reason: "the seal is still being written".into() }),
        }
    }

    /// Seals the head as [`ShardHandle::seal`] does, but fails at once where blocks wait for room on the disk.
    pub(crate) async fn seal_now(&self, timeout: Duration) -> Result<(), SubmitError> {
        let mut looks = tokio::time::interval(NO_ROOM_EVERY);
        let no_room = async {
            while !self.observed.no_room.load(Ordering::Relaxed) {
                looks.tick().await;
            }
        };
        tokio::select! {
            // First: while one seal waits, another one would only wait behind it.
            biased;
            () = no_room => Err(SubmitError::DiskFull { reason: self.disk.no_room() }),
            sealed = self.seal(SealReason::Requested, timeout) => sealed,
        }
    }

    /// Returns once the seals that this replica has applied are on disk.
    pub(crate) async fn finish_seals(&self) -> Result<(), WorkError> {
        WhenQuiet::wait(&self.addr).await
    }

    /// Has a block looked at, and healed if it needs to be. Returns before that.
    pub(crate) async fn complain(&self, complaint: Complaint) {
        if self.complain.send(complaint).await.is_err() {
            tracing::debug!(shard = self.shard, "the replica stopped before it could look at a block");
        }
    }

    /// Content of the replica and its books, at one position.
    pub(crate) async fn cut(&self) -> Result<LedgerCut, WorkError> {
        let cut = self.addr.send(Cut).await.map_err(|_| WorkError::Stopped)?;
        Ok(*cut)
    }

    /// Whether some of the blocks that pass a test may still have facts that a split has given to another shard.
    pub(crate) fn has_shared_blocks(&self, counts: impl Fn(&BlockEntry) -> bool) -> bool {
        let manifest = self.observed.manifest.load();
        let share = manifest.limits.share.as_ref();
        share.is_some_and(|share| manifest.blocks.iter().any(|block| share.concerns(block.made_at) && counts(block)))
    }

    /// Current view of readers.
    pub fn view(&self) -> Arc<ShardView> {
        self.observed.view.load_full()
    }

    pub fn observed(&self) -> &Observed {
        &self.observed
    }
}
