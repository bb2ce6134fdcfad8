//! Documents of `/admin/v1/expiry`.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Clocks and size limits of all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminExpiry {
    /// Clock of the node that answers, Unix ms. A confirmation is for this time.
    pub clock_unix_ms: u64,
    /// One row a node, ordered by name.
    pub nodes: Vec<AdminExpiryNode>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminExpiryNode {
    pub node: String,
    /// Reason why the node did not answer, or could not save a change. All other fields are then empty.
    #[schema(required)]
    pub error: Option<String>,
    pub clock_unix_ms: u64,
    /// Unconfirmed jump of the clock in seconds, negative for one back. 0 if there is none.
    pub jump_s: i64,
    pub size_limits: Vec<AdminSizeLimit>,
    /// Sentences that say why expiry waits, and what to do.
    pub warnings: Vec<String>,
}

/// A size limit of a node's configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminSizeLimit {
    /// For example `retention.bytes`.
    pub key: String,
    pub bytes: u64,
    /// `in_force`, `waiting`, `undone`, or `tier` for a limit that only evicts.
    pub state: String,
    /// The limit that deletes now; null if there is none.
    #[schema(required)]
    pub in_force_bytes: Option<u64>,
    /// Running time in seconds until a waiting limit is in force.
    #[schema(required)]
    pub wait_s: Option<u64>,
}
