//! The nodes that vote in the metadata group: three or five, over all zones, and none that is dead for long.
use std::collections::{BTreeMap, BTreeSet};

use super::odd;
use crate::meta::{MetaState, ReplicaRecord, ShardRecord};

const VOTERS_MAX: usize = 5;
/// With fewer living nodes, dead ones keep their votes: the next failure must not find a single voter.
const ALIVE_LEAST: usize = 3;

/// The metadata group's record with its voters first, and their number. `dead` nodes have been so for long, and `votes` are the
/// replicas that vote now. Drained nodes keep their copy without a vote.
pub fn metadata_votes(state: &MetaState, dead: &BTreeSet<u64>, votes: &BTreeSet<u64>) -> (ShardRecord, usize) {
    let mut record = state.meta.clone();
    let (mut pool, mut others): (Vec<ReplicaRecord>, Vec<ReplicaRecord>) =
        record.replicas.iter().partition(|held| !state.retiring.contains(&held.node));
    let (alive, away): (Vec<ReplicaRecord>, Vec<ReplicaRecord>) =
        pool.iter().partition(|held| !dead.contains(&held.node));
    if alive.len() >= ALIVE_LEAST {
        (pool, others) = (alive, away.into_iter().chain(others).collect());
    }
    if pool.is_empty() {
        std::mem::swap(&mut pool, &mut others);
    }
    let count = odd(pool.len().min(VOTERS_MAX)).max(1);
    let mut zones: BTreeMap<&str, usize> = BTreeMap::new();
    let mut chosen: Vec<ReplicaRecord> = Vec::with_capacity(record.replicas.len());
    while chosen.len() < count {
        let rank = |at: &usize| {
            let held = pool[*at];
            let is_dead = dead.contains(&held.node);
            (is_dead, zones.get(state.zone_of(held.node)).copied().unwrap_or(0), !votes.contains(&held.replica), *at)
        };
        let Some(at) = (0..pool.len()).min_by_key(rank) else { break };
        let held = pool.remove(at);
        *zones.entry(state.zone_of(held.node)).or_default() += 1;
        chosen.push(held);
    }
    record.replicas = chosen.into_iter().chain(pool).chain(others).collect();
    (record, count)
}
