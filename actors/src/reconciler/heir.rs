//! The replica that leads a group after this node.
use trine_raft::{Group, ReplicaId};

use super::view_of;
use crate::balancer::able_nodes;
use crate::context::NodeContext;
use crate::host::clock::unix_ms;

/// Chooses the voter that takes over from this node: one that keeps up, on a node that is ready and not in maintenance itself.
pub(crate) fn heir(context: &NodeContext, shard: u32, group: &Group) -> Option<ReplicaId> {
    if !group.is_leader() {
        return None;
    }
    let view = view_of(group);
    if !view.is_settled() {
        return None;
    }
    let (live, meta, now_ms) = (context.live(), context.meta(), unix_ms());
    let voters = group.status().voters;
    let mut heirs: Vec<(ReplicaId, u64)> = voters.iter().map(|(replica, node)| (*replica, node.0)).collect();
    heirs.retain(|(replica, node)| {
        *replica != group.replica() && live.get(node).is_some_and(|peer| peer.ready && !peer.disk_full)
    });
    if context.must_lead_nothing() {
        heirs.retain(|(replica, node)| view.may_lead(replica.0) && !meta.in_maintenance(*node, now_ms));
    } else {
        // This node is only slow. If each majority needs a slow node, a hand-over gains little, and its election may fail.
        heirs.retain(|(_, node)| !context.is_slow(*node));
        if heirs.len() <= voters.len() / 2 {
            return None;
        }
        // A very slow leader gets all answers late, so no follower seems to keep up.
        let hears_none = !heirs.iter().any(|(replica, _)| view.may_lead(replica.0));
        let able = able_nodes(context, &meta, now_ms);
        heirs.retain(|(replica, node)| able.contains(node) && (hears_none || view.may_lead(replica.0)));
    }
    // A node that is slow or being drained would have to give the lead away again.
    let rank = |node: u64| (meta.retiring.contains(&node), context.is_slow(node));
    let best = heirs.iter().map(|(_, node)| rank(*node)).min()?;
    heirs.retain(|(_, node)| rank(*node) == best);
    // The shards of this node go to all others alike.
    heirs.get(shard as usize % heirs.len().max(1)).map(|(replica, _)| *replica)
}
