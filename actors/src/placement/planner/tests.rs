//! Plans for small clusters, goal by goal.
mod changes;
mod large;
mod scale_in;

use super::*;
use crate::balancer::decide;
use crate::meta::{
    Command, META_SHARD, MoveRecord, MoveState, NewOperation, NodeOptions, NodeRecord, Reply, Steering, Work,
};

const HOUR_MS: u64 = 3_600_000;
const GIB: u64 = 1 << 30;

struct World {
    meta: MetaState,
    nodes: BTreeMap<u64, NodeFacts>,
    shards: BTreeMap<u32, ShardFacts>,
    policy: Policy,
    goals: Goals,
}

fn record(id: u64, zone: &str) -> NodeRecord {
    let s = String::new;
    NodeRecord { id, name: format!("n{id}"), rpc: s(), http: s(), zone: zone.to_owned(), version: "1+level.2".into() }
}

impl World {
    /// Nodes in these zones that have run for an hour, with all shards on the first one.
    fn new(zones: &[&str], shards: u32, bytes: u64) -> Self {
        let mut meta = MetaState::default();
        let founder = record(1, zones[0]);
        meta.apply(Command::CreateCluster { cluster: "c".into(), founder, meta_replica: 1, shards_count: shards });
        let goals = Goals { repair: true, balance: true };
        let facts = (0..shards).map(|shard| (shard, ShardFacts { bytes, ..ShardFacts::default() })).collect();
        let mut world = Self { meta, nodes: BTreeMap::new(), shards: facts, policy: Policy::default(), goals };
        zones.iter().for_each(|zone| world.join(zone));
        world.meta.apply(Command::RaiseLevel { level: 2 });
        world
    }

    fn join(&mut self, zone: &str) {
        let id = self.nodes.len() as u64 + 1;
        self.meta.apply(Command::UpsertNode(record(id, zone)));
        self.meta.apply(Command::AddReplica { shard: META_SHARD, node: id });
        self.nodes.insert(id, NodeFacts { is_alive: true, for_ms: HOUR_MS, ..NodeFacts::default() });
    }

    fn situation(&self) -> Situation<'_> {
        let Self { meta, nodes, shards, policy, goals } = self;
        Situation { meta, nodes, shards, policy: *policy, goals: *goals, now_ms: 100 * HOUR_MS }
    }

    fn plan(&self) -> Plan {
        plan(&self.situation())
    }

    /// Makes all moves of a plan at once.
    fn carry_out(&mut self, plan: &Plan) {
        for Move { shard, from, to, .. } in &plan.moves {
            let held = from.and_then(|from| self.meta.shards[shard].on_node(from)).map(|held| held.replica);
            let command = match (held, *to) {
                (Some(replica), Some(node)) => Command::ReplaceReplica { shard: *shard, replica, node, lost: false },
                (Some(replica), None) => Command::RemoveReplica { shard: *shard, replica },
                (None, Some(node)) => Command::AddReplica { shard: *shard, node },
                (None, None) => panic!("an empty move"),
            };
            assert!(!matches!(self.meta.apply(command), Reply::Refused(_)));
            let left: Vec<u64> = self.meta.shards[shard].leaving.iter().map(|left| left.replica).collect();
            left.into_iter().for_each(|replica| drop(self.meta.apply(Command::DropReplica { shard: *shard, replica })));
        }
    }

    /// Plans until nothing is left to do, which must be at once.
    fn settle(&mut self) -> Plan {
        let plan = self.plan();
        self.carry_out(&plan);
        assert_eq!(self.plan().moves, [], "the next plan is empty");
        plan
    }

    fn counts(&self) -> Vec<usize> {
        let held = |node: &u64| self.meta.shards.values().filter(|record| record.on_node(*node).is_some()).count();
        self.nodes.keys().map(held).collect()
    }

    fn drain(&mut self, nodes: &[u64], by: Option<u64>) {
        let work = Work::Drain { nodes: nodes.iter().copied().collect(), by };
        let beside = self.meta.retiring.clone();
        let new =
            NewOperation { id: None, work, is_automatic: false, bytes_per_s: 0, at_ms: 0, generation: None, beside };
        assert!(matches!(self.meta.apply(Command::StartOperation(new)), Reply::Operation(_)));
    }

    fn die(&mut self, node: u64, for_ms: u64) {
        self.nodes.insert(node, NodeFacts { is_alive: false, for_ms, ..NodeFacts::default() });
    }
}

fn why(plan: &Plan) -> BTreeSet<Why> {
    plan.moves.iter().map(|next| next.why).collect()
}

#[test]
fn a_new_cluster_gives_each_node_its_share_and_each_zone_a_replica() {
    for bytes in [0, GIB] {
        let mut world = World::new(&["a", "a", "b", "b", "c", "c"], 16, bytes);
        world.settle();
        assert_eq!(world.counts(), [8; 6]);
        for record in world.meta.shards.values() {
            let zones: BTreeSet<&str> = record.replicas.iter().map(|held| world.meta.zone_of(held.node)).collect();
            assert_eq!(zones.len(), 3, "{record:?}");
        }
    }
}

#[test]
fn one_and_two_nodes_have_one_replica_and_three_have_three() {
    let mut world = World::new(&["", ""], 4, 0);
    world.goals.balance = false;
    assert_eq!(world.plan().moves, []);
    world.join("");
    let plan = world.settle();
    assert_eq!((plan.moves.len(), world.counts()), (8, vec![4; 3]));
}

#[test]
fn the_balancer_is_busy_until_new_replicas_vote() {
    let mut world = World::new(&["", "", ""], 1, 0);
    world.settle();
    for (count, is_busy) in [(0, false), (1, true), (3, false)] {
        let voters = world.meta.shards[&0].replicas.iter().take(count).map(|held| held.replica).collect();
        world.shards.insert(0, ShardFacts { voters, ..ShardFacts::default() });
        assert_eq!(decide(&world.situation(), &BTreeSet::new()).is_busy, is_busy, "{count} voters");
    }
}

#[test]
fn a_node_more_gets_its_share_and_a_small_difference_moves_nothing() {
    let mut world = World::new(&["", "", ""], 16, GIB);
    world.settle();
    world.join("");
    let plan = world.settle();
    assert_eq!(world.counts(), [12; 4]);
    assert_eq!(plan.moves.len(), 12, "no more than the new node needs");
    assert!(matches!(plan.moves[0].why, Why::Bytes { percent: 33 }), "{:?}", plan.moves[0]);
    for (at, facts) in world.shards.values_mut().enumerate() {
        facts.bytes = GIB + GIB / 20 * (at as u64 % 3);
    }
    assert_eq!(world.plan().moves, []);
    // Ten nodes are each 10 % above their share beside an eleventh, which has nothing.
    let mut world = World::new(&[""; 10], 100, GIB);
    world.settle();
    world.join("");
    world.settle();
    assert!(world.counts()[10] >= 25, "{:?}", world.counts());
}

#[test]
fn a_node_gets_data_by_its_weight_and_not_before_it_has_settled() {
    let mut world = World::new(&[""; 4], 40, GIB);
    let options = NodeOptions { zone: None, weight: Some(50) };
    world.meta.apply(Command::ConfigureNode { node: 4, options });
    world.settle();
    let counts = world.counts();
    assert!((16..=19).contains(&counts[3]), "{counts:?}");
    world.join("");
    world.nodes.insert(5, NodeFacts { is_alive: true, for_ms: 1000, ..NodeFacts::default() });
    assert_eq!(world.plan().moves, []);
}

#[test]
fn several_nodes_are_drained_at_once_and_too_many_are_refused() {
    let mut world = World::new(&[""; 5], 16, GIB);
    world.settle();
    let cannot = |world: &World, nodes: &[u64]| {
        cannot_drain(&world.situation(), &nodes.iter().copied().collect()).map(|problem| problem.lack)
    };
    assert_eq!(cannot(&world, &[2, 3]), None);
    assert_eq!(cannot(&world, &[2, 3, 4]), Some(Lack::Nodes));
    world.drain(&[2], None);
    assert_eq!(cannot(&world, &[3, 4]), Some(Lack::Nodes), "with the other drain");
    world.drain(&[3], None);
    let plan = world.settle();
    assert_eq!((why(&plan), world.counts()), ([Why::Draining].into(), vec![16, 0, 0, 16, 16]));
    for node in [1, 4, 5] {
        let full = NodeFacts { is_alive: true, for_ms: HOUR_MS, is_full: true, ..NodeFacts::default() };
        world.nodes.insert(node, full);
    }
    world.join("");
    let full = NodeFacts { disk_bytes: GIB, disk_used: GIB / 2, ..world.nodes[&6] };
    world.nodes.insert(6, full);
    assert_eq!(cannot(&world, &[5]), Some(Lack::Room));
    let zoned = World::new(&["a", "b", "c", "a"], 4, 0);
    assert_eq!(cannot(&zoned, &[1]), None);
    let mut zoned = World::new(&["a", "b", "c", "a"], 4, 0);
    zoned.settle();
    assert_eq!(cannot(&zoned, &[3]), Some(Lack::Zones));
}

#[test]
fn a_drain_may_count_on_the_node_that_a_replica_is_leaving() {
    let mut world = World::new(&[""; 3], 1, GIB);
    world.settle();
    world.join("");
    let replica = world.meta.shards[&0].on_node(1).expect("a replica").replica;
    world.meta.apply(Command::ReplaceReplica { shard: 0, replica, node: 4, lost: false });
    assert_eq!(cannot_drain(&world.situation(), &[2].into()), None);
    world.drain(&[2], None);
    assert_eq!(world.plan().moves, [], "the earlier move comes first");
    world.meta.apply(Command::DropReplica { shard: 0, replica });
    world.settle();
    assert_eq!(world.counts(), [1, 0, 1, 1]);
}

#[test]
fn a_node_can_be_replaced_by_another_one() {
    let mut world = World::new(&[""; 3], 8, GIB);
    world.settle();
    (0..2).for_each(|_| world.join(""));
    world.goals.balance = false;
    world.drain(&[2], Some(5));
    world.settle();
    assert_eq!(world.counts(), [8, 0, 8, 0, 8]);
}

#[test]
fn dead_nodes_are_replaced_after_a_while_unless_too_many_are_dead() {
    let mut world = World::new(&[""; 6], 12, GIB);
    world.settle();
    world.die(6, HOUR_MS / 4);
    assert_eq!(world.plan().moves, []);
    world.die(6, HOUR_MS);
    let plan = world.settle();
    assert!(why(&plan).contains(&Why::Dead) && world.counts()[5] == 0, "{plan:?}");
    (3..=5).for_each(|node| world.die(node, HOUR_MS));
    assert_eq!(why(&world.plan()), [].into(), "rather a cut network");
}

#[test]
fn replicas_follow_the_replication_factor() {
    let mut world = World::new(&[""; 5], 5, GIB);
    world.settle();
    world.policy.replication_factor = 5;
    assert_eq!((why(&world.settle()), world.counts()), ([Why::Missing].into(), vec![5; 5]));
    world.policy.replication_factor = 3;
    assert_eq!((why(&world.settle()), world.counts()), ([Why::Surplus].into(), vec![3; 5]));
}

#[test]
fn zones_are_parted_and_full_disks_relieved() {
    let mut world = World::new(&["a", "a", "a"], 6, GIB);
    world.settle();
    world.join("b");
    world.join("c");
    let plan = world.settle();
    assert!(why(&plan).contains(&Why::Zone));
    for record in world.meta.shards.values() {
        let zones: BTreeSet<&str> = record.replicas.iter().map(|held| world.meta.zone_of(held.node)).collect();
        assert_eq!(zones.len(), 3, "{record:?}");
    }
    let mut world = World::new(&[""; 4], 8, GIB);
    world.settle();
    let disk =
        |used| NodeFacts { is_alive: true, for_ms: HOUR_MS, disk_bytes: 100 * GIB, disk_used: used, is_full: false };
    world.nodes.values_mut().for_each(|facts| *facts = disk(10 * GIB));
    world.nodes.insert(2, disk(87 * GIB));
    assert!(world.plan().moves.iter().all(|next| next.from == Some(2) && next.why == Why::DiskFull));
    assert!(!world.plan().moves.is_empty());
}

#[test]
fn copies_begin_at_a_bounded_pace() {
    let begun = |world: &World| next_moves(&world.situation(), &world.plan());
    let small = World::new(&[""; 3], 64, 0);
    assert_eq!(begun(&small).len(), 32);
    let mut large = World::new(&[""; 3], 64, GIB);
    large.shards.values_mut().for_each(|facts| facts.leader = Some(1));
    let first = begun(&large);
    assert_eq!(first.len(), 1, "{first:?}");
    large.meta.apply(Command::AddReplica { shard: first[0].shard, node: first[0].to.unwrap() });
    let founder = large.meta.shards[&first[0].shard].founder;
    large.shards.get_mut(&first[0].shard).unwrap().voters = [founder].into();
    let second = begun(&large);
    assert!(second.len() <= 1 && second.iter().all(|next| next.to != first[0].to), "{second:?}");
}

#[test]
fn a_copy_counts_for_the_node_that_gives_it_which_is_a_follower_nearby_if_there_is_one() {
    let mut world = World::new(&["a", "b", "c", "b", "c"], 2, GIB);
    for (shard, facts) in &mut world.shards {
        world.meta.apply(Command::AddReplica { shard: *shard, node: 2 });
        world.meta.apply(Command::AddReplica { shard: *shard, node: 3 });
        facts.leader = Some(1);
        facts.voters = world.meta.shards[shard].replicas.iter().map(|held| held.replica).collect();
    }
    let next = |shard, from, to| Move { shard, from: Some(from), to: Some(to), bytes: GIB, why: Why::Draining };
    let plan = Plan { moves: vec![next(0, 2, 4), next(1, 3, 5)], ..Plan::default() };
    assert_eq!(next_moves(&world.situation(), &plan), plan.moves, "nodes 2 and 3 give one each");
    world.die(2, HOUR_MS);
    world.die(3, HOUR_MS);
    assert_eq!(next_moves(&world.situation(), &plan), plan.moves[..1], "the leader of both gives one at a time");
    let near = |world: &World| -> Vec<u64> {
        near_sources(&world.meta, 0, 4, |node| world.nodes[&node].is_alive).map(|held| held.node).collect()
    };
    assert!(near(&world).is_empty());
    world.nodes.insert(2, world.nodes[&1]);
    let replica = world.meta.shards[&0].on_node(2).unwrap().replica;
    world.meta.apply(Command::ReplaceReplica { shard: 0, replica, node: 4, lost: false });
    assert_eq!(near(&world), [2], "the replica that leaves is still a good source");
}

#[test]
fn leaders_are_even_and_change_as_little_as_possible() {
    let shards = |load: fn(u32) -> f64| -> BTreeMap<u32, ShardVotes> {
        (0..16).map(|shard| (shard, ShardVotes { nodes: vec![1, 2, 3], load: load(shard) })).collect()
    };
    let equal = shards(|_| 0.0);
    let count = |leaders: &BTreeMap<u32, u64>, node: u64| leaders.values().filter(|leader| **leader == node).count();
    let mut leaders = plan_leaders(&equal, &[1, 2, 3].into(), &BTreeMap::new());
    assert!((1..=3).all(|node| (5..=6).contains(&count(&leaders, node))));
    assert_eq!(plan_leaders(&equal, &[1, 2, 3].into(), &leaders), [].into(), "they stay");
    let changes = plan_leaders(&equal, &[1, 3].into(), &leaders);
    assert_eq!(changes.len(), count(&leaders, 2), "only those of the node that is away");
    leaders.extend(changes);
    assert_eq!((count(&leaders, 1), count(&leaders, 3)), (8, 8));
    let back = plan_leaders(&equal, &[1, 2, 3].into(), &leaders);
    assert_eq!(back.len(), 5);
    leaders.extend(back);
    // Two shards have most of the load.
    let busy = shards(|shard| if shard < 2 { 5e6 } else { 1e5 });
    let together: BTreeMap<u32, u64> = (0..16).map(|shard| (shard, [1, 1, 2, 3][shard as usize % 4])).collect();
    let mut after = together.clone();
    after.extend(plan_leaders(&busy, &[1, 2, 3].into(), &together));
    assert_ne!(after[&0], after[&1]);
    assert_eq!(plan_leaders(&busy, &[1, 2, 3].into(), &after), [].into());
}

/// An exchange for the load can make it necessary to even out the counts once more.
#[test]
fn the_plan_after_a_plan_of_leaders_is_empty() {
    let shards: [(&[u64], f64); 6] =
        [(&[1, 2, 3], 0.0), (&[1, 2], 10e6), (&[2], 4e6), (&[2, 3], 6e6), (&[3], 3e6), (&[3], 3e6)];
    let votes = |(nodes, load): (&[u64], f64)| ShardVotes { nodes: nodes.to_vec(), load };
    let shards: BTreeMap<u32, ShardVotes> = (0..).zip(shards.map(votes)).collect();
    let able: BTreeSet<u64> = [1, 2, 3].into();
    let mut leaders: BTreeMap<u32, u64> = (0..).zip([1, 2, 2, 3, 3, 3]).collect();
    let changes = plan_leaders(&shards, &able, &leaders);
    assert_eq!(changes, [(1, 1), (3, 2)].into());
    leaders.extend(changes);
    assert_eq!(plan_leaders(&shards, &able, &leaders), [].into());
}

#[test]
fn the_metadata_has_voters_in_all_zones_and_none_that_are_dead() {
    let world = World::new(&["a", "a", "a", "b", "c", "a", "a"], 1, 0);
    let voters = |dead: &[u64], votes: &[u64]| {
        let votes = votes.iter().map(|node| world.meta.meta.on_node(*node).unwrap().replica).collect();
        let (record, count) = metadata_votes(&world.meta, &dead.iter().copied().collect(), &votes);
        assert_eq!(record.replicas.len(), 7);
        record.replicas.iter().take(count).map(|held| held.node).collect::<BTreeSet<u64>>()
    };
    let first = voters(&[], &[1]);
    assert!(first.is_superset(&[1, 4, 5].into()) && first.len() == 5, "{first:?}");
    assert_eq!(voters(&[], &[1, 4, 5, 6, 7]), [1, 4, 5, 6, 7].into(), "who votes stays");
    let without = voters(&[4, 1], &[1, 2, 3, 4, 5]);
    assert!(without.is_disjoint(&[1, 4].into()) && without.len() == 5, "{without:?}");
    let few = World::new(&[""; 3], 1, 0);
    assert_eq!(metadata_votes(&few.meta, &[2, 3].into(), &BTreeSet::new()).1, 3, "one voter is worse than dead ones");
    let mut drained = World::new(&[""; 4], 1, 0);
    drained.meta.retiring.insert(2);
    let (record, count) = metadata_votes(&drained.meta, &BTreeSet::new(), &BTreeSet::new());
    assert_eq!((count, record.replicas[3].node), (3, 2));
}

/// Large replicas come once a node has run for a while. Until then the operation that has begun with small ones stays open.
#[test]
fn an_operation_waits_for_a_new_node_to_settle() {
    let mut world = World::new(&[""; 3], 12, GIB);
    world.settle();
    world.shards.get_mut(&0).unwrap().bytes = 1000;
    world.join("");
    world.nodes.insert(4, NodeFacts { is_alive: true, for_ms: 1000, ..NodeFacts::default() });
    let work = Work::Rebalance;
    let beside = BTreeSet::new();
    let new = NewOperation { id: None, work, is_automatic: false, bytes_per_s: 0, at_ms: 0, generation: None, beside };
    assert!(matches!(world.meta.apply(Command::StartOperation(new)), Reply::Operation(_)));
    let ends = |world: &World| {
        let commands = decide(&world.situation(), &BTreeSet::new()).commands;
        commands.iter().any(|command| matches!(command, Command::SteerOperation { .. }))
    };
    assert!(!world.settle().moves.is_empty(), "the small one moves at once");
    assert!(!ends(&world));
    world.nodes.insert(4, NodeFacts { is_alive: true, for_ms: HOUR_MS, ..NodeFacts::default() });
    assert!(world.settle().moves.len() > 5);
    assert!(ends(&world));
}

#[test]
fn an_operators_rebalance_moves_shards_that_rest() {
    let mut world = World::new(&[""; 3], 12, GIB);
    world.settle();
    world.join("");
    world.meta.balance.moved_ms = (0..12).map(|shard| (shard, vec![100 * HOUR_MS - 1000])).collect();
    assert_eq!(world.plan().moves, []);
    let (work, beside, at_ms) = (Work::Rebalance, BTreeSet::new(), 100 * HOUR_MS);
    let new = NewOperation { id: None, work, is_automatic: false, bytes_per_s: 0, at_ms, generation: None, beside };
    world.meta.apply(Command::StartOperation(new));
    assert_eq!(world.plan().moves.len(), 9);
}

/// An operator may forget a paused rebalance.
#[test]
fn a_paused_rebalance_keeps_no_dead_node_from_being_repaired() {
    let mut world = World::new(&[""; 4], 8, GIB);
    world.meta.apply(Command::StartSettings { rows: SettingsRows::default() });
    world.settle();
    let beside = BTreeSet::new();
    let work = Work::Rebalance;
    let new = NewOperation { id: None, work, is_automatic: false, bytes_per_s: 0, at_ms: 0, generation: None, beside };
    world.meta.apply(Command::StartOperation(new));
    world.die(4, HOUR_MS);
    let next = |world: &World| decide(&world.situation(), &BTreeSet::new()).commands;
    let repairs = |command: &Command| matches!(command, Command::StartOperation(new) if new.work == Work::Repair);
    assert!(!next(&world).iter().any(repairs), "the rebalance does it");
    world.meta.apply(Command::SteerOperation { id: "op-1".into(), steering: Steering::Pause, at_ms: 1 });
    let begun = next(&world);
    assert!(begun.iter().any(repairs), "{begun:?}");
    begun.into_iter().for_each(|command| drop(world.meta.apply(command)));
    let moves = next(&world);
    let is_of_repair =
        |command: &Command| matches!(command, Command::MoveReplica { operation, .. } if operation == "op-2");
    assert!(moves.iter().any(is_of_repair), "{moves:?}");
}

#[test]
fn replicas_on_dead_nodes_go_first_when_there_are_too_many() {
    let mut world = World::new(&[""; 5], 8, GIB);
    world.policy.replication_factor = 5;
    world.settle();
    [4, 5].into_iter().for_each(|node| world.die(node, 1000));
    world.policy.replication_factor = 3;
    world.settle();
    assert_eq!(world.counts(), [8, 8, 8, 0, 0]);
    [2, 3].into_iter().for_each(|node| world.die(node, 1000));
    world.policy.replication_factor = 1;
    assert_eq!(world.plan().moves, [], "one of three cannot agree to anything");
}

#[test]
fn a_draining_node_that_lost_its_disk_is_still_drained() {
    let mut world = World::new(&[""; 4], 8, GIB);
    world.settle();
    world.drain(&[4], None);
    let again = NodeRecord { id: 9, ..record(4, "") };
    assert!(!matches!(world.meta.apply(Command::ReplaceNode { old: 4, node: again }), Reply::Refused(_)));
    let facts = world.nodes.remove(&4).unwrap();
    world.nodes.insert(9, facts);
    for shard in 0..8 {
        let left: Vec<u64> = world.meta.shards[&shard].leaving.iter().map(|left| left.replica).collect();
        left.into_iter().for_each(|replica| drop(world.meta.apply(Command::DropReplica { shard, replica })));
    }
    assert!(world.meta.holds_data(9));
    world.settle();
    assert!(!world.meta.holds_data(9));
    assert!(world.meta.balance.open[0].work.drained().eq([9]));
}

#[test]
fn a_node_in_maintenance_keeps_its_replicas() {
    let mut world = World::new(&[""; 4], 8, GIB);
    world.settle();
    let counts = world.counts();
    world.die(4, HOUR_MS);
    world.meta.maintenance.insert(4, u64::MAX);
    world.settle();
    assert_eq!(world.counts(), counts);
}

#[test]
fn a_drained_node_can_be_used_again_and_is_drained_once() {
    let mut world = World::new(&[""; 4], 8, GIB);
    world.settle();
    world.drain(&[4], None);
    let beside = world.meta.retiring.clone();
    let work = Work::Drain { nodes: [4].into(), by: None };
    let again =
        NewOperation { id: None, work, is_automatic: false, bytes_per_s: 0, at_ms: 0, generation: None, beside };
    assert!(matches!(world.meta.apply(Command::StartOperation(again)), Reply::Refused(_)));
    let activate = Command::SetMaintenance { node: 4, until_ms: 0, beside: BTreeSet::new() };
    assert!(matches!(world.meta.apply(activate.clone()), Reply::Refused(_)), "the drain must be cancelled first");
    world.settle();
    let end = Command::SteerOperation { id: "op-1".into(), steering: Steering::End, at_ms: 1 };
    assert_eq!(world.meta.apply(end), Reply::Done);
    assert_eq!((world.meta.apply(activate), world.counts()[3]), (Reply::Done, 0));
    world.settle();
    assert_eq!(world.counts()[3], 6);
}

/// Two drains that cannot both end are refused, whichever came first.
#[test]
fn a_drain_must_leave_room_for_those_before_it() {
    let mut world = World::new(&[""; 4], 8, GIB);
    world.settle();
    for (first, second) in [(1, 2), (4, 1), (3, 4)] {
        let before = world.meta.clone();
        world.drain(&[first], None);
        assert!(cannot_drain(&world.situation(), &[second].into()).is_some(), "{first}, {second}");
        world.meta = before;
    }
}

#[test]
fn a_copy_to_a_disk_that_filled_up_goes_elsewhere() {
    let mut world = World::new(&["", "", "", ""], 1, GIB);
    world.settle();
    let held: Vec<u64> = world.meta.shards[&0].replicas.iter().map(|held| held.node).collect();
    world.drain(&held[..1], None);
    let next = world.plan().moves[0];
    let replica = world.meta.shards[&0].on_node(held[0]).expect("a replica").replica;
    let to = next.to.expect("a successor");
    world.meta.apply(Command::ReplaceReplica { shard: 0, replica, node: to, lost: false });
    world.nodes.get_mut(&to).expect("the successor").is_full = true;
    assert_eq!(world.plan().moves, [], "no other node has room");
    world.join("");
    let plan = world.plan();
    assert_eq!(plan.moves.iter().map(|next| (next.from, next.to)).collect::<Vec<_>>(), [(Some(to), Some(5))]);
    assert_eq!(next_moves(&world.situation(), &plan), plan.moves, "nothing waits for the copy that stands still");
}

/// Nothing else would go on with the operation where no repair begins by itself.
#[test]
fn a_drain_goes_on_when_the_node_dies_that_takes_a_replica() {
    let mut world = World::new(&[""; 5], 5, 1000);
    world.settle();
    let work = Work::Drain { nodes: [1].into(), by: None };
    let beside = BTreeSet::new();
    let new = NewOperation { id: None, work, is_automatic: false, bytes_per_s: 0, at_ms: 0, generation: None, beside };
    world.meta.apply(Command::StartOperation(new));
    let next = |world: &World| decide(&world.situation(), &BTreeSet::new()).commands;
    let moved = |command: &Command| match command {
        Command::MoveReplica { operation, record, .. } => Some((operation.clone(), record.clone())),
        _ => None,
    };
    let begun = next(&world);
    let (_, first) = begun.iter().find_map(moved).unwrap();
    begun.into_iter().for_each(|command| drop(world.meta.apply(command)));
    world.die(first.to, HOUR_MS / 4);
    let again: Vec<_> = next(&world).iter().filter_map(moved).collect();
    let goes_on =
        again.iter().any(|(id, record)| (id.as_str(), record.shard, record.from) == ("op-1", first.shard, first.to));
    assert!(goes_on, "{again:?}");
}

/// Two nodes, and four shards with one replica each. The first node has a large shard and two small ones with these
/// loads. The second node has the other large shard.
fn two_nodes(loads: [f64; 2], large: [u64; 2]) -> World {
    let mut world = World::new(&["", ""], 4, GIB);
    world.policy.replication_factor = 1;
    for (shard, bytes) in [2, 3].into_iter().zip(large) {
        world.shards.get_mut(&shard).expect("a shard").bytes = bytes;
    }
    for (shard, load) in [0, 1].into_iter().zip(loads) {
        world.shards.get_mut(&shard).expect("a shard").load = load;
    }
    let away = Move { shard: 3, from: Some(1), to: Some(2), bytes: GIB, why: Why::Asked };
    world.carry_out(&Plan { moves: vec![away], ..Plan::default() });
    world
}

#[test]
fn bytes_that_vary_begin_no_rebalance_for_the_load() {
    let moves = |large: [u64; 2]| two_nodes([1e6, 1e6], large).plan().moves.len();
    assert_eq!(moves([98 * GIB, 100 * GIB]), 0);
    assert_eq!(moves([98 * GIB * 21 / 20, 100 * GIB * 19 / 20]), 0, "5 % more and 5 % less");
    assert_eq!(moves([104 * GIB, 84 * GIB]), 1, "both become more even");
}

#[test]
fn the_load_brings_no_replica_back_to_where_it_was() {
    let mut world = two_nodes([1e6, 0.0], [98 * GIB, 97 * GIB]);
    world.shards.get_mut(&2).expect("a shard").load = 1.2e6;
    let beside = BTreeSet::new();
    let work = Work::Rebalance;
    let new = NewOperation { id: None, work, is_automatic: true, bytes_per_s: 0, at_ms: 0, generation: None, beside };
    world.meta.apply(Command::StartOperation(new));
    assert_eq!(world.plan().moves.iter().map(|next| (next.shard, next.to)).collect::<Vec<_>>(), [(0, Some(2))]);
    let mut go = |shard: u32, from: u64, to: u64| {
        let replica = world.meta.shards[&shard].on_node(from).expect("a replica").replica;
        let why = Why::Bytes { percent: 6 };
        let record = MoveRecord { shard, replica, from, to, bytes: GIB, why, state: MoveState::Copying };
        let begun = world.meta.apply(Command::MoveReplica { operation: "op-1".into(), record, at_ms: 1 });
        assert!(matches!(begun, Reply::Replica(_)), "{begun:?}");
        world.meta.apply(Command::DropReplica { shard, replica });
    };
    // The second node has had the shard, and gave it back to even out the bytes.
    go(0, 1, 2);
    go(0, 2, 1);
    assert_eq!(world.plan().moves, []);
}
