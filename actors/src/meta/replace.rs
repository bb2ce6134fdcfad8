//! Replacing replicas and nodes, as commands ask for it.
use std::collections::BTreeSet;

use super::META_SHARD;
use super::command::Reply;
use super::state::{GoneNode, LeavingReplica, MetaState, NodeRecord, ReplicaRecord, ShardRecord};
use crate::error::wire_text::Refusal;
use crate::host::level::{Level, number_of};

/// Bound of [`MetaState::drained_names`], because each name becomes a series.
const DRAINED_NAMES_MAX: usize = 1024;

impl MetaState {
    /// Whether a node has given all its shards away. The cluster does not miss it when it stops.
    pub fn is_drained(&self, node: u64) -> bool {
        self.retiring.contains(&node) && !self.holds_data(node)
    }

    /// Names of the drained nodes, and of the removed ones whose name no member has.
    pub fn drained_names(&self) -> BTreeSet<&str> {
        let drained = self.nodes.values().filter(|node| self.is_drained(node.id)).map(|node| node.name.as_str());
        let removed = self.gone.iter().filter(|(id, gone)| self.namesake(**id, &gone.name).is_none());
        drained.chain(removed.map(|(_, gone)| gone.name.as_str())).take(DRAINED_NAMES_MAX).collect()
    }

    pub(super) fn replace_replica(&mut self, shard: u32, replica: u64, node: u64, lost: bool) -> Reply {
        if !self.nodes.contains_key(&node) {
            return Reply::Refused(Refusal::UnknownNode { node });
        }
        if !lost && let Err(refusal) = self.check_not_splitting(shard) {
            return Reply::Refused(refusal);
        }
        let Some(record) = self.record_mut(shard) else {
            return Reply::Refused(Refusal::UnknownShard { shard });
        };
        if let Some(leaving) = record.leaving.iter_mut().find(|r| r.replica == replica) {
            leaving.lost |= lost;
            return Reply::Replica(leaving.successor);
        }
        let Some(at) = record.replicas.iter().position(|r| r.replica == replica) else {
            return Reply::Refused(Refusal::UnknownReplica { shard, replica });
        };
        // A sound one that is leaving has the data until its successor has it too.
        if lost && record.replicas.len() == 1 && record.leaving.iter().all(|r| r.lost) {
            return Reply::Refused(Refusal::OnlyReplica);
        }
        if record.replicas.iter().any(|r| r.node == node && r.replica != replica) {
            return Reply::Refused(Refusal::NodeHasOther { node, shard });
        }
        let successor = self.draw_replica();
        if let Some(record) = self.record_mut(shard) {
            let before = std::mem::replace(&mut record.replicas[at], ReplicaRecord { replica: successor, node });
            record.leaving.push(LeavingReplica { replica, node: before.node, successor, lost });
            record.generation += 1;
        }
        Reply::Replica(successor)
    }

    /// Shards that only the old node had stay its own: nobody else has their data, and an empty replica must not pass
    /// for it.
    pub(super) fn replace_node(&mut self, old: u64, node: NodeRecord) -> Reply {
        if let Some(gone) = self.gone.get(&node.id) {
            return Reply::Refused(gone.refusal());
        }
        if number_of(&node.version) < self.level.number() {
            return Reply::Refused(self.below_level(&node));
        }
        let Some(before) = self.nodes.get(&old) else {
            return Reply::Refused(Refusal::UnknownNode { node: old });
        };
        if old == node.id || before.name != node.name {
            return Reply::Refused(Refusal::NotNamesake { node: old, name: node.name });
        }
        let (id, name) = (node.id, before.name.clone());
        self.nodes.insert(id, node);
        let held: Vec<(u32, u64)> =
            self.records().filter_map(|(shard, r)| Some((shard, r.on_node(old)?.replica))).collect();
        for (shard, replica) in held {
            // Refused for an only replica: see above.
            drop(self.replace_replica(shard, replica, id, true));
        }
        let shards: Vec<u32> = self.records().map(|(shard, _)| shard).collect();
        for shard in shards {
            let leaving = self.record_mut(shard).map(|r| r.leaving.iter_mut()).into_iter().flatten();
            leaving.filter(|r| r.node == old).for_each(|r| r.lost = true);
        }
        self.nodes.remove(&old);
        let is_draining = self.retiring.remove(&old);
        if is_draining && self.level > Level::FIRST {
            self.retiring.insert(id);
        }
        self.balance.open.iter_mut().for_each(|operation| operation.work.rename(old, id));
        self.maintenance.remove(&old);
        if let Some(options) = self.balance.options.remove(&old) {
            self.balance.options.insert(id, options);
        }
        self.forget_options(old);
        self.gone.insert(old, GoneNode { name, replaced_by: id });
        self.add_replica(META_SHARD, id)
    }

    pub(super) fn forget_node(&mut self, node: u64) -> Reply {
        let leaves = |r: &ShardRecord| r.leaving.iter().any(|l| l.node == node);
        let holds = |(shard, r): (u32, &ShardRecord)| (r.on_node(node).is_some() || leaves(r)).then_some(shard);
        if let Some(shard) = self.records().find_map(holds) {
            return Reply::Refused(Refusal::NodeHoldsReplica { node, shard });
        }
        self.retiring.remove(&node);
        self.maintenance.remove(&node);
        self.forget_options(node);
        if let Some(before) = self.nodes.remove(&node) {
            self.gone.insert(node, GoneNode { name: before.name, replaced_by: 0 });
        }
        Reply::Done
    }
}
