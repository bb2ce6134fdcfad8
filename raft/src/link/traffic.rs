//! Counts the bytes that a node sends to the others, by their zone.
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::room::Ticket;

/// The zone of a peer, as seen from this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerZone {
    Same,
    Other,
    /// One of the nodes has no zone, or the cluster is below feature level 4.
    Unknown,
}

impl PeerZone {
    pub const ALL: [Self; 3] = [Self::Same, Self::Other, Self::Unknown];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Same => "same",
            Self::Other => "other",
            Self::Unknown => "unknown",
        }
    }
}

/// The place in a connection at which bytes are counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layer {
    /// After compression and encryption.
    Socket,
    /// Before both.
    Plain,
}

/// The counters of all connections of a node.
#[derive(Debug, Default)]
pub struct Traffic {
    sent: [[AtomicU64; PeerZone::ALL.len()]; 2],
    broken: AtomicU64,
}

impl Traffic {
    pub fn sent_bytes(&self, layer: Layer, zone: PeerZone) -> u64 {
        self.sent[layer as usize][zone as usize].load(Ordering::Relaxed)
    }

    /// Connections that were closed for an unknown preface, or for a compressed stream that was damaged or cut.
    pub fn broken_count(&self) -> u64 {
        self.broken.load(Ordering::Relaxed)
    }

    pub(super) fn note_broken(&self) {
        self.broken.fetch_add(1, Ordering::Relaxed);
    }
}

/// The account of one connection. The listener learns the zone only from the caller's preface.
#[derive(Clone, Debug)]
pub(super) struct Meter {
    traffic: Arc<Traffic>,
    zone: Arc<OnceLock<PeerZone>>,
}

impl Meter {
    pub(super) fn new(traffic: &Arc<Traffic>) -> Self {
        Self { traffic: Arc::clone(traffic), zone: Arc::default() }
    }

    pub(super) fn set_zone(&self, zone: PeerZone) {
        self.zone.get_or_init(|| zone);
    }

    pub(super) fn count<S>(&self, layer: Layer, stream: S) -> Counted<S> {
        Counted { stream, meter: self.clone(), layer, _ticket: None }
    }
}

/// A stream whose written bytes are counted.
#[derive(Debug)]
pub struct Counted<S> {
    stream: S,
    meter: Meter,
    layer: Layer,
    _ticket: Option<Ticket>,
}

impl<S> Counted<S> {
    /// Keeps a ticket until the stream is dropped.
    pub(super) fn holding(self, ticket: Option<Ticket>) -> Self {
        Self { _ticket: ticket, ..self }
    }

    fn sent(&self, bytes: usize) -> Poll<io::Result<usize>> {
        let zone = self.meter.zone.get().copied().unwrap_or(PeerZone::Unknown);
        self.meter.traffic.sent[self.layer as usize][zone as usize].fetch_add(bytes as u64, Ordering::Relaxed);
        Poll::Ready(Ok(bytes))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Counted<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Counted<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let bytes = ready!(Pin::new(&mut self.stream).poll_write(cx, buf))?;
        self.sent(bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let bytes = ready!(Pin::new(&mut self.stream).poll_write_vectored(cx, bufs))?;
        self.sent(bytes)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
