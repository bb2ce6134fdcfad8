//! The job that takes each deletion of a tenant through its states, and its question to the shards' leaders (ADR 0066).
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use tracing::info;
use trine_store::entry::encode_delete_tenant;
use trine_store::limits::TenantStep;

use crate::context::NodeContext;
use crate::context::ask::{LeaderQuestion, Numbered, Tally};
use crate::error::chain;
use crate::host::level::Level;
use crate::jobs::{Failure, InRestore, JobSpec, Jobs, Next, Owner, Situation};
use crate::meta::{Command, TenantChange, TenantDeletion, TenantState};
use crate::shard::{ShardHandle, SubmitError};

const JOB: JobSpec = JobSpec {
    name: "tenant_deletions",
    owner: Owner::MetadataLeader,
    level: Level::FOURTH,
    in_restore: InRestore::WaitsForData,
};
/// Interval between two looks at the clocks, the shards or the nodes' reports.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Time limit for all shards to answer.
const PATIENCE: Duration = Duration::from_secs(20);

pub(super) fn start(jobs: &Jobs, context: &Arc<NodeContext>) {
    let context = context.clone();
    jobs.each(JOB, open_ids, move |id| step(context.clone(), id));
}

fn open_ids(now: &Situation) -> Vec<u64> {
    now.meta.tenant_deletions.iter().filter(|deletion| deletion.is_open()).map(|deletion| deletion.id).collect()
}

async fn step(context: Arc<NodeContext>, id: u64) -> Result<Next, Failure> {
    let meta = context.meta();
    let Some(deletion) = meta.tenant_deletions.get(id) else { return Ok(Next::OnChange) };
    let is_done = match deletion.state {
        TenantState::Removed | TenantState::Released | TenantState::Cancelled => return Ok(Next::OnChange),
        TenantState::Cancelling => ask_shards(&context, deletion).await?,
        // The operator of a restored cluster may still cancel.
        _ if meta.is_unconfirmed() => return Ok(Next::OnChange),
        TenantState::Locked => {
            context.clocks.time_of_wait_ms(meta.nodes_in_use(), deletion.made_ms) > Some(deletion.due_ms)
        }
        TenantState::Removing => ask_shards(&context, deletion).await?,
        // A shard that is recovered from an old replica must close the tenant again.
        TenantState::Wiping => {
            let is_wiped = meta.nodes.keys().all(|node| !meta.awaits_tenant_wipe(deletion, *node));
            ask_shards(&context, deletion).await? && is_wiped
        }
        // A backup must not pair closed shards with tables in which the deletion has ended.
        TenantState::Opening => ask_shards(&context, deletion).await? && !context.meta().is_backing_up(),
    };
    if !is_done {
        return Ok(Next::After(LOOK_EVERY));
    }
    context.meta_command(&Command::ChangeTenantDeletion { id, change: TenantChange::Finish(deletion.state) }).await?;
    info!(tenant = deletion.tenant, finished = ?deletion.state, "the deletion of a tenant has advanced");
    Ok(Next::OnChange)
}

/// Brings all shards to the deletion's state. Returns whether their leaders have nothing left to remove.
async fn ask_shards(context: &NodeContext, deletion: &TenantDeletion) -> Result<bool, Failure> {
    let question = FollowTenant { id: deletion.id, state: deletion.state, shards: Vec::new() };
    let shards = context.meta().shards.keys().copied().collect();
    let asked = context.ask_leaders(shards, &question, Instant::now() + PATIENCE).await;
    if asked.left.is_empty() {
        return Ok(asked.replies.iter().all(|reply| !reply.has_data));
    }
    let mut text = format!("shards {:?} have not followed the deletion of the tenant {}", asked.left, deletion.tenant);
    for (node, hindrance) in asked.hindrances {
        let reason = hindrance.map_or_else(|error| chain(&error), |errors| errors.join(", "));
        text += &format!("; {node}: {reason}");
    }
    Err(Failure::new(text))
}

/// Asks the leaders of shards to close or open a tenant, according to the state of its deletion.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct FollowTenant {
    id: u64,
    state: TenantState,
    shards: Vec<u32>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Followed {
    done: Vec<u32>,
    children: Vec<u32>,
    errors: Vec<String>,
    /// Whether one of the `done` shards has yet to remove something.
    has_data: bool,
}

impl Numbered for FollowTenant {
    const KIND: u32 = 8;
    const LEVEL: Level = Level::FOURTH;
    const TIMEOUT: Duration = Duration::from_secs(8);

    type Reply = Followed;
}

impl LeaderQuestion for FollowTenant {
    fn for_shards(&self, shards: Vec<u32>) -> Self {
        Self { id: self.id, state: self.state, shards }
    }

    fn tally(reply: &Followed) -> Tally<'_> {
        Tally { done: &reply.done, children: &reply.children, errors: &reply.errors }
    }
}

impl FollowTenant {
    pub(crate) async fn answer(self, context: &NodeContext) -> Followed {
        let (meta, handles) = (context.meta(), context.handles());
        let mut reply = Followed::default();
        // The asker may be a former leader, so this node's metadata must agree.
        let Some(deletion) = meta.tenant_deletions.get(self.id).filter(|known| known.state == self.state) else {
            reply.errors.push("its metadata has the deletion in another state".to_owned());
            return reply;
        };
        let closes = matches!(self.state, TenantState::Removing | TenantState::Wiping);
        let step = TenantStep { closes, id: self.id, tenant: deletion.tenant.as_str().into() };
        let mut led: Vec<&ShardHandle> = self.shards.iter().filter_map(|shard| handles.get(shard)).collect();
        // A replica that a restore has replaced may still lead its old group.
        led.retain(|h| h.group.is_leader() && meta.shards.get(&h.shard).is_some_and(|record| record.knows(h.replica)));
        let proposals: Vec<_> = led.iter().map(|handle| propose(handle, &step)).collect();
        let results = join_all(proposals).await;
        for (handle, result) in led.into_iter().zip(results) {
            if let Err(error) = result {
                reply.errors.push(format!("shard {}: {error}", handle.shard));
                continue;
            }
            // One view serves both: a child that it does not name inherits no more data than it has.
            let view = handle.view();
            let has_data = closes && view.may_hold(&step.tenant);
            if has_data && !view.lost().is_empty() {
                reply.errors.push(format!("shard {} has lost blocks; see `trine admin healing`", handle.shard));
                continue;
            }
            reply.has_data |= has_data;
            reply.children.extend(view.children().into_iter().map(|(child, _)| child));
            reply.done.push(handle.shard);
        }
        reply
    }
}

async fn propose(handle: &ShardHandle, step: &TenantStep) -> Result<(), SubmitError> {
    // A shard reaches the cluster's level a moment after the metadata.
    if handle.observed().level() < Level::FOURTH {
        return Err(SubmitError::Unknown { reason: "its feature level is still below 4".to_owned() });
    }
    if step.closes && handle.view().is_closed(&step.tenant) {
        return Ok(());
    }
    handle.propose(encode_delete_tenant(step), step.closes).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::encode;

    #[test]
    fn question_and_reply_keep_their_bytes() {
        assert_eq!(encode(&FollowTenant { id: 7, state: TenantState::Wiping, shards: vec![3] }), [1, 7, 2, 1, 3]);
        let reply = Followed { done: vec![3], children: vec![4], errors: Vec::new(), has_data: true };
        assert_eq!(encode(&reply), [1, 1, 3, 1, 4, 0, 1]);
    }
}
