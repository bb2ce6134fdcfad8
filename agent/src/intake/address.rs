//! The address of a listener, and its socket.
use std::net::SocketAddr;
use std::{fmt, io};

use serde::{Deserialize, Deserializer, de};
use tokio::net::{TcpListener, UdpSocket};
use trine_collect::net;

use super::error::Error;

/// Host and port. An empty host stands for all addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    pub host: String,
    pub port: u16,
}

impl Address {
    pub(crate) async fn listen_tcp(&self) -> Result<(TcpListener, SocketAddr), Error> {
        self.open(net::listen_tcp, TcpListener::local_addr).await
    }

    pub(crate) async fn listen_udp(&self) -> Result<(UdpSocket, SocketAddr), Error> {
        self.open(net::listen_udp, UdpSocket::local_addr).await
    }

    /// Listens on the first address of the host that this machine has.
    async fn open<S>(
        &self,
        listen: fn(SocketAddr) -> io::Result<S>,
        local: fn(&S) -> io::Result<SocketAddr>,
    ) -> Result<(S, SocketAddr), Error> {
        let failed = |source| Error::Listen { address: self.to_string(), source };
        let host = if self.host.is_empty() { "::" } else { self.host.as_str() };
        let mut bound = Err(io::ErrorKind::AddrNotAvailable.into());
        for address in net::resolve(host, self.port).await.map_err(failed)? {
            bound = bound.or_else(|_| listen(address));
        }
        bound.and_then(|socket| local(&socket).map(|address| (socket, address))).map_err(failed)
    }
}

impl From<SocketAddr> for Address {
    fn from(address: SocketAddr) -> Self {
        Self { host: address.ip().to_string(), port: address.port() }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&net::host_and_port(&self.host, self.port))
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
