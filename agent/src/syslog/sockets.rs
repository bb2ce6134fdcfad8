//! Reading connections and packets into the queue. A full queue makes TCP wait, and drops packets.
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tracing::debug;

use super::queue::{Chunk, Queue};
use crate::intake::report::Report;
use crate::intake::running::{ERROR_PAUSE, Stop, accept_all};
use crate::intake::tls::{self, Wire};

/// Bytes that every connection may hold.
const BUFFER_BYTES: usize = 8 << 10;
/// Connections that may hold the start of a longer message at once. Such a message has less than 1 MiB.
const LONG_MESSAGES_MAX: usize = 4;
const PACKET_BYTES_MAX: usize = 64 << 10;
/// The start of a message counts as a whole one after this pause.
const UNFINISHED_TIMEOUT: Duration = Duration::from_secs(10);
/// After the signal to stop, a socket is read until it is silent for this time, and at most for [`DRAIN_TIMEOUT`].
const SILENCE: Duration = Duration::from_millis(100);
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// The things that all sockets of a listener share.
#[derive(Clone)]
pub(super) struct Sockets {
    queue: Queue,
    idle_timeout: Duration,
    long_messages: Arc<Semaphore>,
    report: Arc<Report>,
    stop: Stop,
}

impl Sockets {
    pub(super) fn new(queue: Queue, idle_timeout: Duration, report: Arc<Report>, stop: Stop) -> Self {
        Self { queue, idle_timeout, long_messages: Arc::new(Semaphore::new(LONG_MESSAGES_MAX)), report, stop }
    }

    pub(super) async fn accept(self, listener: TcpListener, tls: Option<TlsAcceptor>) {
        let connection = |stream, from| {
            let (sockets, tls) = (self.clone(), tls.clone());
            async move {
                match sockets.read_connection(stream, from, tls).await {
                    // Many senders end TLS without its last record.
                    Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => {
                        sockets
                            .report
                            .failed("connection", format_args!("the connection of {from} has failed: {error}"));
                    }
                    Ok(()) | Err(_) => {}
                }
            }
        };
        accept_all(listener, &self.report, &self.stop, connection).await;
    }

    async fn read_connection(&self, stream: TcpStream, from: IpAddr, tls: Option<TlsAcceptor>) -> io::Result<()> {
        let mut wire = tokio::select! {
            biased;
            wire = tls::accept(stream, tls.as_ref()) => wire?,
            () = self.stop.due() => return Ok(()),
        };
        let mut pending = Vec::new();
        let mut long_message = None;
        let mut closed: Option<Instant> = None;
        loop {
            if pending.len() < BUFFER_BYTES {
                long_message = None;
                pending.shrink_to(BUFFER_BYTES);
            } else if long_message.is_none() {
                long_message = self.long_messages.acquire().await.ok();
            }
            let patience = match closed {
                Some(_) => SILENCE,
                // The rest of a message with a length must not be taken for the start of a line.
                None if pending.first().is_none_or(u8::is_ascii_digit) => self.idle_timeout,
                None => UNFINISHED_TIMEOUT,
            };
            let read = tokio::select! {
                biased;
                () = self.stop.due(), if closed.is_none() => None,
                read = timeout(patience, read_more(&mut wire, &mut pending)) => Some(read),
            };
            let is_silent = matches!(read, Some(Err(_)));
            if closed.is_none() && (read.is_none() || (is_silent && pending.is_empty())) {
                // A sender that sees the end keeps its next messages for a new connection. Those on their way are read.
                if !matches!(timeout(SILENCE, wire.shutdown()).await, Ok(Ok(()))) {
                    debug!(%from, "a sender of syslog was not told the end of its connection");
                }
                closed = Some(Instant::now());
                continue;
            }
            let has_ended = matches!(read, Some(Ok(Ok(0) | Err(_))));
            let is_over =
                closed.is_some_and(|closed| is_silent || (self.stop.is_due() && closed.elapsed() >= DRAIN_TIMEOUT));
            let (chunk, bytes) = Chunk::from_stream(&pending, is_silent || has_ended || is_over, from);
            pending.drain(..bytes);
            self.queue.push(chunk).await.map_err(|_| io::Error::other("the listener has failed"))?;
            match read {
                Some(Ok(Err(error))) => return Err(error),
                _ if has_ended || is_over => return Ok(()),
                _ => {}
            }
        }
    }

    pub(super) async fn receive_packets(self, socket: UdpSocket) {
        let mut packet = vec![0; PACKET_BYTES_MAX];
        let receive = async {
            loop {
                let silence = async {
                    self.stop.due().await;
                    sleep(SILENCE).await;
                };
                let received = tokio::select! {
                    biased;
                    received = socket.recv_from(&mut packet) => received,
                    () = silence => return,
                };
                match received {
                    Ok((bytes, from)) => self.take_packet(&packet[..bytes], from.ip().to_canonical()),
                    Err(error) => {
                        self.report.failed("receive", format_args!("cannot receive packets: {error}"));
                        sleep(ERROR_PAUSE).await;
                    }
                }
            }
        };
        let limit = async {
            self.stop.due().await;
            sleep(DRAIN_TIMEOUT).await;
        };
        tokio::select! {
            () = receive => {}
            () = limit => {}
        }
    }

    fn take_packet(&self, packet: &[u8], from: IpAddr) {
        if let Err(chunk) = self.queue.try_push(Chunk::from_packet(packet, from)) {
            let messages = chunk.messages().len() as u64;
            let detail =
                "packets were dropped, because the outbox is full or they came too fast. Senders over TCP would wait";
            self.report.received(messages);
            self.report.lost("queue_full", messages, chunk.text_bytes() as u64, detail);
        }
    }
}

/// Fills the buffer, and reads a longer message in growing steps. It is cancel-safe.
async fn read_more(wire: &mut Box<dyn Wire>, pending: &mut Vec<u8>) -> io::Result<usize> {
    let bytes = if pending.len() < BUFFER_BYTES { BUFFER_BYTES - pending.len() } else { pending.len().min(64 << 10) };
    pending.reserve_exact(bytes);
    wire.take(bytes as u64).read_buf(pending).await
}
