//! Drains the pods that a StatefulSet has no place for, and puts them to use again when it grows (ADR 0037).
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tracing::{debug, info};

use super::Cluster;
use super::stateful_set::Scale;
use crate::context::NodeContext;
use crate::error::chain;
use crate::host::clock::unix_ms;
use crate::host::level::Level;
use crate::jobs::{Job, JobSpec, Jobs};
use crate::meta::{Command, MetaState, NewOperation, Steering, Work};

/// Interval at which a running node looks for a reason to read the scale.
const LOOK_EVERY: Duration = Duration::from_secs(2);

impl Cluster {
    /// Returns each shard, and whether its majority needs draining nodes that stop or have stopped.
    pub fn shard_risks(&self) -> Vec<(u32, bool)> {
        let (meta, live) = (self.context.meta(), self.context.live());
        let is_away = |node: u64| !live.get(&node).is_some_and(|peer| peer.ready);
        meta.shards.iter().map(|(shard, record)| (*shard, meta.is_at_risk(record, is_away))).collect()
    }
}

/// Starts the job that follows the size of a StatefulSet.
pub(super) fn start(jobs: &Jobs, context: &Arc<NodeContext>) {
    jobs.supervise_with(JobSpec::always("scale_in"), context.clone(), watch);
}

/// Follows the scale on a pod that has returned, and on the metadata's leader for pods that ended before they could drain
/// themselves. Runs until the node leaves.
async fn watch(context: Arc<NodeContext>, job: Job) {
    let Some(metadata) = context.meta.get() else { return };
    let mut scale = Scale::Unknown;
    while !*context.leaving.borrow() {
        let (meta, live) = (context.meta(), context.live());
        let misses_a_node = meta.nodes.keys().any(|node| !live.contains_key(node) && !meta.retiring.contains(node));
        if meta.scale_in_of(context.node_id()).is_some() || (misses_a_node && metadata.group.leads()) {
            // An earlier answer may be hours old. Only a failure is kept, so that it is logged once.
            let earlier = if scale == Scale::Unreadable { scale } else { Scale::Unknown };
            scale = earlier.refresh(&context).await;
            follow(&context, &scale).await;
        }
        job.succeed();
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// Takes one step towards the scale. Returns whether this node has no place in it, and still has replicas or a vote.
pub(super) async fn follow(context: &NodeContext, scale: &Scale) -> bool {
    let Some(metadata) = context.meta.get() else { return false };
    let has_caught_up = metadata.group.has_caught_up();
    let (meta, me) = (context.meta(), context.node_id());
    if meta.level < Level::SECOND {
        return false;
    }
    let surplus = scale.surplus(&meta, &context.config.stateful_set, me);
    let is_surplus = surplus.contains(&me);
    let comeback = if is_surplus { None } else { comeback(context, &meta, scale) };
    if has_caught_up && let Some(command) = comeback.or_else(|| drain(&meta, surplus)) {
        match context.meta_command(&command).await {
            Ok(_) => info!(change = meta.described(&command), "following the scale of the StatefulSet"),
            Err(error) => debug!(error = chain(&error), "the cluster does not follow the scale yet, retrying"),
        }
    }
    let votes = metadata.group.status().voters.contains_key(&metadata.group.replica());
    is_surplus && (votes || !meta.is_drained(me))
}

/// Drains all surplus pods at once, so that none of them gets the replicas of another.
fn drain(meta: &MetaState, mut nodes: BTreeSet<u64>) -> Option<Command> {
    nodes.retain(|node| meta.scale_in_of(*node).is_none());
    (!nodes.is_empty()).then(|| {
        let operation = NewOperation::automatic(Work::Drain { nodes, by: None }, unix_ms());
        Command::StartOperation(NewOperation { beside: meta.retiring.clone(), ..operation })
    })
}

/// Ends the drain of this node, which is not surplus. Other pods of the same drain get a new one if they need it.
fn comeback(context: &NodeContext, meta: &MetaState, scale: &Scale) -> Option<Command> {
    let node = context.node_id();
    let drain = meta.scale_in_of(node)?;
    let has_a_place = match scale {
        Scale::Pods(_) => true,
        Scale::Ended => false,
        // Kubernetes starts no pod beyond the scale.
        Scale::Unknown | Scale::Unreadable => context.started_unix_ms > drain.began_ms,
    };
    has_a_place.then(|| match drain.state.is_open() {
        true => Command::SteerOperation { id: drain.id.clone(), steering: Steering::Cancel, at_ms: unix_ms() },
        false => Command::SetMaintenance { node, until_ms: 0, beside: BTreeSet::new() },
    })
}
