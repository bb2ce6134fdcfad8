//! Adds the nodes, replicas and splits that an old export lacks. The shards on this disk know them.
use std::collections::BTreeMap;
use std::path::Path;

use trine_raft::{ReplicaId, newest_members};
use trine_store::model::Slot;
use trine_store::shard::{child_dir, read_manifest};
use trine_store::slots::{PastSplit, Split};
use trine_store::wal::{Wal, WalConfig};

use crate::error::{Error, RecoverError, io_error};
use crate::host::device::WalDevice;
use crate::meta::{DoneSplit, LeavingReplica, MetaState, NodeRecord, ReplicaRecord};
use crate::shard::directory;

/// Brings `state` up to date with these replicas, which are given oldest first.
pub(super) fn catch_up(state: &mut MetaState, data_dir: &Path, replicas: &[(u32, u64)]) -> Result<(), Error> {
    if replicas.is_empty() {
        return Ok(());
    }
    let wal_dir = data_dir.join("wal");
    let device = WalDevice(Wal::open(&wal_dir, WalConfig::default()).map_err(io_error("open", &wal_dir))?.0);
    let (mut splits, mut prepared) = (Vec::new(), Vec::new());
    for &(shard, replica) in replicas {
        let dir = directory(data_dir, shard, replica);
        // A damaged replica tells nothing. The running node reports it.
        let Ok(manifest) = read_manifest(&dir).map(Option::unwrap_or_default) else { continue };
        let sealed = manifest.membership.map(|(position, bytes)| (position.index, bytes.into()));
        let Ok(members) = newest_members(&device, ReplicaId(replica), sealed) else { continue };
        if members.keys().any(|member| member.0 >= state.next_replica) {
            let members = members.into_iter().map(|(id, node)| ReplicaRecord { replica: id.0, node: node.0 });
            adopt_members(state, shard, &members.collect::<Vec<_>>());
        }
        for past in manifest.limits.share.iter().flat_map(|share| share.splits()) {
            splits.push(*past);
            prepared.extend(child_dir(&dir, past.split.child).exists().then_some(past.split.child));
        }
    }
    Ok(adopt_splits(state, splits, &prepared)?)
}

/// `members` are in the order of their ids.
fn adopt_members(state: &mut MetaState, shard: u32, members: &[ReplicaRecord]) {
    let version = state.nodes.values().next().map(|node| node.version.clone()).unwrap_or_default();
    // Of two replicas on one node, the newer one replaces the other.
    let newest: BTreeMap<u64, u64> = members.iter().map(|member| (member.node, member.replica)).collect();
    for &id in newest.keys() {
        // The node tells its name and addresses when it returns.
        let (name, (rpc, http, zone)) = (format!("node-{id}"), Default::default());
        state.nodes.entry(id).or_insert(NodeRecord { id, name, rpc, http, zone, version: version.clone() });
    }
    let record = state.shards.entry(shard).or_default();
    // The shard may have gone on without these, so their files must stay.
    let left = record.replicas.drain(..).filter(|held| !members.contains(held));
    state.unknown_replicas.extend(left.map(|held| (held.replica, held.replica + 1)));
    record.leaving.clear();
    record.generation += 1;
    for &ReplicaRecord { replica, node } in members {
        match newest[&node] {
            successor if successor == replica => record.replicas.push(ReplicaRecord { replica, node }),
            successor => record.leaving.push(LeavingReplica { replica, node, successor, lost: true }),
        }
        state.opened.insert(replica);
        state.origins.remove(&replica);
    }
}

/// `prepared` are the new shards whose first files wait on this disk.
fn adopt_splits(state: &mut MetaState, mut splits: Vec<PastSplit>, prepared: &[u32]) -> Result<(), RecoverError> {
    // The split of a range comes before those of its halves.
    splits.sort_by_key(|past| std::cmp::Reverse(past.split.before.count()));
    for PastSplit { split: Split { child, at, .. }, time_ms, .. } in splits {
        let Err(place) = state.slots.binary_search_by_key(&at, |(first, _)| *first) else { continue };
        let shard = state.shard_of(Slot(at));
        if state.shards.contains_key(&child) {
            state.slots.insert(place, (at, child));
            state.slots_generation += 1;
            state.splits.pending.remove(&shard);
            state.splits.done.push(DoneSplit { shard, child, at, time_ms });
        } else if prepared.contains(&child) {
            state.splits.pending.insert(shard, (child, at));
        } else {
            return Err(RecoverError::UnknownShard { shard: child });
        }
    }
    if let Some(time_ms) = state.splits.done.last().map(|done| done.time_ms) {
        state.advance_splits(time_ms);
    }
    let without_slots = state.shards.keys().find(|shard| state.slots_of(**shard).is_none());
    without_slots.map_or(Ok(()), |shard| Err(RecoverError::UnknownShard { shard: *shard }))
}
