//! Drains of pods that a StatefulSet has no place for.
use super::*;

/// Five settled nodes, of which the last ones are scaled in.
fn scaled_to(count: u64) -> World {
    let mut world = World::new(&[""; 5], 16, GIB);
    world.settle();
    let work = Work::Drain { nodes: (count + 1..=5).collect(), by: None };
    world.meta.apply(Command::StartOperation(NewOperation::automatic(work, 0)));
    world
}

#[test]
fn shards_whose_majority_leaves_move_first_even_to_nodes_that_have_just_started() {
    let mut world = scaled_to(3);
    world.nodes.values_mut().for_each(|facts| facts.for_ms = 1000);
    let at_risk = |world: &World| -> BTreeSet<u32> {
        let shards = world.meta.shards.iter().filter(|(_, record)| world.meta.is_at_risk(record, |_| true));
        shards.map(|(shard, _)| *shard).collect()
    };
    assert!(!at_risk(&world).is_empty());
    while world.counts() != [16, 16, 16, 0, 0] {
        let moves = next_moves(&world.situation(), &world.plan());
        let moving: BTreeSet<u32> = moves.iter().map(|next| next.shard).collect();
        let urgent = at_risk(&world);
        assert!(
            !moving.is_empty() && (moving.is_subset(&urgent) || urgent.is_subset(&moving)),
            "{moving:?} {urgent:?}"
        );
        world.carry_out(&Plan { moves, problems: Vec::new() });
    }
}

#[test]
fn too_few_pods_keep_one_replica_each_but_an_operators_drain_gives_none_up() {
    for (count, is_automatic, replicas) in [(1, true, 16), (2, true, 32), (3, true, 48), (1, false, 48)] {
        let mut world = scaled_to(count);
        world.meta.balance.open[0].is_automatic = is_automatic;
        world.carry_out(&world.plan());
        assert_eq!(world.plan().moves, [], "a shard without a leader keeps its replicas");
        world.shards.values_mut().for_each(|facts| facts.leader = Some(1));
        world.settle();
        let counts = world.counts();
        assert!(counts[..count as usize].iter().all(|held| *held == 16), "{counts:?}");
        assert_eq!(counts.iter().sum::<usize>(), replicas, "{counts:?}");
    }
}
