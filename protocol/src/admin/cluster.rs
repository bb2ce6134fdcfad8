//! Documents of the cluster, its nodes and its shards.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// State of the cluster, as the answering node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminCluster {
    /// Id of the cluster, in hex.
    pub id: String,
    /// Name of the node that answered.
    pub node: String,
    /// Version of the binary that answered.
    pub version: String,
    /// Feature level that the cluster has agreed on.
    pub feature_level: u32,
    pub nodes_count: u32,
    pub shards_count: u32,
    /// Number of replicas that each shard should have.
    pub replicas: u32,
    /// Leader of the metadata group, if known.
    #[schema(required)]
    pub metadata_leader: Option<String>,
    /// Shards without a known leader. Empty in a healthy cluster.
    pub shards_without_leader: Vec<u32>,
    /// Settings of the answering node that endanger data, and a restore that waits for its confirmation.
    #[serde(default)]
    #[schema(required)]
    pub warnings: Vec<String>,
    /// A sentence for each entry of `remote_write` that is wrong, or whose receiver fails on any node.
    #[serde(default)]
    pub failing_receivers: Vec<String>,
}

fn full_weight() -> u32 {
    100
}

/// A node of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminNode {
    pub id: u64,
    pub name: String,
    /// Address of the listener for other nodes, as `host:port`.
    pub address: String,
    /// Address of the main HTTP listener, as `host:port`, if known.
    #[schema(required)]
    pub http_address: Option<String>,
    pub zone: String,
    pub version: String,
    /// Whether gossip hears from the node. This can be some seconds old.
    pub alive: bool,
    pub ready: bool,
    pub leaders_count: u32,
    pub replicas_count: u32,
    /// Resident memory of the process.
    pub memory_bytes: u64,
    /// Memory that the process may use.
    pub memory_budget_bytes: u64,
    /// Use of the shares of the budget. Empty for a node that does not answer or is older than 0.3.0.
    #[serde(default)]
    #[schema(required)]
    pub memory_shares: Vec<AdminMemoryShare>,
    /// Bytes in the data directory.
    pub disk_used_bytes: u64,
    /// Bytes that are free on the file system of the data directory.
    pub disk_free_bytes: u64,
    /// Whether the node refuses writes, because less than `storage.disk_reserve_bytes` is free.
    #[serde(default)]
    #[schema(required)]
    pub disk_full: bool,
    /// The part of the node that is much slower than on a majority: `cpu`, `disk` or `network`; null if there is none.
    #[serde(default)]
    #[schema(required)]
    pub slow: Option<String>,
    /// End of the node's maintenance, in Unix ms; null if it is not in maintenance.
    #[serde(default)]
    #[schema(required)]
    pub maintenance_until_unix_ms: Option<u64>,
    /// Whether the node's replicas are moving to other nodes.
    #[serde(default)]
    #[schema(required)]
    pub draining: bool,
    /// Whether the node is drained: it holds no data and can be stopped.
    #[serde(default)]
    #[schema(required)]
    pub drained: bool,
    /// Share of data that the node gets, as a percentage of that of other nodes.
    #[serde(default = "full_weight")]
    #[schema(required)]
    pub weight: u32,
}

/// One share of a node's memory budget.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminMemoryShare {
    pub name: String,
    /// Estimate of the bytes in use.
    pub used_bytes: u64,
    /// Limit of the share; null if it has none of its own.
    #[schema(required)]
    pub max_bytes: Option<u64>,
}

/// A replica of a shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminReplica {
    pub replica: u64,
    pub node: String,
    pub voter: bool,
    /// Log index up to which the replica has applied the log; null if its node does not answer.
    #[schema(required)]
    pub matched: Option<u64>,
}

/// A shard with its replicas. Figures are the leader's, or those of the replica with the newest term if there is no leader.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminShard {
    pub shard: u32,
    #[schema(required)]
    pub leader: Option<String>,
    pub term: u64,
    pub replicas: Vec<AdminReplica>,
    #[schema(required)]
    pub last_log: Option<u64>,
    #[schema(required)]
    pub committed: Option<u64>,
    #[schema(required)]
    pub applied: Option<u64>,
    pub slots_count: u32,
    /// Bytes in memory that are not sealed into blocks yet.
    #[schema(required)]
    pub head_bytes: Option<u64>,
    /// Number of sealed blocks.
    #[schema(required)]
    pub blocks_count: Option<u64>,
    #[schema(required)]
    pub blocks_bytes: Option<u64>,
}

/// A node that is being removed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RemovedNode {
    pub id: u64,
    pub name: String,
    /// Replicas that move to other nodes first. `GET /admin/v1/healing` shows the progress.
    pub replicas_count: u32,
}

/// Result of a flush.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FlushReport {
    /// Shards that were sealed.
    pub shards: Vec<u32>,
    /// Blocks of these shards, old and new.
    pub blocks_count: u64,
    /// Bytes of these blocks.
    pub bytes: u64,
}
