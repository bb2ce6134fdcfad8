//! Nodes from which a new replica copies its data.
use crate::meta::{MetaState, ReplicaRecord};

/// Replicas of a shard on living nodes in the zone of `to`. A new replica on `to` copies from the first one that has the data. Only
/// without one does it copy from the shard's leader, whose traffic may cost money between zones.
pub fn near_sources(
    meta: &MetaState,
    shard: u32,
    to: u64,
    is_alive: impl Fn(u64) -> bool,
) -> impl Iterator<Item = ReplicaRecord> {
    let held = meta.shards.get(&shard).into_iter().flat_map(|record| {
        let leaving = record.leaving.iter().filter(|left| !left.lost);
        let leaving = leaving.map(|left| ReplicaRecord { replica: left.replica, node: left.node });
        record.replicas.iter().copied().chain(leaving)
    });
    held.filter(move |held| held.node != to && meta.zone_of(held.node) == meta.zone_of(to) && is_alive(held.node))
}
