//! Times since which nodes are alive or dead, as this node has seen it.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

#[derive(Debug, Default)]
pub(crate) struct Presence(Mutex<BTreeMap<u64, (bool, Instant)>>);

impl Presence {
    /// Notes which nodes are alive now.
    pub(crate) fn note(&self, nodes: impl Iterator<Item = u64>, is_alive: impl Fn(u64) -> bool) {
        let mut seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        let before = std::mem::take(&mut *seen);
        *seen = nodes
            .map(|node| {
                let is_alive = is_alive(node);
                let same = before.get(&node).copied().filter(|(was_alive, _)| *was_alive == is_alive);
                (node, same.unwrap_or((is_alive, now)))
            })
            .collect();
    }

    /// Whether a node is alive, and for how long it has been alive or dead.
    pub(crate) fn of(&self, node: u64) -> (bool, Duration) {
        let seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        seen.get(&node).map_or((false, Duration::ZERO), |(is_alive, since)| (*is_alive, since.elapsed()))
    }

    /// Nodes that have been dead for so long.
    pub(crate) fn dead_for(&self, time: Duration) -> BTreeSet<u64> {
        let seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_dead = |(is_alive, since): &(bool, Instant)| !is_alive && since.elapsed() >= time;
        seen.iter().filter(|(_, seen)| is_dead(seen)).map(|(node, _)| *node).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_lasts_until_it_changes() {
        let presence = Presence::default();
        presence.note([1, 2].into_iter(), |node| node == 1);
        let before = [1, 2].map(|node| presence.of(node));
        assert_eq!(before.map(|(is_alive, _)| is_alive), [true, false]);
        presence.note([1, 2].into_iter(), |node| node == 1);
        assert!(presence.of(2).1 >= before[1].1);
        assert_eq!(presence.dead_for(Duration::ZERO), [2].into());
        assert_eq!(presence.dead_for(Duration::from_secs(60)), [].into());
        presence.note([1].into_iter(), |_| false);
        assert_eq!(presence.dead_for(Duration::ZERO), [1].into(), "node 2 is none of the cluster any more");
    }
}
