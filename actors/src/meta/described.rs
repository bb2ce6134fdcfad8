//! Commands that place replicas and leaders, in words for the log.
use std::collections::BTreeMap;

use trine_protocol::text::plural::counted;

use super::{Command, META_SHARD, MetaState};

impl MetaState {
    /// Describes a command before it is applied. Nodes have their names, because their ids tell a reader nothing.
    pub(crate) fn described(&self, command: &Command) -> String {
        let name = |node: u64| self.nodes.get(&node).map_or_else(|| format!("node {node}"), |node| node.name.clone());
        let group = |shard: u32| if shard == META_SHARD { "the metadata".to_owned() } else { format!("shard {shard}") };
        match command {
            Command::AddReplica { shard, node } => format!("add a replica of {} on {}", group(*shard), name(*node)),
            Command::RemoveReplica { shard, replica } => format!("remove replica {replica} of {}", group(*shard)),
            Command::ReplaceReplica { shard, replica, node, .. } => {
                format!("move replica {replica} of {} to {}", group(*shard), name(*node))
            }
            Command::MoveReplica { record, .. } => {
                format!("move {} from {} to {}", group(record.shard), name(record.from), name(record.to))
            }
            Command::ForgetNode { node } => format!("remove {}", name(*node)),
            Command::SetLeaders { leaders } => {
                let mut counts: BTreeMap<String, usize> = BTreeMap::new();
                leaders.values().for_each(|node| *counts.entry(name(*node)).or_default() += 1);
                let parts = counts.iter().map(|(name, count)| format!("{name} leads {}", counted(*count, "shard[s]")));
                parts.collect::<Vec<_>>().join(", ")
            }
            Command::StartOperation(_) => "start an operation; see `trine admin operations`".to_owned(),
            other => format!("{other:?}"),
        }
    }
}
