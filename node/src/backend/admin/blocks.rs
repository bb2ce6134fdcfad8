//! `/admin/v1/blocks`: the blocks of all shards in the words of the admin API.
use async_trait::async_trait;
use trine_actors::blocks::{BlockTable, BlockWindow, ShardBlocks, signal_of};
use trine_actors::rpc::proto::{BlockRecord, NotedCompaction};
use trine_api::backend::Blocks;
use trine_protocol::admin::{AdminBlock, AdminBlockWindow, AdminBlocks, AdminCompaction, AdminRoom, AdminShardBlocks};
use trine_store::model::Signal;

use crate::backend::ClusterBackend;
use crate::error::chain;

#[async_trait]
impl Blocks for ClusterBackend {
    async fn blocks(&self, tenant: Option<&str>) -> AdminBlocks {
        let table = BlockTable::new(self.cluster.blocks(tenant).await, &self.cluster.config().compaction.windows_ms);
        let room = Signal::ALL.into_iter().map(|s| (s, self.cluster.room_from_ms(s))).filter(|(_, ms)| *ms > i64::MIN);
        AdminBlocks {
            shards: table.shards.into_iter().map(shard).collect(),
            silent_shards: table.silent_shards,
            room: room.map(|(s, from_unix_ms)| AdminRoom { signal: s.as_str().to_owned(), from_unix_ms }).collect(),
        }
    }

    async fn snapshot(&self, time: &str, skip_heads: bool) -> Result<String, String> {
        self.cluster.snapshot_blocks(time, skip_heads).await.map_err(|e| chain(&e))
    }
}

fn name(signal: u32) -> String {
    signal_of(signal).map_or("unknown", Signal::as_str).to_owned()
}

fn shard(shard: ShardBlocks) -> AdminShardBlocks {
    let ShardBlocks { shard, node, position, tombstones, windows, compactions } = shard;
    let windows = windows.into_iter().map(window).collect();
    let compactions = compactions.into_iter().map(|(node, noted)| compaction(node, noted)).collect();
    AdminShardBlocks { shard, node, position, tombstones, windows, compactions }
}

fn compaction(node: String, noted: NotedCompaction) -> AdminCompaction {
    let NotedCompaction { index, signal, window_ms, inputs, ready } = noted;
    AdminCompaction { node, index, signal: name(signal), length_s: window_ms / 1000, inputs, ready }
}

fn window(window: BlockWindow) -> AdminBlockWindow {
    AdminBlockWindow {
        signal: name(window.signal),
        level: window.level,
        start_unix_ms: window.start_unix_ms,
        length_s: window.length_ms / 1000,
        blocks_count: window.blocks.len() as u64,
        rows: window.rows,
        bytes: window.bytes,
        min_unix_ms: window.min_unix_ms,
        max_unix_ms: window.max_unix_ms,
        tombstones: window.tombstones,
        damaged: window.damaged,
        blocks: window.blocks.into_iter().map(block).collect(),
    }
}

fn block(record: BlockRecord) -> AdminBlock {
    AdminBlock {
        file: record.file,
        bytes: record.bytes,
        rows: record.facts,
        series: record.series,
        min_unix_ms: record.min_time,
        max_unix_ms: record.max_time,
        digest: hex(&record.digest),
        made_at: record.made_at,
    }
}

/// Writes a little-endian number in hex.
fn hex(digest: &[u8]) -> String {
    digest.iter().rev().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_digest_is_shown_with_its_highest_byte_first() {
        let digest = [vec![0; 15], vec![0xab]].concat().into();
        assert!(block(BlockRecord { digest, ..BlockRecord::default() }).digest.starts_with("ab00"));
    }
}
