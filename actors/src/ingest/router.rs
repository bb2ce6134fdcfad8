//! The way of a write: every part to its shard's leader, here or by gRPC, retried through elections.

mod pieces;
mod tick;
mod window;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use pieces::{Numbered, Pieces};
use tick::{SMALL_BYTES, Tick};
use tokio::time::Instant;
use tracing::debug;
use trine_store::part::{PartRef, PlaceError};
use trine_store::shard::PartOutcome;
pub use window::Haste;
use window::Window;

use crate::context::NodeContext;
use crate::error::{PeerError, WriteError};
use crate::host::level::Level;
use crate::ingest::generator::Generators;
use crate::ingest::late::LateSamples;
use crate::ingest::limits::Limits;
use crate::meta::Setting;
use crate::rpc::outcome::from_proto;
use crate::rpc::{answer, proto};
use crate::shard::{HotStreams, ShardHandle, SubmitError, entry_bytes};

/// Time for which a write is retried: below the clients' usual 10 s, so that they hear a typed answer.
pub const WRITE_DEADLINE: Duration = Duration::from_secs(8);
/// Between attempts while a shard has no leader.
const RETRY_PAUSE: Duration = Duration::from_millis(40);
/// Pause that a refused client is asked to make.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// The same when a disk is full: that does not pass in a second.
const RETRY_AFTER_FULL: Duration = Duration::from_secs(10);
/// Time that a write waits for a leader to move away from a full disk.
const MOVE_PATIENCE: Duration = Duration::from_secs(3);

/// Time limit for the answer of one node. A node that hangs must not use up the whole deadline, because another try may
/// find a new leader.
const ANSWER_PATIENCE: Duration = Duration::from_secs(4);
/// Reason for a part that a leader on this node has not answered.
const NOT_COMMITTED: &str = "a majority of its replicas has not stored the write in time; see `trine admin status`";
/// A write that adds more bytes to the logs pays for its own entries, and waits for no window.
const WAITING_BYTES_MAX: usize = 256 << 10;
/// Max time for which a large write waits for the pool. Writes that outrun the seals only pile up in the heads.
const POOL_WAIT_MAX: Duration = Duration::from_millis(250);
/// Small writes leave for their leaders this part of a window before its end.
const LEAD_PARTS: u32 = 8;

/// The times of the first try of a write. Retries wait for nothing.
#[derive(Clone, Copy, Debug, Default)]
struct Schedule {
    /// Its parts leave this node at this time, in one message with those of other small writes.
    leaves: Option<Instant>,
    /// The end of the window that its parts wait for at their leaders.
    window_end: Option<Instant>,
    /// The field `wait_ms` for leaders on other nodes.
    wait_ms: Option<u32>,
}

/// Hands parts to leaders.
#[derive(Clone)]
pub(crate) struct Router {
    context: Arc<NodeContext>,
    /// Counts what leaders on this node take.
    hot: Arc<HotStreams>,
    limits: Arc<Limits>,
    generators: Arc<Generators>,
    tick: Arc<Tick>,
    window: Arc<Window>,
    /// Has the small writes that wait for the window, so that they delay none of `tick`.
    window_tick: Arc<Tick>,
    pub(crate) late: Arc<LateSamples>,
    /// Set only by [`Self::for_copies`].
    deletion_changes: Option<u64>,
}

impl Router {
    pub(crate) fn new(
        context: Arc<NodeContext>,
        hot: Arc<HotStreams>,
        limits: Arc<Limits>,
        generators: Arc<Generators>,
    ) -> Self {
        Self {
            context,
            hot,
            limits,
            generators,
            tick: Arc::default(),
            window: Arc::default(),
            window_tick: Arc::default(),
            late: Arc::default(),
            deletion_changes: None,
        }
    }

    /// Returns a router whose writes other nodes refuse unless the requests to delete have had so many changes (ADR 0064).
    pub(crate) fn for_copies(&self, deletion_changes: Option<u64>) -> Self {
        Self { deletion_changes, ..self.clone() }
    }

    /// The length of a window. `None` if no write waits.
    fn window_length(&self) -> Option<Duration> {
        let meta = self.context.meta();
        let length_ms = meta.setting(Setting::WriteMaxWait);
        (meta.level >= Level::FOURTH && length_ms > 0).then(|| Duration::from_millis(length_ms))
    }

    /// Notes a write of another node. Returns the end of the window, if it is to wait.
    pub(crate) fn window_of(&self, request: &proto::SubmitRequest) -> Option<Instant> {
        let wait_max = Duration::from_millis(request.wait_ms?.into());
        self.window.follow(self.window_length()?, wait_max)
    }

    fn schedule(&self, bytes: usize, haste: Haste) -> Schedule {
        let Some(length) = self.window_length().filter(|_| haste == Haste::MayWait) else {
            return Schedule::default();
        };
        let Some(end) = self.window.enter(length) else { return Schedule { wait_ms: Some(0), ..Schedule::default() } };
        let now = Instant::now();
        // A longer write travels while it is in the CPU's cache.
        let leaves = Some(end - length / LEAD_PARTS).filter(|leaves| bytes <= SMALL_BYTES && *leaves > now);
        let wait_max = length.saturating_sub(leaves.unwrap_or(now) - now);
        Schedule { leaves, window_end: Some(end), wait_ms: Some(wait_max.as_millis().max(1) as u32) }
    }

    /// Hands a part to a shard's replica on this node. It may wait there until `window_end`.
    pub(crate) async fn submit(
        &self,
        shard: u32,
        part: Bytes,
        window_end: Option<Instant>,
    ) -> Result<PartOutcome, SubmitError> {
        let handle = self.context.handles.load().get(&shard).cloned();
        match (handle, self.context.closed.load().get(&shard)) {
            (Some(handle), _) => self.submit_admitted(&handle, part, window_end).await,
            (None, Some(why)) => Err(SubmitError::Unknown { reason: why.clone() }),
            (None, None) => Err(SubmitError::NotLeader { leader_node: None }),
        }
    }

    /// Leaves out the new series and streams that have no room.
    async fn submit_admitted(
        &self,
        handle: &ShardHandle,
        part: Bytes,
        window_end: Option<Instant>,
    ) -> Result<PartOutcome, SubmitError> {
        let unchecked = self.limits.unchecked(handle);
        let (part, left_out) = self.limits.admit_series(handle, part, unchecked.as_ref()).await?;
        self.generators.before_part(handle, &part);
        let outcome = match &left_out {
            // Nothing is left to store.
            Some(left_out) if left_out.is_all => PartOutcome::default(),
            _ => handle.submit_by(part.clone(), window_end).await?,
        };
        let outcome = match left_out {
            Some(left_out) => left_out.complete(outcome),
            None => outcome,
        };
        self.late.took(handle.shard, &part, &self.context.config.ruler.tenant, &outcome);
        if outcome.accepted > 0 && self.context.config.spread_bytes_per_second > 0 {
            self.hot.took(handle.shard, &part);
        }
        Ok(outcome)
    }

    /// All parts of one request. Ok once each is fsynced on a majority and visible; outcomes in the order of the parts.
    /// On an error some parts may have been applied: repeating the request completes it.
    pub(crate) async fn write(&self, parts: Vec<(u32, Bytes)>, haste: Haste) -> Result<Vec<PartOutcome>, WriteError> {
        let started = Instant::now();
        let deadline = started + WRITE_DEADLINE;
        let bytes = parts.iter().map(|(_, part)| part.len()).sum();
        let is_light = parts.iter().map(|(_, part)| entry_bytes(part)).sum::<usize>() <= WAITING_BYTES_MAX;
        if !is_light {
            self.context.pool.wait_for_turn(POOL_WAIT_MAX).await;
        }
        let mut schedule = self.schedule(bytes, if is_light { haste } else { Haste::AtOnce });
        let small = schedule.window_end.is_none().then(|| self.tick.enter(bytes)).flatten();
        schedule.leaves = small.as_ref().map_or(schedule.leaves, |small| small.due);
        let mut pieces = Pieces::new(parts.len());
        let mut left: Vec<Numbered> =
            parts.into_iter().enumerate().map(|(i, (shard, part))| (i, shard, part)).collect();
        let mut last_reason = String::from("no leader");
        let mut attempt = 0u32;
        while !left.is_empty() {
            if attempt > 0 {
                if Instant::now() + RETRY_PAUSE >= deadline {
                    let shard = left[0].1;
                    return Err(WriteError::Unavailable { shard, reason: last_reason, retry_after: RETRY_AFTER });
                }
                tokio::time::sleep(RETRY_PAUSE).await;
                let meta = self.context.meta();
                if meta.slots_generation > 1 {
                    left = pieces.follow(left, &meta, &self.context.spreads());
                }
            }
            let schedule = std::mem::take(&mut schedule);
            attempt += 1;
            let mut by_node: BTreeMap<u64, Vec<Numbered>> = BTreeMap::new();
            for numbered in left.drain(..) {
                let node = self.context.leader_of(numbered.1, attempt);
                by_node.entry(node.unwrap_or(0)).or_default().push(numbered);
            }
            let sends = by_node.into_iter().map(|(node, parts)| self.send(node, parts, schedule, deadline));
            for (part, result) in join_all(sends).await.into_iter().flatten() {
                match result {
                    Ok(outcome) => pieces.note(part.0, outcome),
                    Err(SubmitError::Invalid { reason }) => return Err(WriteError::Invalid { reason }),
                    Err(SubmitError::Busy { what }) => {
                        return Err(WriteError::Busy { what: what.to_owned(), retry_after: RETRY_AFTER });
                    }
                    Err(SubmitError::DiskFull { reason }) => {
                        if started.elapsed() >= MOVE_PATIENCE || !self.may_move(part.1) {
                            return Err(WriteError::DiskFull { reason, retry_after: RETRY_AFTER_FULL });
                        }
                        last_reason = reason;
                        left.push(part);
                    }
                    Err(SubmitError::NotLeader { leader_node }) => {
                        self.context.leaders.set(part.1, leader_node);
                        last_reason = "its leader has changed".to_owned();
                        left.push(part);
                    }
                    Err(SubmitError::Unknown { reason }) => {
                        self.context.leaders.set(part.1, None);
                        debug!(shard = part.1, reason, "outcome of a write unknown, repeating it");
                        last_reason = reason;
                        left.push(part);
                    }
                }
            }
        }
        Ok(pieces.into_outcomes())
    }

    /// Cuts a part with facts of any slots into one for each shard.
    pub(crate) fn divide(&self, part: &[u8]) -> Result<Vec<(u32, Bytes)>, PlaceError> {
        let meta = self.context.meta();
        let pieces = PartRef::decode(part)?.divide(&self.context.spreads(), |slot| meta.shard_of(slot))?;
        Ok(pieces.into_iter().map(|(shard, piece)| (shard, piece.part.into())).collect())
    }

    /// The same for new lines or spans, which stay one part if they belong to one shard.
    pub(crate) fn place_rows(&self, part: &Bytes) -> Result<Vec<(u32, Bytes)>, PlaceError> {
        let meta = self.context.meta();
        match PartRef::decode(part)?.shard_of_rows(&self.context.spreads(), |slot| meta.shard_of(slot))? {
            Some(shard) => Ok(vec![(shard, part.clone())]),
            None => self.divide(part),
        }
    }

    /// Whether a shard has a replica on a live node with room, so that its leader may move there.
    fn may_move(&self, shard: u32) -> bool {
        let (live, meta) = (self.context.live(), self.context.meta());
        let replicas = meta.shards.get(&shard).map(|record| record.replicas.as_slice()).unwrap_or_default();
        replicas.iter().any(|r| live.get(&r.node).is_some_and(|p| p.ready && !p.disk_full))
    }

    /// Hands parts to their leaders on one node.
    async fn send(
        &self,
        node: u64,
        parts: Vec<Numbered>,
        schedule: Schedule,
        deadline: Instant,
    ) -> Vec<(Numbered, Result<PartOutcome, SubmitError>)> {
        if node == 0 {
            return parts.into_iter().map(|p| (p, Err(SubmitError::NotLeader { leader_node: None }))).collect();
        }
        if node == self.context.node_id() {
            if let Some(leaves) = schedule.leaves {
                tokio::time::sleep_until(leaves).await;
            }
            let submits =
                parts.iter().map(|(_, shard, part)| self.submit(*shard, part.clone(), schedule.window_end)).collect();
            let results = while_progressing(submits, deadline - RETRY_PAUSE).await;
            let late = || Err(SubmitError::Unknown { reason: NOT_COMMITTED.to_owned() });
            return parts.into_iter().zip(results).map(|(part, result)| (part, result.unwrap_or_else(late))).collect();
        }
        let results = self.send_remote(node, &parts, schedule, deadline).await;
        match results {
            Ok(results) => parts.into_iter().zip(results).collect(),
            Err(error) => {
                let reason = format!("node {}: {error}", self.context.node_name(node));
                let unknown = |p| (p, Err(SubmitError::Unknown { reason: reason.clone() }));
                parts.into_iter().map(unknown).collect()
            }
        }
    }

    async fn send_remote(
        &self,
        node: u64,
        parts: &[Numbered],
        schedule: Schedule,
        deadline: Instant,
    ) -> Result<Vec<Result<PartOutcome, SubmitError>>, PeerError> {
        let mut client = self.context.peers.client(node)?;
        let request = proto::SubmitRequest {
            to: self.context.peers.to(node),
            parts: parts
                .iter()
                .map(|(_, shard, part)| proto::ShardPart { shard: *shard, part: part.clone() })
                .collect(),
            deletion_changes: self.deletion_changes,
            wait_ms: schedule.wait_ms,
        };
        let tick = if schedule.window_end.is_some() { &self.window_tick } else { &self.tick };
        let reply = match schedule.leaves.filter(|_| self.context.meta().level >= Level::THIRD) {
            Some(leaves) => tick.submit((node, client), request, leaves).await?,
            None => {
                let patience = deadline.saturating_duration_since(Instant::now());
                let mut request = tonic::Request::new(request);
                request.set_timeout(patience);
                // Boxed, so that small writes do not carry this large future.
                Box::pin(answer(patience.min(ANSWER_PATIENCE), client.submit(request))).await?
            }
        };
        if reply.results.len() != parts.len() {
            return Err(PeerError::PartsMissing { answered: reply.results.len(), asked: parts.len() });
        }
        Ok(reply.results.into_iter().map(from_proto).collect())
    }
}

/// Returns the results in order, with `None` for the late ones. Each result gives the others more time, so a large write
/// that makes progress may pass the deadline.
async fn while_progressing<F: Future>(work: Vec<F>, mut deadline: Instant) -> Vec<Option<F::Output>> {
    let mut results = Vec::new();
    let mut running = FuturesUnordered::new();
    for (index, future) in work.into_iter().enumerate() {
        results.push(None);
        running.push(async move { (index, future.await) });
    }
    while let Ok(Some((index, result))) = tokio::time::timeout_at(deadline, running.next()).await {
        results[index] = Some(result);
        deadline = deadline.max(Instant::now() + ANSWER_PATIENCE);
    }
    results
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_write_passes_its_deadline_only_while_parts_are_stored() {
        for (takes_s, stored, ends_s) in [([1, 2, 9, 99], 2, 8), ([7, 10, 13, 16], 4, 16), ([7, 10, 15, 16], 2, 14)] {
            let started = Instant::now();
            let parts = takes_s.map(|seconds| tokio::time::sleep(Duration::from_secs(seconds)));
            let results = while_progressing(Vec::from(parts), started + WRITE_DEADLINE).await;
            assert_eq!((results.iter().flatten().count(), started.elapsed().as_secs()), (stored, ends_s));
        }
    }
}
