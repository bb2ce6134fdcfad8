//! The replica that leads a group after this node.
use trine_raft::{Group, ReplicaId};

use super::view_of;
use crate::context::NodeContext;
use crate::host::clock::unix_ms;

/// Chooses the voter that takes over from this node: one that keeps up, on a node that is ready and not in maintenance itself.
pub(crate) fn heir(context: &NodeContext, shard: u32, group: &Group) -> Option<ReplicaId> {
    let status = group.status();
    if !status.is_leader {
        return None;
    }
    let (live, meta, now_ms) = (context.live(), context.meta(), unix_ms());
    let may_lead = |node: u64| {
        live.get(&node).is_some_and(|peer| peer.ready && !peer.disk_full) && !meta.in_maintenance(node, now_ms)
    };
    let view = view_of(group);
    if !view.is_settled() {
        return None;
    }
    let heirs = status
        .voters
        .iter()
        .filter(|(replica, node)| **replica != group.replica() && may_lead(node.0) && view.may_lead(replica.0));
    // A node that is being drained would have to give the lead away again.
    let (staying, retiring): (Vec<_>, Vec<_>) = heirs.partition(|(_, node)| !meta.retiring.contains(&node.0));
    let heirs = if staying.is_empty() { retiring } else { staying };
    // The shards of this node go to all others alike.
    heirs.get(shard as usize % heirs.len().max(1)).map(|(replica, _)| **replica)
}
