//! Questions to all nodes of the cluster. A drained node may be stopped, so its silence is never reported.
use futures::future::join_all;

use super::Cluster;
use crate::error::PeerError;
use crate::meta::NodeRecord;

impl Cluster {
    /// Calls `ask` with the id of each node at once, this one included. Leaves out drained nodes that do not answer.
    pub(super) async fn ask_nodes<T, F>(&self, ask: impl Fn(u64) -> F) -> Vec<(NodeRecord, Result<T, PeerError>)>
    where
        F: Future<Output = Result<T, PeerError>>,
    {
        let (meta, live) = (self.context.meta(), self.context.live());
        let mut nodes: Vec<NodeRecord> = meta.nodes.values().cloned().collect();
        nodes.retain(|node| live.contains_key(&node.id) || !meta.is_drained(node.id));
        let asks: Vec<F> = nodes.iter().map(|node| ask(node.id)).collect();
        let answers = join_all(asks).await;
        // Gossip misses a node only some seconds after its end.
        nodes.into_iter().zip(answers).filter(|(node, answer)| answer.is_ok() || !meta.is_drained(node.id)).collect()
    }
}

/// Replaces the records of nodes by their names.
pub(super) fn by_name<T>(answers: Vec<(NodeRecord, T)>) -> Vec<(String, T)> {
    answers.into_iter().map(|(node, answer)| (node.name, answer)).collect()
}
