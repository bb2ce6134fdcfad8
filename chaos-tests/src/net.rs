//! Links between nodes that can be cut, slowed and made lossy.
//!
//! Nodes advertise the address of a [proxy] of ours instead of their own, so everything that they say to each other
//! passes through it. With root, each node lives in a network namespace, and cuts and losses are real: nftables drops
//! packets. Without, all addresses are loopback ones and the proxy holds back or delays bytes itself. Clients reach nodes
//! directly, whatever is cut.
mod effects;
mod namespaces;
mod owner;
mod proxy;
mod quality;
mod tcp;
mod udp;

use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::watch;
use trine_test_kit::{Addresses, own_ip, skip};

pub use effects::EffectId;
use effects::Effects;
pub use quality::Quality;

use crate::error::Result;
use crate::net::namespaces::Namespaces;
use crate::net::proxy::Proxy;

/// The state of every directed link, as the proxy's tasks watch it.
#[derive(Debug)]
pub(crate) struct Table {
    nodes: usize,
    links: Vec<watch::Sender<Quality>>,
}

impl Table {
    fn new(nodes: usize) -> Self {
        Self { nodes, links: (0..nodes * nodes).map(|_| watch::Sender::new(Quality::default())).collect() }
    }

    fn watch(&self, from: usize, to: usize) -> watch::Receiver<Quality> {
        self.links[from * self.nodes + to].subscribe()
    }
}

/// How much of it is real.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Realm {
    /// Namespaces and nftables; needs root.
    Namespaces,
    /// Loopback addresses; the proxy does everything.
    Loopback,
}

/// The network between the nodes of a cluster. Ends with its last clone's drop.
#[derive(Debug)]
pub struct Network {
    /// Addresses of each node and of its proxy.
    ips: Vec<[Ipv4Addr; 2]>,
    nodes: usize,
    namespaces: Option<Namespaces>,
    table: Arc<Table>,
    effects: Mutex<Effects>,
    proxy: Option<Proxy>,
}

/// Last byte of the first node's address; its proxy's is as far from [`PROXIES`].
const NODES: u8 = 1;
const PROXIES: u8 = 101;

impl Network {
    /// A network for `nodes` nodes; `realm` of `None` takes namespaces, or reports a skip and does without.
    pub fn new(nodes: usize, realm: Option<Realm>) -> Result<Self> {
        let realm = realm.unwrap_or_else(|| {
            if namespaces::allowed() {
                return Realm::Namespaces;
            }
            skip("network namespaces", "they need root, ip, nft and nsenter; a proxy takes their place");
            Realm::Loopback
        });
        let (ips, namespaces) = match realm {
            Realm::Namespaces => {
                // 198.18.0.0/15 is set aside for tests of networks. Like the names, the subnet follows the process id.
                let [.., high, low] = std::process::id().to_be_bytes();
                let net @ [a, b, c] = [198, 18 + high % 2, low];
                let count = u8::try_from(nodes).expect("a cluster of a test has few nodes");
                let ips = (0..count).map(|n| [NODES, PROXIES].map(|base| Ipv4Addr::new(a, b, c, base + n)));
                (ips.collect(), Some(Namespaces::create(net, nodes)?))
            }
            Realm::Loopback => ((0..nodes).map(|_| [own_ip(), own_ip()]).collect(), None),
        };
        let table = Arc::new(Table::new(nodes));
        Ok(Self { ips, nodes, namespaces, table, effects: Mutex::default(), proxy: None })
    }

    /// What this network is made of.
    pub fn realm(&self) -> Realm {
        if self.namespaces.is_some() { Realm::Namespaces } else { Realm::Loopback }
    }

    /// Where a node listens.
    pub(crate) fn address(&self, n: usize) -> Addresses {
        Addresses::on(self.ips[n][0])
    }

    /// What a node says that it can be reached by: its proxy.
    pub(crate) fn advertised(&self, n: usize) -> Ipv4Addr {
        self.ips[n][1]
    }

    /// What a node's process is started with, before the program itself.
    pub(crate) fn prefix(&self, n: usize) -> Vec<String> {
        self.namespaces.as_ref().map(|all| all.enter(n)).unwrap_or_default()
    }

    /// Starts the proxy for nodes at these addresses; replaces one for others.
    pub(crate) async fn start(&mut self, nodes: &[Addresses], pids: Pids) -> Result<()> {
        self.proxy = None;
        let ends = nodes.iter().enumerate().map(|(n, at)| proxy::End { at: *at, alias: self.advertised(n) });
        let real = self.namespaces.is_some();
        self.proxy = Some(Proxy::start(ends.collect(), self.table.clone(), real, pids).await?);
        Ok(())
    }

    /// Applies qualities to directed links `(from, to)`, on top of what else holds, until [`Network::remove`].
    pub fn apply(&self, links: Vec<(usize, usize, Quality)>) -> Result<EffectId> {
        let mut effects = self.effects.lock().unwrap_or_else(PoisonError::into_inner);
        let id = effects.add(links);
        self.refresh(&effects)?;
        Ok(id)
    }

    /// Ends an effect.
    pub fn remove(&self, id: EffectId) -> Result<()> {
        let mut effects = self.effects.lock().unwrap_or_else(PoisonError::into_inner);
        effects.remove(id);
        self.refresh(&effects)
    }

    fn refresh(&self, effects: &Effects) -> Result<()> {
        let quality = |from, to| effects.quality(from, to);
        for from in 0..self.nodes {
            if let Some(namespaces) = &self.namespaces {
                let peers = (0..self.nodes).map(|to| (self.advertised(to), quality(from, to)));
                namespaces.filter(from, &peers.collect::<Vec<_>>())?;
            }
            for to in 0..self.nodes {
                self.table.links[from * self.nodes + to].send_replace(quality(from, to));
            }
        }
        Ok(())
    }
}

/// Process ids by node, for who owns a connection; shared with what starts them.
pub(crate) use owner::Pids;
