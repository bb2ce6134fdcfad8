//! Histories of commands, and what they leave.
use trine_store::model::Slot;

use super::*;

fn node(id: u64) -> NodeRecord {
    let s = String::new;
    NodeRecord { id, name: format!("n{id}"), rpc: s(), http: s(), zone: s(), version: s() }
}

#[test]
fn a_cluster_is_created_once_and_replicas_are_never_reused() {
    let mut m = MetaState::default();
    let create =
        |c: &str| Command::CreateCluster { cluster: c.into(), founder: node(1), meta_replica: 1, shards_count: 16 };
    assert_eq!(m.apply(create("a")), Reply::Done);
    assert!(matches!(m.apply(create("b")), Reply::Refused(_)));
    assert_eq!(m.shard_of(Slot(0)), 0);
    assert_eq!(m.shard_of(Slot(4095)), 15);
    assert_eq!(m.shard_of(Slot(256)), 1);
    assert!(matches!(m.apply(Command::AddReplica { shard: 0, node: 2 }), Reply::Refused(_)));
    m.apply(Command::UpsertNode(node(2)));
    let second = NodeRecord { name: "n2".into(), ..node(7) };
    assert!(matches!(m.apply(Command::UpsertNode(second)), Reply::Refused(_)), "a name is one node's");
    let Reply::Replica(first) = m.apply(Command::AddReplica { shard: 0, node: 2 }) else { panic!() };
    assert_eq!(m.apply(Command::AddReplica { shard: 0, node: 2 }), Reply::Replica(first));
    m.apply(Command::RemoveReplica { shard: 0, replica: first });
    let Reply::Replica(second) = m.apply(Command::AddReplica { shard: 0, node: 2 }) else { panic!() };
    assert!(second > first);
}

fn three_nodes() -> MetaState {
    let mut m = MetaState::default();
    m.apply(Command::CreateCluster { cluster: "c".into(), founder: node(1), meta_replica: 1, shards_count: 2 });
    for id in [2, 3] {
        m.apply(Command::UpsertNode(node(id)));
        for shard in [0, META_SHARD] {
            m.apply(Command::AddReplica { shard, node: id });
        }
    }
    m
}

#[test]
fn a_node_waits_while_another_one_is_replaced() {
    let mut m = three_nodes();
    assert_eq!(m.waits_for_another(2, |_| true), None);
    let again = NodeRecord { name: "n3".into(), ..node(9) };
    assert!(matches!(m.apply(Command::ReplaceNode { old: 3, node: again }), Reply::Replica(_)));
    assert!(m.waits_for_another(2, |_| true).is_some());
    assert_eq!(m.waits_for_another(2, |node| node != 9), None, "its successor is gone, too");
    let dropped: Vec<(u32, u64)> =
        m.records().flat_map(|(shard, r)| r.leaving.iter().map(move |l| (shard, l.replica))).collect();
    for (shard, replica) in dropped {
        m.apply(Command::DropReplica { shard, replica });
    }
    assert_eq!(m.waits_for_another(2, |_| true), None);
}

#[test]
fn a_lost_replica_is_followed_by_a_new_id_in_its_place_and_dropped_once() {
    let mut m = three_nodes();
    let lost = m.shards[&0].replicas[1];
    let replace = Command::ReplaceReplica { shard: 0, replica: lost.replica, node: 2, lost: true };
    let Reply::Replica(new) = m.apply(replace.clone()) else { panic!() };
    assert_eq!(m.apply(replace), Reply::Replica(new), "repeating it changes nothing");
    assert!(new > lost.replica);
    assert_eq!(m.shards[&0].replicas[1], ReplicaRecord { replica: new, node: 2 });
    assert_eq!(m.shards[&0].opened_on(2).map(|r| r.replica), Some(new));
    assert!(m.shards[&0].knows(lost.replica) && !m.is_gone(lost.replica));
    m.apply(Command::DropReplica { shard: 0, replica: new });
    assert!(m.shards[&0].knows(new), "only leaving replicas are dropped");
    m.apply(Command::DropReplica { shard: 0, replica: lost.replica });
    assert!(m.is_gone(lost.replica) && !m.is_gone(m.next_replica));
    let [a, b] = [0, 2].map(|i| m.shards[&0].replicas[i]);
    let lose = |r: ReplicaRecord| Command::ReplaceReplica { shard: 0, replica: r.replica, node: r.node, lost: true };
    assert!(matches!(m.apply(lose(a)), Reply::Replica(_)));
    assert!(matches!(m.apply(lose(b)), Reply::Refused(_)), "one at a time");
    // Who was to take the place is lost, too, before it could: it is the same place that is missing.
    for _ in 0..2 {
        let next = m.shards[&0].replicas[0];
        assert!(matches!(m.apply(lose(next)), Reply::Replica(newer) if newer > next.replica));
        assert!(matches!(m.apply(lose(b)), Reply::Refused(_)), "still one at a time");
    }
    for gone in m.shards[&0].leaving.clone() {
        m.apply(Command::DropReplica { shard: 0, replica: gone.replica });
    }
    assert!(matches!(m.apply(lose(b)), Reply::Replica(_)));
    let only = m.shards[&1].replicas[0].replica;
    let refused = m.apply(Command::ReplaceReplica { shard: 1, replica: only, node: 1, lost: true });
    assert_eq!(refused, Reply::Refused(Refusal::OnlyReplica));
}

#[test]
fn a_wiped_node_takes_the_place_of_its_old_self_which_never_returns() {
    let mut m = three_nodes();
    let again = NodeRecord { name: "n1".into(), ..node(9) };
    let other_name = Command::ReplaceNode { old: 1, node: node(9) };
    assert!(matches!(m.apply(other_name), Reply::Refused(_)));
    let Reply::Replica(meta) = m.apply(Command::ReplaceNode { old: 1, node: again }) else { panic!() };
    assert_eq!(m.meta.on_node(9).map(|r| r.replica), Some(meta));
    assert_eq!((m.shards[&0].replicas.len(), m.shards[&0].replicas[0].node), (3, 9));
    assert!(m.shards[&0].leaving.iter().all(|r| r.lost && r.node == 1));
    assert_eq!(m.shards[&1].replicas[0].node, 1, "what only the old node had does not begin again empty");
    assert!(!m.nodes.contains_key(&1));
    assert!(matches!(m.apply(Command::UpsertNode(node(1))), Reply::Refused(_)));
    assert!(matches!(m.apply(Command::AddReplica { shard: 0, node: 1 }), Reply::Refused(_)));
}

#[test]
fn a_successor_of_a_lost_replica_that_is_lost_in_its_turn_is_replaced() {
    let mut m = three_nodes();
    let [a, b, _] = [0, 1, 2].map(|i| m.shards[&0].replicas[i]);
    let lose = |replica: u64, node: u64| Command::ReplaceReplica { shard: 0, replica, node, lost: true };
    let Reply::Replica(successor) = m.apply(lose(a.replica, a.node)) else { panic!() };
    assert!(matches!(m.apply(lose(b.replica, b.node)), Reply::Refused(_)), "one at a time");
    let Reply::Replica(next) = m.apply(lose(successor, a.node)) else { panic!() };
    // Raft never took the first successor in, so it is forgotten before the one whose place it had: still one
    // place.
    m.apply(Command::DropReplica { shard: 0, replica: successor });
    assert_eq!(m.shards[&0].leaving.iter().map(|r| (r.replica, r.successor)).collect::<Vec<_>>(), [(a.replica, next)]);
    assert!(matches!(m.apply(lose(next, a.node)), Reply::Replica(_)));
    assert!(matches!(m.apply(lose(b.replica, b.node)), Reply::Refused(_)));
}

#[test]
fn a_successor_that_is_lost_before_it_has_the_data_is_replaced() {
    let mut m = three_nodes();
    let only = m.shards[&1].replicas[0].replica;
    let replace = |replica: u64, node: u64, lost| Command::ReplaceReplica { shard: 1, replica, node, lost };
    let Reply::Replica(successor) = m.apply(replace(only, 2, false)) else { panic!() };
    let Reply::Replica(next) = m.apply(replace(successor, 3, true)) else { panic!("its data is where it was") };
    assert_eq!(m.shards[&1].replicas, [ReplicaRecord { replica: next, node: 3 }]);
    m.apply(Command::DropReplica { shard: 1, replica: only });
    assert!(matches!(m.apply(replace(next, 2, true)), Reply::Refused(_)), "now it is the only one");
}

#[test]
fn a_retiring_node_is_forgotten_once_it_holds_nothing() {
    let mut m = three_nodes();
    m.apply(Command::UpsertNode(node(4)));
    m.apply(Command::RetireNode { node: 3 });
    assert!(matches!(m.apply(Command::ForgetNode { node: 3 }), Reply::Refused(_)));
    let left = m.shards[&0].on_node(3).unwrap().replica;
    m.apply(Command::ReplaceReplica { shard: 0, replica: left, node: 4, lost: false });
    assert_eq!(m.shards[&0].opened_on(3).map(|r| r.replica), Some(left), "it serves until it is replaced");
    let replica = m.meta.on_node(3).unwrap().replica;
    m.apply(Command::RemoveReplica { shard: META_SHARD, replica });
    assert!(matches!(m.apply(Command::ForgetNode { node: 3 }), Reply::Refused(_)), "it votes until it is replaced");
    m.apply(Command::DropReplica { shard: 0, replica: left });
    assert!(matches!(m.apply(Command::ForgetNode { node: 3 }), Reply::Refused(_)), "the metadata may need its vote");
    m.apply(Command::DropReplica { shard: META_SHARD, replica });
    assert_eq!(m.apply(Command::ForgetNode { node: 3 }), Reply::Done);
    assert!(m.gone.contains_key(&3) && m.retiring.is_empty());
}

#[test]
fn the_level_rises_once_all_nodes_know_it_and_then_older_ones_are_refused() {
    let mut m = three_nodes();
    let of = |id: u64, version: &str| Command::UpsertNode(NodeRecord { version: version.into(), ..node(id) });
    let raise = || Command::RaiseLevel { level: 2 };
    for id in [1, 2] {
        assert_eq!(m.apply(of(id, "0.2.0+level.2")), Reply::Done);
        let Reply::Refused(Refusal::BelowLevel { level: 2, .. }) = m.apply(raise()) else { panic!("{id}") };
    }
    assert_eq!(m.apply(of(3, "0.3.0+level.3")), Reply::Done);
    assert_eq!((m.apply(raise()), m.level), (Reply::Done, Level::SECOND));
    assert_eq!(m.apply(raise()), Reply::Done, "repeating it changes nothing");
    assert!(matches!(m.apply(of(2, "0.1.0")), Reply::Refused(Refusal::BelowLevel { .. })));
    assert!(matches!(m.apply(of(4, "0.1.0")), Reply::Refused(Refusal::BelowLevel { .. })));
    assert!(matches!(m.apply(Command::RaiseLevel { level: 3 }), Reply::Refused(_)));
    for id in [1, 2] {
        assert_eq!(m.apply(of(id, "0.3.0+level.3")), Reply::Done);
    }
    assert_eq!(m.apply(of(2, "0.2.0+level.2")), Reply::Done, "a node can return until the level rises");
    assert_eq!(m.apply(of(2, "0.3.0+level.3")), Reply::Done);
    assert_eq!((m.apply(Command::RaiseLevel { level: 3 }), m.level), (Reply::Done, Level::THIRD));
    assert_eq!((m.apply(raise()), m.level), (Reply::Done, Level::THIRD), "the level never falls");
    assert!(matches!(m.apply(of(4, "0.2.0+level.2")), Reply::Refused(Refusal::BelowLevel { level: 3, .. })));
}

#[test]
fn maintenance_ends_by_itself_and_needs_level_2() {
    let mut m = three_nodes();
    let set = |node, until_ms| Command::SetMaintenance { node, until_ms, beside: BTreeSet::new() };
    assert_eq!(m.apply(set(2, 50)), Reply::Refused(Refusal::NeedsLevel { level: 2 }));
    assert!(m.maintenance.is_empty(), "the first release skips the command");
    m.level = Level::SECOND;
    assert!(matches!(m.apply(set(9, 50)), Reply::Refused(Refusal::UnknownNode { node: 9 })));
    assert_eq!(m.apply(set(2, 50)), Reply::Done);
    assert_eq!([49, 50].map(|now_ms| m.in_maintenance(2, now_ms)), [true, false]);
    let other = Refusal::OtherMaintenance { name: "n2".to_owned() };
    assert_eq!(m.apply(set(3, 50)), Reply::Refused(other), "it was asked for at the same time");
    assert_eq!((m.apply(set(2, 0)), m.maintenance.len()), (Reply::Done, 0));
}
