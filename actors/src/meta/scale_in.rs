//! Nodes that a StatefulSet has no place for. Their drain is the only automatic one, so it needs no record of its own.
use super::operations::{Operation, OperationState};
use super::state::{MetaState, ShardRecord};

impl MetaState {
    /// Returns the drain that empties or has emptied a node, if a smaller StatefulSet has caused it.
    pub(crate) fn scale_in_of(&self, node: u64) -> Option<&Operation> {
        self.retiring.get(&node)?;
        // A pod with a new volume has a new id, and inherits the drain.
        let name = self.name_of(node);
        let drains = |operation: &&Operation| {
            operation.state != OperationState::Cancelled
                && operation.work.drained().any(|drained| self.name_of(drained) == name)
        };
        self.balance.past.iter().chain(&self.balance.open).rfind(drains).filter(|drain| drain.is_automatic)
    }

    /// Whether a shard needs draining nodes that are `away` for its majority. A replica counts at its old place until its
    /// move has ended.
    pub(crate) fn is_at_risk(&self, record: &ShardRecord, is_away: impl Fn(u64) -> bool) -> bool {
        let arrives = |replica: u64| record.leaving.iter().any(|left| left.successor == replica);
        let leaving = record.leaving.iter().map(|left| (left.replica, left.node));
        let all = record.replicas.iter().map(|held| (held.replica, held.node)).chain(leaving);
        let holders: Vec<u64> = all.filter(|(replica, _)| !arrives(*replica)).map(|(_, node)| node).collect();
        let away = holders.iter().filter(|node| self.retiring.contains(node) && is_away(**node)).count();
        away > 0 && away * 2 >= holders.len()
    }
}
