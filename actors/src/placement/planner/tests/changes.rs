//! Requests of an operator that meet a settled cluster, or a move in progress.
use super::*;
use crate::placement::{GroupView, MembershipStep, dropped, membership_step};

/// Moves of a rebalance that starts now.
fn rebalance(world: &World, is_automatic: bool) -> Vec<Move> {
    let (mut meta, work, beside) = (world.meta.clone(), Work::Rebalance, BTreeSet::new());
    let new = NewOperation { id: None, work, is_automatic, bytes_per_s: 0, at_ms: 0, generation: None, beside };
    assert!(matches!(meta.apply(Command::StartOperation(new)), Reply::Operation(_)));
    plan(&Situation { meta: &meta, ..world.situation() }).moves
}

#[test]
fn an_operators_rebalance_moves_nothing_while_amounts_vary_by_five_percent() {
    let mut world = World::new(&[""; 10], 200, GIB);
    world.settle();
    for (shard, facts) in &mut world.shards {
        let percent = if world.meta.shards[shard].on_node(1).is_some() { 105 } else { 95 };
        (facts.bytes, facts.load) = (GIB * percent / 100, 1e4 * percent as f64);
    }
    assert_ne!(rebalance(&world, true), [], "a rebalance that has begun evens this out");
    assert_eq!(rebalance(&world, false), []);
    world.join("");
    assert!(rebalance(&world, false).len() > 40, "the new node gets its share");
    assert_eq!(rebalance(&world, false), rebalance(&world, true), "the dry run shows all moves");
}

/// Takes the steps of shard 0's leader until it must wait. No voter's node may close its replica meanwhile.
fn follow(world: &mut World, group: &mut GroupView, nodes: &BTreeMap<u64, u64>) {
    loop {
        let record = world.meta.shards[&0].clone();
        for voter in &group.voters {
            assert_eq!(record.opened_on(nodes[voter]).map(|held| held.replica), Some(*voter), "{record:?}");
        }
        match (membership_step(&record, usize::MAX, group), dropped(&record, group)) {
            (Some(MembershipStep::AddLearner(held)), _) => assert!(group.learners.insert(held.replica)),
            (Some(MembershipStep::ChangeVoters(voters)), _) => {
                let has_data = |voter: &u64| group.voters.contains(voter) || group.matched.contains_key(voter);
                assert!(voters.len() >= group.voters.len() && voters.iter().all(has_data), "{voters:?}");
                group.learners.retain(|learner| !voters.contains(learner));
                group.voters = voters;
            }
            (Some(step), _) => panic!("{step:?}"),
            (None, Some(replica)) => drop(world.meta.apply(Command::DropReplica { shard: 0, replica })),
            (None, None) => return,
        }
    }
}

#[test]
fn a_higher_replication_factor_during_a_move_closes_no_voter() {
    let mut world = World::new(&[""; 5], 1, GIB);
    world.settle();
    let before = world.meta.shards[&0].clone();
    let free = (1..=5).find(|node| before.on_node(*node).is_none()).unwrap();
    let leaving = before.replicas[0];
    world.meta.apply(Command::ReplaceReplica { shard: 0, replica: leaving.replica, node: free, lost: false });
    world.policy.replication_factor = 5;
    let mut nodes: BTreeMap<u64, u64> = before.replicas.iter().map(|held| (held.replica, held.node)).collect();
    let voters = nodes.keys().copied().collect();
    let mut group = GroupView { voters, last_index: 1000, membership_committed: true, ..GroupView::default() };
    // The fifth replica belongs on the node that the move leaves, so it comes in the second round.
    for voters_count in [3, 5] {
        let [next] = world.plan().moves[..] else { panic!("{:?}", world.plan()) };
        assert_eq!((next.why, next.to == Some(leaving.node)), (Why::Missing, voters_count == 5));
        world.meta.apply(Command::AddReplica { shard: 0, node: next.to.unwrap() });
        nodes.extend(world.meta.shards[&0].replicas.iter().map(|held| (held.replica, held.node)));
        follow(&mut world, &mut group, &nodes);
        group.matched.extend(group.learners.iter().map(|learner| (*learner, 1000)));
        follow(&mut world, &mut group, &nodes);
        assert_eq!(group.voters.len(), voters_count);
    }
    assert_eq!((world.plan().moves, world.counts()), (vec![], vec![1; 5]));
}

#[test]
fn a_lower_replication_factor_keeps_the_replicas_that_have_the_data() {
    let mut world = World::new(&[""; 3], 6, GIB);
    world.settle();
    for (shard, facts) in &mut world.shards {
        facts.voters = [world.meta.shards[shard].founder].into();
    }
    (world.policy.replication_factor, world.goals.balance) = (1, false);
    world.settle();
    assert_eq!(world.counts(), [6, 0, 0]);
}

/// `--nocapture` shows the time of each plan.
#[test]
fn a_hundred_nodes_share_a_thousand_shards() {
    let mut world = World::new(&["a", "b", "c", "d", "e"].repeat(20)[..99], 1000, 0);
    for (shard, facts) in &mut world.shards {
        facts.bytes = GIB * u64::from(1 + shard * shard % 97);
    }
    let settle = |world: &mut World, event: &str| {
        let started = tokio::time::Instant::now();
        let count = world.plan().moves.len();
        eprintln!("{event}: {count} moves, planned in {:?}", started.elapsed());
        world.settle();
        world.counts()
    };
    assert_eq!(settle(&mut world, "founding").iter().sum::<usize>(), 3000);
    world.join("e");
    assert!(settle(&mut world, "a new node")[99] > 10);
    world.drain(&[7], None);
    assert_eq!(settle(&mut world, "a drain")[6], 0);
}
