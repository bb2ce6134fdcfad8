//! Connections between nodes. Each side proves that it belongs to the cluster before it reads or writes anything else.
//!
//! From the bottom up, a connection has a socket, perhaps TLS, perhaps compression, and HTTP/2.
pub(crate) mod compressed;
mod credentials;
mod preface;
mod room;
mod traffic;

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::ArcSwapOption;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};
use tokio_rustls::{TlsAcceptor, TlsConnector};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::server::Connected;
use tracing::{debug, warn};

use compressed::Compressed;
pub use credentials::{Credentials, CredentialsError, OwnCertificate};
use preface::PREFACE_BYTES;
pub use preface::PeerPath;
use room::{Room, Ticket};
use traffic::{Counted, Meter};
pub use traffic::{Layer, PeerZone, Traffic};

/// First byte of a TLS handshake.
const HANDSHAKE: u8 = 0x16;
/// Time for a client to say who it is.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Time for the first byte. Nodes begin to talk at once.
const FIRST_BYTE_TIMEOUT: Duration = Duration::from_secs(1);
/// Handshakes at a time.
const HANDSHAKES_MAX: usize = 2048;
/// Pause after `accept` failed for lack of descriptors or memory.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Answer to clients that do not encrypt.
const REFUSAL: &[u8] = b"HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n\
    This port takes only TLS from nodes that have the cluster's key.\n";

/// Finds the addresses of a `host:port`.
pub type Resolve = fn(String) -> Pin<Box<dyn Future<Output = io::Result<Vec<SocketAddr>>> + Send>>;

/// Connections of one node to the others and from them. Without credentials they are not encrypted.
#[derive(Debug, Default)]
pub struct Link {
    credentials: ArcSwapOption<Credentials>,
    /// Other nodes do not know the credentials yet, so this one only accepts them.
    only_accepts: AtomicBool,
    /// Without it, peers need numeric addresses.
    resolve: Option<Resolve>,
    traffic: Arc<Traffic>,
    room: Room,
    /// Set once, before the first connection, for a node in virtual time.
    #[cfg(debug_assertions)]
    pub pipes: std::sync::OnceLock<Arc<dyn crate::virtual_time::Pipes>>,
}

impl Link {
    pub(crate) fn with_resolver(resolve: Resolve) -> Self {
        Self { resolve: Some(resolve), ..Self::default() }
    }

    /// Connects to the first address of a `host:port` that accepts.
    pub(crate) async fn dial(&self, name: &str) -> io::Result<TcpStream> {
        let addresses = match self.resolve {
            Some(resolve) => resolve(name.to_owned()).await?,
            None => vec![name.parse().map_err(io::Error::other)?],
        };
        TcpStream::connect(&addresses[..]).await
    }

    /// Uses these credentials for all new connections. Open ones go on. With `only_accepts`, this node encrypts only connections
    /// that others begin.
    pub fn set(&self, credentials: Credentials, only_accepts: bool) {
        self.only_accepts.store(only_accepts, Ordering::Relaxed);
        self.credentials.store(Some(Arc::new(credentials)));
    }

    /// Whether connections are encrypted.
    pub fn is_encrypted(&self) -> bool {
        self.credentials.load().is_some()
    }

    pub fn traffic(&self) -> &Traffic {
        &self.traffic
    }

    /// Lets this node open compressed connections while all of them take at most so much memory.
    pub fn limit_compression(&self, bytes_max: u64) {
        self.room.set_bytes_max(bytes_max);
    }

    /// Open connections that are plain because of [`Self::limit_compression`].
    pub fn uncompressed_count(&self) -> usize {
        self.room.refused_count()
    }

    /// Makes a connection to a node ready for use.
    pub(crate) async fn connect(
        &self,
        socket: impl Stream + 'static,
        speaks_tls: bool,
        path: PeerPath,
    ) -> io::Result<Wire> {
        let (path, ticket) = match (path == PeerPath::Compressed).then(|| self.room.try_take()) {
            None => (path, None),
            Some(Ok(ticket)) => (path, Some(ticket)),
            Some(Err(ticket)) => (path.uncompressed(), Some(ticket)),
        };
        let meter = Meter::new(&self.traffic);
        meter.set_zone(path.zone());
        let socket = meter.count(Layer::Socket, socket);
        let encrypts = speaks_tls && !self.only_accepts.load(Ordering::Relaxed);
        let mut stream: Box<dyn Stream> = match self.credentials.load_full().filter(|_| encrypts) {
            None => Box::new(socket),
            Some(credentials) => {
                // The certificate proves a key, not a name.
                let name = ServerName::try_from(credentials::NAME).map_err(io::Error::other)?;
                Box::new(TlsConnector::from(credentials.client()).connect(name, socket).await?)
            }
        };
        stream.write_all(path.preface()).await?;
        self.wire(stream, path, &meter, ticket)
    }

    fn wire(&self, stream: Box<dyn Stream>, path: PeerPath, meter: &Meter, ticket: Option<Ticket>) -> io::Result<Wire> {
        let stream: Box<dyn Stream> = match path {
            PeerPath::Compressed => Box::new(Compressed::new(stream, Arc::clone(&self.traffic))?),
            _ => stream,
        };
        Ok(meter.count(Layer::Plain, stream).holding(ticket))
    }

    async fn accept(&self, mut socket: TcpStream, allows_plain: bool) -> io::Result<Option<Wire>> {
        let meter = Meter::new(&self.traffic);
        if let Some(credentials) = self.credentials.load_full() {
            let mut first = [0];
            if tokio::time::timeout(FIRST_BYTE_TIMEOUT, socket.peek(&mut first)).await?? == 0 {
                return Ok(None);
            }
            if first[0] == HANDSHAKE {
                let stream = TlsAcceptor::from(credentials.server()).accept(meter.count(Layer::Socket, socket)).await?;
                return self.read_preface(stream, &meter).await.map(Some);
            }
            if !allows_plain {
                socket.write_all(REFUSAL).await?;
                socket.shutdown().await?;
                return Ok(None);
            }
        }
        self.read_preface(meter.count(Layer::Socket, socket), &meter).await.map(Some)
    }

    async fn read_preface(&self, stream: impl Stream + 'static, meter: &Meter) -> io::Result<Wire> {
        // Larger reads pass this buffer by.
        let mut stream = BufReader::with_capacity(PREFACE_BYTES, stream);
        let Some(path) = PeerPath::read(&mut stream).await? else {
            self.traffic.note_broken();
            return Err(io::Error::new(io::ErrorKind::InvalidData, "unknown preface"));
        };
        meter.set_zone(path.zone());
        self.wire(Box::new(stream), path, meter, (path == PeerPath::Compressed).then(|| self.room.take()))
    }

    /// The same as [`Self::incoming`] for a node in virtual time.
    #[cfg(debug_assertions)]
    pub fn incoming_pipes(
        self: &Arc<Self>,
        mut pipes: mpsc::Receiver<tokio::io::DuplexStream>,
    ) -> ReceiverStream<io::Result<Wire>> {
        let ((ready, incoming), link) = (mpsc::channel(16), self.clone());
        tokio::spawn(async move {
            while let Some(pipe) = pipes.recv().await {
                let (link, ready, meter) = (link.clone(), ready.clone(), Meter::new(&link.traffic));
                tokio::spawn(async move {
                    if let Ok(wire) = link.read_preface(meter.count(Layer::Socket, pipe), &meter).await {
                        drop(ready.send(Ok(wire)).await);
                    }
                });
            }
        });
        ReceiverStream::new(incoming)
    }

    /// Connections of other nodes that have proved who they are. `allows_plain` tells whether a node may come without
    /// encryption, because its release does not know it.
    pub fn incoming(
        self: &Arc<Self>,
        listener: TcpListener,
        allows_plain: impl Fn() -> bool + Send + Sync + 'static,
    ) -> ReceiverStream<io::Result<Wire>> {
        let (ready, incoming) = mpsc::channel(16);
        let (link, allows_plain) = (self.clone(), Arc::new(allows_plain));
        let handshakes = Arc::new(Semaphore::new(HANDSHAKES_MAX));
        tokio::spawn(async move {
            while let Ok(slot) = handshakes.clone().acquire_owned().await {
                let (stream, from) = tokio::select! {
                    () = ready.closed() => return,
                    accepted = listener.accept() => match accepted {
                        Ok(accepted) => accepted,
                        Err(error) => {
                            warn!(%error, "a node could not connect");
                            tokio::time::sleep(ACCEPT_PAUSE).await;
                            continue;
                        }
                    },
                };
                let (link, ready, allows_plain) = (link.clone(), ready.clone(), allows_plain.clone());
                tokio::spawn(async move {
                    let _slot = slot;
                    // Without it small raft messages wait for the peer's delayed acknowledgement.
                    let accepted = async {
                        stream.set_nodelay(true)?;
                        link.accept(stream, allows_plain()).await
                    };
                    match tokio::time::timeout(HANDSHAKE_TIMEOUT, accepted).await {
                        // The server has ended if it takes no more.
                        Ok(Ok(Some(wire))) => drop(ready.send(Ok(wire)).await),
                        Ok(Ok(None)) => debug!(%from, "a client without encryption was refused"),
                        Ok(Err(error)) => debug!(%from, %error, "a client did not prove that it is a node"),
                        Err(_) => debug!(%from, "a client did not say who it is in time"),
                    }
                });
            }
        });
        ReceiverStream::new(incoming)
    }
}

/// A connection between two nodes, above its encryption and compression.
pub type Wire = Counted<Box<dyn Stream>>;

/// A byte stream of any kind.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

impl Connected for Wire {
    type ConnectInfo = ();

    fn connect_info(&self) {}
}

#[cfg(test)]
mod tests;
