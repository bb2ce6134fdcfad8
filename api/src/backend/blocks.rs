//! Sealed blocks, for Prometheus' API and the admin API.
use async_trait::async_trait;
use trine_protocol::admin::AdminBlocks;

/// Shows and links the sealed blocks.
#[async_trait]
pub trait Blocks: Send + Sync + 'static {
    /// Returns the sealed blocks by shard and window of time; those of one tenant, if it is named.
    async fn blocks(&self, tenant: Option<&str>) -> AdminBlocks;

    /// Links the blocks of this node into a directory whose name begins with `time`, and returns that name. Seals every head
    /// first, unless `skip_heads`.
    async fn snapshot(&self, time: &str, skip_heads: bool) -> Result<String, String>;
}
