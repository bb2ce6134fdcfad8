//! The nodes that are to lead shards: as even as their voters allow, and with as few changes as possible.
use std::collections::{BTreeMap, BTreeSet};

/// Difference of two nodes' load, as a part of all load, from which on leaders change places for it.
const LOAD_DIFFERENCE: f64 = 0.1;
/// Bytes a second in the cluster below which load does not count.
const LOAD_LEAST: f64 = 1024.0 * 1024.0;

/// Nodes that may lead a shard, and its load.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ShardVotes {
    pub nodes: Vec<u64>,
    pub load: f64,
}

/// Chooses new leaders. `able` are the nodes that may lead, `now` those that are to lead until now. Returns only changes.
pub fn plan_leaders(
    shards: &BTreeMap<u32, ShardVotes>,
    able: &BTreeSet<u64>,
    now: &BTreeMap<u32, u64>,
) -> BTreeMap<u32, u64> {
    let mut leads = Leads { shards, able, of: BTreeMap::new(), counts: able.iter().map(|node| (*node, 0)).collect() };
    let may_lead = |shard: &u32, node: &u64| able.contains(node) && shards[shard].nodes.contains(node);
    for shard in shards.keys() {
        if let Some(node) = now.get(shard).filter(|node| may_lead(shard, node)) {
            leads.give(*shard, *node);
        }
    }
    for (shard, votes) in shards {
        let able = votes.nodes.iter().copied().filter(|node| able.contains(node));
        if !leads.of.contains_key(shard)
            && let Some(node) = able.min_by_key(|node| (leads.counts[node], *node))
        {
            leads.give(*shard, node);
        }
    }
    // An exchange for the load can give a shard to a node that leads many, although one that leads few could take it.
    // The next plan would then move this leader, perhaps back to where it was. So both steps repeat until neither finds
    // anything. This ends, because only the first step changes the counts, and it always makes them more even.
    loop {
        leads.even_counts();
        let counted = leads.of.clone();
        leads.even_load();
        if leads.of == counted {
            break;
        }
    }
    leads.of.into_iter().filter(|(shard, node)| now.get(shard) != Some(node)).collect()
}

struct Leads<'a> {
    shards: &'a BTreeMap<u32, ShardVotes>,
    able: &'a BTreeSet<u64>,
    of: BTreeMap<u32, u64>,
    counts: BTreeMap<u64, usize>,
}

impl Leads<'_> {
    fn give(&mut self, shard: u32, node: u64) {
        *self.counts.entry(node).or_default() += 1;
        if let Some(before) = self.of.insert(shard, node) {
            *self.counts.entry(before).or_default() -= 1;
        }
    }

    /// Moves leaders while one node leads two more than another that could take over.
    fn even_counts(&mut self) {
        loop {
            let difference = |shard: u32, to: u64| {
                let from = self.of[&shard];
                self.counts[&from].saturating_sub(self.counts[&to])
            };
            let able = |shard: u32| self.shards[&shard].nodes.iter().copied().filter(|node| self.able.contains(node));
            let moves = self.of.keys().flat_map(|shard| able(*shard).map(|to| (difference(*shard, to), *shard, to)));
            let best = moves.max_by_key(|(difference, shard, to)| (*difference, u32::MAX - shard, u64::MAX - to));
            match best {
                Some((2.., shard, to)) => self.give(shard, to),
                _ => return,
            }
        }
    }

    fn load_of(&self, node: u64) -> f64 {
        self.of.iter().filter(|(_, leader)| **leader == node).map(|(shard, _)| self.shards[shard].load).sum()
    }

    /// Lets the busiest and the idlest node change places in two shards while that helps enough.
    fn even_load(&mut self) {
        let total: f64 = self.of.keys().map(|shard| self.shards[shard].load).sum();
        if total < LOAD_LEAST {
            return;
        }
        for _ in 0..self.shards.len() {
            let loads: Vec<(u64, f64)> = self.able.iter().map(|node| (*node, self.load_of(*node))).collect();
            let busiest = loads.iter().copied().max_by(|a, b| a.1.total_cmp(&b.1));
            let idlest = loads.iter().copied().min_by(|a, b| a.1.total_cmp(&b.1));
            let (Some((busy, most)), Some((idle, least))) = (busiest, idlest) else { return };
            let difference = most - least;
            if difference <= LOAD_DIFFERENCE * total {
                return;
            }
            let led = |node: u64, other: u64| {
                let votes = |shard: &u32| self.shards[shard].nodes.contains(&other);
                let led = self.of.iter().filter(|(_, leader)| **leader == node).map(|(shard, _)| *shard);
                led.filter(votes).collect::<Vec<u32>>()
            };
            let (given, taken) = (led(busy, idle), led(idle, busy));
            let left = |a: u32, b: u32| (difference - 2.0 * (self.shards[&a].load - self.shards[&b].load)).abs();
            let pairs = given.iter().flat_map(|a| taken.iter().map(|b| (left(*a, *b), *a, *b)));
            let best = pairs.min_by(|a, b| a.0.total_cmp(&b.0));
            match best {
                Some((rest, a, b)) if rest <= difference / 2.0 => {
                    self.give(a, idle);
                    self.give(b, busy);
                }
                _ => return,
            }
        }
    }
}
