//! Listening sockets. `[::]` stands for all addresses of both families, and for those of IPv4 on a machine without IPv6.
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use socket2::{Domain, Socket, Type};
use tokio::net::{TcpListener, UdpSocket};

/// Connections that may wait to be accepted: hundreds of agents return at once after a restart. The system may allow fewer
/// (`net.core.somaxconn`).
const BACKLOG: i32 = 4096;

/// Opens a listener. Needs a runtime.
pub fn listen_tcp(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = bound(address, Type::STREAM)?;
    socket.listen(BACKLOG)?;
    TcpListener::from_std(socket.into())
}

/// Opens a socket for datagrams. Needs a runtime.
pub fn listen_udp(address: SocketAddr) -> io::Result<UdpSocket> {
    UdpSocket::from_std(bound(address, Type::DGRAM)?.into())
}

fn bound(address: SocketAddr, kind: Type) -> io::Result<Socket> {
    match bound_exactly(address, kind) {
        // Kernels, sandboxes and systemd refuse IPv6 with different errors.
        Err(error) if address.ip() == Ipv6Addr::UNSPECIFIED && error.kind() != io::ErrorKind::AddrInUse => {
            bound_exactly((Ipv4Addr::UNSPECIFIED, address.port()).into(), kind)
        }
        outcome => outcome,
    }
}

fn bound_exactly(address: SocketAddr, kind: Type) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), kind, None)?;
    socket.set_nonblocking(true)?;
    if address.is_ipv6() {
        // The default depends on `net.ipv6.bindv6only`.
        socket.set_only_v6(false)?;
    }
    if kind == Type::STREAM {
        // A restarted process takes its port back at once.
        socket.set_reuse_address(true)?;
        // Connections inherit it. A sender of syslog may vanish without a word.
        socket.set_keepalive(true)?;
    }
    socket.bind(&address.into())?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn five_hundred_agents_return_at_once() {
        let allowed =
            std::fs::read_to_string("/proc/sys/net/core/somaxconn").map_or(128, |n| n.trim().parse().unwrap());
        let listener = listen_tcp("127.0.0.1:0".parse().unwrap()).unwrap();
        let at = listener.local_addr().unwrap();
        let agents = (0..500.min(allowed)).map(|_| tokio::net::TcpStream::connect(at));
        assert!(futures::future::join_all(agents).await.iter().all(Result::is_ok));
    }
}
