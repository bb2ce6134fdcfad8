//! Documents of `/admin/v1/pools`.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The pools that tenants share, added up over all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminPools {
    pub pools: Vec<AdminPool>,
    /// One for each node whose figures are missing.
    pub warnings: Vec<String>,
}

/// One pool.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminPool {
    pub name: String,
    /// `bytes` or `places`.
    pub unit: String,
    /// The size of the pool without its reserve. Reserves come on top.
    pub capacity: u64,
    /// Tenants that use the pool, have waited or were refused, by name.
    pub tenants: Vec<AdminPoolUse>,
}

/// One tenant in a pool. Counts begin with each node's process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminPoolUse {
    /// A name in angle brackets stands for work of Trine itself.
    pub tenant: String,
    pub used: u64,
    /// Its largest share on one node. Each node judges alone.
    pub node_percent_max: u64,
    pub waits: u64,
    pub waited_ms: u64,
    /// Requests that were refused or had to yield.
    pub refusals: u64,
}
