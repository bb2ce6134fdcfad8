//! Finding other nodes: the entries of `cluster.join`, with the addresses that they lead to now.
mod kubernetes;
mod source;
mod srv;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tracing::debug;

pub use source::{Source, SourceError};

use crate::context::NodeContext;

/// Time limit for one entry.
const PATIENCE: Duration = Duration::from_secs(2);
/// Interval between two looks while this node has no cluster, and afterwards.
const LOOK_OFTEN: Duration = Duration::from_millis(500);
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// Longest wait for Kubernetes to name the zone of a new pod.
const ZONE_PATIENCE: Duration = Duration::from_secs(15);

/// One entry of `join`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seed {
    pub name: String,
    /// Addresses that the name resolves to now.
    pub addresses: BTreeSet<SocketAddr>,
}

impl Seed {
    /// Whether all nodes behind it have been heard of. One node may have an address of each family, and gossips from
    /// one.
    pub(crate) fn is_heard(&self, heard: &BTreeSet<SocketAddr>) -> bool {
        let (v4, v6): (Vec<_>, Vec<_>) = self.addresses.iter().partition(|a| a.is_ipv4());
        [v4, v6].iter().any(|family| !family.is_empty() && family.iter().all(|a| heard.contains(a)))
    }
}

/// Seeds of all entries. `None` until they have been looked up once.
pub(crate) type Seeds = watch::Receiver<Option<Arc<Vec<Seed>>>>;

/// Looks all entries up again and again, and greets those nodes that gossip does not know. Gossip itself would look again only after
/// a minute.
pub(crate) fn start(context: &Arc<NodeContext>) -> Seeds {
    let (sender, found) = watch::channel(None);
    let context = context.clone();
    tokio::spawn(async move {
        let mut stopping = context.stopping.subscribe();
        let look = async {
            loop {
                let seeds = look_up(&context.config.join, context.config.gossip_listen.port()).await;
                greet(&context, &seeds);
                sender.send_replace(Some(Arc::new(seeds)));
                let is_member = context.meta.get().is_some();
                tokio::time::sleep(if is_member { LOOK_EVERY } else { LOOK_OFTEN }).await;
            }
        };
        tokio::select! {
            () = look => {}
            _ = stopping.wait_for(|stopping| *stopping) => {}
        }
    });
    found
}

/// Returns the seeds that the entries lead to now. `gossip_port` applies where a source names no port.
pub async fn look_up(entries: &[String], gossip_port: u16) -> Vec<Seed> {
    let look = async |entry: &String| {
        let Ok(source) = Source::parse(entry) else { return Vec::new() };
        let found = tokio::time::timeout(PATIENCE, source.addresses(gossip_port)).await.unwrap_or_default();
        // Another entry names the same pods, so nobody has to wait for the API of Kubernetes.
        let is_needless = matches!(source, Source::Kubernetes { .. }) && entries.len() > 1;
        let seed = |addresses| Seed { name: entry.clone(), addresses };
        let known = (!found.addresses.is_empty() || found.is_complete).then(|| seed(found.addresses));
        // One without addresses stands for the nodes that could not be found.
        let missing = (!found.is_complete && !is_needless).then(|| seed(BTreeSet::new()));
        known.into_iter().chain(missing).collect()
    };
    futures::future::join_all(entries.iter().map(look)).await.into_iter().flatten().collect()
}

fn greet(context: &NodeContext, seeds: &[Seed]) {
    let Some(gossip) = context.gossip.get() else { return };
    let known: BTreeSet<SocketAddr> = context.live().into_values().filter_map(|peer| peer.gossip).collect();
    for address in seeds.iter().flat_map(|seed| &seed.addresses).filter(|address| !known.contains(address)) {
        gossip.greet(*address);
    }
}

/// The zone of this node as Kubernetes knows it, if an entry asks Kubernetes. Pods learn it this way where the API for their own
/// labels does not tell it.
pub(crate) async fn zone_of(entries: &[String], node_name: &str) -> Option<String> {
    let sources: Vec<Source> = entries.iter().filter_map(|entry| Source::parse(entry).ok()).collect();
    let asks = sources.iter().any(|source| matches!(source, Source::Kubernetes { .. }));
    let look = async {
        loop {
            for source in &sources {
                if let Some(zone) = source.zone_of(node_name).await {
                    return zone;
                }
            }
            debug!("Kubernetes does not name the zone of this pod yet");
            tokio::time::sleep(LOOK_OFTEN).await;
        }
    };
    if asks { tokio::time::timeout(ZONE_PATIENCE, look).await.ok().flatten() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_is_heard_with_all_its_addresses_of_one_family() {
        let set = |addresses: &[&str]| addresses.iter().map(|text| text.parse().unwrap()).collect::<BTreeSet<_>>();
        let seed = |addresses: &[&str]| Seed { name: "nodes.test:7071".to_owned(), addresses: set(addresses) };
        let nodes = seed(&["127.0.0.2:7071", "127.0.0.3:7071", "[fd00::2]:7071"]);
        assert!(!nodes.is_heard(&set(&["127.0.0.2:7071"])), "the other node may belong to a cluster");
        assert!(nodes.is_heard(&set(&["127.0.0.2:7071", "127.0.0.3:7071"])));
        assert!(!seed(&[]).is_heard(&nodes.addresses));
    }
}
