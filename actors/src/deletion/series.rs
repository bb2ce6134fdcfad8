//! Deletes series: the metadata records a request, and every shard applies it.
//!
//! The node that takes a request does both steps. The metadata's leader finishes the requests that such a node has left.
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::Instant;
use tracing::{info, warn};
use trine_store::codec::{self, Reader};
use trine_store::entry::{encode_delete, encode_delete_lines};
use trine_store::limits::{DeleteSeries, DeleteStep, LinesStep};

use crate::backup::draw_deletion_id;
use crate::context::NodeContext;
use crate::context::ask::{LeaderQuestion, Tally};
use crate::error::chain;
use crate::host::level::Level;
use crate::jobs::{Failure, InRestore, JobSpec, Jobs, Next, Owner};
use crate::meta::{self, Command};
use crate::rpc::proto;
use crate::shard::{ShardHandle, SubmitError};

/// Time that a request waits for all shards.
pub(crate) const PATIENCE: Duration = Duration::from_secs(20);
/// Pause between two tries to record a request.
const PAUSE: Duration = Duration::from_millis(200);
/// Time for which the leader leaves a request to the node that has taken it.
const HEAD_START: Duration = Duration::from_secs(5);
/// A restore applies the open requests itself, once its shards are there.
const JOB: JobSpec = JobSpec {
    name: "series_deletions",
    owner: Owner::MetadataLeader,
    level: Level::FIRST,
    in_restore: InRestore::WaitsForData,
};
/// Longest encoding of a request: it has to fit an entry of a log.
const BYTES_MAX: usize = 64 << 10;

/// Failure to delete series, or to do it in time.
#[derive(Clone, Debug, thiserror::Error)]
pub enum DeleteError {
    /// Nothing was recorded, and repeating it cannot help.
    #[error("{matchers} matchers in {bytes} bytes; a request may have {} in {BYTES_MAX}", DeleteSeries::MATCHERS_MAX)]
    TooLong { matchers: usize, bytes: usize },
    /// Nothing is known to be recorded.
    #[error("the request to delete series was not recorded")]
    NotRecorded(#[source] meta::Error),
    /// It will be carried out.
    #[error("the request to delete series is recorded and not applied by every shard yet")]
    NotYet(#[source] NotApplied),
}

/// Reason why a recorded request to delete is not done.
#[derive(Clone, Debug, thiserror::Error)]
pub enum NotApplied {
    /// `reasons` are for people: what leaders and their nodes said last.
    #[error("shards {shards:?}: {}", reasons.join("; "))]
    Shards { shards: BTreeSet<u32>, reasons: Vec<String> },
    /// Every shard has applied it, and the metadata does not know that yet.
    #[error(transparent)]
    Meta(#[from] meta::Error),
}

/// Deletes samples of series. Returns once no query sees them any more. Series that are written later are seen.
pub(crate) async fn delete_series(context: &Arc<NodeContext>, mut delete: DeleteSeries) -> Result<(), DeleteError> {
    delete.id = draw_deletion_id(delete.id);
    let mut bytes = Vec::new();
    delete.encode(&mut bytes);
    if delete.matchers.len() > DeleteSeries::MATCHERS_MAX || bytes.len() > BYTES_MAX {
        return Err(DeleteError::TooLong { matchers: delete.matchers.len(), bytes: bytes.len() });
    }
    let deadline = Instant::now() + PATIENCE;
    let command = Command::RequestDelete { id: delete.id, delete: bytes.clone() };
    loop {
        match context.meta_submit(&command).await {
            Ok(_) => break,
            Err(error) if Instant::now() >= deadline => return Err(DeleteError::NotRecorded(error)),
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
    }
    finish_one(context, delete.id, &bytes, deadline).await.map_err(DeleteError::NotYet)
}

pub(super) fn start(jobs: &Jobs, context: Arc<NodeContext>) {
    jobs.each(
        JOB,
        |now| if now.meta.deletes.is_empty() { Vec::new() } else { vec![()] },
        move |()| finish_left(context.clone()),
    );
}

/// Finishes one request after the other, because each one seals all shards.
async fn finish_left(context: Arc<NodeContext>) -> Result<Next, Failure> {
    let ids: Vec<u64> = context.meta().deletes.keys().copied().collect();
    tokio::time::sleep(HEAD_START).await;
    let mut outcome = Ok(Next::Now);
    for id in ids {
        let Some(delete) = context.meta().deletes.get(&id).cloned() else { continue };
        // The other shards must get all requests, even while one shard is down.
        if let Err(error) = finish_one(&context, id, &delete, Instant::now() + PATIENCE).await {
            outcome = Err(Failure::from(error));
        }
    }
    outcome
}

/// Tries each recorded request once.
pub(crate) async fn finish_all(context: &Arc<NodeContext>) {
    for (id, delete) in context.meta().deletes.clone() {
        if let Err(error) = finish_one(context, id, &delete, Instant::now() + PATIENCE).await {
            warn!(id, error = chain(&error), "a request to delete series is not done yet, retrying");
        }
    }
}

/// Has every shard apply a request, and forgets it. Shards know one that is repeated.
async fn finish_one(context: &Arc<NodeContext>, id: u64, delete: &[u8], deadline: Instant) -> Result<(), NotApplied> {
    let request = proto::DeleteRequest { delete: delete.to_vec().into(), ..Default::default() };
    in_shards(context, context.meta().shards.keys().copied().collect(), &request, deadline).await?;
    info!(id, "every shard has applied a request to delete series");
    // Should this fail, it is asked for again and does nothing.
    context.meta_submit(&Command::FinishDelete { id }).await?;
    Ok(())
}

/// Has the leaders of some shards propose a request. Returns the shards that hide log lines for it afterwards.
pub(crate) async fn in_shards(
    context: &Arc<NodeContext>,
    shards: BTreeSet<u32>,
    request: &proto::DeleteRequest,
    deadline: Instant,
) -> Result<BTreeSet<u32>, NotApplied> {
    let asked = context.ask_leaders(shards, request, deadline).await;
    if asked.left.is_empty() {
        return Ok(asked.replies.into_iter().flat_map(|reply| reply.shards_hiding).collect());
    }
    let hindrances = asked.hindrances.into_iter();
    let reasons =
        hindrances.flat_map(|(node, errors)| errors.unwrap_or_else(|error| vec![format!("{node}: {}", chain(&error))]));
    Err(NotApplied::Shards { shards: asked.left, reasons: reasons.collect() })
}

impl LeaderQuestion for proto::DeleteRequest {
    fn for_shards(&self, shards: Vec<u32>) -> Self {
        Self { shards, ..self.clone() }
    }

    fn tally(reply: &proto::DeleteReply) -> Tally<'_> {
        Tally { done: &reply.shards_done, children: &reply.children, errors: &reply.errors }
    }
}

async fn propose_after(handle: &ShardHandle, barrier: Option<Vec<u8>>, entry: Vec<u8>) -> Result<u64, SubmitError> {
    if let Some(barrier) = barrier {
        handle.propose(barrier, true).await?;
    }
    handle.propose(entry, true).await
}

/// Proposes a request in those of its shards that this node leads.
pub(crate) async fn answer_delete(
    context: &NodeContext,
    request: &proto::DeleteRequest,
) -> Result<proto::DeleteReply, codec::Error> {
    let lines = (!request.lines.is_empty()).then(|| LinesStep::decode(&mut Reader::new(&request.lines))).transpose()?;
    let entry = match &lines {
        Some(step) => encode_delete_lines(step),
        None => encode_delete(&DeleteSeries::decode(&mut Reader::new(&request.delete))?),
    };
    let (handles, mut reply) = (context.handles(), proto::DeleteReply::default());
    let led = request.shards.iter().filter_map(|s| handles.get(s)).filter(|h| h.group.status().is_leader);
    // A replica that a restore has replaced may still lead its old group.
    let meta = context.meta();
    let led = led.filter(|h| meta.shards.get(&h.shard).is_some_and(|record| record.knows(h.replica)));
    // A shard reaches the cluster's level a moment after the metadata.
    let level = lines.as_ref().map_or(Level::FIRST, LinesStep::level);
    let (able, behind): (Vec<_>, Vec<_>) = led.partition(|h| h.observed().level() >= level);
    reply.errors.extend(
        behind.iter().map(|h| format!("shard {}: its feature level is still below {}", h.shard, level.number())),
    );
    // A removal is asked for again and again until it is done. One entry is enough.
    let removes = |h: &&ShardHandle| {
        let step = lines.as_ref().filter(|step| step.step == DeleteStep::Remove);
        step.is_some_and(|step| {
            h.view().logs.hidden.tombstones.get(step.delete.id).is_some_and(|t| t.removes_at.is_some())
        })
    };
    let (busy, able): (Vec<_>, Vec<_>) = able.into_iter().partition(removes);
    reply.shards_hiding = busy.iter().map(|h| h.shard).collect();
    reply.shards_done = reply.shards_hiding.clone();
    // A stalled shard may have to propose a kept copy again. This entry changes nothing, and lets that copy go first.
    let barrier = lines.as_ref().filter(|step| step.step == DeleteStep::Remove);
    let barrier = barrier.map(|step| encode_delete_lines(&LinesStep { step: DeleteStep::Hide, ..step.clone() }));
    let proposed = able.iter().map(|h| async { (*h, propose_after(h, barrier.clone(), entry.clone()).await) });
    for (handle, result) in join_all(proposed).await {
        if let Err(error) = result {
            reply.errors.push(format!("shard {}: {error}", handle.shard));
            continue;
        }
        reply.shards_done.push(handle.shard);
        if lines.as_ref().is_some_and(|step| handle.view().logs.hidden.tombstones.get(step.delete.id).is_some()) {
            reply.shards_hiding.push(handle.shard);
        }
    }
    let done = reply.shards_done.iter().filter_map(|shard| handles.get(shard));
    reply.children = done.flat_map(|handle| handle.view().children()).map(|(child, _)| child).collect();
    Ok(reply)
}
