//! Listening sockets for clients.
use std::io;
use std::net::SocketAddr;

use tokio::net::{TcpListener, TcpSocket};

/// Connections that may wait to be accepted: hundreds of agents return at once after a restart. The system may allow fewer
/// (`net.core.somaxconn`).
const BACKLOG: u32 = 4096;

/// Opens a listener.
pub(crate) fn bind(at: SocketAddr) -> io::Result<TcpListener> {
    let socket = if at.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    // A restarted node takes its port back at once.
    socket.set_reuseaddr(true)?;
    // Connections inherit it. A sender of syslog may vanish without a word.
    socket.set_keepalive(true)?;
    socket.bind(at)?;
    socket.listen(BACKLOG)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn five_hundred_agents_return_at_once() {
        let allowed =
            std::fs::read_to_string("/proc/sys/net/core/somaxconn").map_or(128, |n| n.trim().parse().unwrap());
        let listener = bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let at = listener.local_addr().unwrap();
        let agents = (0..500.min(allowed)).map(|_| tokio::net::TcpStream::connect(at));
        assert!(futures::future::join_all(agents).await.iter().all(Result::is_ok));
    }
}
