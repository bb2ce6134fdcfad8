//! Names, addresses and listening sockets, for IPv4 and IPv6.
//!
//! Never give a name to `TcpStream::connect`, `bind` or `lookup_host`. They ask glibc, which loads the modules of the
//! host's `nsswitch.conf`, and a static binary crashes in those. Call [`resolve`] first.
mod dns;
mod listen;
mod resolve;

use std::fmt::Display;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

pub use listen::{listen_tcp, listen_udp};
pub use resolve::{resolve, resolve_address};

/// Writes `host:port`, with brackets around an IPv6 address.
pub fn host_and_port(host: &str, port: impl Display) -> String {
    if host.contains(':') && !host.starts_with('[') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Removes the brackets around an IPv6 address.
pub fn without_brackets(host: &str) -> &str {
    host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(host)
}

/// Returns 127.0.0.1, or ::1 on a machine that has only that.
pub fn loopback() -> IpAddr {
    let both = [IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()];
    both.into_iter().find(|ip| UdpSocket::bind((*ip, 0)).is_ok()).unwrap_or(both[0])
}
