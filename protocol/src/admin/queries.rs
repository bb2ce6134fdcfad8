//! Documents of `/admin/v1/queries`.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The queries that clients wait for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminQueries {
    /// Longest first, at most 500 of each node.
    pub queries: Vec<AdminQuery>,
    /// Nodes that did not answer.
    pub silent: Vec<String>,
}

/// A running query.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminQuery {
    pub id: String,
    /// The node that the client asked.
    pub node: String,
    pub tenant: String,
    /// `promql`, `logql` or `traceql`, or the name of a report, such as `explain`.
    pub language: String,
    /// The first 4 KiB.
    pub query: String,
    pub running_ms: u64,
}
