//! What blocks there are, as replicas tell each other and the admin API.
mod lost;
mod table;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::Instant;
use trine_store::limits::Tombstone;
use trine_store::model::Signal;
use trine_store::shard::{BlockEntry, Compaction, Manifest, ShardView};

pub use crate::shard::LostBlock;
pub(super) use lost::GiveUp;
pub use lost::GiveUpError;
pub use table::{block_table, distinct_blocks};

use super::Cluster;
use crate::context::NodeContext;
use crate::error::PeerError;
use crate::error::wire_text::Refusal;
use crate::rpc::proto;
use crate::shard::{Awaited, ShardHandle};

/// Between two looks at whether blocks have been rewritten.
const LOOK_AGAIN: Duration = Duration::from_millis(500);

/// What a replica says of its blocks.
#[derive(Clone, Debug)]
pub struct ReplicaBlocks {
    pub shard: u32,
    /// Name of its node.
    pub node: String,
    pub blocks: Result<proto::ListBlocksReply, PeerError>,
}

/// Deleted samples that may still be in blocks.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotClean {
    #[error("no replica of shards {shards:?} answers")]
    Silent { shards: BTreeSet<u32> },
    #[error("{blocks} blocks may have deleted samples; they are rewritten one after the other, ask again")]
    Blocks { blocks: usize },
}

/// A tenant's part of a block.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Section {
    /// Part of the block's bytes that other tenants have, from 0 to 1.
    others: f64,
    facts: u64,
    /// 0 where a signal's blocks do not tell.
    series: u64,
    min_time: i64,
    max_time: i64,
}

/// The blocks of a replica; of one tenant's if it is named, with what of them is the tenant's.
pub(super) fn tell(handle: &ShardHandle, tenant: &str) -> proto::ListBlocksReply {
    let observed = handle.observed();
    let (manifest, pending) = (observed.manifest.load_full(), observed.pending.load_full());
    let (lost, view) = (observed.lost.load_full(), handle.view());
    // The manifest has those of the head that is being sealed only later.
    let tombstones = &view.metrics.limits.tombstones;
    let sections = (!tenant.is_empty()).then(|| sections(&view, tenant));
    let blocks = manifest.blocks.iter().filter_map(|entry| {
        let section = match &sections {
            None => None,
            Some(sections) => Some(*sections.get(&*entry.file)?),
        };
        let record = record(tombstones, entry, section);
        Some(proto::BlockRecord { damaged: lost.contains_key(&entry.file), ..record })
    });
    proto::ListBlocksReply {
        position: manifest.last_seal(),
        blocks: blocks.collect(),
        compaction: observed.compaction(),
        compactions_pending: pending.len() as u64,
        pending: pending.iter().map(|c| noted(c, &manifest)).collect(),
        leads: handle.group.leads(),
        tombstones: tombstones.len() as u64,
        is_coming: false,
    }
}

/// Answers a follower that waits for the blocks of one seal or compaction.
pub(super) async fn tell_new(handle: &ShardHandle, awaited: proto::AwaitedBlocks) -> proto::ListBlocksReply {
    let proto::AwaitedBlocks { index, is_compaction, files, waits } = awaited;
    let entries = Awaited { index, is_compaction, files, waits }.answer(handle.observed()).await;
    let blocks = entries.iter().flatten().map(|entry| record(&[], entry, None)).collect();
    proto::ListBlocksReply { blocks, is_coming: entries.is_none(), ..Default::default() }
}

fn record(tombstones: &[Arc<Tombstone>], entry: &BlockEntry, section: Option<Section>) -> proto::BlockRecord {
    let BlockEntry { facts, series, min_time, max_time, .. } = *entry;
    let section = section.unwrap_or(Section { others: 0.0, facts, series, min_time, max_time });
    let mut object = Vec::new();
    entry.cold.iter().for_each(|cold| cold.encode(&mut object));
    proto::BlockRecord {
        object: object.into(),
        signal: u32::from(entry.signal as u8),
        file: entry.file.clone(),
        bytes: entry.whole().bytes,
        others_bytes: (entry.whole().bytes as f64 * section.others) as u64,
        crc: entry.whole().crc,
        facts: section.facts,
        series: section.series,
        min_time: section.min_time,
        max_time: section.max_time,
        digest: entry.digest.to_le_bytes().to_vec().into(),
        damaged: false,
        made_at: entry.made_at,
        window_ms: entry.window_ms,
        tombstones: tombstones.iter().filter(|t| entry.is_concerned_by(t)).count() as u64,
    }
}

fn noted(compaction: &Compaction, manifest: &Manifest) -> proto::NotedCompaction {
    proto::NotedCompaction {
        index: compaction.index,
        signal: u32::from(compaction.request.signal as u8),
        window_ms: compaction.request.window_ms,
        inputs: compaction.request.inputs.len() as u64,
        ready: compaction.is_ready(manifest),
    }
}

/// The tenant's parts of blocks, by file.
fn sections<'v>(view: &'v ShardView, tenant: &str) -> BTreeMap<&'v str, Section> {
    let metrics = view.metrics.blocks.iter().filter_map(|b| {
        let (facts, series, min_time, max_time) = b.tenant_summary(tenant)?;
        Some((b.name(), Section { others: others(b.tenant_bytes(), tenant), facts, series, min_time, max_time }))
    });
    let rows = view.logs.blocks.iter().chain(&view.traces.blocks).filter_map(|b| {
        let (_, min_time, max_time) = b.tenant_times().find(|(name, ..)| *name == tenant)?;
        let facts = b.tenant_facts().find(|(name, _)| *name == tenant).map_or(0, |(_, facts)| facts);
        Some((b.name(), Section { others: others(b.tenant_bytes(), tenant), facts, series: 0, min_time, max_time }))
    });
    metrics.chain(rows).collect()
}

fn others<'b>(sections: impl Iterator<Item = (&'b str, u64)>, tenant: &str) -> f64 {
    let (mut others, mut all) = (0u64, 0u64);
    for (name, bytes) in sections {
        all += bytes;
        others += if name == tenant { 0 } else { bytes };
    }
    others as f64 / all.max(1) as f64
}

/// Path of a block that the current manifest of a shard names.
pub(super) fn path(context: &NodeContext, request: &proto::ReadBlockRequest) -> Option<PathBuf> {
    let (shard, file) = (request.shard, request.file.as_str());
    let handle = context.handles.load().get(&shard).cloned()?;
    let (manifest, retired) = (handle.observed().manifest.load_full(), handle.observed().retired.load());
    let is_there =
        manifest.blocks.iter().any(|b| file.starts_with(&b.file) && b.local_file() == file) || retired.contains(file);
    if !is_there {
        return None;
    }
    // New blocks are read all the time. If that kept the inputs of compactions, a busy leader would never remove them.
    if !request.is_new {
        handle.observed().fetched.now();
    }
    if handle.observed().lost.load().contains_key(file) {
        return None;
    }
    let dir = crate::shard::directory(&context.config.data_dir, shard, handle.replica);
    Some(dir.join(trine_store::shard::BLOCKS_DIR).join(file))
}

impl Cluster {
    /// Asks every replica of every shard for its blocks; for those of one tenant, if it is named.
    pub async fn blocks(&self, tenant: Option<&str>) -> Vec<ReplicaBlocks> {
        let (meta, tenant) = (self.meta(), tenant.unwrap_or_default());
        let replicas = meta.shards.iter().flat_map(|(shard, record)| record.replicas.iter().map(move |r| (*shard, r)));
        let asks = replicas.map(|(shard, replica)| {
            let node = meta.nodes.get(&replica.node).map_or_else(|| replica.node.to_string(), |n| n.name.clone());
            async move { ReplicaBlocks { shard, node, blocks: self.blocks_of(shard, replica.node, tenant).await } }
        });
        join_all(asks).await
    }

    /// Returns once no block that a replica tells of has deleted samples any more; after `patience` with what is left.
    pub async fn clean_tombstones(&self, patience: Duration) -> Result<(), NotClean> {
        let until = Instant::now() + patience;
        loop {
            let left = unclean(&self.blocks(None).await);
            if left.is_ok() || Instant::now() >= until {
                return left;
            }
            tokio::time::sleep(LOOK_AGAIN).await;
        }
    }

    async fn blocks_of(&self, shard: u32, node: u64, tenant: &str) -> Result<proto::ListBlocksReply, PeerError> {
        let context = &self.context;
        if node == context.node_id() {
            let handle = context.handles().get(&shard).cloned();
            return Ok(tell(&handle.ok_or(Refusal::ShardNotHere { shard })?, tenant));
        }
        let request = proto::ListBlocksRequest { to: None, shard, tenant: tenant.to_owned(), awaited: None };
        context.ask(node, &request).await
    }
}

/// Finds blocks that may have deleted samples. A replica that is down is made whole when it comes back.
fn unclean(replicas: &[ReplicaBlocks]) -> Result<(), NotClean> {
    let mut silent: BTreeSet<u32> = replicas.iter().map(|r| r.shard).collect();
    let mut left = 0;
    for (shard, reply) in replicas.iter().filter_map(|r| Some((r.shard, r.blocks.as_ref().ok()?))) {
        silent.remove(&shard);
        let blocks = reply.blocks.iter().filter(|b| b.tombstones > 0).count();
        // What is being sealed becomes a block with deleted samples.
        left += if reply.tombstones > 0 { blocks.max(1) } else { blocks };
    }
    match (left, silent.is_empty()) {
        (0, true) => Ok(()),
        (0, false) => Err(NotClean::Silent { shards: silent }),
        (blocks, _) => Err(NotClean::Blocks { blocks }),
    }
}

/// The signal of a record.
pub fn signal_of(number: u32) -> Option<Signal> {
    u8::try_from(number).ok().and_then(Signal::from_u8)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deleted_samples_are_gone_when_every_shard_says_so() {
        let reply = |tombstones: &[u64]| {
            let block = |n: &u64| proto::BlockRecord { tombstones: *n, ..proto::BlockRecord::default() };
            Ok(proto::ListBlocksReply { blocks: tombstones.iter().map(block).collect(), ..Default::default() })
        };
        let of = |shard, blocks| ReplicaBlocks { shard, node: "n".into(), blocks };
        let dead = || Err(PeerError::Silent);
        assert_eq!(unclean(&[of(0, reply(&[0, 0])), of(0, dead()), of(1, reply(&[]))]), Ok(()));
        let left = unclean(&[of(0, reply(&[0, 2])), of(0, reply(&[1])), of(1, dead())]);
        assert_eq!(left, Err(NotClean::Blocks { blocks: 2 }));
        let sealing = Ok(proto::ListBlocksReply { tombstones: 1, ..Default::default() });
        assert_eq!(unclean(&[of(0, sealing)]), Err(NotClean::Blocks { blocks: 1 }));
        let silent = unclean(&[of(0, reply(&[0])), of(1, dead())]);
        assert_eq!(silent, Err(NotClean::Silent { shards: [1].into() }));
    }
}
