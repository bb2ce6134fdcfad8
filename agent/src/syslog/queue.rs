//! The queue from the sockets of a listener to its worker, bounded in bytes.
use std::net::IpAddr;
use std::ops::Range;
use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use trine_api::syslog::next_message;

use crate::line::now_ns;

const BYTES_MIN: usize = 128 << 10;
const BYTES_MAX: usize = 16 << 20;
/// Memory of a chunk beside its bytes and places.
const CHUNK_BYTES: usize = 192;

/// Whole messages of one read.
#[derive(Debug)]
pub(super) struct Chunk {
    bytes: Vec<u8>,
    places: Vec<Range<usize>>,
    pub(super) from: IpAddr,
    /// Unix time of the arrival.
    pub(super) time_ns: i64,
    room: Option<OwnedSemaphorePermit>,
}

impl Chunk {
    /// The whole messages at the start of a stream, and the number of bytes that they take. With `is_last`, the rest is a
    /// message, too.
    pub(super) fn from_stream(stream: &[u8], is_last: bool, from: IpAddr) -> (Self, usize) {
        let mut chunk = Self { bytes: Vec::new(), places: Vec::new(), from, time_ns: now_ns(), room: None };
        let mut rest = stream;
        while let Some((message, behind)) = next_message(rest, is_last) {
            chunk.push(message);
            rest = behind;
        }
        (chunk, stream.len() - rest.len())
    }

    /// A packet is one message (RFC 5426), unless its messages have lengths in front.
    pub(super) fn from_packet(packet: &[u8], from: IpAddr) -> Self {
        let is_counted = packet.first().is_some_and(u8::is_ascii_digit);
        let mut chunk = Self::from_stream(if is_counted { packet } else { &[] }, true, from).0;
        if !is_counted {
            chunk.push(packet);
        }
        chunk
    }

    fn push(&mut self, message: &[u8]) {
        if !message.trim_ascii().is_empty() {
            self.places.push(self.bytes.len()..self.bytes.len() + message.len());
            self.bytes.extend_from_slice(message);
        }
    }

    pub(super) fn messages(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        self.places.iter().map(|place| &self.bytes[place.clone()])
    }

    pub(super) fn text_bytes(&self) -> usize {
        self.bytes.len()
    }
}

/// The end of the queue that sockets have. The worker's end closes when all clones are dropped.
#[derive(Clone, Debug)]
pub(super) struct Queue {
    chunks: mpsc::UnboundedSender<Chunk>,
    room: Arc<Semaphore>,
    bytes_max: usize,
}

pub(super) fn new(bytes_max: usize) -> (Queue, mpsc::UnboundedReceiver<Chunk>) {
    let bytes_max = bytes_max.clamp(BYTES_MIN, BYTES_MAX);
    let (chunks, receiver) = mpsc::unbounded_channel();
    (Queue { chunks, room: Arc::new(Semaphore::new(bytes_max)), bytes_max }, receiver)
}

impl Queue {
    /// Waits for room. Returns the chunk if the worker has failed.
    pub(super) async fn push(&self, mut chunk: Chunk) -> Result<(), Chunk> {
        chunk.room = self.room.clone().acquire_many_owned(self.charge(&chunk)).await.ok();
        self.send(chunk)
    }

    /// Returns the chunk if the queue is full.
    pub(super) fn try_push(&self, mut chunk: Chunk) -> Result<(), Chunk> {
        chunk.room = self.room.clone().try_acquire_many_owned(self.charge(&chunk)).ok();
        self.send(chunk)
    }

    fn send(&self, chunk: Chunk) -> Result<(), Chunk> {
        match chunk.room {
            _ if chunk.places.is_empty() => Ok(()),
            Some(_) => self.chunks.send(chunk).map_err(|unsent| unsent.0),
            None => Err(chunk),
        }
    }

    /// A chunk that is larger than the queue has it for itself.
    fn charge(&self, chunk: &Chunk) -> u32 {
        let bytes = CHUNK_BYTES + chunk.bytes.capacity() + chunk.places.capacity() * size_of::<Range<usize>>();
        bytes.min(self.bytes_max) as u32
    }
}
