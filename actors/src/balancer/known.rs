//! Facts that the nodes report of themselves, as the planner needs them.
use std::collections::BTreeMap;

use crate::balancer::majority::Statuses;
use crate::balancer::status::statuses;
use crate::context::NodeContext;
use crate::host::clock::unix_ms;
use crate::meta::META_SHARD;
use crate::placement::planner::{NodeFacts, ShardFacts};
use crate::rpc::proto;

/// Facts of all nodes and shards at one time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Known {
    pub(crate) nodes: BTreeMap<u64, NodeFacts>,
    pub(crate) shards: BTreeMap<u32, ShardFacts>,
    pub(crate) statuses: Statuses,
}

impl Known {
    /// Asks every node.
    pub(crate) async fn ask(context: &NodeContext) -> Self {
        let statuses = statuses(context).await;
        let mut known = Self { shards: shard_facts(&statuses), statuses, nodes: BTreeMap::new() };
        known.look(context);
        // Gossip tells of a new node only after a moment.
        for (node, facts) in known.nodes.iter_mut().filter(|(_, facts)| !facts.is_alive) {
            if let Some(Ok(status)) = known.statuses.get(node) {
                facts.is_alive = true;
                facts.for_ms = unix_ms().saturating_sub(status.started_unix_ms);
            }
        }
        known
    }

    /// Bytes that the replica of a shard on a node has copied.
    pub(crate) fn copied(&self, shard: u32, node: u64) -> u64 {
        let status = self.statuses.get(&node).and_then(|status| status.as_ref().ok());
        let replica = status.and_then(|status| status.replicas.iter().find(|replica| replica.shard == shard));
        replica.map_or(0, |replica| replica.fetched_bytes.max(replica.blocks_bytes))
    }

    /// Brings the facts up to date that need no question.
    pub(crate) fn look(&mut self, context: &NodeContext) {
        let (meta, live) = (context.meta(), context.live());
        let facts = |node: u64| {
            let (is_alive, since) = context.presence.of(node);
            let status = self.statuses.get(&node).and_then(|status| status.as_ref().ok());
            let runs_for = status.map_or(0, |status| unix_ms().saturating_sub(status.started_unix_ms));
            let since_ms = since.as_millis() as u64;
            NodeFacts {
                is_alive,
                // This node may have begun to look later than the other one has started.
                for_ms: if is_alive { since_ms.max(runs_for) } else { since_ms },
                is_full: live.get(&node).is_some_and(|peer| peer.disk_full),
                disk_used: status.map_or(0, |status| status.disk_total_bytes.saturating_sub(status.disk_free_bytes)),
                disk_bytes: status.map_or(0, |status| status.disk_total_bytes),
            }
        };
        self.nodes = meta.nodes.keys().map(|node| (*node, facts(*node))).collect();
    }
}

/// Facts of the shards that some node has reported.
fn shard_facts(statuses: &Statuses) -> BTreeMap<u32, ShardFacts> {
    let mut replicas: BTreeMap<u32, Vec<(u64, &proto::ReplicaStatus)>> = BTreeMap::new();
    for (node, status) in statuses {
        for replica in status.iter().flat_map(|status| &status.replicas).filter(|replica| replica.shard != META_SHARD) {
            replicas.entry(replica.shard).or_default().push((*node, replica));
        }
    }
    replicas.into_iter().map(|(shard, replicas)| (shard, facts_of(&replicas))).collect()
}

fn facts_of(replicas: &[(u64, &proto::ReplicaStatus)]) -> ShardFacts {
    // The load must not depend on the leader. A replica that has just caught up reports more than the others, and a
    // change of leaders for the load would then be taken back in the next round.
    let mut loads: Vec<u64> = replicas.iter().map(|(_, replica)| replica.load_bytes_per_s).collect();
    loads.sort_unstable();
    let leader = replicas.iter().rfind(|(_, replica)| replica.leads);
    ShardFacts {
        bytes: replicas.iter().map(|(_, replica)| replica.blocks_bytes + replica.head_bytes).max().unwrap_or(0),
        load: loads.get(loads.len().saturating_sub(1) / 2).map_or(0.0, |load| *load as f64),
        leader: leader.map(|(node, _)| *node),
        voters: leader.iter().flat_map(|(_, replica)| &replica.voters).copied().collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_load_of_a_shard_does_not_depend_on_its_leader() {
        for leader in [None, Some(1), Some(2), Some(3)] {
            let replicas = [(1, 1000), (2, 1010), (3, 90_000)].map(|(node, load_bytes_per_s)| {
                (node, proto::ReplicaStatus { leads: leader == Some(node), load_bytes_per_s, ..Default::default() })
            });
            let facts = facts_of(&replicas.each_ref().map(|(node, replica)| (*node, replica)));
            assert_eq!((facts.load, facts.leader), (1010.0, leader));
        }
    }
}
