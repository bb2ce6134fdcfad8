//! Moves of a plan that may begin now. Copies go on at a bounded pace, so that nodes keep their strength for clients.
use std::collections::BTreeSet;

use super::layout::SMALL_BYTES;
use super::{Move, Plan, Situation, near_sources, odd};
use crate::meta::{ReplicaRecord, ShardRecord, Why};

/// Small copies at a time. Each takes less than a second, so they have no other limit.
const SMALL_AT_ONCE: usize = 32;

/// Copies on their way.
#[derive(Default)]
struct Copies {
    small: usize,
    /// Nodes that get and send large ones.
    incoming: BTreeSet<u64>,
    outgoing: BTreeSet<u64>,
}

impl Copies {
    fn add(&mut self, bytes: u64, to: u64, source: Option<u64>) {
        if bytes < SMALL_BYTES {
            self.small += 1;
        } else {
            self.incoming.insert(to);
            self.outgoing.extend(source);
        }
    }

    /// Whether one more may begin: a node has one large copy in each direction, and a quarter of the nodes get one.
    fn allow(&self, bytes: u64, to: u64, source: Option<u64>, nodes_count: usize) -> bool {
        if bytes < SMALL_BYTES {
            return self.small < SMALL_AT_ONCE;
        }
        let is_free = !self.incoming.contains(&to) && source.is_none_or(|source| !self.outgoing.contains(&source));
        is_free && self.incoming.len() < copies_max(nodes_count)
    }
}

/// Large copies that may go on at a time.
pub fn copies_max(nodes_count: usize) -> usize {
    nodes_count.div_ceil(4)
}

/// Chooses the moves that begin now, in the plan's order. Shards whose majority is on draining nodes come first, because those
/// nodes may end before they are empty.
pub fn next_moves(situation: &Situation<'_>, plan: &Plan) -> Vec<Move> {
    let facts_of = |node: u64| situation.nodes.get(&node).copied().unwrap_or_default();
    let source = |shard: u32, to: u64| {
        let facts = situation.shards.get(&shard)?;
        let follows = |held: &ReplicaRecord| Some(held.node) != facts.leader && facts.voters.contains(&held.replica);
        let near = near_sources(situation.meta, shard, to, |node| facts_of(node).is_alive).find(follows);
        near.map(|held| held.node).or(facts.leader)
    };
    let mut copies = Copies::default();
    let mut busy: BTreeSet<u32> = BTreeSet::new();
    // Copies to dead nodes and full disks. They stand still, so nothing waits for them.
    let mut given_up: BTreeSet<(u32, u64)> = BTreeSet::new();
    for (shard, record) in &situation.meta.shards {
        let facts = situation.shards.get(shard);
        let arriving = arriving(record, facts.map(|facts| &facts.voters));
        let (arriving, stuck): (Vec<u64>, Vec<u64>) =
            arriving.partition(|node| facts_of(*node).is_alive && !facts_of(*node).is_full);
        given_up.extend(stuck.into_iter().map(|node| (*shard, node)));
        if !arriving.is_empty() || !record.leaving.is_empty() {
            busy.insert(*shard);
        }
        arriving.into_iter().for_each(|to| copies.add(facts.map_or(0, |facts| facts.bytes), to, source(*shard, to)));
    }
    let mut chosen: Vec<Move> = Vec::new();
    let meta = situation.meta;
    let is_urgent = |next: &Move| meta.shards.get(&next.shard).is_some_and(|record| meta.is_at_risk(record, |_| true));
    let (urgent, others): (Vec<&Move>, Vec<&Move>) = plan.moves.iter().partition(|next| is_urgent(next));
    let mut does_urgent_wait = false;
    for next in urgent.into_iter().chain(others) {
        // Replicas that a shard lacks or has too many of come and go together: two voters are less available than one.
        let is_alone = next.from.is_some() && next.to.is_some();
        let mut begun = chosen.iter().filter(|other| other.shard == next.shard);
        let is_given_up = next.from.is_some_and(|from| given_up.contains(&(next.shard, from)));
        if (busy.contains(&next.shard) && next.from.is_some() && !is_given_up)
            || begun.any(|other| is_alone || other.from.is_some() != next.from.is_some())
        {
            continue;
        }
        if let Some(to) = next.to {
            let gives_way = does_urgent_wait && next.why == Why::Draining && !is_urgent(next);
            if gives_way || !copies.allow(next.bytes, to, source(next.shard, to), meta.nodes.len()) {
                does_urgent_wait |= is_urgent(next);
                // Later moves of the shard are planned for the time after this one.
                busy.insert(next.shard);
                continue;
            }
            copies.add(next.bytes, to, source(next.shard, to));
        }
        chosen.push(*next);
    }
    chosen
}

/// Nodes whose replica of a shard has no vote yet and is to get one.
fn arriving<'a>(record: &'a ShardRecord, voters: Option<&'a BTreeSet<u64>>) -> impl Iterator<Item = u64> + 'a {
    let voting = odd(record.replicas.len());
    let arrives = move |replica: u64| match voters {
        Some(voters) if !voters.is_empty() => !voters.contains(&replica),
        _ => record.leaving.iter().any(|left| left.successor == replica),
    };
    record.replicas.iter().take(voting).filter(move |held| arrives(held.replica)).map(|held| held.node)
}
