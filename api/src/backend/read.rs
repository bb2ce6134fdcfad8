//! Queries: the way to the shards, and the memory they may use.
use std::sync::Arc;

use trine_query::memory::QueryMemory;
use trine_query::scatter::Scatter;
use trine_query::slots::Slots;

/// Reads facts from the cluster.
pub trait Read: Send + Sync + 'static {
    /// Returns the way of a query to the shards.
    fn scatter(&self) -> Arc<dyn Scatter>;

    /// Returns the account of the queries on this node.
    fn query_memory(&self) -> &QueryMemory;

    /// Returns the slots of the queries on this node.
    fn query_slots(&self) -> Slots {
        Slots::default()
    }

    /// Whether the setting `mcp.enabled` is on.
    fn serves_mcp(&self) -> bool;
}
