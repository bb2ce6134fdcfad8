//! Free ports on loopback, below those that the system gives to outgoing connections: another test's connection cannot take one
//! before the program under test listens on it.
use std::net::{TcpListener, UdpSocket};
use std::ops::Range;

const PORTS: Range<u16> = 10_000..32_000;

/// Distinct TCP ports that nothing listened on a moment ago: all are bound before the first is let go.
pub(crate) fn free_tcp_ports(count: usize) -> Vec<u16> {
    free_ports(count, |port| TcpListener::bind(("127.0.0.1", port)).ok())
}

/// Distinct UDP ports.
pub(crate) fn free_udp_ports(count: usize) -> Vec<u16> {
    free_ports(count, |port| UdpSocket::bind(("127.0.0.1", port)).ok())
}

/// Distinct ports that are free both for TCP and for UDP.
pub(crate) fn free_ports_of_both(count: usize) -> Vec<u16> {
    free_ports(count, |port| {
        let tcp = TcpListener::bind(("127.0.0.1", port)).ok()?;
        Some((tcp, UdpSocket::bind(("127.0.0.1", port)).ok()?))
    })
}

fn free_ports<S>(count: usize, bind: impl Fn(u16) -> Option<S>) -> Vec<u16> {
    let mut bound = Vec::with_capacity(count);
    while bound.len() < count {
        let port = rand::random_range(PORTS);
        bound.extend(bind(port).map(|socket| (port, socket)));
    }
    bound.into_iter().map(|(port, _)| port).collect()
}
