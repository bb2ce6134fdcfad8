//! Documents of the admin REST. Field names are part of the API: add, never rename.
mod access;
mod backups;
mod blocks;
mod cardinality;
mod demotion;
mod ledger;
mod node_state;
mod operations;
mod recovery;
mod settings;
mod spread;
mod upgrade;

pub use access::{AdminAccess, AdminRefused, AdminToken, AdminTokenValue, RotateRequest, TokenRequest, TokenSecret};
pub use backups::{AdminBackup, AdminBackupSchedule, AdminBackups, AdminLaterDeletion, AdminRestore};
pub use blocks::{AdminBlock, AdminBlockWindow, AdminBlocks, AdminCompaction, AdminRoom, AdminShardBlocks};
pub use cardinality::{
    AdminCardinality, AdminLabelCardinality, AdminMetricCardinality, AdminOffender, AdminPairCardinality,
    AdminTenantCardinality,
};
pub use demotion::{AdminDemotion, AdminDemotions, DemotionOutcome, DemotionRequest, RestoreRequest};
pub use ledger::{
    AdminBooks, AdminBooksRow, AdminImbalance, AdminIntake, AdminIntakeRow, AdminLedger, AdminLedgerRow, AdminRejected,
    AdminVerification, AdminVerificationNode, AdminVerifiedRow,
};
pub use node_state::{MayStop, NodeMaintenance, NodeRequest, NodeState, StopRequest};
pub use operations::{
    AdminBackfill, AdminMove, AdminMoveState, AdminOperation, AdminOperationState, AdminOperations, AdminShare,
    OperationKind, OperationRequest,
};
pub use recovery::{AdminKeptReplica, AdminLostShard, AdminRecovery, AdminSurvivor, RecoveryRequest};
use serde::{Deserialize, Serialize};
pub use settings::{AdminChangeState, AdminLimit, AdminLimits, AdminSettings, AdminSettingsChange, SettingsRequest};
pub use spread::{AdminSpread, AdminSpreads, SpreadRequest};
pub use upgrade::{AdminUpgrade, AdminUpgradeNode, FinalizeRequest};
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
    pub metadata_leader: Option<String>,
    /// Shards without a known leader. Empty in a healthy cluster.
    pub shards_without_leader: Vec<u32>,
    /// Settings of the answering node that endanger data, and a restore that waits for its confirmation.
    #[serde(default)]
    pub warnings: Vec<String>,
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
    pub memory_shares: Vec<AdminMemoryShare>,
    /// Bytes in the data directory.
    pub disk_used_bytes: u64,
    /// Bytes that are free on the file system of the data directory.
    pub disk_free_bytes: u64,
    /// Whether the node refuses writes, because less than `storage.disk_reserve_bytes` is free.
    #[serde(default)]
    pub disk_full: bool,
    /// End of the node's maintenance, in Unix ms; null if it is not in maintenance.
    #[serde(default)]
    pub maintenance_until_unix_ms: Option<u64>,
    /// Whether the node's replicas are moving to other nodes.
    #[serde(default)]
    pub draining: bool,
    /// Whether the node is drained: it holds no data and can be stopped.
    #[serde(default)]
    pub drained: bool,
    /// Share of data that the node gets, as a percentage of that of other nodes.
    #[serde(default = "full_weight")]
    pub weight: u32,
}

/// One share of a node's memory budget.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminMemoryShare {
    pub name: String,
    /// Estimate of the bytes in use.
    pub used_bytes: u64,
    /// Limit of the share; null if it has none of its own.
    pub max_bytes: Option<u64>,
}

/// A replica of a shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminReplica {
    pub replica: u64,
    pub node: String,
    pub voter: bool,
    /// Log index up to which the replica has applied the log; null if its node does not answer.
    pub matched: Option<u64>,
}

/// A shard with its replicas. Figures are the leader's, or those of the replica with the newest term if there is no leader.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminShard {
    pub shard: u32,
    pub leader: Option<String>,
    pub term: u64,
    pub replicas: Vec<AdminReplica>,
    pub last_log: Option<u64>,
    pub committed: Option<u64>,
    pub applied: Option<u64>,
    pub slots_count: u32,
    /// Bytes in memory that are not sealed into blocks yet.
    pub head_bytes: Option<u64>,
    /// Number of sealed blocks.
    pub blocks_count: Option<u64>,
    pub blocks_bytes: Option<u64>,
}

/// Damage that a node found, and how far it is healed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminHealingRecord {
    /// Number of the record, unique on its node.
    pub id: u64,
    pub node: String,
    /// Time at which the node found the damage, Unix ms.
    pub found_ms: u64,
    /// Time of the last change of this record, Unix ms.
    pub changed_ms: u64,
    /// Kind of data: `replica`, `block`, `wal` or `metadata`.
    pub kind: String,
    /// Progress: `quarantined`, `healing`, `healed` or `failed`.
    pub state: String,
    pub shard: Option<u32>,
    /// Name of the damaged thing, such as `replica 17` or a file.
    pub what: String,
    /// Reason in one word, as in the metrics.
    pub reason: String,
    /// Progress of the repair, or advice if the node cannot repair it.
    pub detail: String,
    /// Directory of the damaged files, below `quarantine` in the node's data directory; null if no files were kept.
    pub files: Option<String>,
}

/// Replacement of one replica by another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminReplacement {
    /// Number of the shard; null for the metadata group.
    pub shard: Option<u32>,
    pub replica: u64,
    /// Name of the old replica's node, or its id if the cluster has forgotten the node.
    pub node: String,
    /// Whether the old replica is damaged or its disk is lost. Otherwise its node is being drained.
    pub lost: bool,
    /// Id of the new replica.
    pub successor: u64,
    pub successor_node: Option<String>,
    /// Log index that the new replica has reached; null if its node does not answer.
    pub matched: Option<u64>,
    /// Last log index of the leader; null if it does not answer.
    pub last_log: Option<u64>,
}

/// Damage in the cluster, and replicas that are being replaced.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminHealing {
    /// Damage that the answering nodes found, newest first.
    pub records: Vec<AdminHealingRecord>,
    /// Replacements in progress.
    pub replacing: Vec<AdminReplacement>,
    /// Nodes that are being drained, or are drained.
    pub retiring: Vec<String>,
    /// Nodes that are drained: they hold no data and can be stopped.
    #[serde(default)]
    pub drained: Vec<String>,
    /// Nodes that do not answer. Their damage is missing from `records`.
    pub silent: Vec<String>,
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

/// Scrubs of all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminScrub {
    /// One row a node, ordered by name.
    pub nodes: Vec<AdminScrubNode>,
}

/// Scrub of one node: the one that is running, or the last one since the node started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminScrubNode {
    pub node: String,
    /// Reason why the node did not answer. All other fields are then empty.
    pub unreachable: Option<String>,
    pub running: bool,
    /// Whether the schedule started the scrub. Otherwise a request did.
    pub scheduled: bool,
    /// Start of the scrub, Unix ms; null if there was none.
    pub started_unix_ms: Option<u64>,
    /// End of the scrub, Unix ms; null while it is running.
    pub finished_unix_ms: Option<u64>,
    pub shards_total: u64,
    pub shards_done: u64,
    pub blocks_total: u64,
    pub blocks_done: u64,
    pub bytes_total: u64,
    pub bytes_done: u64,
    /// Blocks whose file does not match its checksum.
    pub damaged: u64,
    /// Blocks that differ between replicas.
    pub disagreeing: u64,
    /// Scrubs that have ended since the node started.
    pub runs: u64,
    /// Findings, of which only the first few hundred are kept.
    pub findings: Vec<AdminScrubFinding>,
    /// Blocks that could not be checked, with the reason.
    pub errors: Vec<String>,
}

/// Finding of a scrub.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminScrubFinding {
    pub shard: u32,
    pub file: String,
    pub text: String,
}
