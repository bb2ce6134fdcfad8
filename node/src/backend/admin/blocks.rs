//! `/admin/v1/blocks`: the blocks of all shards in the words of the admin API.
use async_trait::async_trait;
use trine_actors::blocks::block_table;
use trine_api::backend::Blocks;
use trine_protocol::admin::{AdminBlocks, AdminRoom};
use trine_store::model::Signal;

use crate::backend::ClusterBackend;
use crate::error::chain;

#[async_trait]
impl Blocks for ClusterBackend {
    async fn blocks(&self, tenant: Option<&str>) -> AdminBlocks {
        let table = block_table(self.cluster.blocks(tenant).await, &self.cluster.config().compaction.windows_ms);
        let room = Signal::ALL.into_iter().map(|s| (s, self.cluster.room_from_ms(s))).filter(|(_, ms)| *ms > i64::MIN);
        AdminBlocks {
            room: room.map(|(s, from_unix_ms)| AdminRoom { signal: s.as_str().to_owned(), from_unix_ms }).collect(),
            ..table
        }
    }

    async fn snapshot(&self, time: &str, skip_heads: bool) -> Result<String, String> {
        self.cluster.snapshot_blocks(time, skip_heads).await.map_err(|e| chain(&e))
    }
}
