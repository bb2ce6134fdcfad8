//! Few nodes that together have a replica of every shard.
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use tokio::time::Instant;
use trine_raft::Readers;

use crate::context::NodeContext;
use crate::host::level::Level;
use crate::meta::MetaState;

/// Time after which a cover follows changes of gossip. It follows the metadata at once.
const AGE_MAX: Duration = Duration::from_secs(1);

/// The sorted shards that each node is asked for. Node 0 has those without a node.
pub(crate) type Route = BTreeMap<u64, Vec<u32>>;

/// The shards of one state of the metadata, and the route of a small query.
pub(super) struct Cover {
    pub(super) meta: Arc<MetaState>,
    /// Sorted.
    pub(super) shards: Vec<u32>,
    pub(super) route: Route,
    /// Whether `route` serves a small query better than the leaders: it stays on this node, or avoids a slow one.
    pub(super) beats_leaders: bool,
    made_at: Instant,
}

impl Cover {
    /// The replicas that may answer at the cluster's level.
    pub(super) fn readers(&self) -> Readers {
        if self.meta.level >= Level::THIRD { Readers::Any } else { Readers::Leaders }
    }
}

/// Keeps the newest cover.
#[derive(Default)]
pub(super) struct Covers(ArcSwapOption<Cover>);

impl Covers {
    pub(super) fn get(&self, context: &NodeContext) -> Arc<Cover> {
        let meta = context.meta();
        let is_current = |cover: &Arc<Cover>| Arc::ptr_eq(&cover.meta, &meta) && cover.made_at.elapsed() < AGE_MAX;
        if let Some(cover) = self.0.load_full().filter(is_current) {
            return cover;
        }
        let me = context.node_id();
        let live = context.live();
        // The followers on a full disk take no entries.
        let is_fit = |node: u64| {
            node == me || live.get(&node).is_some_and(|peer| peer.ready && !peer.disk_full && !context.is_slow(node))
        };
        let route = fewest_nodes(&meta, me, &is_fit);
        let shards = meta.shards.keys().copied().collect();
        let beats_leaders = route.keys().eq([&me]) || meta.nodes.keys().any(|node| context.is_slow(*node));
        let cover = Arc::new(Cover { meta, shards, route, beats_leaders, made_at: Instant::now() });
        self.0.store(Some(cover.clone()));
        cover
    }
}

/// Gives each shard to one fit node that has it. The smallest cover is NP-hard to find, so this one is greedy.
pub(crate) fn fewest_nodes(meta: &MetaState, me: u64, is_fit: &dyn Fn(u64) -> bool) -> Route {
    // One of three zones has each shard exactly once, which a choice among all nodes does not find.
    let near = greedy(meta, me, is_fit, &|node| meta.zone_of(node) == meta.zone_of(me));
    let any = greedy(meta, me, is_fit, &|_| true);
    if near.len() <= any.len() { near } else { any }
}

/// Takes this node, then preferred nodes, and among these the one with the most shards that are left.
fn greedy(meta: &MetaState, me: u64, is_fit: &dyn Fn(u64) -> bool, is_preferred: &dyn Fn(u64) -> bool) -> Route {
    let mut left = Route::new();
    for (shard, record) in &meta.shards {
        // The successor of a leaving replica may still be copying.
        let settled =
            record.replicas.iter().filter(|held| record.leaving.iter().all(|old| old.successor != held.replica));
        for node in settled.map(|held| held.node).filter(|node| is_fit(*node)).chain([0]) {
            left.entry(node).or_default().push(*shard);
        }
    }
    // Each node breaks ties in another order, which spreads the queries of the cluster.
    let rank = |(&node, shards): (&u64, &Vec<u32>)| {
        ((node != 0, node == me, is_preferred(node), shards.len(), Reverse(node.wrapping_sub(me))), node)
    };
    let mut route = Route::new();
    while let Some((_, node)) = left.iter().map(rank).max() {
        let taken = left.remove(&node).unwrap_or_default();
        for shard in &taken {
            for holder in meta.shards[shard].nodes().chain([0]) {
                if let Some(shards) = left.get_mut(&holder)
                    && let Ok(position) = shards.binary_search(shard)
                {
                    shards.remove(position);
                }
            }
        }
        left.retain(|_, shards| !shards.is_empty());
        route.insert(node, taken);
    }
    route
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::{LeavingReplica, ReplicaRecord, ShardRecord};

    #[test]
    fn this_node_comes_first_and_unfit_replicas_are_left_out() {
        let record = |nodes: [u64; 2]| ShardRecord {
            replicas: nodes.map(|node| ReplicaRecord { replica: node, node }).to_vec(),
            ..ShardRecord::default()
        };
        let shards = (0..).zip([[1, 2], [2, 3], [3, 4], [3, 5]].map(record)).collect();
        let mut meta = MetaState { shards, ..MetaState::default() };
        assert_eq!(fewest_nodes(&meta, 1, &|_| true), Route::from([(1, vec![0]), (3, vec![1, 2, 3])]));
        assert_eq!(
            fewest_nodes(&meta, 1, &|node| node < 3),
            Route::from([(0, vec![2, 3]), (1, vec![0]), (2, vec![1])])
        );
        meta.shards.get_mut(&0).unwrap().leaving.push(LeavingReplica {
            replica: 9,
            node: 5,
            successor: 1,
            lost: false,
        });
        assert_eq!(fewest_nodes(&meta, 1, &|_| true), Route::from([(2, vec![0]), (3, vec![1, 2, 3])]));
    }
}
