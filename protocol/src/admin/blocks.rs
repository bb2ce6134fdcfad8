//! Documents of `/admin/v1/blocks`.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Sealed blocks of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminBlocks {
    /// Shards by number, without those in `silent_shards`.
    pub shards: Vec<AdminShardBlocks>,
    /// Shards of which no replica answers.
    pub silent_shards: Vec<u32>,
    /// Signals whose oldest blocks are deleted, because the size limit is reached.
    pub room: Vec<AdminRoom>,
}

/// Oldest time that the size limit still leaves room for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminRoom {
    /// `metrics`, `logs` or `traces`.
    pub signal: String,
    /// Time in Unix ms. Facts before it are deleted.
    pub from_unix_ms: i64,
}

/// Blocks of a shard, as its leader has them, or another replica if the leader does not answer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminShardBlocks {
    pub shard: u32,
    /// Name of the node that has this replica.
    pub node: String,
    /// Log index up to which the blocks contain the log.
    pub position: u64,
    /// Deletions whose samples are not removed from all blocks yet.
    pub tombstones: u64,
    /// Windows of time, by signal and start.
    pub windows: Vec<AdminBlockWindow>,
    /// Compactions that replicas still have to do, by node and log index.
    pub compactions: Vec<AdminCompaction>,
}

/// Blocks of one signal and level in one window of time. A block belongs to the window of its newest fact.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminBlockWindow {
    /// `metrics`, `logs` or `traces`.
    pub signal: String,
    /// Level of compaction. 1: sealed, not merged yet. 2: merged before the window was over. 3 and more: merged for the windows
    /// of the settings, shortest first.
    pub level: u32,
    /// Start of the window, Unix ms.
    pub start_unix_ms: i64,
    /// Length of the window.
    pub length_s: u64,
    pub blocks_count: u64,
    /// Number of samples, log lines or spans.
    pub rows: u64,
    pub bytes: u64,
    /// Time of the oldest fact, Unix ms.
    pub min_unix_ms: i64,
    /// Time of the newest fact, Unix ms.
    pub max_unix_ms: i64,
    /// Deletions whose samples these blocks may still contain.
    pub tombstones: u64,
    /// Blocks that are damaged or missing, and not healed yet.
    pub damaged: u64,
    pub blocks: Vec<AdminBlock>,
}

/// A sealed block.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminBlock {
    pub file: String,
    pub bytes: u64,
    pub rows: u64,
    /// Number of series or streams.
    pub series: u64,
    /// Time of the oldest fact, Unix ms.
    pub min_unix_ms: i64,
    /// Time of the newest fact, Unix ms.
    pub max_unix_ms: i64,
    /// Digest of the content in hex, equal on all replicas.
    pub digest: String,
    /// Log index of the entry that created the block.
    pub made_at: u64,
}

/// Compaction that a replica still has to do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminCompaction {
    pub node: String,
    /// Log index of the compaction.
    pub index: u64,
    pub signal: String,
    /// Length of the windows that it makes blocks for.
    pub length_s: u64,
    /// Number of blocks that it merges into one.
    pub inputs: u64,
    /// Whether all input blocks exist. Otherwise the compaction waits for a seal, another compaction, or a repair.
    pub ready: bool,
}
