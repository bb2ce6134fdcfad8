//! Shards without a majority, in the words of the admin API.
use async_trait::async_trait;
use trine_actors::Cluster;
use trine_actors::cluster::{RecoveryError, RecoveryPlan, Survivor};
use trine_api::admin::recovery::RecoveryAdmin;
use trine_api::backend::NotChanged;
use trine_protocol::admin::{AdminKeptReplica, AdminLostShard, AdminRecovery, AdminSurvivor, RecoveryRequest};

use super::operations;
use crate::backend::ClusterBackend;

#[async_trait]
impl RecoveryAdmin for ClusterBackend {
    async fn plan_recovery(&self, shard: Option<u32>) -> Result<AdminRecovery, NotChanged> {
        let plans = self.cluster.plan_recovery(shard.as_slice()).await.map_err(operations::refused)?;
        Ok(document(&self.cluster, plans))
    }

    async fn recover_shards(&self, request: RecoveryRequest) -> Result<AdminRecovery, NotChanged> {
        let plans = self.cluster.recover_shards(&request.shards, &request.confirm_cluster).await;
        Ok(document(&self.cluster, plans.map_err(operations::refused)?))
    }
}

pub(super) fn refused(error: &RecoveryError) -> NotChanged {
    match error {
        RecoveryError::NotConfirmed { .. } => NotChanged::Invalid(error.to_string()),
        RecoveryError::NotOpenYet { .. } => NotChanged::Unavailable(error.to_string()),
        RecoveryError::HasMajority { .. }
        | RecoveryError::NothingLost
        | RecoveryError::Starting { .. }
        | RecoveryError::ParentFirst { .. } => NotChanged::Conflict(error.to_string()),
    }
}

fn document(cluster: &Cluster, plans: Vec<RecoveryPlan>) -> AdminRecovery {
    let meta = cluster.meta();
    let kept = meta.aside.iter().map(|(replica, aside)| AdminKeptReplica {
        shard: aside.shard,
        replica: *replica,
        node: meta.name_of(aside.node),
    });
    AdminRecovery {
        cluster: meta.cluster.clone(),
        shards: plans.into_iter().map(shard).collect(),
        kept_aside: kept.collect(),
    }
}

fn shard(plan: RecoveryPlan) -> AdminLostShard {
    let RecoveryPlan { shard, survivors, lost, missing_from_ms, .. } = plan;
    let survivors = survivors.into_iter().enumerate().map(|(place, held)| survivor(held, place == 0)).collect();
    AdminLostShard { shard, survivors, lost, missing_from_ms }
}

fn survivor(survivor: Survivor, chosen: bool) -> AdminSurvivor {
    let Survivor { name, replica, term, last_index, last_entry_ms, newest_fact_ms, bytes, .. } = survivor;
    AdminSurvivor { node: name, replica, term, last_index, last_entry_ms, newest_fact_ms, bytes, chosen }
}
