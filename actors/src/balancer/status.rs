//! The status of this node, as other nodes and the admin API see it, and that of all others.
use std::sync::atomic::Ordering;

use futures::future::join_all;
use trine_raft::Group;
use trine_store::wal::{Wal, WalConfig};

use crate::balancer::majority::Statuses;
use crate::context::NodeContext;
use crate::error::PeerError;
use crate::meta::{META_SHARD, MetaState};
use crate::rpc::proto;
use crate::shard::ShardHandle;

/// Problems of one task in a status.
const PROBLEMS_MAX: usize = 8;

/// A node's own status.
pub(crate) fn status(context: &NodeContext) -> proto::StatusReply {
    let meta = context.meta();
    let node = meta.nodes.get(&context.node_id()).cloned().map(Into::into);
    let mut replicas: Vec<proto::ReplicaStatus> = context.handles.load().values().map(replica_status).collect();
    if let Some(meta) = context.meta.get() {
        replicas.push(group_status(META_SHARD, &meta.group));
    }
    let wal = context.wal().map(Wal::stats).unwrap_or_default();
    let opening = context.work().opening.clone();
    proto::StatusReply {
        node,
        ready: context.ready().is_ok(),
        started_unix_ms: context.started_unix_ms,
        memory_bytes: resident_bytes(),
        memory_budget_bytes: context.config.memory_budget_bytes,
        disk_used_bytes: context.disk.used_bytes(),
        disk_free_bytes: context.disk.free_bytes(),
        disk_total_bytes: context.disk.total_bytes(),
        wal_bytes: wal.segments.saturating_add(wal.spares) * WalConfig::default().segment_bytes,
        replicas,
        disk_full: context.disk.is_full(),
        fetch_bytes_per_s: context.fetches.per_second(),
        backfill: context.backfill.load().as_deref().cloned(),
        tasks: tasks(context, &meta),
        opening,
        memory_shares: Vec::new(),
        stopping_unix_ms: context.leaving_unix_ms.get().copied(),
    }
}

/// This node's share of the backups, verifications and the restore that are open.
fn tasks(context: &NodeContext, meta: &MetaState) -> Vec<proto::TaskStatus> {
    let work = context.work();
    let metered = work.meters.iter().map(|(id, meter)| proto::TaskStatus {
        id: id.clone(),
        bytes: meter.bytes.load(Ordering::Relaxed),
        bytes_done: meter.bytes_done.load(Ordering::Relaxed),
        bytes_per_s: meter.per_second(),
        ..proto::TaskStatus::default()
    });
    let restore = meta.open_restore().map(|id| {
        let problems = work.unprepared.values().take(PROBLEMS_MAX).cloned().collect();
        let mut status = proto::TaskStatus { id: id.to_owned(), problems, ..proto::TaskStatus::default() };
        context.handles().values().for_each(|handle| add_restored(&mut status, handle));
        status
    });
    metered.chain(restore).collect()
}

/// A block that neither the backup nor a replica has counts as done, with a problem.
fn add_restored(status: &mut proto::TaskStatus, handle: &ShardHandle) {
    let lost = handle.observed().lost.load();
    for block in &handle.observed().manifest.load().blocks {
        let lost = lost.get(&block.file);
        status.bytes += block.bytes;
        status.bytes_done += if lost.is_none_or(|lost| lost.hopeless) { block.bytes } else { 0 };
        if lost.is_some_and(|lost| lost.hopeless) && status.problems.len() < PROBLEMS_MAX {
            let (shard, file, digest) = (handle.shard, &block.file, block.digest);
            status.problems.push(format!(
                "block {file} of shard {shard} is damaged or missing in the backup, where its name has {digest:032x}"
            ));
        }
    }
}

/// Asks every node for its status at once. [`PeerError::Late`] stands for a node that is about to answer, because it starts.
pub(crate) async fn statuses(context: &NodeContext) -> Statuses {
    let (meta, me) = (context.meta(), context.node_id());
    let asks = meta.nodes.keys().map(|node| async move {
        if *node == me {
            return (*node, Ok(status(context)));
        }
        (*node, context.ask(*node, &proto::StatusRequest::default()).await)
    });
    let mut statuses: Statuses = join_all(asks).await.into_iter().collect();
    let live = context.live();
    for (node, status) in &mut statuses {
        let Err(error) = status else { continue };
        let name = meta.nodes.get(node).map(|record| &record.name);
        // A node that has lost its disk comes back under another id.
        let is_replaced = live.values().any(|peer| Some(&peer.node.name) == name && peer.node.id != *node);
        // Gossip forgets a node that stays away.
        let is_starting = is_replaced || live.contains_key(node);
        *error = if is_starting { PeerError::Late } else { PeerError::Silent };
    }
    statuses
}

fn group_status(shard: u32, group: &Group) -> proto::ReplicaStatus {
    let s = group.status();
    proto::ReplicaStatus {
        shard,
        replica: group.replica().0,
        leads: group.leads(),
        term: s.term,
        last_index: s.last_log.unwrap_or(0),
        applied_index: s.applied.map_or(0, |p| p.index),
        leader_replica: s.leader.map_or(0, |(r, _)| r.0),
        voters: s.voters.keys().map(|r| r.0).collect(),
        learners: s.learners.keys().map(|r| r.0).collect(),
        ..proto::ReplicaStatus::default()
    }
}

fn replica_status(handle: &ShardHandle) -> proto::ReplicaStatus {
    let observed = handle.observed();
    let manifest = observed.manifest.load();
    let (fetched_bytes, fetch_bytes) = observed.copying.bytes();
    proto::ReplicaStatus {
        head_bytes: observed.head_bytes.load(Ordering::Relaxed),
        head_facts: observed.head_facts.load(Ordering::Relaxed),
        blocks_count: manifest.blocks.len() as u64,
        blocks_lost: observed.lost.load().len() as u64,
        blocks_bytes: manifest.blocks.iter().map(|b| b.bytes).sum(),
        load_bytes_per_s: observed.load.per_second() as u64,
        last_entry_ms: observed.time_ms.load(Ordering::Relaxed),
        newest_fact_ms: handle.view().newest_ms().map_or(0, |ms| ms.max(0) as u64),
        fetched_bytes,
        fetch_bytes,
        ..group_status(handle.shard, &handle.group)
    }
}

/// Resident memory of this process, in bytes; 0 where the system does not tell.
pub fn resident_bytes() -> u64 {
    let statm = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    statm.split_whitespace().nth(1).and_then(|pages| pages.parse::<u64>().ok()).unwrap_or(0) * 4096
}
