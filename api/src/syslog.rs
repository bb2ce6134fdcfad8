//! Syslog over TCP, TLS and UDP. Senders get no answer and have no credentials.
mod batch;
mod fields;
mod framing;
mod message;

use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use self::batch::Batch;
pub use self::framing::next_message;
pub use self::message::{Message, priority};
use crate::request::connection::{Socket, Wire};
use crate::server::{Connections, Tls};
use crate::state::Api;

/// Room for one read, and for the largest packet.
const READ_BYTES: usize = 64 << 10;
/// Bytes of a connection that are stored together, if they have arrived.
const BATCH_BYTES: usize = 256 << 10;
/// Bytes of packets that wait for the write before them. Packets beyond them are dropped.
const PACKETS_BYTES_MAX: usize = 4 << 20;
/// The start of a message counts as a whole one after this pause.
const UNFINISHED_MAX: Duration = Duration::from_secs(10);
/// Longest pause of a connection. A sender may lose its next message when the connection ends.
const IDLE_MAX: Duration = Duration::from_secs(86_400);
/// Pause after a socket has failed.
const ERROR_PAUSE: Duration = Duration::from_millis(100);

fn named(tenant: &str) -> Option<Arc<str>> {
    (!tenant.is_empty()).then(|| tenant.into())
}

/// Stores the messages of a listener's connections for a tenant. An empty name is the default tenant, as long as requests
/// need no credentials. Never returns.
pub async fn receive_tcp(
    api: Api,
    listener: TcpListener,
    (connections, tls): (Connections, Option<Tls>),
    tenant: String,
) {
    let mut open = JoinSet::new();
    loop {
        while open.try_join_next().is_some() {}
        // Senders keep their connections for long, and must leave room for other clients.
        if open.len() > connections.count_max() / 2 {
            open.join_next().await;
        }
        let (stream, from) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                warn!(%error, "accept of syslog failed");
                sleep(ERROR_PAUSE).await;
                continue;
            }
        };
        let slot = connections.slot().await;
        let (api, tls, tenant) = (api.clone(), tls.clone(), named(&tenant));
        open.spawn(async move {
            let _slot = slot;
            if let Err(error) = read_connection(&api, (stream, from.ip()), tls, tenant).await {
                debug!(%error, "connection of syslog ended");
            }
        });
    }
}

/// Reads no further while a batch is being stored, so that TCP slows the sender down.
async fn read_connection(
    api: &Api,
    (stream, from): (TcpStream, IpAddr),
    tls: Option<Tls>,
    tenant: Option<Arc<str>>,
) -> io::Result<()> {
    let mut wire = match tls {
        None => Wire::Plain(Socket::new(stream)),
        Some(tls) => tls.accept(stream).await?.ok_or(io::ErrorKind::ConnectionRefused)?.0,
    };
    let mut pending = Vec::new();
    loop {
        // A connection with little to say holds little memory.
        pending.shrink_to(0);
        let patience = if pending.is_empty() { IDLE_MAX } else { UNFINISHED_MAX };
        let read = timeout(patience, wire.read_up_to(&mut pending, BATCH_BYTES)).await;
        let has_read = matches!(read, Ok(Ok(1..)));
        let (mut batch, mut rest) = (Batch::default(), &pending[..]);
        while let Some((message, behind)) = next_message(rest, !has_read) {
            batch.push(message, from, api.now_ns());
            rest = behind;
        }
        pending.drain(..pending.len() - rest.len());
        if batch.len() > 0 {
            // The ledger and the log tell of refused lines.
            drop(batch.store(api, tenant.as_ref(), "syslog_tcp").await);
        }
        match read {
            Ok(Ok(1..)) => {}
            Err(_) if patience == UNFINISHED_MAX => {}
            Ok(Ok(0)) | Err(_) => return Ok(()),
            Ok(Err(error)) => return Err(error),
        }
    }
}

/// The same for packets. Each packet is one message.
pub async fn receive_udp(api: Api, socket: UdpSocket, tenant: String) {
    const LISTENER: &str = "syslog_udp";
    let (waiting, news, tenant) = (Mutex::new(Batch::default()), Notify::new(), named(&tenant));
    let waiting = || waiting.lock().unwrap_or_else(PoisonError::into_inner);
    let receive = async {
        let mut packet = vec![0; READ_BYTES];
        loop {
            match socket.recv_from(&mut packet).await {
                Ok(_) if waiting().bytes() >= PACKETS_BYTES_MAX => {
                    api.registry().count_dropped_packet(LISTENER, "unavailable")
                }
                Ok((length, from)) => {
                    waiting().push(&packet[..length], from.ip(), api.now_ns());
                    news.notify_one();
                }
                Err(error) => {
                    warn!(%error, "no packets come from the port of syslog");
                    sleep(ERROR_PAUSE).await;
                }
            }
        }
    };
    let store = async {
        loop {
            news.notified().await;
            let batch = std::mem::take(&mut *waiting());
            let count = batch.len();
            if count > 0
                && let Err(crate::ApiError::Unauthorized(_)) = batch.store(&api, tenant.as_ref(), LISTENER).await
            {
                (0..count).for_each(|_| api.registry().count_dropped_packet(LISTENER, "no_tenant"));
            }
        }
    };
    tokio::join!(receive, store);
}
