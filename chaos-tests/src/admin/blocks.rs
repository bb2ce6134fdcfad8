//! Reply of `/admin/v1/blocks`.
use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::{Admin, PATIENCE};
use crate::error::{Error, Result};

/// The sealed blocks of all shards.
#[derive(Clone, Debug, Deserialize)]
pub struct Blocks {
    shards: Vec<ShardBlocks>,
    silent_shards: Vec<u32>,
}

#[derive(Clone, Debug, Deserialize)]
struct ShardBlocks {
    shard: u32,
    windows: Vec<Window>,
    compactions: Vec<serde_json::Value>,
}

#[derive(Clone, Debug, Deserialize)]
struct Window {
    blocks: Vec<Block>,
}

#[derive(Clone, Debug, Deserialize)]
struct Block {
    bytes: u64,
    rows: u64,
    digest: String,
}

impl Admin {
    /// Lists the blocks of all tenants, or of one. Every shard must answer.
    pub async fn blocks(&self, tenant: Option<&str>) -> Result<Blocks> {
        let request = self.http.get(self.url("blocks")).query(&[("tenant", tenant)]).timeout(PATIENCE);
        let blocks: Blocks = self.call(request).await?;
        if blocks.silent_shards.is_empty() {
            return Ok(blocks);
        }
        Err(Error::Request { url: self.url("blocks"), reason: format!("silent shards {:?}", blocks.silent_shards) })
    }
}

impl Blocks {
    pub fn bytes(&self) -> u64 {
        self.each().map(|(_, block)| block.bytes).sum()
    }

    pub fn rows(&self) -> u64 {
        self.each().map(|(_, block)| block.rows).sum()
    }

    /// Number of blocks with facts that several shards have. Blocks with only metadata of metrics are equal without being shared.
    pub fn shared_count(&self) -> usize {
        let mut owners = BTreeMap::<&str, BTreeSet<u32>>::new();
        for (shard, block) in self.each().filter(|(_, block)| block.rows > 0) {
            owners.entry(&block.digest).or_default().insert(shard);
        }
        owners.values().filter(|shards| shards.len() > 1).count()
    }

    /// Number of compactions that replicas still have to do.
    pub fn compactions_count(&self) -> usize {
        self.shards.iter().map(|shard| shard.compactions.len()).sum()
    }

    fn each(&self) -> impl Iterator<Item = (u32, &Block)> {
        self.shards.iter().flat_map(|of| of.windows.iter().flat_map(|w| &w.blocks).map(|block| (of.shard, block)))
    }
}
