//! IP families of the listeners on `0.0.0.0`.
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use super::Config;

/// Meaning of `0.0.0.0` on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Families {
    /// The firewall of a machine may cover only IPv4, so no port opens on IPv6 without a need.
    Ipv4,
    Both,
}

impl Config {
    /// Returns [`Families::Both`] if peers or probes may arrive over IPv6.
    ///
    /// The chart cannot write `[::]`: pods of earlier releases read the same file, and fail on a machine without IPv6.
    pub(crate) async fn families(&self) -> Families {
        if !self.cluster.stateful_set.is_empty() {
            return Families::Both;
        }
        // The cluster reports a name that does not resolve.
        let found = trine_collect::net::resolve(&self.node.advertise, 0).await.unwrap_or_default();
        if found.first().is_some_and(SocketAddr::is_ipv6) { Families::Both } else { Families::Ipv4 }
    }
}

impl Families {
    /// Returns the address to listen on.
    pub(crate) fn apply(self, mut address: SocketAddr) -> SocketAddr {
        if self == Self::Both && address.ip() == Ipv4Addr::UNSPECIFIED {
            address.set_ip(Ipv6Addr::UNSPECIFIED.into());
        }
        address
    }
}
