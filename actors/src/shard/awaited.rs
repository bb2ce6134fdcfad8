//! A leader's answer to a follower that waits for new blocks (ADR 0044).
use std::time::Duration;

use tokio::time::{Instant, timeout_at};
use trine_store::shard::BlockEntry;

use super::actor::Observed;

/// Max time for which a leader holds its answer. The follower then asks again, so no call outlives a replica for long.
pub(super) const HOLD_MAX: Duration = Duration::from_secs(2);

/// The blocks that one seal or compaction makes.
#[derive(Clone, Debug)]
pub struct Awaited {
    /// Log index of the seal or compaction.
    pub index: u64,
    pub is_compaction: bool,
    pub files: Vec<String>,
    /// Whether the leader holds its answer while it works.
    pub waits: bool,
}

impl Awaited {
    /// Returns those of the blocks that a replica can serve, or `None` if it has yet to carry out the entry.
    pub(crate) async fn answer(&self, observed: &Observed) -> Option<Vec<BlockEntry>> {
        let deadline = Instant::now() + HOLD_MAX;
        loop {
            // Made before the check, so that it gets every later notification.
            let carried_out = observed.carried_out.notified();
            if self.is_done(observed) {
                break;
            }
            if !self.waits || timeout_at(deadline, carried_out).await.is_err() {
                return None;
            }
        }
        let lost = observed.lost.load_full();
        let manifest = observed.manifest.load_full();
        let is_served = |entry: &&BlockEntry| {
            self.files.contains(&entry.file) && entry.cold.is_none() && !lost.contains_key(&entry.file)
        };
        Some(manifest.blocks.iter().filter(is_served).cloned().collect())
    }

    fn is_done(&self, observed: &Observed) -> bool {
        if !self.is_compaction {
            return observed.manifest.load().last_seal() >= self.index;
        }
        // A compaction is pending before a view has its entry, and until the manifest has its block.
        observed.view.load().position >= self.index && observed.pending.load().iter().all(|c| c.index != self.index)
    }
}
