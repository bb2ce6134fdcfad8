//! Finding other nodes: the entries of `cluster.join`, with the addresses that they lead to now.
pub mod generated_key;
mod source;
mod srv;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use tracing::{debug, warn};

pub use source::{Source, SourceError};

use trine_collect::kubernetes::peers::Lister;

use self::source::Found;
use crate::context::NodeContext;

/// Time limit for one entry.
const PATIENCE: Duration = Duration::from_secs(2);
/// Interval between two looks while this node has no cluster, and afterwards.
const LOOK_OFTEN: Duration = Duration::from_millis(500);
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// Interval between two greetings while a member is missing.
const GREET_EVERY: Duration = Duration::from_millis(250);
/// Longest interval between two requests to Kubernetes while a peer is missing.
const ASK_EVERY_MAX: Duration = Duration::from_secs(60);
/// Shortest interval between two warnings about DNS.
const WARN_EVERY: Duration = Duration::from_secs(60);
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

/// An entry of `join`, with the result of its last lookup.
struct Entry {
    name: String,
    source: Source,
    lister: Lister,
    found: Found,
}

impl Entry {
    fn read_all(names: &[String]) -> Vec<Self> {
        let read = |name: &String| {
            let source = Source::parse(name).ok()?;
            Some(Self { name: name.clone(), source, lister: Lister::default(), found: Found::default() })
        };
        names.iter().filter_map(read).collect()
    }

    fn asks_kubernetes(&self) -> bool {
        matches!(self.source, Source::Kubernetes { .. })
    }

    fn lacks_dns(&self) -> bool {
        matches!(self.source, Source::Host(_) | Source::Srv(_)) && !self.found.is_complete
    }

    async fn look_up(&mut self, gossip_port: u16) {
        let found = self.source.addresses(&mut self.lister, gossip_port);
        self.found = tokio::time::timeout(PATIENCE, found).await.unwrap_or_default();
    }
}

/// Looks all entries up again and again, and greets those nodes that gossip does not know.
pub(crate) fn start(context: &Arc<NodeContext>) -> Seeds {
    let (sender, found) = watch::channel(None);
    let context = context.clone();
    tokio::spawn(async move { context.unless_stopped(follow(&context, sender)).await });
    found
}

async fn follow(context: &NodeContext, sender: watch::Sender<Option<Arc<Vec<Seed>>>>) {
    let mut entries = Entry::read_all(&context.config.join);
    let (mut all_seen, mut asked) = (Instant::now(), Instant::now());
    let mut warned: Option<(Vec<String>, Instant)> = None;
    loop {
        // A member asks Kubernetes only while a peer is missing, and ever less often. A pod that starts asks by itself.
        let (meta, live) = (context.meta(), context.live());
        let lacks_peer = meta.nodes.keys().any(|node| !live.contains_key(node));
        let is_due = asked.elapsed() >= (all_seen.elapsed() / 4).min(ASK_EVERY_MAX);
        let asks = meta.nodes.is_empty() || lacks_peer && is_due;
        if !lacks_peer {
            all_seen = Instant::now();
        }
        if asks {
            asked = Instant::now();
        }
        let due = entries.iter_mut().filter(|entry| asks || !entry.asks_kubernetes());
        let looks: Vec<_> = due.map(|entry| look_up_and_greet(context, entry)).collect();
        futures::future::join_all(looks).await;
        sender.send_replace(Some(Arc::new(seeds(&entries))));

        let names: Vec<_> = entries.iter().filter(|entry| entry.lacks_dns()).map(|entry| entry.name.clone()).collect();
        if let Some((known, _)) = &mut warned {
            known.retain(|name| names.contains(name));
        }
        let is_news = warned.as_ref().is_none_or(|(known, time)| *known != names && time.elapsed() >= WARN_EVERY);
        if !names.is_empty() && is_news {
            warn!(?names, "DNS does not resolve entries of cluster.join, retrying; check the names and the DNS server");
            warned = Some((names.clone(), Instant::now()));
        }
        context.unresolved.store(Arc::new(names));
        if context.meta.get().is_none() {
            tokio::time::sleep(LOOK_OFTEN).await;
        } else if lacks_peer {
            // A founder that has lost its disk listens for a second before it founds another cluster.
            for _ in 0..LOOK_EVERY.as_millis() / GREET_EVERY.as_millis() {
                tokio::time::sleep(GREET_EVERY).await;
                entries.iter().for_each(|entry| greet(context, entry));
            }
        } else {
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
}

/// Greets at once, because another entry may wait for a DNS server that is down.
async fn look_up_and_greet(context: &NodeContext, entry: &mut Entry) {
    entry.look_up(context.config.gossip_listen.port()).await;
    greet(context, entry);
}

fn greet(context: &NodeContext, entry: &Entry) {
    let Some(gossip) = context.gossip.get() else { return };
    let known: BTreeSet<SocketAddr> = gossip.live().borrow().values().filter_map(|peer| peer.gossip).collect();
    entry.found.addresses.difference(&known).for_each(|address| gossip.greet(*address));
}

/// Returns the seeds that the entries lead to now. `gossip_port` applies where a source names no port.
pub async fn look_up(entries: &[String], gossip_port: u16) -> Vec<Seed> {
    let mut entries = Entry::read_all(entries);
    futures::future::join_all(entries.iter_mut().map(|entry| entry.look_up(gossip_port))).await;
    seeds(&entries)
}

fn seeds(entries: &[Entry]) -> Vec<Seed> {
    let mut seeds = Vec::new();
    for entry in entries {
        // DNS only repeats the EndpointSlices of a Service, and may be down or stale.
        let origin = entries.iter().find(|other| other.found.is_complete && other.lister.covers(&entry.name));
        let found = &origin.unwrap_or(entry).found;
        // Another entry names the same pods, so no node has to wait for the API of Kubernetes.
        let is_needless = entry.asks_kubernetes() && entries.len() > 1;
        let seed = |addresses| Seed { name: entry.name.clone(), addresses };
        seeds.extend((!found.addresses.is_empty() || found.is_complete).then(|| seed(found.addresses.clone())));
        // One without addresses stands for the nodes that could not be found.
        seeds.extend((!found.is_complete && !is_needless).then(|| seed(BTreeSet::new())));
    }
    seeds
}

/// The zone of this node as Kubernetes knows it, if an entry asks Kubernetes. Pods learn it this way where the API for their own
/// labels does not tell it.
pub(crate) async fn zone_of(entries: &[String], node_name: &str) -> Option<String> {
    let mut entries = Entry::read_all(entries);
    let asks = entries.iter().any(Entry::asks_kubernetes);
    let look = async {
        loop {
            for Entry { source, lister, .. } in &mut entries {
                if let Some(zone) = source.zone_of(lister, node_name).await {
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
