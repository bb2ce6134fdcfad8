//! A network in memory that delays, drops and cuts by a seed. Its tasks run on the test's runtime, so they outlive a node.
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use anyhow::Context;
use async_trait::async_trait;
use chitchat::ChitchatEnvelope;
use chitchat::transport::{RecvOutcome, SendOutcome, Socket};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf, duplex, split};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::sleep;

/// Time after which a connection sends lost bytes again, as TCP does.
const RETRANSMIT: Duration = Duration::from_millis(200);
const BUFFER_BYTES: usize = 4 << 20;
/// Connections or datagrams that wait for a node.
const BACKLOG: usize = 256;

/// Behaviour of all links that are not cut.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Quality {
    pub(crate) delay_ms_max: u64,
    /// Share of the packets that are lost.
    pub(crate) loss: f64,
    /// Share of the packets that end their connection.
    pub(crate) resets: f64,
}

impl Quality {
    const GOOD: Self = Self { delay_ms_max: 3, loss: 0.0, resets: 0.0 };
}

/// The network of one cluster; cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Network {
    runtime: Handle,
    state: Arc<Mutex<State>>,
}

#[derive(Debug)]
struct State {
    rng: StdRng,
    quality: Quality,
    /// Packets of all connections so far, and their bytes.
    packets: u64,
    bytes: u64,
    /// Pairs of sender and receiver between which no packet passes.
    cuts: BTreeSet<(IpAddr, IpAddr)>,
    /// Further delay of each packet to or from a node.
    distances_ms: BTreeMap<IpAddr, u64>,
    listeners: BTreeMap<SocketAddr, mpsc::Sender<DuplexStream>>,
    sockets: BTreeMap<SocketAddr, mpsc::Sender<RecvOutcome>>,
}

impl Network {
    pub(crate) fn new(seed: u64) -> Self {
        let state = State {
            rng: StdRng::seed_from_u64(seed),
            quality: Quality::GOOD,
            packets: 0,
            bytes: 0,
            cuts: BTreeSet::new(),
            distances_ms: BTreeMap::new(),
            listeners: BTreeMap::new(),
            sockets: BTreeMap::new(),
        };
        Self { runtime: Handle::current(), state: Arc::new(Mutex::new(state)) }
    }

    /// Drops all packets in one direction.
    pub(crate) fn cut(&self, from: IpAddr, to: IpAddr) {
        self.state().cuts.insert((from, to));
    }

    /// Delays each packet to or from a node.
    pub(crate) fn set_distance(&self, node: IpAddr, delay_ms: u64) {
        self.state().distances_ms.insert(node, delay_ms);
    }

    pub(crate) fn set_quality(&self, quality: Quality) {
        self.state().quality = quality;
    }

    pub(crate) fn packets(&self) -> u64 {
        self.state().packets
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.state().bytes
    }

    /// Ends all faults.
    pub(crate) fn heal(&self) {
        self.state().cuts.clear();
        self.state().distances_ms.clear();
        self.set_quality(Quality::GOOD);
    }

    pub(super) fn listen(&self, address: SocketAddr) -> mpsc::Receiver<DuplexStream> {
        let (sender, incoming) = mpsc::channel(BACKLOG);
        self.state().listeners.insert(address, sender);
        incoming
    }

    pub(super) fn bind(&self, address: SocketAddr) -> GossipSocket {
        let (sender, received) = mpsc::channel(BACKLOG);
        self.state().sockets.insert(address, sender);
        GossipSocket { network: self.clone(), address, received }
    }

    /// Connects after one round trip. The host of a killed node refuses.
    pub(super) async fn connect(&self, from: IpAddr, to: SocketAddr) -> io::Result<DuplexStream> {
        self.cross(from, to.ip()).await;
        self.cross(to.ip(), from).await;
        let listener = self.state().listeners.get(&to).cloned().ok_or(io::ErrorKind::ConnectionRefused)?;
        let (client, near) = duplex(BUFFER_BYTES);
        let (server, far) = duplex(BUFFER_BYTES);
        listener.send(server).await.map_err(|_| io::ErrorKind::ConnectionRefused)?;
        let (near, far) = (split(near), split(far));
        let there = self.clone().carry((from, near.0), (to.ip(), far.1));
        let back = self.clone().carry((to.ip(), far.0), (from, near.1));
        self.runtime.spawn(futures::future::try_join(there, back));
        Ok(client)
    }

    /// Carries the bytes of one direction in order, and then their end.
    async fn carry(
        self,
        (from, mut source): (IpAddr, ReadHalf<DuplexStream>),
        (to, mut sink): (IpAddr, WriteHalf<DuplexStream>),
    ) -> io::Result<()> {
        let mut packet = Vec::with_capacity(256 << 10);
        loop {
            packet.clear();
            source.read_buf(&mut packet).await?;
            self.state().bytes += packet.len() as u64;
            self.cross(from, to).await;
            if packet.is_empty() {
                return sink.shutdown().await;
            }
            if self.draw_reset() {
                return Err(io::ErrorKind::ConnectionReset.into());
            }
            sink.write_all(&packet).await?;
        }
    }

    /// Waits until a packet of a connection has arrived.
    async fn cross(&self, from: IpAddr, to: IpAddr) {
        self.state().packets += 1;
        loop {
            match self.draw_delay(from, to) {
                Some(delay) => return sleep(delay).await,
                None => sleep(RETRANSMIT).await,
            }
        }
    }

    /// Returns `None` for a packet that is lost.
    fn draw_delay(&self, from: IpAddr, to: IpAddr) -> Option<Duration> {
        let State { rng, quality, cuts, distances_ms, .. } = &mut *self.state();
        let distance_ms: u64 = [from, to].iter().filter_map(|node| distances_ms.get(node)).sum();
        let arrives = !cuts.contains(&(from, to)) && !rng.random_bool(quality.loss);
        arrives.then(|| Duration::from_millis(distance_ms.saturating_add(rng.random_range(0..=quality.delay_ms_max))))
    }

    fn draw_reset(&self) -> bool {
        let State { rng, quality, .. } = &mut *self.state();
        rng.random_bool(quality.resets)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }
}

/// Sends gossip as values, because chitchat's codec is private. Datagrams may overtake each other.
pub(super) struct GossipSocket {
    network: Network,
    address: SocketAddr,
    received: mpsc::Receiver<RecvOutcome>,
}

#[async_trait]
impl Socket for GossipSocket {
    fn local_addr(&self) -> anyhow::Result<SocketAddr> {
        Ok(self.address)
    }

    async fn send(&mut self, to: SocketAddr, envelope: ChitchatEnvelope) -> anyhow::Result<SendOutcome> {
        let receiver = self.network.state().sockets.get(&to).cloned();
        if let Some((receiver, delay)) = receiver.zip(self.network.draw_delay(self.address.ip(), to.ip())) {
            let datagram = RecvOutcome { from_addr: self.address, envelope, num_bytes_received: 0 };
            self.network.runtime.spawn(async move {
                sleep(delay).await;
                // A full or closed socket loses the datagram.
                drop(receiver.try_send(datagram));
            });
        }
        Ok(SendOutcome { num_bytes_sent: 0 })
    }

    async fn recv(&mut self) -> anyhow::Result<RecvOutcome> {
        self.received.recv().await.context("another socket has taken the address")
    }
}
