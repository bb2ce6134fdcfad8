//! The layout that a plan changes move by move.
use std::collections::{BTreeMap, BTreeSet};

use hashring::HashRing;

use super::{Held, Lack, Move, Plan, Problem, ShardVotes, Situation};
use crate::meta::{MetaState, MoveState, Operation, Why, Work};

/// Bytes that each replica counts more than it has, so that empty shards are shared, too. Smaller ones are copied at once: none
/// of the limits on copies is for them.
pub(super) const SMALL_BYTES: u64 = 16 << 20;

/// Ability of a node to hold replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Good,
    /// It has not run long enough for large replicas of others.
    New,
    /// Dead for a short time, or in maintenance: it keeps what it has.
    Away,
    Draining,
    /// Dead for so long that its replicas are made elsewhere.
    Dead,
}

#[derive(Clone, Debug)]
pub(super) struct Place {
    pub(super) node: u64,
    pub(super) zone: usize,
    pub(super) weight: f64,
    pub(super) standing: Standing,
    pub(super) is_full: bool,
    pub(super) disk_used: f64,
    pub(super) disk_bytes: f64,
    /// Sums over its replicas.
    pub(super) bytes: f64,
    pub(super) load: f64,
    /// Numbers of its shards in [`Layout::shards`].
    pub(super) shards: BTreeSet<usize>,
}

#[derive(Clone, Debug)]
pub(super) struct Shard {
    pub(super) number: u32,
    pub(super) bytes: f64,
    pub(super) load: f64,
    /// Places of its replicas.
    pub(super) places: Vec<usize>,
    /// Places that replicas are leaving.
    pub(super) left: Vec<usize>,
    /// Places whose replica arrives only now.
    pub(super) arriving: Vec<usize>,
    /// It was moved a short time ago.
    pub(super) rests: bool,
    /// Places that balancing has moved a replica away from lately. Loads vary, so it would otherwise go back and forth.
    pub(super) given_up: Vec<usize>,
}

/// Time for which balancing brings no replica back to where it was.
const GIVEN_UP_MS: u64 = 6 * 3_600_000;

/// Nodes that balancing has moved replicas away from lately, by shard.
fn given_up(meta: &MetaState, now_ms: u64) -> BTreeMap<u32, Vec<u64>> {
    let is_late = |operation: &&Operation| operation.ended_ms == 0 || now_ms < operation.ended_ms + GIVEN_UP_MS;
    let operations = meta.balance.open.iter().chain(&meta.balance.past).filter(is_late);
    let mut out: BTreeMap<u32, Vec<u64>> = BTreeMap::new();
    for moved in operations.flat_map(|operation| &operation.moves) {
        if matches!(moved.why, Why::Bytes { .. } | Why::Load { .. }) && moved.state != MoveState::TakenBack {
            out.entry(moved.shard).or_default().push(moved.from);
        }
    }
    out
}

/// Nodes and shards by numbers, with the moves so far.
pub(super) struct Layout<'a> {
    pub(super) situation: &'a Situation<'a>,
    pub(super) places: Vec<Place>,
    pub(super) shards: Vec<Shard>,
    /// Whether a rebalance has begun: it goes on until the end, however small the difference is.
    pub(super) is_under_way: bool,
    zones_count: usize,
    ring: HashRing<usize>,
    plan: Plan,
}

impl<'a> Layout<'a> {
    pub(super) fn new(situation: &'a Situation<'a>) -> Self {
        let Situation { meta, now_ms, policy, .. } = *situation;
        let mut zones: BTreeMap<&str, usize> = BTreeMap::new();
        let mut places: Vec<Place> = Vec::with_capacity(meta.nodes.len());
        for node in meta.nodes.keys().copied() {
            let facts = situation.nodes.get(&node).copied().unwrap_or_default();
            let count = zones.len();
            let options = meta.balance.options.get(&node);
            let standing = match facts.is_alive {
                _ if meta.retiring.contains(&node) => Standing::Draining,
                // It keeps its replicas, whether it runs or not.
                _ if meta.in_maintenance(node, now_ms) => Standing::Away,
                false if facts.for_ms >= policy.dead_ms => Standing::Dead,
                false => Standing::Away,
                true if facts.for_ms < policy.settle_ms => Standing::New,
                true => Standing::Good,
            };
            places.push(Place {
                node,
                zone: *zones.entry(meta.zone_of(node)).or_insert(count),
                weight: f64::from(options.and_then(|options| options.weight).unwrap_or(100).max(1)) / 100.0,
                standing,
                is_full: facts.is_full,
                disk_used: facts.disk_used as f64,
                disk_bytes: facts.disk_bytes as f64,
                bytes: 0.0,
                load: 0.0,
                shards: BTreeSet::new(),
            });
        }
        let dead = places.iter().filter(|place| place.standing == Standing::Dead).count();
        if dead * 3 > places.len() {
            // Rather a network that is cut than so many broken machines.
            places.iter_mut().filter(|p| p.standing == Standing::Dead).for_each(|p| p.standing = Standing::Away);
        }
        let at = |node: u64| places.binary_search_by_key(&node, |place| place.node).ok();
        // What it has moved itself does not keep a rebalance from going on. No rest keeps an operator waiting.
        let rebalance = meta.balance.open.iter().find(|operation| operation.work == Work::Rebalance);
        let since_ms =
            rebalance.map_or(u64::MAX, |operation| if operation.is_automatic { operation.began_ms } else { 0 });
        let given_up = given_up(meta, now_ms);
        let shards = meta.shards.iter().map(|(number, record)| {
            let facts = situation.shards.get(number);
            let bytes = facts.map_or(0, |facts| facts.bytes) + SMALL_BYTES;
            let arrives = |replica: u64| record.leaving.iter().any(|left| left.successor == replica);
            let last_ms = meta.balance.moved_ms.get(number).and_then(|times| times.last()).copied();
            Shard {
                number: *number,
                bytes: bytes as f64,
                load: facts.map_or(0.0, |facts| facts.load),
                places: record.replicas.iter().filter_map(|held| at(held.node)).collect(),
                left: record.leaving.iter().filter_map(|left| at(left.node)).collect(),
                arriving: record
                    .replicas
                    .iter()
                    .filter(|held| arrives(held.replica))
                    .filter_map(|h| at(h.node))
                    .collect(),
                rests: last_ms.is_some_and(|at_ms| at_ms < since_ms && now_ms < at_ms.saturating_add(policy.rest_ms)),
                given_up: given_up.get(number).into_iter().flatten().filter_map(|node| at(*node)).collect(),
            }
        });
        let shards: Vec<Shard> = shards.collect();
        for (number, shard) in shards.iter().enumerate() {
            for place in &shard.places {
                let place = &mut places[*place];
                place.shards.insert(number);
                place.bytes += shard.bytes;
                place.load += shard.load;
            }
        }
        let mut ring = HashRing::new();
        ring.batch_add((0..places.len()).collect());
        let takers: BTreeSet<usize> = places.iter().filter(|p| p.standing.takes()).map(|p| p.zone).collect();
        Self { situation, places, shards, is_under_way: false, zones_count: takers.len(), ring, plan: Plan::default() }
    }

    /// Takes the moves between living nodes as ended, so that the nodes that they leave can take replicas again.
    pub(super) fn end_moves(&mut self) {
        for shard in 0..self.shards.len() {
            let held = &self.shards[shard];
            if held.arriving.iter().all(|place| self.is_alive(*place) && !self.places[*place].is_full) {
                self.shards[shard].left.clear();
            }
        }
    }

    pub(super) fn into_plan(self) -> Plan {
        self.plan
    }

    /// Whether a move so far belongs to a rebalance.
    pub(super) fn rebalances(&self) -> bool {
        self.plan.moves.iter().any(|next| !matches!(next.why, Why::Missing | Why::Surplus | Why::Draining | Why::Asked))
    }

    pub(super) fn held(&self) -> BTreeMap<u64, Held> {
        let held = |place: &Place| {
            let replicas = place.shards.len() as u64;
            Held { bytes: place.bytes as u64 - replicas * SMALL_BYTES, replicas }
        };
        self.places.iter().map(|place| (place.node, held(place))).collect()
    }

    /// Nodes that may lead each shard.
    pub(super) fn votes(&self) -> BTreeMap<u32, ShardVotes> {
        let nodes = |shard: &Shard| shard.places.iter().map(|place| self.places[*place].node).collect();
        self.shards.iter().map(|s| (s.number, ShardVotes { nodes: nodes(s), load: s.load })).collect()
    }

    pub(super) fn is_alive(&self, place: usize) -> bool {
        self.situation.nodes.get(&self.places[place].node).is_some_and(|facts| facts.is_alive)
    }

    pub(super) fn takers(&self) -> usize {
        self.places.iter().filter(|place| place.standing.takes()).count()
    }

    /// Whether large copies may go to a place: for `urgent` ones it need not have settled.
    pub(super) fn may_take(&self, shard: &Shard, to: usize, urgent: bool) -> bool {
        let place = &self.places[to];
        let is_settled = place.standing == Standing::Good || urgent || shard.is_small();
        place.standing.takes() && is_settled && !shard.places.contains(&to) && !shard.left.contains(&to)
    }

    /// Whether a place has the disk space. `urgent` copies may fill it further than others.
    pub(super) fn has_room(&self, shard: &Shard, to: usize, urgent: bool) -> bool {
        let place = &self.places[to];
        let (after, part) = (place.disk_used + shard.bytes, if urgent { 1.0 } else { self.situation.policy.disk });
        let fits = place.disk_bytes == 0.0 || shard.is_small() || after <= place.disk_bytes * part;
        !place.is_full && fits
    }

    /// Number of the shard's replicas in a place's zone, without the one that leaves.
    pub(super) fn in_zone(&self, shard: &Shard, place: usize, from: Option<usize>) -> usize {
        let zone = self.places[place].zone;
        shard.places.iter().filter(|held| Some(**held) != from && self.places[**held].zone == zone).count()
    }

    /// Replicas of a shard that must share a zone, at most.
    pub(super) fn a_zone(&self, replicas: usize) -> usize {
        replicas.div_ceil(self.zones_count.max(1))
    }

    /// Chooses the place of a replica: in the zone with the fewest others, then the emptiest, then by the ring's order.
    pub(super) fn target(&self, shard: usize, from: Option<usize>, urgent: bool) -> Result<usize, Lack> {
        let held = &self.shards[shard];
        let takers: Vec<usize> = (0..self.places.len()).filter(|to| self.may_take(held, *to, urgent)).collect();
        let roomy: Vec<usize> = takers.iter().copied().filter(|to| self.has_room(held, *to, urgent)).collect();
        let fullness = |to: usize| (self.places[to].bytes + held.bytes) / self.places[to].weight;
        let rank = |to: &usize| (self.in_zone(held, *to, from), fullness(*to));
        let best = roomy.iter().map(rank).min_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)));
        let Some(best) = best else { return Err(if takers.is_empty() { Lack::Nodes } else { Lack::Room }) };
        let equal: Vec<usize> = roomy.into_iter().filter(|to| rank(to) == best).collect();
        if let [only] = equal[..] {
            return Ok(only);
        }
        let order = self.ring.get_with_replicas(&held.number, self.places.len()).unwrap_or_default();
        Ok(order.into_iter().find(|to| equal.contains(to)).unwrap_or(equal[0]))
    }

    /// Makes a move and notes it.
    pub(super) fn make(&mut self, shard: usize, from: Option<usize>, to: Option<usize>, why: Why) {
        let held = &mut self.shards[shard];
        let (bytes, load) = (held.bytes, held.load);
        match (from.and_then(|from| held.places.iter().position(|p| *p == from)), to) {
            (Some(at), Some(to)) => held.places[at] = to,
            (Some(at), None) => drop(held.places.remove(at)),
            (None, Some(to)) => held.places.push(to),
            (None, None) => return,
        }
        held.arriving.extend(to);
        // The old replica stays until the new one has the data.
        held.left.extend(from);
        let number = held.number;
        if let Some(from) = from {
            let place = &mut self.places[from];
            place.shards.remove(&shard);
            (place.bytes, place.load) = (place.bytes - bytes, place.load - load);
        }
        if let Some(to) = to {
            let place = &mut self.places[to];
            place.shards.insert(shard);
            (place.bytes, place.load) = (place.bytes + bytes, place.load + load);
            place.disk_used += bytes;
        }
        let node = |place: usize| self.places[place].node;
        let bytes = bytes as u64 - SMALL_BYTES;
        self.plan.moves.push(Move { shard: number, from: from.map(node), to: to.map(node), bytes, why });
    }

    pub(super) fn note(&mut self, shard: usize, place: usize, lack: Lack) {
        let problem = Problem { shard: self.shards[shard].number, node: self.places[place].node, lack };
        self.plan.problems.push(problem);
    }
}

impl Standing {
    /// Whether replicas of others may come to the node.
    pub(super) fn takes(self) -> bool {
        matches!(self, Self::Good | Self::New)
    }

    /// Whether the node is to keep replicas.
    pub(super) fn stays(self) -> bool {
        matches!(self, Self::Good | Self::New | Self::Away)
    }
}

impl Shard {
    /// Whether copying it takes no time.
    pub(super) fn is_small(&self) -> bool {
        self.bytes < 2.0 * SMALL_BYTES as f64
    }
}
