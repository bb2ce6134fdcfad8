//! Document of `/admin/v1/upgrade`.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Upgrade of the cluster to the feature level of the answering node's release.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminUpgrade {
    /// Feature level of the cluster.
    pub level: u32,
    /// Highest feature level that the answering node knows.
    pub newest_level: u32,
    /// Whether an operator keeps the cluster at its level.
    pub held: bool,
    /// Time at which the cluster rises to the newest level by itself, in Unix ms; null if it does not.
    #[schema(required)]
    pub finalize_unix_ms: Option<u64>,
    pub nodes: Vec<AdminUpgradeNode>,
}

/// Release of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminUpgradeNode {
    pub name: String,
    pub version: String,
    /// Highest feature level that the node's release knows.
    pub level: u32,
    /// Reason why the node keeps the cluster at its level; null if it does not.
    #[schema(required)]
    pub blocks: Option<String>,
}

/// Request to finalise an upgrade.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FinalizeRequest {
    /// Names of lost nodes, which need not answer. They can only return with the new release.
    #[serde(default)]
    pub lost: Vec<String>,
}
