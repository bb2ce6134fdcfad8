//! Shards that have lost their majority: the data that are left, and the command that opens a shard from them (ADR 0032).

use std::time::Duration;

use tokio::time::Instant;
use tracing::warn;
use trine_protocol::admin::{AdminLostShard, AdminSurvivor};

use super::{Cluster, OperationError};
use crate::balancer::majority::Statuses;
use crate::balancer::status::statuses;
use crate::error::PeerError;
use crate::error::wire_text::Refusal;
use crate::meta::{self, Command, MetaState, Recovery, Source};
use crate::rpc::proto::ReplicaStatus;

/// Time limit for the recovered shards to have leaders. Their logs are applied first.
const OPEN_PATIENCE: Duration = Duration::from_secs(60);
/// Time for which a shard is planned again while its replicas change.
const REPLAN_PATIENCE: Duration = Duration::from_secs(10);
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Refusal of a recovery. Nothing was changed, but for [`Self::NotOpenYet`].
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    #[error("shard {shard} still has its majority and needs no recovery")]
    HasMajority { shard: u32 },
    #[error("every shard has its majority; none needs a recovery")]
    NothingLost,
    #[error(
        "node {name} has a replica of shard {shard} and is starting; wait for it, because the shard may get its majority back"
    )]
    Starting { shard: u32, name: String },
    #[error("the data of shard {shard} are still in shard {parent}, from which it was split; recover that one first")]
    ParentFirst { shard: u32, parent: u32 },
    #[error("this is cluster {cluster}, not {confirmed:?}; nothing was done")]
    NotConfirmed { cluster: String, confirmed: String },
    #[error("shard {shard} is being recovered and has no leader yet; the log of node {name} shows how far it is")]
    NotOpenYet { shard: u32, name: String },
}

/// The replicas that a shard has left.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryPlan {
    /// The plan as the operator confirms it.
    pub document: AdminLostShard,
    /// Without a survivor, the shard begins empty.
    chosen: Option<ChosenReplica>,
    generation: u64,
}

/// The survivor from which a shard goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ChosenReplica {
    node: u64,
    replica: u64,
    /// Log index up to which it has all facts.
    complete_index: u64,
}

impl Cluster {
    /// Plans the recovery of some shards, or of all that have no majority. Changes nothing.
    pub async fn plan_recovery(&self, shards: &[u32]) -> Result<Vec<RecoveryPlan>, OperationError> {
        self.check_level().await?;
        let (statuses, meta, live) = (statuses(&self.context).await, self.context.meta(), self.context.live());
        let is_starting =
            |node: u64| live.contains_key(&node) && matches!(statuses.get(&node), Some(Err(PeerError::Late)));
        let mut plans = Vec::new();
        for shard in meta.shards.keys().filter(|shard| shards.is_empty() || shards.contains(shard)) {
            match plan(&meta, &statuses, *shard, is_starting) {
                Err(RecoveryError::HasMajority { .. } | RecoveryError::ParentFirst { .. }) if shards.is_empty() => {}
                planned => plans.push(planned?),
            }
        }
        match shards.iter().find(|shard| !meta.shards.contains_key(shard)) {
            Some(shard) => Err(OperationError::unknown_shard(&meta, *shard)),
            None => Ok(plans),
        }
    }

    /// Opens shards from their best survivors. `confirmed` must be the cluster's id. Returns once they have leaders.
    pub async fn recover_shards(&self, shards: &[u32], confirmed: &str) -> Result<Vec<RecoveryPlan>, OperationError> {
        let (plans, cluster) = (self.plan_recovery(shards).await?, self.context.cluster_id());
        if confirmed != cluster {
            return Err(RecoveryError::NotConfirmed { cluster, confirmed: confirmed.to_owned() }.into());
        }
        if plans.is_empty() {
            return Err(RecoveryError::NothingLost.into());
        }
        let mut opening = Vec::new();
        for plan in &plans {
            opening.push((plan.document.shard, self.recover(plan.clone()).await?));
        }
        let deadline = Instant::now() + OPEN_PATIENCE;
        while let Some((shard, node)) = opening.first().copied() {
            if Instant::now() >= deadline {
                return Err(RecoveryError::NotOpenYet { shard, name: self.context.node_name(node) }.into());
            }
            tokio::time::sleep(LOOK_EVERY).await;
            let statuses = statuses(&self.context).await;
            opening.retain(|(shard, _)| !replicas(&statuses, *shard).any(|(_, held)| held.leads));
        }
        Ok(plans)
    }

    /// Returns the node from which the shard goes on.
    async fn recover(&self, mut plan: RecoveryPlan) -> Result<u64, OperationError> {
        let deadline = Instant::now() + REPLAN_PATIENCE;
        loop {
            let RecoveryPlan { chosen, generation, .. } = plan;
            let AdminLostShard { shard, missing_from_ms, .. } = plan.document;
            let node = chosen.map_or(self.context.node_id(), |best| best.node);
            let survivor = chosen.map(|best| (best.replica, best.complete_index));
            match self
                .context
                .meta_command(&Command::RecoverShard(Recovery { shard, generation, node, survivor }))
                .await
            {
                Ok(_) => {
                    warn!(shard, missing_from_ms, "a shard without a majority goes on from one replica, on request");
                    return Ok(node);
                }
                // Empty nodes under the names of the lost ones take their places as soon as the first shards are recovered.
                Err(meta::Error::Refused(Refusal::LayoutChanged)) if Instant::now() < deadline => {
                    tokio::time::sleep(LOOK_EVERY).await;
                    let again = self.plan_recovery(&[shard]).await;
                    if let Some(again) = again.ok().and_then(|mut plans| plans.pop()) {
                        // The operator has confirmed the loss of the first plan, and no greater one.
                        plan = if again.document.missing_from_ms >= missing_from_ms { again } else { plan };
                    }
                }
                Err(error) => return Err(error.into()),
            }
        }
    }
}

fn replicas(statuses: &Statuses, shard: u32) -> impl Iterator<Item = (u64, &ReplicaStatus)> {
    statuses.iter().filter_map(move |(node, status)| {
        Some((*node, status.as_ref().ok()?.replicas.iter().find(|held| held.shard == shard)?))
    })
}

fn plan(
    meta: &MetaState,
    statuses: &Statuses,
    shard: u32,
    is_starting: impl Fn(u64) -> bool,
) -> Result<RecoveryPlan, RecoveryError> {
    let record = &meta.shards[&shard];
    let mut open: Vec<_> = replicas(statuses, shard).filter(|(_, held)| record.knows(held.replica)).collect();
    open.sort_by_key(|(_, held)| std::cmp::Reverse((held.applied_index, held.last_index)));
    let is_open = |replica: &&u64| open.iter().any(|(_, held)| held.replica == **replica);
    let has_votes =
        open.first().is_some_and(|(_, best)| best.voters.iter().filter(is_open).count() * 2 > best.voters.len());
    if has_votes || open.iter().any(|(_, held)| held.leads) {
        return Err(RecoveryError::HasMajority { shard });
    }
    let leaving = record.leaving.iter().map(|left| (left.replica, left.node));
    let all = record.replicas.iter().map(|held| (held.replica, held.node)).chain(leaving);
    let away: Vec<(u64, u64)> = all.filter(|(replica, _)| !is_open(&replica)).collect();
    // A replica that is being prepared, or whose log is being applied, is not open yet.
    let is_opening = |(replica, node): &&(u64, u64)| {
        is_starting(*node) || statuses.get(node).into_iter().flatten().any(|status| status.opening.contains(replica))
    };
    if let Some((replica, node)) = away.iter().find(is_opening) {
        if let Some(Source::Split { parent, .. }) = meta.origins.get(replica).map(|origin| origin.source) {
            return Err(RecoveryError::ParentFirst { shard, parent });
        }
        return Err(RecoveryError::Starting { shard, name: meta.name_of(*node) });
    }
    // An empty replica waits for a leader to fill it.
    open.retain(|(_, held)| held.last_index > 0);
    let survivors = open.iter().enumerate().map(|(place, (node, held))| AdminSurvivor {
        node: meta.name_of(*node),
        replica: held.replica,
        term: held.term,
        last_index: held.last_index,
        last_entry_ms: held.last_entry_ms,
        newest_fact_ms: held.newest_fact_ms,
        bytes: held.blocks_bytes + held.head_bytes,
        chosen: place == 0,
    });
    // A disk that comes back may have the facts of a block that the survivor has lost.
    let complete = open.first().filter(|(_, best)| best.blocks_lost == 0);
    let document = AdminLostShard {
        shard,
        survivors: survivors.collect(),
        lost: away.iter().map(|(_, node)| meta.name_of(*node)).collect(),
        missing_from_ms: complete.map_or(0, |(_, best)| best.last_entry_ms),
    };
    let complete_index = complete.map_or(0, |(_, best)| best.applied_index);
    let chosen = open.first().map(|(node, best)| ChosenReplica { node: *node, replica: best.replica, complete_index });
    Ok(RecoveryPlan { document, chosen, generation: record.generation })
}
