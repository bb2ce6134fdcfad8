//! One node's part in the tier, for operators and metrics.

use serde::{Deserialize, Serialize};
use trine_store::shard::BlockEntry;

use super::{Keeper, RETRY};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeTier {
    /// Blocks that are whole on the disk.
    pub local_bytes: u64,
    pub cold_blocks: u64,
    /// Size of the evicted blocks, and of their outlines on the disk.
    pub cold_bytes: u64,
    pub outline_bytes: u64,
    /// Live objects of the shards that the node leads. Both halves of a split count an object that they share.
    pub stored_bytes: u64,
    /// Their part that lies in other folders.
    pub borrowed_bytes: u64,
    /// Blocks that wait for their upload, and those that are to come back.
    pub backlog_bytes: u64,
    pub fetch_bytes: u64,
    /// Room that the node lacks for all of its evicted blocks.
    pub missing_room_bytes: u64,
    pub cache_bytes: u64,
    pub cache_bytes_max: u64,
    /// Counts since the start.
    pub uploaded: u64,
    pub evicted: u64,
    pub read_requests: u64,
    pub read_bytes: u64,
    /// A current outage, or the failure of a block.
    pub problem: Option<String>,
}

impl Keeper {
    pub(crate) fn status(&self) -> NodeTier {
        let context = &self.context;
        let meta = context.meta();
        let mut status = NodeTier::default();
        for handle in context.handles().values() {
            for entry in &handle.observed().manifest.load().blocks {
                match &entry.cold {
                    None => status.local_bytes += entry.bytes,
                    Some(object) => {
                        status.cold_blocks += 1;
                        status.cold_bytes += object.block.bytes;
                        status.outline_bytes += entry.bytes;
                    }
                }
            }
            let leads = handle.group.is_leader();
            for object in handle.observed().objects.load().iter().filter(|_| leads) {
                status.stored_bytes += object.bytes();
                status.borrowed_bytes +=
                    if meta.tier.folder.as_ref() == Some(&object.folder) { 0 } else { object.bytes() };
            }
        }
        (status.cache_bytes, status.cache_bytes_max) = context.cold.cache.bytes();
        if status.cold_blocks > 0 {
            let room = context.disk.free_bytes().saturating_sub(context.disk.reserve_bytes().saturating_mul(2));
            let whole = |entry: &BlockEntry| entry.whole().bytes;
            let beyond = self
                .size_limits()
                .into_iter()
                .map(|limit| self.sum_blocks(limit.signal, whole).saturating_sub(limit.max));
            status.missing_room_bytes = beyond.fold(status.cold_bytes.saturating_sub(room), u64::max);
        }
        let fetched = context.cold.fetched();
        let of_queries = context.cold.outages().values().next().cloned();
        let state = self.lock();
        let failure = state.outage.iter().chain(state.failed.values()).find(|(at, _)| at.elapsed() < 4 * RETRY);
        NodeTier {
            backlog_bytes: state.backlog.values().sum(),
            fetch_bytes: state.fetch_bytes,
            uploaded: state.uploaded,
            evicted: state.evicted,
            read_requests: fetched.requests,
            read_bytes: fetched.bytes,
            problem: of_queries.or(failure.map(|(_, reason)| reason.clone())),
            ..status
        }
    }
}
