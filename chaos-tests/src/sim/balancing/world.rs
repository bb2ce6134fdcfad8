//! Nodes, shards and copies, minute by minute.
use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rand::rngs::StdRng;
use trine_actors::meta::{
    Command, META_SHARD, MetaState, MoveRecord, NewOperation, NodeRecord, ReplicaRecord, Reply, Setting, SettingValue,
    SettingsRows, ShardRecord, Steering, Work,
};
use trine_actors::placement::planner::{Goals, Move, NodeFacts, Policy, ShardFacts, Situation, cannot_drain, plan};
use trine_actors::sim::farewell;

use super::Rules;
use crate::sim::{Trace, Violation};

const MINUTE_MS: u64 = 60_000;
const GIB: u64 = 1 << 30;
/// A node takes no writes beyond this part of its disk.
const FULL: f64 = 0.95;
/// Minutes without a move after which all is settled: dead nodes are given up and shards rest for half an hour.
pub(super) const QUIET: u64 = 35;

#[derive(Clone, Copy, Debug)]
pub(super) struct Node {
    pub(super) is_alive: bool,
    since_ms: u64,
    disk_bytes: u64,
    /// Bytes of other programs.
    others_bytes: u64,
}

#[derive(Clone, Copy, Debug)]
struct Shard {
    bytes: u64,
    load: f64,
    /// Factor by which load and bytes differ at the moment.
    noise: f64,
}

pub(super) struct World {
    pub(super) rng: StdRng,
    rules: Rules,
    pub(super) trace: Trace,
    pub(super) meta: MetaState,
    pub(super) nodes: BTreeMap<u64, Node>,
    shards: BTreeMap<u32, Shard>,
    /// Bytes that replicas on their way have copied, by replica.
    copied: BTreeMap<u64, u64>,
    zones: u64,
    pub(super) now_ms: u64,
    /// Facts of some minutes ago, which the leader still believes.
    pub(super) believed: (BTreeMap<u64, NodeFacts>, BTreeMap<u32, ShardFacts>),
    lag: u64,
    next_node: u64,
    /// Nodes that each shard, and its leader, have left since all was settled. `None` until then.
    pub(super) left: Option<BTreeSet<(&'static str, u32, u64)>>,
}

fn record(id: u64, zone: u64) -> NodeRecord {
    let s = String::new;
    NodeRecord {
        id,
        name: format!("n{id}"),
        rpc: s(),
        http: s(),
        zone: format!("z{zone}"),
        version: "1+level.2".into(),
    }
}

impl World {
    pub(super) fn new(mut rng: StdRng, rules: Rules, nodes: u64, shards: u32) -> Self {
        let zones = rng.random_range(1..=5);
        let lag = rng.random_range(0..4);
        let mut world = Self {
            rng,
            rules,
            trace: Trace::default(),
            meta: MetaState::default(),
            nodes: BTreeMap::new(),
            shards: BTreeMap::new(),
            copied: BTreeMap::new(),
            zones,
            now_ms: MINUTE_MS,
            believed: Default::default(),
            lag,
            next_node: 1,
            left: None,
        };
        world
            .trace
            .note("cluster", format!("of {nodes} nodes and {shards} shards in {zones} zones, {lag} minutes late"));
        let founder = record(1, 0);
        let create = Command::CreateCluster { cluster: "c".into(), founder, meta_replica: 1, shards_count: shards };
        world.meta.apply(create);
        (0..nodes).for_each(|_| world.join());
        world.meta.apply(Command::RaiseLevel { level: 2 });
        // This world only moves shards, so a split would never end.
        let cluster = [(Setting::SplitBytes, SettingValue::Number(0))].into();
        world.meta.apply(Command::StartSettings { rows: SettingsRows { cluster, ..SettingsRows::default() } });
        for shard in 0..shards {
            // Most shards are alike, and some are a hundred times larger.
            let size = world.rng.random_range(0.0..1.0_f64).powi(6) * 100.0 + 1.0;
            let bytes = (size * GIB as f64) as u64;
            let load = world.rng.random_range(0.0..1e6);
            world.shards.insert(shard, Shard { bytes, load, noise: 1.0 });
        }
        // A cluster with room for all of its data.
        let total: u64 = world.shards.values().map(|shard| shard.bytes).sum();
        for node in world.nodes.values_mut() {
            node.disk_bytes = (total * 8 / nodes).max(total * 2);
        }
        world
    }

    pub(super) fn is_large(&self) -> bool {
        self.meta.nodes.len() > 30
    }

    /// Minutes with events: fewer in larger clusters, where more happens in each.
    pub(super) fn minutes(&self) -> usize {
        3000 / self.meta.nodes.len().max(10)
    }

    fn join(&mut self) {
        let id = self.next_node;
        self.next_node += 1;
        let zone = self.rng.random_range(0..self.zones);
        self.meta.apply(Command::UpsertNode(record(id, zone)));
        self.meta.apply(Command::AddReplica { shard: META_SHARD, node: id });
        let disk_bytes = self.nodes.values().map(|node| node.disk_bytes).max().unwrap_or(1000 * GIB);
        self.nodes.insert(id, Node { is_alive: true, since_ms: self.now_ms, disk_bytes, others_bytes: 0 });
        self.trace.note("join", format!("n{id} in zone z{zone}"));
    }

    fn some_node(&mut self) -> Option<u64> {
        let nodes: Vec<u64> = self.meta.nodes.keys().copied().collect();
        (!nodes.is_empty()).then(|| nodes[self.rng.random_range(0..nodes.len())])
    }

    /// Something happens to the cluster, now and then.
    pub(super) fn event(&mut self) {
        let Some(node) = self.some_node() else { return };
        match self.rng.random_range(0..200) {
            0..=3 => self.join(),
            4..=5 => self.die(node),
            6..=8 => {
                if let Some(full) = self.nodes.get_mut(&node) {
                    full.others_bytes = if full.others_bytes == 0 { full.disk_bytes * 9 / 10 } else { 0 };
                    self.trace.note("disk", format!("of n{node} has {} bytes of others", full.others_bytes));
                }
            }
            9..=12 => self.drain(node),
            13..=15 => self.operate(Work::Rebalance),
            16..=19 => {
                if let Some(id) = self.meta.balance.open.last().map(|operation| operation.id.clone()) {
                    let steering = [Steering::Cancel, Steering::Pause, Steering::Resume][self.rng.random_range(0..3)];
                    self.trace.note("steer", format!("{id}: {steering:?}"));
                    self.meta.apply(Command::SteerOperation { id, steering, at_ms: self.now_ms });
                }
            }
            _ => {}
        }
    }

    /// A machine is lost with its disk, unless it has the last copy of something.
    fn die(&mut self, node: u64) {
        let is_last = |record: &ShardRecord| {
            let others = record.replicas.iter().filter(|held| held.node != node && self.is_whole(held.replica));
            let leaving = record.leaving.iter().filter(|left| left.node != node);
            let alive = others.map(|held| held.node).chain(leaving.map(|left| left.node));
            alive.filter(|other| self.nodes.get(other).is_some_and(|other| other.is_alive)).count() < 2
        };
        if self.meta.shards.values().any(is_last) {
            return;
        }
        if let Some(lost) = self.nodes.get_mut(&node).filter(|lost| lost.is_alive) {
            (lost.is_alive, lost.since_ms) = (false, self.now_ms);
            self.trace.note("die", format!("n{node}"));
        }
    }

    fn drain(&mut self, node: u64) {
        let (nodes, shards) = self.facts();
        let situation = self.situation(&nodes, &shards);
        if cannot_drain(&situation, &[node].into()).is_none() && !self.meta.retiring.contains(&node) {
            self.operate(Work::Drain { nodes: [node].into(), by: None });
        }
    }

    fn operate(&mut self, work: Work) {
        let beside = self.meta.retiring.clone();
        let at_ms = self.now_ms;
        let new = NewOperation { id: None, work, is_automatic: false, bytes_per_s: 0, at_ms, generation: None, beside };
        self.trace.note("operate", format!("{:?}", new.work));
        self.meta.apply(Command::StartOperation(new));
    }

    /// The events are over. What an operator has paused goes on.
    pub(super) fn calm(&mut self) {
        self.trace.note("calm", "");
        self.nodes.values_mut().for_each(|node| node.others_bytes = 0);
        for operation in self.meta.balance.open.clone() {
            self.meta.apply(Command::SteerOperation {
                id: operation.id,
                steering: Steering::Resume,
                at_ms: self.now_ms,
            });
        }
    }

    pub(super) fn vary_loads(&mut self) {
        for shard in self.shards.values_mut() {
            shard.noise = self.rng.random_range(0.95..1.05);
        }
    }

    /// Whether a replica has all of its data.
    pub(super) fn is_whole(&self, replica: u64) -> bool {
        !self.copied.contains_key(&replica)
    }

    fn facts(&self) -> (BTreeMap<u64, NodeFacts>, BTreeMap<u32, ShardFacts>) {
        let mut used: BTreeMap<u64, u64> = self.nodes.iter().map(|(id, node)| (*id, node.others_bytes)).collect();
        let mut shards = BTreeMap::new();
        for (number, record) in &self.meta.shards {
            let shard = self.shards[number];
            let bytes = (shard.bytes as f64 * shard.noise) as u64;
            let held = record.replicas.iter().map(|r| r.node).chain(record.leaving.iter().map(|l| l.node));
            held.for_each(|node| *used.entry(node).or_default() += bytes);
            let voters: BTreeSet<u64> =
                record.replicas.iter().map(|held| held.replica).filter(|replica| self.is_whole(*replica)).collect();
            let leader = self.meta.balance.leaders.get(number).copied();
            shards.insert(*number, ShardFacts { bytes, load: shard.load * shard.noise, leader, voters });
        }
        let facts = |(id, node): (&u64, &Node)| {
            let disk_used = used.get(id).copied().unwrap_or(0);
            let facts = NodeFacts {
                is_alive: node.is_alive,
                for_ms: self.now_ms - node.since_ms,
                is_full: disk_used as f64 > node.disk_bytes as f64 * FULL,
                disk_used,
                disk_bytes: node.disk_bytes,
            };
            (*id, facts)
        };
        (self.nodes.iter().map(facts).collect(), shards)
    }

    pub(super) fn situation<'a>(
        &'a self,
        nodes: &'a BTreeMap<u64, NodeFacts>,
        shards: &'a BTreeMap<u32, ShardFacts>,
    ) -> Situation<'a> {
        let (policy, goals) = (Policy::default(), Goals::default());
        Situation { meta: &self.meta, nodes, shards, policy, goals, now_ms: self.now_ms }
    }

    /// Copies go on, and the metadata's leader decides. Returns whether it has done anything.
    pub(super) fn minute(&mut self) -> Result<bool, Violation> {
        self.now_ms += MINUTE_MS;
        self.copy();
        if self.lag == 0 || (self.now_ms / MINUTE_MS).is_multiple_of(self.lag) {
            self.believed = self.facts();
        }
        let (nodes, shards) = std::mem::take(&mut self.believed);
        let able = |node: &u64| nodes.get(node).is_some_and(|facts| facts.is_alive && !facts.is_full);
        let able: BTreeSet<u64> =
            self.meta.nodes.keys().copied().filter(|node| able(node) && !self.meta.retiring.contains(node)).collect();
        let decision = (self.rules.decide)(&self.situation(&nodes, &shards), &able);
        let dead = |node: &u64| self.nodes.get(node).is_none_or(|node| !node.is_alive);
        let gone = farewell(&self.meta).into_iter().filter(|command| match command {
            Command::ForgetNode { node } => dead(node),
            _ => true,
        });
        let commands: Vec<Command> = decision.commands.into_iter().chain(gone).collect();
        self.believed = (nodes, shards);
        // A copy on a dead node waits for another one with room.
        let is_alive = |node: u64| self.nodes.get(&node).is_some_and(|node| node.is_alive);
        let copies = |held: &ReplicaRecord| self.copied.contains_key(&held.replica) && is_alive(held.node);
        let is_copying = self.meta.shards.values().any(|record| record.replicas.iter().any(copies));
        let is_moving = is_copying || !commands.is_empty();
        for command in commands {
            self.check(&command)?;
            let reply = self.meta.apply(command.clone());
            self.trace.note("command", format!("{command:?}: {reply:?}"));
            if let (
                Command::AddReplica { shard, .. } | Command::MoveReplica { record: MoveRecord { shard, .. }, .. },
                Reply::Replica(replica),
            ) = (&command, reply)
                && *shard != META_SHARD
            {
                self.copied.entry(replica).or_insert(0);
            }
        }
        Ok(is_moving)
    }

    /// Carries out a whole plan at once. The next one must be empty.
    pub(super) fn settle_at_once(&mut self) -> Result<(), Violation> {
        for is_last in [false, true] {
            let (nodes, shards) = self.facts();
            let goals = Goals { repair: true, balance: true };
            let plan = plan(&Situation { goals, ..self.situation(&nodes, &shards) });
            self.trace.note("plan", format!("of {} moves", plan.moves.len()));
            if is_last && !plan.moves.is_empty() {
                return Violation::found("the plan after a plan is empty", format!("{:?}", &plan.moves[..1]));
            }
            for Move { shard, from, to, .. } in plan.moves {
                let replica = from.and_then(|from| self.meta.shards[&shard].on_node(from)).map(|held| held.replica);
                self.meta.apply(match (replica, to) {
                    (Some(replica), Some(node)) => Command::ReplaceReplica { shard, replica, node, lost: false },
                    (Some(replica), None) => Command::RemoveReplica { shard, replica },
                    (None, node) => Command::AddReplica { shard, node: node.unwrap_or_default() },
                });
                let left: Vec<u64> = self.meta.shards[&shard].leaving.iter().map(|left| left.replica).collect();
                left.into_iter().for_each(|replica| drop(self.meta.apply(Command::DropReplica { shard, replica })));
            }
        }
        self.check_rest()
    }

    /// Every copy goes on, and old replicas go once their successors are whole.
    fn copy(&mut self) {
        let mut done = Vec::new();
        let full: BTreeSet<u64> = self.facts().0.iter().filter(|(_, facts)| facts.is_full).map(|(id, _)| *id).collect();
        for (number, record) in &self.meta.shards {
            let bytes = self.shards[number].bytes;
            let is_sent =
                record.replicas.iter().chain(record.leaving.iter().map(|_| &record.replicas[0])).any(|held| {
                    self.nodes.get(&held.node).is_some_and(|node| node.is_alive)
                        && !self.copied.contains_key(&held.replica)
                }) || record.leaving.iter().any(|left| self.nodes.get(&left.node).is_some_and(|node| node.is_alive));
            for held in &record.replicas {
                let is_alive =
                    self.nodes.get(&held.node).is_some_and(|node| node.is_alive) && !full.contains(&held.node);
                if let Some(copied) = self.copied.get_mut(&held.replica)
                    && is_alive
                    && is_sent
                {
                    *copied += bytes / 4 + 1;
                    if *copied >= bytes {
                        done.push(held.replica);
                    }
                }
            }
        }
        self.copied.retain(|replica, _| !done.contains(replica));
        if let Some(left) = self.left.as_mut().filter(|_| !done.is_empty()) {
            // Leaders follow the replicas: each one that has arrived is a reason to spread them anew.
            left.retain(|(what, ..)| *what != "leader");
        }
        let mut dropped = Vec::new();
        for (number, record) in &self.meta.shards {
            for left in &record.leaving {
                // One that was to come and is not needed any more, or one whose successor is whole.
                if self.copied.contains_key(&left.replica) || left.successor == 0 || self.is_whole(left.successor) {
                    dropped.push((*number, left.replica));
                }
            }
        }
        for (shard, replica) in dropped {
            self.copied.remove(&replica);
            self.meta.apply(Command::DropReplica { shard, replica });
        }
    }

    /// Describes everything that still goes on.
    pub(super) fn unrest(&self) -> String {
        let zones: Vec<_> = self.nodes.iter().map(|(id, node)| (id, self.meta.zone_of(*id), node.is_alive)).collect();
        let copying = |record: &&ShardRecord| record.replicas.iter().any(|held| !self.is_whole(held.replica));
        let copies: Vec<_> = self.meta.shards.values().filter(copying).collect();
        format!("copies {:?} of {copies:?}; nodes {zones:?}; {}", self.copied, self.trace_end())
    }

    pub(super) fn trace_end(&self) -> String {
        let open: Vec<_> = self.meta.balance.open.iter().map(|operation| (&operation.id, &operation.work)).collect();
        format!("after {} commands, open: {open:?}", self.trace.count("command"))
    }
}
