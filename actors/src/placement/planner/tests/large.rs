//! Counts of large clusters, as `docs/operations/sizing.md` shows them.
use super::*;
use crate::scatter::cover::{Route, fewest_nodes};
use crate::scatter::votes::other_voters;

const SHARDS_PER_NODE: u32 = 4;

/// Messages of the first query of a rule group through `me`: fragments, and one confirmation from each node to each peer that it needs.
fn calls(meta: &MetaState, leaders: &BTreeMap<u32, u64>, me: u64, route: &Route) -> usize {
    let of_node = |(node, shards): (&u64, &Vec<u32>)| {
        let needed = |shard: &u32| {
            let leader = leaders[shard];
            meta.shards[shard].nodes().filter(move |peer| peer != node && (leader == *node || leader == *peer))
        };
        shards.iter().flat_map(needed).collect::<BTreeSet<u64>>().len() + usize::from(*node != me)
    };
    route.iter().map(of_node).sum()
}

/// One row of the table. Each count is the highest one of any node.
fn row(nodes: usize, zones: usize) -> String {
    let shards = (nodes as u32 * SHARDS_PER_NODE).max(16);
    let zone_of_each: Vec<&str> = ["a", "b", "c"][..zones].iter().copied().cycle().take(nodes).collect();
    let mut world = World::new(&zone_of_each, shards, GIB);
    world.settle();
    let meta = &world.meta;
    let votes =
        meta.shards.iter().map(|(shard, held)| (*shard, ShardVotes { nodes: held.nodes().collect(), load: 0.0 }));
    let leaders = plan_leaders(&votes.collect(), &meta.nodes.keys().copied().collect(), &BTreeMap::new());
    let mut by_leader = Route::new();
    leaders.iter().for_each(|(shard, node)| by_leader.entry(*node).or_default().push(*shard));
    let mut highest = [0; 5];
    for &me in meta.nodes.keys() {
        let route = fewest_nodes(meta, me, &|_| true);
        let mut covered: Vec<u32> = route.values().flatten().copied().collect();
        covered.sort_unstable();
        assert!(covered.into_iter().eq(0..shards), "each shard is asked once");
        assert!(
            route.iter().all(|(node, asked)| asked.iter().all(|shard| meta.shards[shard].on_node(*node).is_some()))
        );
        let held = meta.shards.values().filter(|record| record.on_node(me).is_some());
        let peers = held.clone().flat_map(|record| record.nodes()).collect::<BTreeSet<u64>>().len() - 1;
        let called = other_voters(meta, &by_leader).into_iter().chain(by_leader.keys().copied());
        let of_query = called.filter(|node| *node != me).count();
        assert!(of_query < nodes, "one call for each other node");
        let counts = [held.count(), peers, of_query, route.len(), calls(meta, &leaders, me, &route)];
        highest = std::array::from_fn(|nth| counts[nth].max(highest[nth]));
    }
    format!("| {nodes} | {zones} | {shards} | {} |\n", highest.map(|count| count.to_string()).join(" | "))
}

#[test]
fn the_manual_has_the_counts_of_large_clusters() {
    let table = [(3, 3), (30, 1), (30, 3), (100, 1), (100, 3)].map(|(nodes, zones)| row(nodes, zones)).concat();
    let manual = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/operations/sizing.md")).unwrap();
    assert!(manual.contains(&table), "the table should be:\n{table}");
}
