//! Queries: the way to the shards, and the memory they may use.
use std::sync::Arc;

use trine_query::memory::QueryMemory;
use trine_query::scatter::Scatter;

/// Reads facts from the cluster.
pub trait Read: Send + Sync + 'static {
    /// Returns the way of a query to the shards.
    fn scatter(&self) -> Arc<dyn Scatter>;

    /// Returns the account of the queries on this node.
    fn query_memory(&self) -> &QueryMemory;

    /// Whether the setting `mcp.enabled` is on.
    fn serves_mcp(&self) -> bool;
}
