//! Nodes that have answered no pulse for a while. Groups sleep without their replicas there, until the node is heard again.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use crate::ids::NodeId;

/// Longer than a restart of a connection, or a usual pause of a busy node.
const ABSENT_AFTER: Duration = Duration::from_secs(2);

/// The nodes that have missed their last pulse.
#[derive(Debug, Default)]
pub(crate) struct Absence(watch::Sender<BTreeMap<NodeId, Silence>>);

#[derive(Clone, Copy, Debug)]
enum Silence {
    Since(Instant),
    Absent,
}

fn is_absent(silent: &BTreeMap<NodeId, Silence>, node: NodeId) -> bool {
    matches!(silent.get(&node), Some(Silence::Absent))
}

impl Absence {
    /// Notes whether a node has answered a pulse.
    pub(crate) fn note(&self, node: NodeId, has_answered: bool) {
        self.0.send_if_modified(|silent| {
            if has_answered {
                return silent.remove(&node).is_some();
            }
            let silence = silent.entry(node).or_insert_with(|| Silence::Since(Instant::now()));
            if matches!(silence, Silence::Since(since) if since.elapsed() >= ABSENT_AFTER) {
                *silence = Silence::Absent;
            }
            false
        });
    }

    /// Forgets the nodes that get no more pulses, because nothing would show their return.
    pub(crate) fn retain(&self, gets_pulses: impl Fn(NodeId) -> bool) {
        self.0.send_if_modified(|silent| {
            let before = silent.len();
            silent.retain(|node, _| gets_pulses(*node));
            silent.len() < before
        });
    }

    pub(crate) fn is_silent(&self, node: NodeId) -> bool {
        self.0.borrow().contains_key(&node)
    }

    pub(crate) fn is_absent(&self, node: NodeId) -> bool {
        is_absent(&self.0.borrow(), node)
    }

    /// Waits while a node is absent.
    pub(crate) async fn returned(&self, node: NodeId) {
        drop(self.0.subscribe().wait_for(|silent| !is_absent(silent, node)).await);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_node_is_absent_from_its_late_failure_to_its_next_answer() {
        let (absence, node) = (Absence::default(), NodeId(1));
        absence.note(node, false);
        tokio::time::advance(ABSENT_AFTER).await;
        assert!(absence.is_silent(node) && !absence.is_absent(node), "one failure proves little");
        absence.note(node, false);
        let mut returned = std::pin::pin!(absence.returned(node));
        assert!(absence.is_absent(node) && returned.as_mut().now_or_never().is_none());
        absence.note(node, true);
        returned.await;
        assert!(!absence.is_silent(node));
    }
}
