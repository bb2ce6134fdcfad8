//! Documents of `/admin/v1/nodes/{name}`.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Change of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NodeRequest {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<NodeState>,
    /// Length of the maintenance in seconds, at most a week.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub for_s: Option<u64>,
    /// Zone of the node. It counts instead of the one in the node's file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// Share of data that the node gets, as a percentage of that of other nodes: 1 to 1000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weight: Option<u32>,
}

/// State that an operator gives to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    Active,
    /// The node leads nothing, gets no new replicas and keeps its own.
    Maintenance,
}

/// Maintenance of a node after a change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeMaintenance {
    pub name: String,
    /// End of the maintenance, in Unix ms; null if the node is active.
    #[schema(required)]
    pub maintenance_until_unix_ms: Option<u64>,
}

/// Answer for a node that can stop.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MayStop {
    /// Always true: a node that may not stop gets a refusal with the reason.
    pub may_stop: bool,
}

/// Reservation of a stop.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StopRequest {
    /// Time in seconds after which the permit expires, at most a day.
    pub for_s: u64,
}
