//! UDP datagrams of gossip, each authenticated with the cluster key.
//!
//! ```text
//! 0   4   magic "TRNG"
//! 4   1   version 1
//! 5  32   BLAKE3 keyed hash of everything after it
//! 37  ..  chitchat's own envelope
//! ```
//!
//! chitchat keeps the encoding of its envelopes to itself: only its own UDP socket can make and read the bytes. So two of
//! those sit on loopback as encoder and decoder, each talking to a socket of ours and to nobody else, and what crosses the
//! network is framed by us. See `docs/adr/0003-gossip-behind-a-keyed-transport.md`.
use std::collections::{BTreeSet, HashMap};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Context;
use async_trait::async_trait;
use chitchat::ChitchatEnvelope;
use chitchat::transport::{RecvOutcome, SendOutcome, Socket, Transport, UdpSocket as ChitchatSocket};
use tokio::net::UdpSocket;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tracing::{debug, warn};
use trine_collect::net::{listen_udp, loopback};

const MAGIC: &[u8; 5] = b"TRNG\x01";
const HEADER_BYTES: usize = MAGIC.len() + 32;
/// Largest UDP payload.
const DATAGRAM_BYTES_MAX: usize = 65_507;

/// Opens authenticated sockets.
pub(super) struct KeyedTransport {
    keys: Keys,
    senders: Senders,
}

/// Addresses that authentic datagrams come from, with the times of the first and the last one.
#[derive(Clone, Debug, Default)]
pub(super) struct Senders(Arc<Mutex<HashMap<SocketAddr, (Instant, Instant)>>>);

impl Senders {
    const MAX: usize = 4096;
    /// A node that has talked for this long is among the live peers. One that was silent for this long starts again.
    const STEADY: Duration = Duration::from_secs(3);

    fn note(&self, from: SocketAddr, now: Instant) {
        let mut senders = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if senders.len() >= Self::MAX {
            senders.clear();
        }
        let (first, last) = senders.entry(canonical(from)).or_insert((now, now));
        if now.duration_since(*last) > Self::STEADY {
            *first = now;
        }
        *last = now;
    }

    /// Senders that have talked for some seconds, and still do.
    pub(super) fn steady(&self, now: Instant) -> BTreeSet<SocketAddr> {
        let senders = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_steady = |(first, last): (Instant, Instant)| {
            last.duration_since(first) >= Self::STEADY && now.duration_since(last) < Self::STEADY
        };
        senders.iter().filter(|(_, times)| is_steady(**times)).map(|(address, _)| *address).collect()
    }
}

/// Keys of datagrams. The first one seals, and any of them opens.
#[derive(Clone, Debug)]
pub(super) struct Keys(Vec<[u8; 32]>);

impl Keys {
    /// Each key is derived from a secret; an empty secret guards against accidents only.
    pub(super) fn new(secrets: &[String]) -> Self {
        let derive = |secret: &String| blake3::derive_key("trine 2026 gossip datagram key v1", secret.as_bytes());
        Self(secrets.iter().map(derive).collect())
    }

    /// Frames one message.
    fn seal(&self, message: &[u8]) -> Vec<u8> {
        seal(&self.0[0], message)
    }

    /// The message in an authentic frame.
    pub(super) fn open<'a>(&self, frame: &'a [u8]) -> Option<&'a [u8]> {
        self.0.iter().find_map(|key| open(key, frame))
    }
}

impl KeyedTransport {
    /// Takes at least one secret.
    pub(super) fn new(secrets: &[String]) -> Self {
        Self { keys: Keys::new(secrets), senders: Senders::default() }
    }

    /// The senders to all sockets of this transport.
    pub(super) fn senders(&self) -> Senders {
        self.senders.clone()
    }
}

/// How long chitchat's codec may take on loopback before a datagram counts as lost.
const CODEC_TIMEOUT: Duration = Duration::from_millis(200);
/// Nodes with another key that are warned of at a time.
const REFUSED_MAX: usize = 100;
/// Interval between two warnings about another key of one node.
const REFUSED_EVERY: Duration = Duration::from_secs(60);
/// Datagrams decoded and not yet taken.
const QUEUE_DATAGRAMS: usize = 64;

#[async_trait]
impl Transport for KeyedTransport {
    async fn open(&self, listen: SocketAddr) -> anyhow::Result<Box<dyn Socket>> {
        let socket = listen_udp(listen).with_context(|| format!("listen on {listen}/udp"))?;
        let socket = Arc::new(socket);
        let (tx, received) = mpsc::channel(QUEUE_DATAGRAMS);
        let receiver = Receiver {
            keys: self.keys.clone(),
            socket: socket.clone(),
            codec: Codec::open().await?,
            tx,
            refused: HashMap::new(),
            senders: self.senders(),
        };
        let (codec, buf) = (Codec::open().await?, vec![0; DATAGRAM_BYTES_MAX]);
        let task = tokio::spawn(receiver.run());
        Ok(Box::new(KeyedSocket { keys: self.keys.clone(), socket, codec, buf, received, task }))
    }
}

/// A socket of chitchat's on loopback, and ours beside it.
struct Codec {
    theirs: ChitchatSocket,
    theirs_at: SocketAddr,
    ours: UdpSocket,
    ours_at: SocketAddr,
}

impl Codec {
    async fn open() -> anyhow::Result<Self> {
        let any = SocketAddr::new(loopback(), 0);
        let (theirs, ours) = (ChitchatSocket::open(any).await?, UdpSocket::bind(any).await?);
        let (theirs_at, ours_at) = (theirs.local_addr()?, ours.local_addr()?);
        Ok(Self { theirs, theirs_at, ours, ours_at })
    }

    /// Bytes of an envelope, in `buf`.
    async fn encode(&mut self, envelope: ChitchatEnvelope, buf: &mut [u8]) -> anyhow::Result<usize> {
        self.theirs.send(self.ours_at, envelope).await?;
        loop {
            let (n, from) = tokio::time::timeout(CODEC_TIMEOUT, self.ours.recv_from(buf)).await??;
            if from == self.theirs_at {
                return Ok(n);
            }
        }
    }

    /// The envelope in authentic bytes.
    async fn decode(&mut self, message: &[u8]) -> anyhow::Result<ChitchatEnvelope> {
        self.ours.send_to(message, self.theirs_at).await?;
        loop {
            let outcome = tokio::time::timeout(CODEC_TIMEOUT, self.theirs.recv()).await??;
            if outcome.from_addr == self.ours_at {
                return Ok(outcome.envelope);
            }
        }
    }
}

/// Reads the network in a task of its own, so that taking a datagram can be cancelled at any point.
struct Receiver {
    keys: Keys,
    socket: Arc<UdpSocket>,
    codec: Codec,
    tx: mpsc::Sender<RecvOutcome>,
    /// Times of the last warnings about another key.
    refused: HashMap<SocketAddr, Instant>,
    senders: Senders,
}

impl Receiver {
    /// Drops a datagram without the cluster's key, and says so on both sides: an empty frame tells the sender.
    async fn refuse(&mut self, frame: &[u8], from: SocketAddr) {
        debug!(%from, bytes = frame.len(), "gossip datagram without the cluster's key dropped");
        self.refused.retain(|_, at| at.elapsed() < REFUSED_EVERY);
        if !frame.starts_with(MAGIC) || self.refused.len() >= REFUSED_MAX || self.refused.contains_key(&from) {
            return;
        }
        self.refused.insert(from, Instant::now());
        warn!(%from, "this node and another one have different values of cluster.key: all nodes of a cluster need the same");
        if frame.len() > HEADER_BYTES
            && let Err(error) = self.socket.send_to(&self.keys.seal(&[]), from).await
        {
            debug!(%from, %error, "gossip datagram not sent");
        }
    }

    async fn run(mut self) {
        let mut buf = vec![0; DATAGRAM_BYTES_MAX];
        loop {
            let (num_bytes_received, from_addr) = match self.socket.recv_from(&mut buf).await {
                Ok(received) => received,
                Err(error) => {
                    // ICMP errors of earlier sends surface here.
                    debug!(%error, "gossip datagram not received");
                    tokio::task::yield_now().await;
                    continue;
                }
            };
            let Some(message) = self.keys.open(&buf[..num_bytes_received]) else {
                self.refuse(&buf[..num_bytes_received], from_addr).await;
                continue;
            };
            if message.is_empty() {
                // An answer of `refuse`, which found another key here before.
                continue;
            }
            let envelope = match self.codec.decode(message).await {
                Ok(envelope) => envelope,
                Err(error) => {
                    debug!(from = %from_addr, %error, "gossip datagram does not decode");
                    continue;
                }
            };
            self.senders.note(from_addr, Instant::now());
            let from_addr = canonical(from_addr);
            if self.tx.send(RecvOutcome { from_addr, envelope, num_bytes_received }).await.is_err() {
                return;
            }
        }
    }
}

struct KeyedSocket {
    keys: Keys,
    socket: Arc<UdpSocket>,
    codec: Codec,
    buf: Vec<u8>,
    received: mpsc::Receiver<RecvOutcome>,
    task: JoinHandle<()>,
}

impl Drop for KeyedSocket {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A socket for both families shows an IPv4 sender as `::ffff:…`, but gossip knows that peer by its IPv4 address.
fn canonical(mut address: SocketAddr) -> SocketAddr {
    address.set_ip(address.ip().to_canonical());
    address
}

/// Frames one message.
fn seal(key: &[u8; 32], message: &[u8]) -> Vec<u8> {
    let hash = blake3::keyed_hash(key, message);
    [MAGIC.as_slice(), hash.as_bytes(), message].concat()
}

/// The message in an authentic frame.
fn open<'a>(key: &[u8; 32], frame: &'a [u8]) -> Option<&'a [u8]> {
    let (header, message) = frame.split_at_checked(HEADER_BYTES)?;
    let mac: [u8; 32] = header.strip_prefix(MAGIC)?.try_into().ok()?;
    // `blake3::Hash` compares in constant time.
    (blake3::keyed_hash(key, message) == blake3::Hash::from_bytes(mac)).then_some(message)
}

#[async_trait]
impl Socket for KeyedSocket {
    fn local_addr(&self) -> anyhow::Result<SocketAddr> {
        Ok(self.socket.local_addr()?)
    }

    async fn send(&mut self, to: SocketAddr, envelope: ChitchatEnvelope) -> anyhow::Result<SendOutcome> {
        // Gossip repeats itself: a datagram that cannot be sent now is a lost datagram, not a broken transport.
        let sent = async {
            let n = self.codec.encode(envelope, &mut self.buf).await?;
            let frame = self.keys.seal(&self.buf[..n]);
            let to = match (self.socket.local_addr()?, to) {
                (SocketAddr::V6(_), SocketAddr::V4(to)) => (to.ip().to_ipv6_mapped(), to.port()).into(),
                _ => to,
            };
            anyhow::Ok(self.socket.send_to(&frame, to).await?)
        };
        match sent.await {
            Ok(num_bytes_sent) => Ok(SendOutcome { num_bytes_sent }),
            Err(error) => {
                debug!(%to, %error, "gossip datagram not sent");
                Ok(SendOutcome { num_bytes_sent: 0 })
            }
        }
    }

    async fn recv(&mut self) -> anyhow::Result<RecvOutcome> {
        self.received.recv().await.context("the gossip receiver ended")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sender_counts_while_it_talks_steadily() {
        let (senders, start) = (Senders::default(), Instant::now());
        let time = |seconds| start + Duration::from_secs(seconds);
        for (second, is_steady) in [(0, false), (2, false), (4, true), (10, false)] {
            senders.note("[::ffff:10.0.0.1]:7".parse().unwrap(), time(second));
            assert_eq!(senders.steady(time(second)).contains(&"10.0.0.1:7".parse().unwrap()), is_steady, "{second}");
        }
    }

    #[test]
    fn only_the_key_opens_a_frame() {
        let keys = |secrets: &[&str]| Keys::new(&secrets.iter().map(|secret| (*secret).to_owned()).collect::<Vec<_>>());
        let (a, b) = (keys(&["a"]), keys(&["b"]));
        let frame = a.seal(b"hello");
        assert_eq!(a.open(&frame), Some(&b"hello"[..]));
        assert_eq!(b.open(&frame), None);
        assert_eq!(keys(&["b", "a"]).open(&frame), Some(&b"hello"[..]), "while the key changes");
        for i in 0..frame.len() {
            let mut bad = frame.clone();
            bad[i] ^= 1;
            assert_eq!(a.open(&bad), None, "byte {i}");
        }
        assert_eq!(a.open(b"short"), None);
    }

    #[tokio::test]
    async fn a_node_with_another_key_is_told_once() {
        let (ours, theirs) = (KeyedTransport::new(&["a".into()]), KeyedTransport::new(&["b".into()]));
        let loopback = SocketAddr::new(loopback(), 0);
        let node = ours.open(loopback).await.unwrap();
        let stranger = UdpSocket::bind(loopback).await.unwrap();
        let mut buf = [0; 100];
        // A frame without content is an answer itself. The next one comes within the minute of silence.
        for content in [&b""[..], b"hello"] {
            stranger.send_to(&theirs.keys.seal(content), node.local_addr().unwrap()).await.unwrap();
            let answer = tokio::time::timeout(Duration::from_millis(300), stranger.recv(&mut buf)).await;
            assert!(answer.is_err(), "{content:?}");
        }
        let fresh = ours.open(loopback).await.unwrap();
        stranger.send_to(&theirs.keys.seal(b"hello"), fresh.local_addr().unwrap()).await.unwrap();
        let count = stranger.recv(&mut buf).await.unwrap();
        assert_eq!(ours.keys.open(&buf[..count]), Some(&[][..]));
    }
}
