//! Shards without a majority, in the words of the admin API.
use async_trait::async_trait;
use trine_actors::Cluster;
use trine_actors::cluster::{RecoveryError, RecoveryPlan};
use trine_api::admin::recovery::RecoveryAdmin;
use trine_api::backend::NotChanged;
use trine_protocol::admin::{AdminKeptReplica, AdminRecovery, RecoveryRequest};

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
        shards: plans.into_iter().map(|plan| plan.document).collect(),
        kept_aside: kept.collect(),
    }
}
