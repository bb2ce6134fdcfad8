//! Gossip: who is alive, where it listens, and whether it has a cluster. A hint; the metadata group is the truth.
//!
//! chitchat runs behind a transport of ours that authenticates every datagram, and under supervision: if its task ends,
//! it is started again.
mod hostile;
mod transport;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use chitchat::{ChitchatConfig, ChitchatHandle, ChitchatId, FailureDetectorConfig, ProtocolVersion, spawn_chitchat};
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::warn;
use trine_raft::Address;

pub(crate) use hostile::{receive, sample_datagrams};

use transport::{KeyedTransport, Senders};

use crate::error::Error;
use crate::host::level::speaks_tls;
use crate::host::slowness::Report;
use crate::meta::NodeRecord;

/// State of a live peer, as it announces it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    pub node: NodeRecord,
    /// Empty while the peer belongs to no cluster.
    pub cluster: String,
    /// The cluster that the peer waited for at its start, because it had lost its part of it. Mostly empty.
    pub rejoin: String,
    pub ready: bool,
    /// It takes no writes for want of room.
    pub disk_full: bool,
    /// From which time on it has room for facts, by signal in the order of `Signal::ALL`, in ms; `i64::MIN`: for all.
    pub room_from_ms: [i64; 3],
    /// Address that it gossips from.
    pub gossip: Option<SocketAddr>,
    /// External labels that come from its environment, as the ruler encodes them.
    pub labels: String,
}

impl Peer {
    /// Value of [`Self::labels`] while the node has not loaded Prometheus' configuration. It reads as a digest of 0.
    pub(crate) const UNCONFIGURED: &str = r#"{"":0}"#;
}

impl Peer {
    /// Address for calls to this peer: first the numeric address from which it gossips, then its name, which may still lead to
    /// where it ran before a restart. `own` is the address from which this node gossips.
    pub fn address(&self, own: Option<SocketAddr>) -> Address {
        let port = self.node.rpc.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
        // Two hosts that take themselves for 127.0.1.1 gossip from the same address. It leads back to this node.
        let numeric = self.gossip.filter(|gossip| Some(*gossip) != own).zip(port);
        let numeric = numeric.map(|(gossip, port)| SocketAddr::new(gossip.ip(), port));
        Address::new(&self.node.rpc, numeric).with_tls(speaks_tls(&self.node.version))
    }
}

/// Live peers by node id, this node included.
pub type Peers = BTreeMap<u64, Peer>;

/// State and settings of this node.
#[derive(Clone, Debug)]
pub struct Own {
    pub peer: Peer,
    pub listen: SocketAddr,
    pub advertise: SocketAddr,
    pub seeds: Vec<String>,
    /// Secrets of the cluster, at least one: see [`transport::Keys`].
    pub keys: Vec<String>,
    /// Rises with every start of the node.
    pub generation: u64,
    /// Carries the datagrams of a node in virtual time.
    #[cfg(debug_assertions)]
    pub virtual_host: Option<std::sync::Arc<dyn crate::host::virtual_host::VirtualHost>>,
}

/// A running gossip member.
#[derive(Debug)]
pub struct Gossip {
    live: watch::Receiver<Peers>,
    own: watch::Sender<(String, bool)>,
    space: watch::Sender<Space>,
    labels: watch::Sender<String>,
    slowness: watch::Sender<Slowness>,
    /// Addresses to talk to soon.
    greeted: watch::Sender<Vec<SocketAddr>>,
    id: watch::Sender<u64>,
    has_company: watch::Receiver<bool>,
    senders: Senders,
    task: tokio::task::JoinHandle<()>,
}

/// Free space of this node, which changes while it runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Space {
    disk_full: bool,
    room_from_ms: [i64; 3],
}

/// Reports of slowness. They change often under load, so they are no part of [`Peer`] and wake no task.
#[derive(Debug, Default)]
struct Slowness {
    /// This node's report as JSON. Empty before the first one.
    own: String,
    heard: BTreeMap<u64, Report>,
}

const INTERVAL: Duration = Duration::from_millis(200);
/// Addresses that wait for a greeting.
const GREETED_MAX: usize = 1024;

impl Gossip {
    /// Starts to gossip. The first start must succeed; later ones are retried.
    pub async fn start(own: Own) -> Result<Self, Error> {
        let (live_tx, live) = watch::channel(Peers::new());
        let (own_tx, own_rx) = watch::channel((own.peer.cluster.clone(), own.peer.ready));
        let space = Space { disk_full: own.peer.disk_full, room_from_ms: own.peer.room_from_ms };
        let (space, space_rx) = watch::channel(space);
        let transport = KeyedTransport::new(&own.keys);
        let senders = transport.senders();
        let handle = spawn(&own, &transport).await?;
        let greeted = watch::Sender::new(Vec::new());
        let (labels, labels_rx) = watch::channel(own.peer.labels.clone());
        let (id, id_rx) = watch::channel(own.peer.node.id);
        let (company, has_company) = watch::channel(false);
        let slowness = watch::Sender::new(Slowness::default());
        let announced = Announced {
            id: id_rx,
            company,
            own: own_rx,
            space: space_rx,
            labels: labels_rx,
            slowness: slowness.clone(),
            greeted: greeted.clone(),
        };
        let task = tokio::spawn(supervise(own, transport, handle, live_tx, announced));
        Ok(Self { live, own: own_tx, space, labels, slowness, greeted, id, has_company, senders, task })
    }

    /// Live peers and their changes.
    pub fn live(&self) -> watch::Receiver<Peers> {
        self.live.clone()
    }

    /// Addresses that gossip with the cluster's key has come from for some seconds.
    pub fn senders(&self) -> BTreeSet<SocketAddr> {
        self.senders.steady(Instant::now())
    }

    /// Whether another node has talked to this one. It takes a few more rounds to become a live peer.
    pub fn has_company(&self) -> bool {
        *self.has_company.borrow()
    }

    /// Goes on as another node, and returns once this node sees itself under that id.
    pub async fn change_id(&self, id: u64) {
        self.id.send_replace(id);
        // An error means that gossip has stopped.
        drop(self.live().wait_for(|peers| peers.contains_key(&id)).await);
    }

    /// Says which cluster this node belongs to and whether it is ready.
    pub fn announce(&self, cluster: &str, ready: bool) {
        self.own.send_replace((cluster.to_owned(), ready));
    }

    /// Says whether this node's disk is full.
    pub fn announce_disk(&self, is_full: bool) {
        self.space.send_if_modified(|known| std::mem::replace(&mut known.disk_full, is_full) != is_full);
    }

    /// Says from which time on this node has room for facts, by signal, in ms.
    pub fn announce_room(&self, from_ms: [i64; 3]) {
        self.space.send_if_modified(|known| std::mem::replace(&mut known.room_from_ms, from_ms) != from_ms);
    }

    /// Says what this node's alerts have from its environment.
    pub fn announce_labels(&self, labels: &str) {
        self.labels.send_if_modified(|known| {
            let is_new = known != labels;
            if is_new {
                labels.clone_into(known);
            }
            is_new
        });
    }

    /// Says whether this node is slow.
    pub(crate) fn announce_slowness(&self, report: Report) {
        self.slowness.send_modify(|known| known.own = serde_json::to_string(&report).unwrap_or_default());
    }

    /// The last report of each node. Dead nodes are included, because a slow node often seems dead for a moment.
    pub(crate) fn slowness(&self) -> BTreeMap<u64, Report> {
        self.slowness.borrow().heard.clone()
    }

    /// Talks to a node that may not be known yet.
    pub fn greet(&self, address: SocketAddr) {
        self.greeted.send_modify(|greeted| {
            greeted.truncate(GREETED_MAX);
            greeted.push(address);
        });
    }

    /// Stops talking; peers will take this node for dead.
    pub fn stop(&self) {
        self.task.abort();
    }
}

async fn spawn(own: &Own, transport: &KeyedTransport) -> Result<ChitchatHandle, Error> {
    let node = &own.peer.node;
    let config = ChitchatConfig {
        chitchat_id: ChitchatId::new(format!("{:016x}", node.id), own.generation, own.advertise),
        cluster_id: "trine".to_owned(),
        gossip_interval: INTERVAL,
        listen_addr: own.listen,
        // chitchat would not start before DNS has answered. `discovery` greets the nodes behind names.
        seed_nodes: own.seeds.iter().filter(|seed| seed.parse::<SocketAddr>().is_ok()).cloned().collect(),
        failure_detector_config: FailureDetectorConfig {
            initial_interval: INTERVAL * 5,
            dead_node_grace_period: Duration::from_secs(3600),
            ..FailureDetectorConfig::default()
        },
        marked_for_deletion_grace_period: Duration::from_secs(3600),
        catchup_callback: None,
        extra_liveness_predicate: None,
        protocol_version: ProtocolVersion::V1,
    };
    let values = [
        ("name", &node.name),
        ("rpc", &node.rpc),
        ("http", &node.http),
        ("zone", &node.zone),
        ("version", &node.version),
        ("rejoin", &own.peer.rejoin),
        ("cluster", &own.peer.cluster),
    ];
    let values = values.into_iter().map(|(k, v)| (k.to_owned(), v.clone())).collect();
    #[cfg(debug_assertions)]
    let transport: &dyn chitchat::transport::Transport = match &own.virtual_host {
        Some(host) => &**host,
        None => transport,
    };
    spawn_chitchat(config, values, transport).await.map_err(|e| Error::Gossip(e.into()))
}

/// State that the node lets its gossip member announce.
struct Announced {
    id: watch::Receiver<u64>,
    /// Goes the other way: see [`Gossip::has_company`].
    company: watch::Sender<bool>,
    own: watch::Receiver<(String, bool)>,
    space: watch::Receiver<Space>,
    labels: watch::Receiver<String>,
    slowness: watch::Sender<Slowness>,
    greeted: watch::Sender<Vec<SocketAddr>>,
}

/// Keeps a member running and its findings published.
async fn supervise(
    mut own: Own,
    transport: KeyedTransport,
    mut handle: ChitchatHandle,
    live: watch::Sender<Peers>,
    mut announced: Announced,
) {
    loop {
        run(&handle, &live, &mut announced).await;
        // A stop ends the member, too. It aborts this task here, or has dropped the senders.
        tokio::task::yield_now().await;
        if announced.own.has_changed().is_err() {
            return handle.abort();
        }
        let id = *announced.id.borrow_and_update();
        if std::mem::replace(&mut own.peer.node.id, id) == id {
            warn!("gossip ended unexpectedly, starting it again");
        }
        handle.abort();
        // The aborted tasks still have the socket.
        tokio::time::sleep(INTERVAL).await;
        let (cluster, ready) = announced.own.borrow().clone();
        (own.peer.cluster, own.peer.ready) = (cluster, ready);
        own.generation += 1;
        announced.own.mark_changed();
        loop {
            match spawn(&own, &transport).await {
                Ok(new) => {
                    handle = new;
                    break;
                }
                Err(error) => {
                    warn!(%error, "gossip does not start");
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            }
        }
    }
}

/// Returns when the member has ended.
async fn run(handle: &ChitchatHandle, live: &watch::Sender<Peers>, announced: &mut Announced) {
    let Announced { id, company, own: announced, space, labels, slowness, greeted } = announced;
    let mut greetings = greeted.subscribe();
    let mut watcher = handle.with_chitchat(|c| c.live_nodes_watcher()).await;
    let termination = handle.termination_watcher();
    tokio::pin!(termination);
    let mut refresh = tokio::time::interval(INTERVAL * 2);
    loop {
        let (cluster, ready) = announced.borrow_and_update().clone();
        let Space { disk_full, room_from_ms } = *space.borrow_and_update();
        let own_labels = labels.borrow_and_update().clone();
        let own_report = slowness.borrow().own.clone();
        let peers = handle
            .with_chitchat(|c| {
                let state = c.self_node_state();
                state.set("cluster", &cluster);
                state.set("ready", ready.to_string());
                state.set("disk_full", disk_full.to_string());
                state.set("room_from_ms", room_from_ms.map(|ms| ms.to_string()).join(","));
                if !own_labels.is_empty() {
                    state.set("labels", &own_labels);
                }
                if !own_report.is_empty() {
                    state.set("slowness", &own_report);
                }
                let states = c.node_states();
                // The newest generation of a node comes last, and replaces the others.
                let heard = states.iter().filter_map(|(id, state)| report_of(id, state));
                slowness.send_modify(|known| known.heard = heard.collect());
                company.send_replace(states.len() > 1);
                c.live_nodes()
                    .chain(std::iter::once(c.self_chitchat_id()))
                    .filter_map(|id| peer_of(id, states.get(id)?))
                    .collect()
            })
            .await;
        live.send_if_modified(|known: &mut Peers| {
            let changed = *known != peers;
            *known = peers;
            changed
        });
        for address in greeted.send_replace(Vec::new()) {
            if handle.gossip(address).is_err() {
                return;
            }
        }
        greetings.mark_unchanged();
        tokio::select! {
            _ = &mut termination => return,
            _ = id.changed() => return,
            changed = watcher.changed() => if changed.is_err() { return },
            changed = announced.changed() => if changed.is_err() { return },
            changed = space.changed() => if changed.is_err() { return },
            changed = labels.changed() => if changed.is_err() { return },
            changed = greetings.changed() => if changed.is_err() { return },
            _ = refresh.tick() => {}
        }
    }
}

fn peer_of(id: &ChitchatId, state: &chitchat::NodeState) -> Option<(u64, Peer)> {
    let node_id = u64::from_str_radix(&id.node_id, 16).ok()?;
    let get = |key| state.get(key).unwrap_or_default().to_owned();
    let node = NodeRecord {
        id: node_id,
        name: get("name"),
        rpc: get("rpc"),
        http: get("http"),
        zone: get("zone"),
        version: get("version"),
    };
    // A peer whose values have not arrived yet is not useful; above all, "no cluster" must be said, not missing.
    let told = !node.rpc.is_empty() && state.get("cluster").is_some();
    let gossip = Some(id.gossip_advertise_addr);
    let (ready, disk_full) = (get("ready") == "true", get("disk_full") == "true");
    let room_from_ms = room_of(state.get("room_from_ms").unwrap_or_default());
    let (cluster, labels) = (get("cluster"), get("labels"));
    told.then_some((
        node_id,
        Peer { node, cluster, rejoin: get("rejoin"), ready, disk_full, room_from_ms, gossip, labels },
    ))
}

fn report_of(id: &ChitchatId, state: &chitchat::NodeState) -> Option<(u64, Report)> {
    Some((u64::from_str_radix(&id.node_id, 16).ok()?, serde_json::from_str(state.get("slowness")?).ok()?))
}

/// Three numbers of ms; what is no number, or was not said, is room for all.
fn room_of(text: &str) -> [i64; 3] {
    let mut numbers = text.split(',').map(|n| n.parse().unwrap_or(i64::MIN));
    [(); 3].map(|()| numbers.next().unwrap_or(i64::MIN))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_is_reached_where_it_gossips_from() {
        let text = String::new;
        let node =
            NodeRecord { id: 2, name: text(), rpc: "n2:7070".into(), http: text(), zone: text(), version: text() };
        let gossip = Some("10.0.0.2:7071".parse().unwrap());
        let peer = Peer {
            node,
            cluster: text(),
            ready: true,
            disk_full: false,
            room_from_ms: [0; 3],
            rejoin: String::new(),
            gossip,
            labels: text(),
        };
        let own = Some("10.0.0.1:7071".parse().unwrap());
        assert_eq!(peer.address(own), Address::new("n2:7070", Some("10.0.0.2:7070".parse().unwrap())));
        assert_eq!(peer.address(gossip), Address::new("n2:7070", None), "that is this node itself");
    }

    #[test]
    fn room_is_what_was_said_of_it() {
        assert_eq!(room_of("1,-2,9223372036854775807"), [1, -2, i64::MAX]);
        assert_eq!((room_of(""), room_of("x,5")), ([i64::MIN; 3], [i64::MIN, 5, i64::MIN]));
    }
}
