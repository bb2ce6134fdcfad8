//! Documents of `/admin/v1/recovery`.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Plan for shards that have lost the majority of their replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminRecovery {
    /// Id of the cluster, which confirms the plan.
    pub cluster: String,
    pub shards: Vec<AdminLostShard>,
    /// Replicas from before a recovery that may have facts of their own. The cluster does not remove their files.
    pub kept_aside: Vec<AdminKeptReplica>,
}

/// A shard without a majority.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminLostShard {
    pub shard: u32,
    /// Replicas that answer, the best one first. Without any, a recovery lets the shard begin empty.
    pub survivors: Vec<AdminSurvivor>,
    /// Names of the nodes whose replicas are lost.
    pub lost: Vec<String>,
    /// Writes that were acknowledged from this time on may be missing, in Unix ms.
    pub missing_from_ms: u64,
}

/// A replica that has survived.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminSurvivor {
    pub node: String,
    pub replica: u64,
    pub term: u64,
    /// Index of the last entry of its log.
    pub last_index: u64,
    /// Time at which the leader made the last entry, in Unix ms; 0 if it is not known.
    pub last_entry_ms: u64,
    /// Timestamp of the newest sample, line or span, in Unix ms; 0 if there is none.
    pub newest_fact_ms: u64,
    /// Bytes of its data.
    pub bytes: u64,
    /// Whether the shard continues from this replica.
    pub chosen: bool,
}

/// A replica that a recovery has left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminKeptReplica {
    pub shard: u32,
    pub replica: u64,
    pub node: String,
}

/// Request to let shards continue from their best survivors.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RecoveryRequest {
    /// Shards to recover [default: all that have no majority].
    #[serde(default)]
    pub shards: Vec<u32>,
    /// Id of the cluster, as the plan shows it.
    pub confirm_cluster: String,
}
