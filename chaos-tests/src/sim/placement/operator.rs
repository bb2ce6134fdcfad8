//! Requests of operators: they remove and drain nodes, and steer operations.
use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use trine_actors::meta::{Command, MetaState, NewOperation, Steering, Work};
use trine_actors::placement::planner::{Goals, NodeFacts, Policy, ShardFacts, Situation, cannot_drain};

use super::world::{REPLICATION_FACTOR, World};
use crate::sim::Violation;

const HOUR_MS: u64 = 3_600_000;

/// Knowledge that a node has of the others.
pub(super) struct Knowledge {
    nodes: BTreeMap<u64, NodeFacts>,
    shards: BTreeMap<u32, ShardFacts>,
    now_ms: u64,
}

impl Knowledge {
    pub(super) fn situation<'a>(&'a self, meta: &'a MetaState) -> Situation<'a> {
        let Self { nodes, shards, now_ms } = self;
        let policy = Policy { replication_factor: REPLICATION_FACTOR, ..Policy::default() };
        Situation { meta, nodes, shards, policy, goals: Goals::default(), now_ms: *now_ms }
    }
}

impl World {
    pub(super) fn knowledge(&mut self, state: &MetaState, live: &BTreeSet<u64>) -> Knowledge {
        // Who is dead is sometimes taken to be so for long.
        let away_ms = if self.rng.random_ratio(1, 8) { HOUR_MS } else { 0 };
        let facts = |node: &u64| {
            let is_alive = live.contains(node);
            NodeFacts { is_alive, for_ms: if is_alive { HOUR_MS } else { away_ms }, ..NodeFacts::default() }
        };
        let of_shard = |shard: &u32| {
            let group = self.groups.get(shard)?;
            let voters = group.leaders().last().and_then(|leader| group.view(*leader)).map(|view| view.voters);
            // Some are large enough for the limits on copies.
            let bytes = if shard.is_multiple_of(2) { 1 << 30 } else { 0 };
            Some((*shard, ShardFacts { bytes, voters: voters.unwrap_or_default(), ..ShardFacts::default() }))
        };
        Knowledge {
            nodes: state.nodes.keys().map(|node| (*node, facts(node))).collect(),
            shards: state.shards.keys().filter_map(of_shard).collect(),
            now_ms: self.now_ms,
        }
    }

    /// An operator removes a node, or drains a living one.
    pub(super) fn retire(&mut self, through: u64, node: u64, drain: bool) -> Result<bool, Violation> {
        let (state, live) = (self.state(through), self.live(through));
        let alive = live.contains(&node) || self.linked(through, node);
        let knowledge = self.knowledge(&state, &live);
        let stuck = cannot_drain(&knowledge.situation(&state), &[node].into()).is_some();
        if !state.nodes.contains_key(&node) || (!drain && alive) || stuck {
            return Ok(false);
        }
        self.trace.note("retire", format!("{node:x}, drain {drain}"));
        let command = match self.level {
            1 => Command::RetireNode { node },
            _ => self.new_operation(&state, Work::Drain { nodes: [node].into(), by: None }),
        };
        self.submit(through, command)?;
        Ok(true)
    }

    fn new_operation(&self, state: &MetaState, work: Work) -> Command {
        let (at_ms, beside) = (self.now_ms, state.retiring.clone());
        Command::StartOperation(NewOperation {
            id: None,
            work,
            is_automatic: false,
            bytes_per_s: 0,
            at_ms,
            generation: None,
            beside,
        })
    }

    /// An operator starts, pauses, resumes or cancels an operation.
    pub(super) fn operate(&mut self) -> Result<(), Violation> {
        let members = self.members();
        let Some(through) = self.pick(&members).filter(|_| self.level > 1) else { return Ok(()) };
        let state = self.state(through);
        let ids: Vec<usize> = (0..state.balance.open.len()).collect();
        let command = match self.pick(&ids).filter(|_| self.rng.random_ratio(2, 3)) {
            Some(at) => {
                let id = state.balance.open[at].id.clone();
                let steering = [Steering::Pause, Steering::Resume, Steering::Cancel][self.rng.random_range(0..3)];
                Command::SteerOperation { id, steering, at_ms: self.now_ms }
            }
            None if self.rng.random_ratio(1, 2) => self.new_operation(&state, Work::Rebalance),
            None => {
                let nodes: Vec<u64> = state.nodes.keys().copied().collect();
                let shards: Vec<u32> = state.shards.keys().copied().collect();
                let (Some(shard), Some(from), Some(to)) = (self.pick(&shards), self.pick(&nodes), self.pick(&nodes))
                else {
                    return Ok(());
                };
                self.new_operation(&state, Work::Move { shard, from, to })
            }
        };
        self.trace.note("operate", format!("{command:?}"));
        self.submit(through, command).map(drop)
    }

    /// Cancels what would keep the cluster from coming to rest.
    pub(super) fn cancel_operations(&mut self) -> Result<(), Violation> {
        let members = self.members();
        let Some(through) = self.pick(&members) else { return Ok(()) };
        for operation in &self.newest().balance.open {
            let is_drain = matches!(operation.work, Work::Drain { .. });
            let steering = if is_drain { Steering::Resume } else { Steering::Cancel };
            self.submit(through, Command::SteerOperation { id: operation.id.clone(), steering, at_ms: self.now_ms })?;
        }
        Ok(())
    }
}
