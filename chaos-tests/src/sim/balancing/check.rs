//! Rules that hold for every command, and those that hold once all is settled.
use std::collections::BTreeMap;

use trine_actors::meta::{Command, META_SHARD, MetaState, MoveRecord, Why, Work};
use trine_actors::placement::planner::{Policy, replicas_wanted};

use super::world::World;
use crate::sim::Violation;

/// Sum of the squares of the replicas in each zone: it grows when replicas come together.
fn crowding(meta: &MetaState, nodes: impl Iterator<Item = u64>) -> usize {
    let mut zones: BTreeMap<&str, usize> = BTreeMap::new();
    nodes.for_each(|node| *zones.entry(meta.zone_of(node)).or_default() += 1);
    zones.values().map(|count| count * count).sum()
}

impl World {
    /// Looks at a command before it is applied.
    pub(super) fn check(&mut self, command: &Command) -> Result<(), Violation> {
        self.check_way(command)?;
        match command {
            Command::RemoveReplica { shard, .. } if *shard != META_SHARD => {
                let count = self.meta.shards[shard].replicas.len();
                match count > Policy::default().replication_factor {
                    true => Ok(()),
                    false => Violation::found("no shard loses a replica", format!("{command:?}, it has {count}")),
                }
            }
            Command::AddReplica { shard, node } if *shard != META_SHARD => self.check_target(*shard, *node, true),
            Command::MoveReplica { record, at_ms, .. } => self.check_move(record, *at_ms),
            _ => Ok(()),
        }
    }

    /// Nothing may return to where it has just left.
    fn check_way(&mut self, command: &Command) -> Result<(), Violation> {
        let ways: Vec<(&'static str, u32, Option<u64>, u64)> = match command {
            Command::MoveReplica { record, .. } => vec![("replica", record.shard, Some(record.from), record.to)],
            Command::SetLeaders { leaders } => {
                let before = |shard: &u32| self.meta.balance.leaders.get(shard).copied();
                leaders.iter().map(|(shard, to)| ("leader", *shard, before(shard), *to)).collect()
            }
            _ => return Ok(()),
        };
        let end = self.trace_end();
        let Some(left) = &mut self.left else { return Ok(()) };
        for (what, shard, from, to) in ways {
            if left.contains(&(what, shard, to)) {
                let detail = format!("{what} of shard {shard} to n{to}; {end}");
                return Violation::found("nothing goes back and forth while loads vary by 5 %", detail);
            }
            left.extend(from.map(|from| (what, shard, from)));
        }
        Ok(())
    }

    fn check_target(&self, shard: u32, to: u64, is_urgent: bool) -> Result<(), Violation> {
        let (nodes, shards) = &self.believed;
        let (facts, bytes) = (nodes.get(&to).copied().unwrap_or_default(), shards.get(&shard).map_or(0, |f| f.bytes));
        let part = if is_urgent { 1.0 } else { Policy::default().disk };
        let fits = (facts.disk_used + bytes) as f64 <= facts.disk_bytes as f64 * part;
        if facts.is_full || !fits {
            return Violation::found(
                "no copy goes where there is no room",
                format!("shard {shard} of {bytes} bytes to n{to}: {facts:?}"),
            );
        }
        let is_free = self.meta.shards[&shard].on_node(to).is_none() && !self.meta.retiring.contains(&to);
        if !facts.is_alive || !is_free {
            return Violation::found(
                "copies go to living nodes that lack the shard",
                format!("shard {shard} to n{to}"),
            );
        }
        Ok(())
    }

    fn check_move(&self, moved: &MoveRecord, at_ms: u64) -> Result<(), Violation> {
        let MoveRecord { shard, replica, from, to, why, .. } = *moved;
        self.check_target(shard, to, matches!(why, Why::Dead | Why::Asked))?;
        let record = &self.meta.shards[&shard];
        let before = record.replicas.iter().map(|held| held.node);
        let after = before.clone().map(|node| if node == from { to } else { node });
        let (now, then) = (crowding(&self.meta, before), crowding(&self.meta, after));
        let mut leaving = record.leaving.iter().map(|left| left.node);
        let is_urgent = leaving.any(|node| self.meta.retiring.contains(&node) || !self.believed.0[&node].is_alive);
        if then > now && !is_urgent && !matches!(why, Why::Dead | Why::Draining | Why::Asked) {
            return Violation::found("no move brings replicas together in a zone", format!("{moved:?}"));
        }
        // A copy that stands still on a full disk is no reason to wait.
        if !self.is_whole(replica) {
            return Ok(());
        }
        let times = self.meta.balance.moved_ms.get(&shard).and_then(|times| times.last()).copied();
        let began_ms = self.meta.balance.open.iter().map(|operation| operation.began_ms).min().unwrap_or(at_ms);
        let is_asked = self.meta.balance.open.iter().any(|open| open.work == Work::Rebalance && !open.is_automatic);
        let is_balance = !is_asked && matches!(why, Why::DiskFull | Why::Bytes { .. } | Why::Load { .. });
        match times.filter(|last| is_balance && *last < began_ms && at_ms < last + Policy::default().rest_ms) {
            None => Ok(()),
            Some(last) => Violation::found(
                "a shard that was moved for balance rests",
                format!("{moved:?} at {at_ms}, and before at {last}"),
            ),
        }
    }

    /// Every shard has what the cluster can give it.
    pub(super) fn check_rest(&self) -> Result<(), Violation> {
        let stays = |node: &u64| self.nodes[node].is_alive && !self.meta.retiring.contains(node);
        let nodes: Vec<u64> = self.meta.nodes.keys().copied().filter(stays).collect();
        let wanted = replicas_wanted(nodes.len(), Policy::default().replication_factor);
        let zones = nodes.iter().map(|node| self.meta.zone_of(*node)).collect::<std::collections::BTreeSet<_>>().len();
        for (shard, record) in &self.meta.shards {
            if record.replicas.len() < wanted {
                return Violation::found("every shard has its replicas", format!("shard {shard}: {record:?}"));
            }
            let held = || record.replicas.iter().map(|held| held.node);
            let least = zones >= record.replicas.len() && held().all(|node| stays(&node));
            if least && crowding(&self.meta, held()) > record.replicas.len() {
                return Violation::found(
                    "replicas share no zone without need",
                    format!("shard {shard}: {record:?}; {}", self.unrest()),
                );
            }
        }
        Ok(())
    }
}
