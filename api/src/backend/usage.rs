//! The parts of a usage report that other nodes have.
use std::collections::HashMap;

use async_trait::async_trait;
use trine_store::model::Signal;

/// A tenant's part of a block.
#[derive(Clone, Copy, Debug)]
pub struct BlockShare {
    pub signal: Signal,
    pub bytes: u64,
    pub facts: u64,
    /// Times of the first and the last fact, Unix ms.
    pub min_ms: i64,
    pub max_ms: i64,
}

#[async_trait]
pub trait Usage: Send + Sync + 'static {
    /// Returns the table of each other node, by its name. `None` stands for silence.
    async fn notes_of_others(&self, tenant: &str) -> Vec<(String, Option<Vec<u8>>)>;

    /// Returns the tenant's value of `metrics_generator.processors`.
    fn processors(&self, _tenant: &str) -> String {
        String::new()
    }

    /// Returns the blocks of one replica of each shard that answers, cold ones too.
    async fn block_shares(&self, tenant: &str) -> Vec<BlockShare>;

    /// Returns the bytes and samples of each metric in some of the newest blocks.
    async fn metric_weights(&self, _tenant: &str) -> HashMap<String, (u64, u64)> {
        HashMap::new()
    }
}
