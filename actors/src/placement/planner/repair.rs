//! Goals that keep data safe: enough replicas, none on dead or draining nodes, and no two in one zone without need.
use super::layout::{Layout, Standing};
use super::{Lack, Problem, replicas_wanted};
use crate::meta::{Why, Work};

/// Part of [`super::Policy::dead_ms`] after which a copy to a dead node is made elsewhere.
const ARRIVING_PART: u64 = 3;

impl Layout<'_> {
    /// Brings every shard to its number of replicas.
    pub(super) fn fill_up(&mut self) {
        let factor = self.situation.policy.replication_factor;
        let wanted = replicas_wanted(self.takers(), factor);
        let staying = self.places.iter().filter(|place| place.standing != Standing::Draining).count();
        // A node that is dead for a while is no reason to take replicas away.
        let most = replicas_wanted(staying, factor);
        for shard in 0..self.shards.len() {
            let count = self.shards[shard].places.len();
            for _ in count..wanted {
                match self.target(shard, None, true) {
                    Ok(to) => self.make(shard, None, Some(to), Why::Missing),
                    Err(_) => break,
                }
            }
            let alive = self.shards[shard].places.iter().filter(|place| self.is_alive(**place)).count();
            // Those that stay must be able to agree, now and afterwards.
            let is_safe = alive * 2 > count && alive.min(most) * 2 > most;
            if count > most && factor < count && self.shards[shard].left.is_empty() && is_safe {
                (most..count).for_each(|_| self.take_away(shard));
            }
        }
    }

    /// Takes a replica away where it is missed least.
    fn take_away(&mut self, shard: usize) {
        let held = &self.shards[shard];
        let record = &self.situation.meta.shards[&held.number];
        let voters = self.situation.shards.get(&held.number).map(|facts| &facts.voters);
        let rank = |place: &usize| {
            // A replica without a vote may still lack the data.
            let replica = record.on_node(self.places[*place].node);
            let learns = voters.zip(replica).is_some_and(|(voters, held)| !voters.contains(&held.replica));
            let standing = self.places[*place].standing;
            let fullness = self.places[*place].bytes / self.places[*place].weight;
            (!self.is_alive(*place), standing == Standing::Draining, learns, self.in_zone(held, *place, None), fullness)
        };
        let worst = held.places.iter().copied().max_by(|a, b| rank(a).partial_cmp(&rank(b)).unwrap_or(a.cmp(b)));
        if let Some(place) = worst {
            self.make(shard, Some(place), None, Why::Surplus);
        }
    }

    /// Gives up a shard's replicas on pods that are scaled in, once every other node has one. The pods end in any case, and
    /// their votes would be missed.
    fn shrink(&mut self, shard: usize, scaled_in: &[usize]) {
        let held = &self.shards[shard];
        let (going, staying): (Vec<usize>, Vec<usize>) =
            held.places.iter().partition(|place| scaled_in.contains(place));
        let is_everywhere = !staying.is_empty() && staying.len() + scaled_in.len() == self.places.len();
        let has_leader = self.situation.shards.get(&held.number).is_some_and(|facts| facts.leader.is_some());
        let is_sound = |place: &usize| self.is_alive(*place) && !self.places[*place].is_full;
        if is_everywhere && has_leader && held.left.is_empty() && staying.iter().all(is_sound) {
            // The first replica of the rest gets the vote, so the last ones go first and the vote moves only once.
            going.into_iter().rev().for_each(|place| self.make(shard, Some(place), None, Why::Surplus));
        }
    }

    /// Moves replicas away from draining nodes.
    pub(super) fn drain(&mut self) {
        let is_scaled_in = |place: &usize| self.situation.meta.scale_in_of(self.places[*place].node).is_some();
        let scaled_in: Vec<usize> = (0..self.places.len()).filter(is_scaled_in).collect();
        if !scaled_in.is_empty() {
            (0..self.shards.len()).for_each(|shard| self.shrink(shard, &scaled_in));
        }
        for place in 0..self.places.len() {
            if self.places[place].standing != Standing::Draining {
                continue;
            }
            let by = self.successor_of(self.places[place].node);
            let shards: Vec<usize> = self.places[place].shards.iter().copied().collect();
            for shard in shards {
                let held = &self.shards[shard];
                if !self.is_alive(place) && held.places.len() == 1 && held.left.is_empty() {
                    self.note(shard, place, Lack::Data);
                    continue;
                }
                let fits = |to: &usize| self.may_take(held, *to, true) && self.has_room(held, *to, true);
                // A pod that ends cannot wait until another node has settled.
                let is_urgent = scaled_in.contains(&place);
                let target = by.filter(fits).map_or_else(|| self.target(shard, Some(place), is_urgent), Ok);
                match target {
                    Ok(to) => self.make(shard, Some(place), Some(to), Why::Draining),
                    Err(lack) => self.note(shard, place, lack),
                }
            }
        }
    }

    /// Moves single replicas that operators have named.
    pub(super) fn move_asked(&mut self) {
        let open = &self.situation.meta.balance.open;
        let asked = open.iter().filter_map(|operation| match operation.work {
            Work::Move { shard, from, to } => Some((shard, from, to)),
            _ => None,
        });
        for (number, from, to) in asked.collect::<Vec<_>>() {
            let at = |node: u64| self.places.iter().position(|place| place.node == node);
            let shard = self.shards.iter().position(|shard| shard.number == number);
            let (Some(shard), Some(from), Some(to)) = (shard, at(from), at(to)) else { continue };
            let held = &self.shards[shard];
            if !held.places.contains(&from) {
                continue;
            }
            if !self.may_take(held, to, true) {
                self.note(shard, from, Lack::Target);
            } else if !self.has_room(held, to, true) {
                self.note(shard, from, Lack::Room);
            } else {
                self.make(shard, Some(from), Some(to), Why::Asked);
            }
        }
    }

    /// Place that an operation names as the successor of a node.
    fn successor_of(&self, node: u64) -> Option<usize> {
        let works = self.situation.meta.balance.open.iter().map(|operation| &operation.work);
        let mut by = works.filter_map(|work| match work {
            Work::Drain { nodes, by } if nodes.contains(&node) => *by,
            _ => None,
        });
        let by = by.next_back()?;
        self.places.iter().position(|place| place.node == by && place.standing.takes())
    }

    /// Sends replicas elsewhere that were on their way to a disk which has no space left: their copies stand still.
    pub(super) fn leave_full_disks(&mut self) {
        for place in 0..self.places.len() {
            if !self.places[place].is_full || !self.is_alive(place) {
                continue;
            }
            let arrives = |shard: &usize| self.shards[*shard].arriving.contains(&place);
            let shards: Vec<usize> = self.places[place].shards.iter().copied().filter(arrives).collect();
            for shard in shards {
                let held = &self.shards[shard];
                let Ok(to) = self.target(shard, Some(place), false) else { continue };
                let is_urgent = held.left.iter().any(|left| !self.places[*left].standing.takes());
                let keeps_zones = self.in_zone(held, to, Some(place)) < self.in_zone(held, place, None);
                if !held.is_small() && (is_urgent || keeps_zones) {
                    self.make(shard, Some(place), Some(to), Why::DiskFull);
                }
            }
        }
    }

    /// Makes the replicas of dead nodes elsewhere; without `all` only those that were on their way there, because their operation
    /// would wait for ever.
    pub(super) fn replace_dead(&mut self, all: bool) {
        let patience_ms = self.situation.policy.dead_ms / ARRIVING_PART;
        for place in 0..self.places.len() {
            let Some(facts) = self.situation.nodes.get(&self.places[place].node) else { continue };
            let is_dead = self.places[place].standing == Standing::Dead;
            let is_late = !facts.is_alive && facts.for_ms >= patience_ms;
            if !is_dead && !is_late {
                continue;
            }
            let shards: Vec<usize> = self.places[place].shards.iter().copied().collect();
            for shard in shards {
                let held = &self.shards[shard];
                // Nobody else has the data of an only replica.
                let has_others = held.places.len() > 1 || !held.left.is_empty();
                if !has_others || !(is_dead && all || held.arriving.contains(&place)) {
                    continue;
                }
                match self.target(shard, Some(place), true) {
                    Ok(to) => self.make(shard, Some(place), Some(to), Why::Dead),
                    Err(lack) => self.note(shard, place, lack),
                }
            }
        }
    }

    /// Parts replicas that share a zone without need.
    pub(super) fn part_zones(&mut self) {
        for shard in 0..self.shards.len() {
            // Each move takes one of too many out of a zone.
            while let Some((from, to)) = self.parting(shard) {
                self.make(shard, Some(from), Some(to), Why::Zone);
            }
        }
    }

    fn parting(&self, shard: usize) -> Option<(usize, usize)> {
        let held = &self.shards[shard];
        let a_zone = self.a_zone(held.places.len());
        let is_crowded = |place: &&usize| self.in_zone(held, **place, None) > a_zone && !held.arriving.contains(place);
        let fullness = |place: usize| self.places[place].bytes / self.places[place].weight;
        let from = held.places.iter().filter(is_crowded).max_by(|a, b| fullness(**a).total_cmp(&fullness(**b)))?;
        let to = self.target(shard, Some(*from), false).ok()?;
        (self.in_zone(held, to, Some(*from)) + 1 < self.in_zone(held, *from, None)).then_some((*from, to))
    }

    /// Shards that share a zone after the plan and did not before.
    pub(super) fn worse_zones(&self) -> Vec<Problem> {
        let zone_of = |node: u64| self.situation.meta.zone_of(node);
        let crowded = |nodes: &[u64]| {
            nodes.iter().enumerate().any(|(at, node)| nodes[..at].iter().any(|other| zone_of(*other) == zone_of(*node)))
        };
        let worse = self.shards.iter().filter_map(|shard| {
            let before: Vec<u64> =
                self.situation.meta.shards[&shard.number].replicas.iter().map(|held| held.node).collect();
            let after: Vec<u64> = shard.places.iter().map(|place| self.places[*place].node).collect();
            let left = before.iter().find(|node| !after.contains(node))?;
            let is_worse = !crowded(&before) && crowded(&after);
            is_worse.then_some(Problem { shard: shard.number, node: *left, lack: Lack::Zones })
        });
        worse.collect()
    }
}
