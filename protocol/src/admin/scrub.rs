//! Documents of `/admin/v1/scrub`.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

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
    #[schema(required)]
    pub unreachable: Option<String>,
    pub running: bool,
    /// Whether the schedule started the scrub. Otherwise a request did.
    pub scheduled: bool,
    /// Start of the scrub, Unix ms; null if there was none.
    #[schema(required)]
    pub started_unix_ms: Option<u64>,
    /// End of the scrub, Unix ms; null while it is running.
    #[schema(required)]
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
