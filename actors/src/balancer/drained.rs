//! Drained nodes: they hold no shards and run on without a vote, until they are away for good.
use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::meta::{Command, META_SHARD, MetaState};

/// A drained node is forgotten when it has been away for this long.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(600);
/// A node that was never seen here is forgotten after this long: it died before, or it restarts while this node begins to lead.
const UNSEEN_FOR: Duration = Duration::from_secs(20);

/// Last sign of a node that is to be forgotten.
#[derive(Clone, Copy, Debug)]
struct Sign {
    at: Instant,
    was_alive: bool,
}

/// The last steps of draining nodes: a node that holds nothing gives its copy of the metadata up, and is forgotten then.
pub fn farewell(state: &MetaState) -> Vec<Command> {
    let holds = |node: u64| {
        state.records().any(|(shard, record)| {
            let leaves = record.leaving.iter().any(|left| left.node == node);
            leaves || (shard != META_SHARD && record.on_node(node).is_some())
        })
    };
    let step = |node: u64| match state.meta.on_node(node) {
        // Every other node has a replica of the metadata already.
        Some(held) => Command::RemoveReplica { shard: META_SHARD, replica: held.replica },
        None => Command::ForgetNode { node },
    };
    state.retiring.iter().copied().filter(|node| !holds(*node)).map(step).collect()
}

/// Nodes that are to be forgotten, as the metadata leader has seen them.
#[derive(Debug, Default)]
pub(super) struct Drained(BTreeMap<u64, Sign>);

impl Drained {
    /// Whether a step of a retirement may be taken now. The last steps, which make the cluster forget the node, wait.
    pub(super) fn may_go(
        &mut self,
        state: &MetaState,
        command: &Command,
        now: Instant,
        is_alive: impl Fn(u64) -> bool,
    ) -> bool {
        let node = match command {
            Command::RemoveReplica { shard: META_SHARD, replica } => {
                state.meta.replicas.iter().find(|held| held.replica == *replica).map(|held| held.node)
            }
            Command::ForgetNode { node } => Some(*node),
            _ => None,
        };
        let Some(node) = node else { return true };
        if is_alive(node) {
            self.0.insert(node, Sign { at: now, was_alive: true });
            return false;
        }
        let sign = *self.0.entry(node).or_insert(Sign { at: now, was_alive: false });
        let is_gone = now.duration_since(sign.at) >= if sign.was_alive { FORGOTTEN_AFTER } else { UNSEEN_FOR };
        if is_gone && matches!(command, Command::ForgetNode { .. }) {
            self.0.remove(&node);
        }
        is_gone
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drained_node_is_kept_while_it_runs() {
        let (mut drained, state, start) = (Drained::default(), MetaState::default(), Instant::now());
        let forget = Command::ForgetNode { node: 4 };
        assert!(!drained.may_go(&state, &forget, start, |_| false), "it may only restart");
        assert!(drained.may_go(&state, &forget, start + UNSEEN_FOR, |_| false), "it was dead before");
        assert!(!drained.may_go(&state, &forget, start, |_| true));
        assert!(!drained.may_go(&state, &forget, start + UNSEEN_FOR, |_| false));
        assert!(drained.may_go(&state, &forget, start + FORGOTTEN_AFTER, |_| false));
        let move_away = Command::ReplaceReplica { shard: 0, replica: 2, node: 1, lost: false };
        assert!(drained.may_go(&state, &move_away, start, |_| true));
    }
}
