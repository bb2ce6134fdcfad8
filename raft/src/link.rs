//! Encryption between nodes. Each side proves that it belongs to the cluster before it reads or writes anything else.
mod credentials;

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use arc_swap::ArcSwapOption;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};
use tokio_rustls::{TlsAcceptor, TlsConnector};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::server::Connected;
use tracing::{debug, warn};

pub use credentials::{Credentials, CredentialsError, OwnCertificate};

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

    /// Makes a connection to a node that speaks TLS ready for use.
    pub(crate) async fn connect(&self, stream: TcpStream) -> io::Result<Wire> {
        let credentials = self.credentials.load_full().filter(|_| !self.only_accepts.load(Ordering::Relaxed));
        let Some(credentials) = credentials else { return Ok(Wire::Plain(stream)) };
        let connector = TlsConnector::from(credentials.client());
        // The certificate proves a key, not a name.
        let name = ServerName::try_from(credentials::NAME).map_err(io::Error::other)?;
        Ok(Wire::Client(Box::new(connector.connect(name, stream).await?)))
    }

    async fn accept(&self, stream: TcpStream, allows_plain: bool) -> io::Result<Option<Wire>> {
        let Some(credentials) = self.credentials.load_full() else { return Ok(Some(Wire::Plain(stream))) };
        let mut first = [0];
        if tokio::time::timeout(FIRST_BYTE_TIMEOUT, stream.peek(&mut first)).await?? == 0 {
            return Ok(None);
        }
        if first[0] == HANDSHAKE {
            let acceptor = TlsAcceptor::from(credentials.server());
            return Ok(Some(Wire::Server(Box::new(acceptor.accept(stream).await?))));
        }
        if allows_plain {
            return Ok(Some(Wire::Plain(stream)));
        }
        let mut stream = stream;
        stream.write_all(REFUSAL).await?;
        stream.shutdown().await?;
        Ok(None)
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

/// A connection between two nodes.
#[derive(Debug)]
pub enum Wire {
    Plain(TcpStream),
    Client(Box<tokio_rustls::client::TlsStream<TcpStream>>),
    Server(Box<tokio_rustls::server::TlsStream<TcpStream>>),
    #[cfg(debug_assertions)]
    Pipe(tokio::io::DuplexStream),
}

/// The stream of a wire, whatever it is.
macro_rules! on {
    ($wire:expr, $stream:ident => $call:expr) => {
        match $wire.get_mut() {
            Wire::Plain(stream) => {
                let $stream = Pin::new(stream);
                $call
            }
            #[cfg(debug_assertions)]
            Wire::Pipe(stream) => {
                let $stream = Pin::new(stream);
                $call
            }
            Wire::Client(stream) => {
                let $stream = Pin::new(stream);
                $call
            }
            Wire::Server(stream) => {
                let $stream = Pin::new(stream);
                $call
            }
        }
    };
}

impl AsyncRead for Wire {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        on!(self, stream => stream.poll_read(cx, buf))
    }
}

impl AsyncWrite for Wire {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        on!(self, stream => stream.poll_write(cx, buf))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        on!(self, stream => stream.poll_write_vectored(cx, bufs))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        on!(self, stream => stream.poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        on!(self, stream => stream.poll_shutdown(cx))
    }
}

impl Connected for Wire {
    type ConnectInfo = ();

    fn connect_info(&self) {}
}

#[cfg(test)]
mod tests;
