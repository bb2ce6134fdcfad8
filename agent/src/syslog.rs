//! The source `syslog`: RFC 5424 and RFC 3164 over TCP, TLS and UDP.
//!
//! Start at [`Syslog`]. Sockets put whole messages into one bounded queue, and one task takes them through the stages into
//! all outboxes. Senders get no acknowledgement, so a crash loses the messages that are not yet on disk.
mod config;
mod lines;
mod queue;
mod sockets;
#[cfg(test)]
mod tests;
mod worker;

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use tokio_rustls::TlsAcceptor;
use trine_api::syslog::{Message, next_message};
use trine_collect::config::http::{TlsConfig, TlsVersion};
use trine_collect::relabel::Rule;

pub use self::config::{Format, Protocol, SyslogConfig};
use self::lines::Lines;
use self::sockets::Sockets;
use crate::intake::batches::Batches;
use crate::intake::report::Report;
use crate::intake::running::Running;
use crate::intake::tls::{Material, read_pem};
use crate::outbox::Outbox;
use crate::stage::Pipeline;
use crate::status::StatusBoard;

const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

/// A job with a section `syslog`.
#[derive(Clone)]
pub struct SyslogJob {
    pub name: String,
    pub config: SyslogConfig,
    pub relabel: Vec<Rule>,
    pub pipeline: Pipeline,
}

/// A listener of syslog that cannot start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Listener(#[from] crate::intake::Error),
    #[error("tls_config needs listen_protocol tcp; syslog over UDP has no encryption")]
    TlsOverUdp,
}

/// A running listener.
#[derive(Debug)]
pub struct Syslog {
    address: SocketAddr,
    running: Running,
}

impl Syslog {
    /// Opens the port. The queue of the listener takes a part of `memory_bytes`.
    pub async fn start(
        job: SyslogJob,
        memory_bytes: usize,
        outboxes: Vec<Outbox>,
        board: &StatusBoard,
    ) -> Result<Self, Error> {
        let SyslogJob { name, config, relabel, pipeline } = job;
        let tls = acceptor(&config.tls_config).await?;
        let (mut running, stop) = Running::new();
        let (queue, chunks) = queue::new(memory_bytes / 4);
        let idle = config.idle_timeout.filter(|idle| !idle.is_zero()).unwrap_or(IDLE_TIMEOUT);
        let new_report =
            |scheme: &str, address| Report::new("syslog", &name, format!("{scheme}://{address}"), None, board);
        let (address, report) = match config.listen_protocol {
            Protocol::Udp if tls.is_some() => return Err(Error::TlsOverUdp),
            Protocol::Udp => {
                let (socket, address) = config.listen_address.listen_udp().await?;
                let report = new_report("udp", address);
                running.spawn(Sockets::new(queue, idle, report.clone(), stop.clone()).receive_packets(socket));
                (address, report)
            }
            Protocol::Tcp => {
                let (listener, address) = config.listen_address.listen_tcp().await?;
                let report = new_report(if tls.is_some() { "tls" } else { "tcp" }, address);
                running.spawn(Sockets::new(queue, idle, report.clone(), stop.clone()).accept(listener, tls));
                (address, report)
            }
        };
        let lines = Lines::new(config, relabel, pipeline.session(&Default::default()));
        running.spawn(worker::run(chunks, lines, Batches::new(&outboxes), report, stop));
        Ok(Self { address, running })
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Closes the port, and hands over the messages that have arrived.
    pub async fn stop(self) {
        self.running.stop().await;
    }
}

/// Reads the certificates of a listener. `None` if it has no encryption.
pub(crate) async fn acceptor(config: &TlsConfig) -> Result<Option<TlsAcceptor>, crate::intake::Error> {
    let is_set = |file: &str, text: &str| !file.is_empty() || !text.is_empty();
    let has_authority = is_set(&config.ca_file, &config.ca);
    if !is_set(&config.cert_file, &config.cert) && !is_set(&config.key_file, config.key.expose()) && !has_authority {
        return Ok(None);
    }
    let material = Material {
        certificate: read_pem(&config.cert_file, &config.cert).await?,
        key: read_pem(&config.key_file, config.key.expose()).await?,
        authority: has_authority.then_some(read_pem(&config.ca_file, &config.ca).await?),
        allows_anonymous: false,
        needs_tls13: config.min_version == Some(TlsVersion::Tls13),
    };
    material.acceptor().map(Some)
}

/// Reads any bytes as a stream of messages.
#[doc(hidden)]
pub fn fuzz(mut bytes: &[u8]) {
    while let Some((message, rest)) = next_message(bytes, true) {
        let text = String::from_utf8_lossy(message);
        drop(lines::pairs(&text, &Message::parse(&text), &Ipv4Addr::LOCALHOST.to_string(), true));
        std::hint::black_box(lines::old_time_ns(&text, 0));
        bytes = rest;
    }
}
