//! Documents of `/admin/v1/healing`.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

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
    #[schema(required)]
    pub shard: Option<u32>,
    /// Name of the damaged thing, such as `replica 17` or a file.
    pub what: String,
    /// Reason in one word, as in the metrics.
    pub reason: String,
    /// Progress of the repair, or advice if the node cannot repair it.
    pub detail: String,
    /// Directory of the damaged files, below `quarantine` in the node's data directory; null if no files were kept.
    #[schema(required)]
    pub files: Option<String>,
}

/// Replacement of one replica by another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminReplacement {
    /// Number of the shard; null for the metadata group.
    #[schema(required)]
    pub shard: Option<u32>,
    pub replica: u64,
    /// Name of the old replica's node, or its id if the cluster has forgotten the node.
    pub node: String,
    /// Whether the old replica is damaged or its disk is lost. Otherwise its node is being drained.
    pub lost: bool,
    /// Id of the new replica.
    pub successor: u64,
    #[schema(required)]
    pub successor_node: Option<String>,
    /// Log index that the new replica has reached; null if its node does not answer.
    #[schema(required)]
    pub matched: Option<u64>,
    /// Last log index of the leader; null if it does not answer.
    #[schema(required)]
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
    #[schema(required)]
    pub drained: Vec<String>,
    /// Nodes that do not answer. Their damage is missing from `records`.
    pub silent: Vec<String>,
}

/// The blocks that their shards cannot read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminLostBlocks {
    pub blocks: Vec<AdminLostBlock>,
}

/// A block that its shard cannot read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminLostBlock {
    pub shard: u32,
    pub file: String,
    pub signal: String,
    /// Number of its samples, log lines or spans.
    pub items: u64,
    /// Time of the oldest item, Unix ms.
    pub start_ms: i64,
    /// Time of the newest item, Unix ms.
    pub end_ms: i64,
    /// Up to 20 tenants that may have data in it.
    pub tenants: Vec<String>,
    /// Whether the nodes still look for a copy. Such a block is not given up.
    pub may_heal: bool,
    /// Whether this request has given it up.
    pub given_up: bool,
}
