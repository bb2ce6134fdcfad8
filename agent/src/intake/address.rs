//! The address of a listener, and its socket.
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::{fmt, io};

use serde::{Deserialize, Deserializer, de};
use tokio::net::{TcpListener, UdpSocket};

use super::error::Error;

/// Host and port. An empty host stands for all addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    pub host: String,
    pub port: u16,
}

impl Address {
    pub(crate) async fn listen_tcp(&self) -> Result<(TcpListener, SocketAddr), Error> {
        self.open(TcpListener::bind, TcpListener::local_addr).await
    }

    pub(crate) async fn listen_udp(&self) -> Result<(UdpSocket, SocketAddr), Error> {
        self.open(UdpSocket::bind, UdpSocket::local_addr).await
    }

    async fn open<S, F: Future<Output = io::Result<S>>>(
        &self,
        bind: impl Fn((String, u16)) -> F,
        local: impl Fn(&S) -> io::Result<SocketAddr>,
    ) -> Result<(S, SocketAddr), Error> {
        let host = self.host.trim_start_matches('[').trim_end_matches(']');
        let first = if host.is_empty() { Ipv6Addr::UNSPECIFIED.to_string() } else { host.to_owned() };
        let mut bound = bind((first, self.port)).await;
        // A machine may lack IPv6.
        if host.is_empty() && bound.as_ref().is_err_and(|error| error.kind() != io::ErrorKind::AddrInUse) {
            bound = bind((Ipv4Addr::UNSPECIFIED.to_string(), self.port)).await;
        }
        let opened = bound.and_then(|socket| local(&socket).map(|address| (socket, address)));
        opened.map_err(|source| Error::Listen { address: self.to_string(), source })
    }
}

impl From<SocketAddr> for Address {
    fn from(address: SocketAddr) -> Self {
        Self { host: address.ip().to_string(), port: address.port() }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}:{}", self.host, self.port)
    }
}

impl<'de> Deserialize<'de> for Address {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = String::deserialize(from)?;
        let parts = text.rsplit_once(':').and_then(|(host, port)| Some((host.to_owned(), port.parse().ok()?)));
        let wrong = || de::Error::custom(format!("{text:?} is not an address with a port, such as 0.0.0.0:1514"));
        parts.map(|(host, port)| Self { host, port }).ok_or_else(wrong)
    }
}
