//! Carries out the pending splits of the shards on this node (ADR 0031).
//!
//! The leader proposes the split, and each replica writes the new shard's files when it applies it. Any replica that has
//! them on disk reports that to the metadata, which then gives the new shard its replicas and slots.
//!
//! A node proposes one split at a time. Many at once would wait for each other's fsyncs while their slots have no leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tracing::info;
use trine_collect::panics::pass_on;
use trine_store::entry::{SealReason, encode_split};
use trine_store::shard::child_dir;
use trine_store::slots::{PastSplit, Share, Split};

use crate::context::NodeContext;
use crate::host::level::Level;
use crate::jobs::{Backoff, Failure, Job, JobSpec, Jobs};
use crate::meta::{Command, DoneSplit};
use crate::reconciler::view_of;
use crate::shard::{BlockSource, ShardHandle, SubmitError, directory};

const LOOK_EVERY: Duration = Duration::from_millis(20);
/// A larger head is sealed beforehand, because requests for the moved slots wait for the seal of the split.
const HEAD_BYTES_MAX: u64 = 2 << 20;
const SEAL_PATIENCE: Duration = Duration::from_secs(120);
/// Pause before a split. A shard keeps lines for tails over one seal only, so tails need a round between two seals.
const TAIL_ROUND: Duration = Duration::from_millis(600);
/// Interval at which a follower tries to report a split, because a new leader may lack the new shard's files.
const FOLLOWER_PATIENCE: Duration = Duration::from_secs(1);
/// Longest time for which the next split waits for the leader of the new shard.
const LEADER_PATIENCE: Duration = Duration::from_secs(3);

/// Starts the job. It keeps its own loop, because a task holds its turn for a while after its split.
pub(crate) fn start(jobs: &Jobs, context: &Arc<NodeContext>) {
    jobs.supervise_with(JobSpec::always("splits"), context.clone(), run);
}

/// Runs until it is aborted.
async fn run(context: Arc<NodeContext>, job: Job) {
    let Some(mut metadata) = context.meta.get().map(|meta| meta.state.clone()) else { return };
    let (mut tasks, mut running) = (JoinSet::new(), BTreeMap::new());
    let turns = Arc::new(Mutex::new(()));
    loop {
        let meta = metadata.borrow_and_update().clone();
        running.retain(|_, task: &mut tokio::task::AbortHandle| !task.is_finished());
        for (shard, split) in meta.splits.pending.keys().filter_map(|shard| Some((*shard, meta.pending_split(*shard)?)))
        {
            running
                .entry((shard, split.child))
                .or_insert_with(|| tasks.spawn(carry_out(context.clone(), shard, split, turns.clone(), job.clone())));
        }
        job.succeed();
        tokio::select! {
            biased;
            Some(ended) = tasks.join_next() => pass_on(ended).unwrap_or_default(),
            changed = metadata.changed() => if changed.is_err() { return },
        }
    }
}

/// Does this node's share of one split, for as long as it is pending.
async fn carry_out(context: Arc<NodeContext>, shard: u32, split: Split, turns: Arc<Mutex<()>>, job: Job) {
    let mut backoff = job.backoff(format!("shard {shard}"));
    let find = |share: &Share| share.splits().iter().find(|past| past.split == split).copied();
    let mut waiting_since = None;
    let mut is_reported = false;
    let mut turn = None;
    tokio::time::sleep(TAIL_ROUND).await;
    while context.meta().pending_split(shard) == Some(split) {
        let handle = context.handles().get(&shard).cloned();
        let leads = handle.as_ref().is_some_and(|handle| handle.group.status().is_leader);
        turn = turn.filter(|_| leads);
        if let Some(handle) = &handle {
            match handle.observed().manifest.load_full().limits.share.as_deref().and_then(find) {
                Some(_) if is_reported => {}
                Some(past) if leads => is_reported = report(&context, handle, past, &mut backoff).await,
                Some(past) => {
                    if waiting_since.get_or_insert_with(Instant::now).elapsed() >= FOLLOWER_PATIENCE {
                        waiting_since = None;
                        is_reported = leader_has(&context, handle, past).await
                            && report(&context, handle, past, &mut backoff).await;
                    }
                }
                None if handle.view().share().and_then(find).is_some() => {}
                None if !leads || !is_ready(&context, handle) => turn = None,
                // The wait may be long, so everything is checked again after it.
                None if turn.is_none() => turn = Some(turns.lock().await),
                None => {
                    if let Err(error) = propose(&context, handle, split).await {
                        backoff.fail(Failure::to("propose the split", &error));
                        turn = None;
                    }
                }
            }
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
    let deadline = Instant::now() + LEADER_PATIENCE;
    let has_leader = || context.handles().get(&split.child).is_some_and(|child| child.group.status().leader.is_some());
    while turn.is_some() && !has_leader() && Instant::now() < deadline {
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// Whether the shard's replicas stay where they are, and have the data. The new shard gets its replicas beside them.
fn is_ready(context: &NodeContext, handle: &ShardHandle) -> bool {
    let (meta, group) = (context.meta(), view_of(&handle.group));
    let is_settled = meta.shards.get(&handle.shard).is_some_and(|record| {
        record.leaving.is_empty() && group.is_settled() && !record.lacks_voters(group.voters.len())
    });
    is_settled && handle.observed().level() >= Level::SECOND && !context.disk.is_full()
}

async fn propose(context: &NodeContext, handle: &ShardHandle, split: Split) -> Result<(), SubmitError> {
    if handle.observed().head_bytes.load(Ordering::Relaxed) > HEAD_BYTES_MAX {
        handle.seal(SealReason::Requested, SEAL_PATIENCE).await?;
        tokio::time::sleep(TAIL_ROUND).await;
    }
    // No stream is spread while a split is pending, so this table has the places of all lines before the entry.
    let spreads = context.meta().places.spreads();
    handle.propose(encode_split(split, &spreads), true).await.map(drop)
}

/// Whether the leader of a follower has sealed the split. Every later leader applies it before it answers a query.
///
/// A leader whose apply stalls still answers for all its old slots. Beside the new shard, it would show facts twice (P3).
async fn leader_has(context: &NodeContext, handle: &ShardHandle, past: PastSplit) -> bool {
    let Some(leader) = handle.group.leader_node() else { return false };
    context.peers.list_blocks(leader, handle.shard).await.is_ok_and(|listed| listed.position >= past.index)
}

/// Returns whether the metadata has taken the report.
async fn report(context: &NodeContext, handle: &ShardHandle, past: PastSplit, backoff: &mut Backoff) -> bool {
    let (shard, Split { child, at, .. }) = (handle.shard, past.split);
    // A replica that got the split with a snapshot has no files for the new shard.
    if !child_dir(&directory(&context.config.data_dir, shard, handle.replica), child).exists() {
        return false;
    }
    let done = DoneSplit { shard, child, at, time_ms: past.time_ms };
    let reported = context.meta_command(&Command::FinishSplit { done, leader: context.node_id() }).await;
    let is_reported = reported.is_ok();
    if is_reported {
        info!(shard, child, slots = %past.split.moved(), "split a shard");
    }
    backoff.note(reported.map(drop).map_err(|error| Failure::to("write the split to the metadata", &error)));
    is_reported
}
