//! The place of an import among the blocks of a bucket. Its size does not grow with the bucket.
use serde::{Deserialize, Serialize};
use trine_protocol::text::plural::counted;
use xxhash_rust::xxh3::xxh3_64;

use super::meta::Block;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Progress {
    /// The last block that was begun.
    pub(super) id: String,
    /// Whether its samples go into the counts by day.
    pub(super) is_counted: bool,
    /// Digest of the begun blocks that the plan has chosen for the counts.
    chosen: u64,
    /// The last time of any counted block.
    counted_ms: Option<i64>,
    /// Further blocks count only if they begin after this time.
    closed_ms: Option<i64>,
    uncounted_blocks: u64,
}

impl Progress {
    /// Continues with a new plan. If a compactor has replaced counted blocks, their samples must not count again.
    pub(super) fn adopt(&mut self, blocks: &[Block]) {
        let chosen = blocks.iter().filter(|block| block.id <= self.id).fold(0, |all, block| all ^ digest(block));
        if std::mem::replace(&mut self.chosen, chosen) != chosen {
            self.closed_ms = self.counted_ms;
        }
    }

    pub(super) fn begin(&mut self, block: &Block) {
        self.id.clone_from(&block.id);
        self.chosen ^= digest(block);
        self.is_counted = block.is_counted && Some(block.times.start_ms) > self.closed_ms;
        if self.is_counted {
            self.counted_ms = self.counted_ms.max(Some(block.times.end_ms));
        } else {
            self.uncounted_blocks += 1;
        }
    }

    /// The line that explains why the counts by day are below the imported samples.
    pub(super) fn text(&self) -> String {
        match self.uncounted_blocks {
            0 => String::new(),
            count => format!(
                "the bucket's counts leave out {} that may repeat samples of others\n",
                counted(count, "block[s]")
            ),
        }
    }
}

fn digest(block: &Block) -> u64 {
    if block.is_counted { xxh3_64(block.id.as_bytes()) } else { 0 }
}
