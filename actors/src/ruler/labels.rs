//! External labels that differ between nodes. An alert whose labels depend on its node would notify again whenever its group
//! moves, so such labels are left out.
use std::collections::{BTreeMap, BTreeSet};

use tracing::warn;
use trine_collect::config::Loaded;
use trine_store::model::signal::key_hash;

use crate::gossip::{Peer, Peers};

/// Key of the configuration's digest among the labels.
const FILES: &str = "";

/// Hashes of values, by label.
type Hashes = BTreeMap<String, u64>;

/// Labels that were found to differ. They stay out, because a node that is away would bring them back.
#[derive(Debug, Default)]
pub(super) struct Differing(BTreeSet<String>);

/// Text about the configuration of a node for the others: a digest of its files, and hashes of the external labels whose values come
/// from the environment.
pub(super) fn announced(loaded: &Loaded) -> String {
    let labels = loaded.config.global.external_labels.iter();
    let labels = labels.filter(|(name, _)| loaded.environment_labels.contains(*name));
    let mut hashes: Hashes = labels.map(|(name, value)| (name.clone(), key_hash("", value.as_bytes()))).collect();
    if loaded.digest != 0 {
        hashes.insert(FILES.to_owned(), loaded.digest);
    }
    if hashes.is_empty() { String::new() } else { serde_json::json!(hashes).to_string() }
}

/// Names of the nodes whose files differ from those of `me`.
pub(super) fn other_files(peers: &Peers, me: u64) -> Vec<String> {
    let digest = |peer: &Peer| {
        let hashes: Hashes = serde_json::from_str(&peer.labels).unwrap_or_default();
        hashes.get(FILES).copied()
    };
    let Some(own) = peers.get(&me).map(digest) else { return Vec::new() };
    let others = peers.iter().filter(|(node, peer)| **node != me && digest(peer) != own);
    others.map(|(_, peer)| peer.node.name.clone()).collect()
}

impl Differing {
    /// Compares what the nodes have announced. Returns whether more labels differ than before.
    pub(super) fn look(&mut self, peers: &Peers) -> bool {
        let mut known: BTreeMap<String, u64> = BTreeMap::new();
        let mut has_new = false;
        for peer in peers.values().filter(|peer| !peer.labels.is_empty()) {
            let hashes: Hashes = serde_json::from_str(&peer.labels).unwrap_or_default();
            for (name, hash) in hashes.into_iter().filter(|(name, _)| name != FILES) {
                let other = *known.entry(name.clone()).or_insert(hash);
                if other != hash && self.0.insert(name.clone()) {
                    warn!(label = name, "an external label differs between nodes, so alerts do not have it");
                    has_new = true;
                }
            }
        }
        has_new
    }

    /// The labels that alerts have.
    pub(super) fn without(&self, labels: &BTreeMap<String, String>) -> BTreeMap<String, String> {
        labels.iter().filter(|(name, _)| !self.0.contains(*name)).map(|(n, v)| (n.clone(), v.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::NodeRecord;

    #[test]
    fn labels_of_a_node_are_left_out() {
        let mut loaded = Loaded::default();
        let labels = [("pod", "trine-0"), ("region", "eu"), ("cluster", "a")];
        loaded.config.global.external_labels = labels.map(|(n, v)| (n.to_owned(), v.to_owned())).into();
        loaded.environment_labels = ["pod".to_owned(), "region".to_owned()].into();
        let first = announced(&loaded);
        loaded.config.global.external_labels.insert("pod".to_owned(), "trine-1".to_owned());
        loaded.config.global.external_labels.insert("cluster".to_owned(), "b".to_owned());
        let text = String::new;
        let peer = |id: u64, labels: &str| {
            let node = NodeRecord { id, name: text(), rpc: text(), http: text(), zone: text(), version: text() };
            let labels = labels.to_owned();
            (
                id,
                Peer {
                    node,
                    cluster: text(),
                    ready: true,
                    disk_full: false,
                    room_from_ms: [0; 3],
                    rejoin: String::new(),
                    gossip: None,
                    labels,
                },
            )
        };
        let mut differing = Differing::default();
        assert!(!differing.look(&[peer(1, &first), peer(2, "")].into()));
        assert!(differing.look(&[peer(1, &first), peer(2, &announced(&loaded))].into()));
        assert!(!differing.look(&[peer(1, &first)].into()));
        let mut with_files = loaded.clone();
        with_files.digest = 5;
        let peers: Peers = [peer(1, &first), peer(2, &announced(&loaded)), peer(3, &announced(&with_files))].into();
        assert_eq!([1, 3, 4].map(|me| other_files(&peers, me).len()), [1, 2, 0]);
        assert!(!differing.look(&peers), "files are no label");
        let kept: Vec<String> = differing.without(&loaded.config.global.external_labels).into_keys().collect();
        assert_eq!(kept, ["cluster", "region"]);
    }
}
