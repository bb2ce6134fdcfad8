//! Plans where replicas, leaders and votes of the metadata go: pure functions of what is known of the cluster.
//!
//! A plan is complete: after its last move, the next plan is empty. Goals come in a fixed order, and a later one never undoes an
//! earlier one: the number of replicas, dead and draining nodes, zones, full disks, bytes, load. Moves that have begun count as
//! done.
mod balance;
mod layout;
mod leaders;
mod repair;
mod sources;
mod steps;
mod voters;

use std::collections::{BTreeMap, BTreeSet};

pub use leaders::{ShardVotes, plan_leaders};
pub use sources::near_sources;
pub use steps::{copies_max, next_moves};
pub use voters::metadata_votes;

use crate::meta::{MetaState, Setting, SettingsRows, Why, Work};
use layout::Layout;

/// Knowledge of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct NodeFacts {
    pub is_alive: bool,
    /// Time for which it has been alive, or dead, in ms.
    pub for_ms: u64,
    /// It takes no writes for lack of disk space.
    pub is_full: bool,
    pub disk_used: u64,
    /// 0: not known.
    pub disk_bytes: u64,
}

/// Knowledge of a shard.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ShardFacts {
    /// Bytes of one replica.
    pub bytes: u64,
    /// Bytes a second that are written, over the last minutes.
    pub load: f64,
    /// Node that leads it.
    pub leader: Option<u64>,
    /// Replicas that vote, as the leader says; empty while nobody says so.
    pub voters: BTreeSet<u64>,
}

/// Goals that moves may have. Missing replicas and draining nodes always count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Goals {
    /// Dead nodes and shared zones.
    pub repair: bool,
    /// Disks, bytes and load.
    pub balance: bool,
}

/// Limits of the planner, from the cluster's settings.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Policy {
    pub replication_factor: usize,
    /// Parts of its share by which a node differs when balancing begins, and may exceed it when it ends.
    pub begin: f64,
    pub end: f64,
    /// Part of a disk above which it gives replicas away.
    pub disk: f64,
    pub rest_ms: u64,
    pub settle_ms: u64,
    pub dead_ms: u64,
}

impl Policy {
    /// The policy of the cluster's settings.
    pub fn of(rows: &SettingsRows) -> Self {
        let value = |setting| rows.get(None, setting);
        let part = |setting| value(setting) as f64 / 100.0;
        Self {
            replication_factor: rows.replication_factor(),
            begin: part(Setting::BalanceBegin),
            end: part(Setting::BalanceEnd).min(part(Setting::BalanceBegin)),
            disk: part(Setting::BalanceDisk),
            rest_ms: value(Setting::BalanceRest),
            settle_ms: value(Setting::BalanceSettle),
            dead_ms: value(Setting::BalanceDead),
        }
    }
}

impl Default for Policy {
    fn default() -> Self {
        Self::of(&SettingsRows::default())
    }
}

/// Everything that a plan depends on.
#[derive(Clone, Copy, Debug)]
pub struct Situation<'a> {
    pub meta: &'a MetaState,
    /// A node that is not here is dead since a moment ago.
    pub nodes: &'a BTreeMap<u64, NodeFacts>,
    pub shards: &'a BTreeMap<u32, ShardFacts>,
    pub policy: Policy,
    pub goals: Goals,
    pub now_ms: u64,
}

impl Situation<'_> {
    /// The same situation once every node has run long enough for large copies.
    pub fn when_settled(self) -> Self {
        Self { policy: Policy { settle_ms: 0, ..self.policy }, ..self }
    }
}

/// A change of one shard's replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Move {
    pub shard: u32,
    /// `None` for a replica more.
    pub from: Option<u64>,
    /// `None` for a replica less.
    pub to: Option<u64>,
    /// Bytes of the replica.
    pub bytes: u64,
    pub why: Why,
}

/// Reason why a replica cannot be where it should be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lack {
    /// Every other node has a replica already, or is dead, draining or in maintenance.
    Nodes,
    /// All other nodes are in zones that have a replica.
    Zones,
    /// No other node has enough disk space.
    Room,
    /// The node is dead, and no other one has the data.
    Data,
    /// The node that was asked for cannot take the replica.
    Target,
}

/// A replica that stays where it should not be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Problem {
    pub shard: u32,
    pub node: u64,
    pub lack: Lack,
}

/// Moves in their order, and what they cannot reach.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    pub moves: Vec<Move>,
    pub problems: Vec<Problem>,
}

/// Share of a node, before or after a plan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Held {
    pub bytes: u64,
    pub replicas: u64,
}

/// Makes the plan.
pub fn plan(situation: &Situation<'_>) -> Plan {
    planned(situation).into_plan()
}

fn planned<'a>(situation: &'a Situation<'a>) -> Layout<'a> {
    let rebalance = situation.meta.balance.open.iter().find(|operation| operation.work == Work::Rebalance);
    let has_begun = rebalance.is_some_and(|operation| operation.is_automatic || !operation.moves.is_empty());
    let layout = follow_goals(situation, has_begun);
    // An operator's rebalance needs the same reason to begin as an automatic one, because loads always vary a little. With
    // a reason, its first plan already goes to the end, so that a dry run shows all moves.
    if rebalance.is_some() && !has_begun && layout.rebalances() { follow_goals(situation, true) } else { layout }
}

fn follow_goals<'a>(situation: &'a Situation<'a>, is_under_way: bool) -> Layout<'a> {
    let mut layout = Layout::new(situation);
    layout.is_under_way = is_under_way;
    layout.fill_up();
    layout.leave_full_disks();
    layout.replace_dead(false);
    layout.drain();
    layout.move_asked();
    if situation.goals.repair {
        layout.replace_dead(true);
        layout.part_zones();
    }
    if situation.goals.balance {
        layout.relieve_disks();
        layout.even_out();
    }
    layout
}

/// A plan, and what each node has before and after it.
#[derive(Clone, Debug)]
pub struct Forecast {
    pub plan: Plan,
    pub shares: BTreeMap<u64, [Held; 2]>,
    /// Number of shards that each node leads.
    pub leaders: BTreeMap<u64, [u64; 2]>,
}

/// Makes the plan and tells its effect. `able` are the nodes that may lead.
pub fn forecast(situation: &Situation<'_>, able: &BTreeSet<u64>) -> Forecast {
    let before = Layout::new(situation).held();
    let layout = planned(situation);
    let after = layout.held();
    let votes: BTreeMap<u32, ShardVotes> = layout.votes();
    let now: BTreeMap<u32, u64> =
        situation.shards.iter().filter_map(|(shard, facts)| Some((*shard, facts.leader?))).collect();
    let mut later = now.clone();
    later.extend(plan_leaders(&votes, able, &now));
    let led = |of: &BTreeMap<u32, u64>, node: u64| of.values().filter(|leader| **leader == node).count() as u64;
    let leaders = before.keys().map(|node| (*node, [&now, &later].map(|of| led(of, *node)))).collect();
    let shares = before.into_iter().map(|(node, held)| (node, [held, after.get(&node).copied().unwrap_or_default()]));
    Forecast { shares: shares.collect(), leaders, plan: layout.into_plan() }
}

/// Finds what keeps these nodes, or others that are draining already, from being emptied.
pub fn cannot_drain(situation: &Situation<'_>, nodes: &BTreeSet<u64>) -> Option<Problem> {
    let problems = |meta: &MetaState| {
        let drained = Situation { meta, goals: Goals::default(), ..*situation }.when_settled();
        let mut layout = Layout::new(&drained);
        layout.end_moves();
        layout.fill_up();
        layout.drain();
        let worse = layout.worse_zones();
        let all = layout.into_plan().problems.into_iter().chain(worse);
        all.filter(|problem| meta.retiring.contains(&problem.node)).collect::<Vec<_>>()
    };
    let mut meta = situation.meta.clone();
    meta.retiring.extend(nodes);
    let (before, after) = (problems(situation.meta), problems(&meta));
    let own = after.iter().find(|problem| nodes.contains(&problem.node)).copied();
    own.or_else(|| after.into_iter().find(|problem| !before.contains(problem)))
}

/// Number of replicas to aim at: never two voters, which are less available than one.
pub fn replicas_wanted(nodes: usize, replication_factor: usize) -> usize {
    odd(nodes.min(replication_factor)).max(1)
}

/// The greatest odd number up to `count`, or 0.
fn odd(count: usize) -> usize {
    count.saturating_sub(usize::from(count.is_multiple_of(2)))
}

#[cfg(test)]
mod tests;
