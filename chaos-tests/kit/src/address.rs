//! Loopback addresses that no other test gets, in this process or in another one.
//!
//! A process claims blocks of addresses until it ends, and never hands one out twice. All ports are below those of
//! outgoing connections, so no connection takes the port of a program that has not started yet, or that restarts.
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{self, UnixDatagram};
use std::sync::{Mutex, PoisonError};

/// First port on an address of its own. It is no usual port, because a server on 0.0.0.0 has its port on every address.
const FIRST_PORT: u16 = 23_410;
/// Ports that are handed out on 127.0.0.1.
const LOCALHOST_PORTS: Range<u16> = 24_000..32_000;
/// Second and third byte of the blocks. Tests and systems have fixed addresses in 127.0.0.0/16.
const BLOCKS: Range<u16> = 0x4000..0x8000;

static CLAIMS: Mutex<Vec<Claim>> = Mutex::new(Vec::new());
/// Addresses of claimed blocks that no test has got yet.
static UNUSED: Mutex<Vec<Ipv4Addr>> = Mutex::new(Vec::new());

/// The three addresses that every node listens on.
#[derive(Clone, Copy, Debug)]
pub struct Addresses {
    pub http: SocketAddr,
    pub rpc: SocketAddr,
    /// This one is UDP.
    pub gossip: SocketAddr,
}

impl Addresses {
    /// Returns addresses on a new [`own_ip`].
    pub fn own() -> Self {
        Self::on(own_ip())
    }

    /// Returns addresses on an IP address that the caller has for itself.
    pub fn on(ip: Ipv4Addr) -> Self {
        Self::with_ports(ip, ports())
    }

    /// Returns addresses on 127.0.0.1.
    pub fn localhost() -> Self {
        Self::with_ports(Ipv4Addr::LOCALHOST, localhost_ports())
    }

    pub(crate) fn with_ports(ip: Ipv4Addr, ports: [u16; 3]) -> Self {
        let [http, rpc, gossip] = ports.map(|port| SocketAddr::from((ip, port)));
        Self { http, rpc, gossip }
    }
}

/// Returns a new loopback address. All its ports belong to the caller.
pub fn own_ip() -> Ipv4Addr {
    let mut unused = UNUSED.lock().unwrap_or_else(PoisonError::into_inner);
    if unused.is_empty() {
        let [second, third] = claim_one_of("block", BLOCKS, |_| true).to_be_bytes();
        unused.extend((1..255).rev().map(|last| Ipv4Addr::new(127, second, third, last)));
    }
    unused.pop().expect("a block has addresses")
}

/// Returns a new address with a port, for TCP and UDP. Nothing listens there until the caller does.
pub fn own_address() -> SocketAddr {
    SocketAddr::from((own_ip(), FIRST_PORT))
}

/// Returns a new address with several ports: `let (ip, [http, grpc]) = own_ports();`.
pub fn own_ports<const N: usize>() -> (Ipv4Addr, [u16; N]) {
    (own_ip(), ports())
}

/// Returns ports of 127.0.0.1, for TCP and UDP, that no other test gets while this process lives.
///
/// Prefer [`own_address`], because other programs of the machine know nothing of the claim.
pub fn localhost_ports<const N: usize>() -> [u16; N] {
    let is_unused = |port| {
        let address = (Ipv4Addr::LOCALHOST, port);
        // The probe never listens, so a child that inherits it for a moment cannot block the port for TCP.
        let tcp = tokio::net::TcpSocket::new_v4().and_then(|socket| {
            socket.set_reuseaddr(true)?;
            socket.bind(address.into())
        });
        tcp.is_ok()
    };
    std::array::from_fn(|_| claim_one_of("port", LOCALHOST_PORTS, is_unused))
}

fn ports<const N: usize>() -> [u16; N] {
    let mut next = FIRST_PORT..;
    std::array::from_fn(|_| next.next().expect("the range has no end"))
}

/// Claims a number until the process ends. Processes begin at different numbers, so one seldom gets those of the last.
fn claim_one_of(kind: &str, numbers: Range<u16>, is_usable: impl Fn(u16) -> bool) -> u16 {
    let start = (std::process::id() as usize * 61) % numbers.len();
    let mut candidates = numbers.clone().cycle().skip(start).take(numbers.len());
    let found = candidates.find_map(|n| Claim::take(&format!("{kind}-{n}")).filter(|_| is_usable(n)).map(|c| (n, c)));
    let (number, claim) = found.unwrap_or_else(|| panic!("no {kind} is left for tests"));
    CLAIMS.lock().unwrap_or_else(PoisonError::into_inner).push(claim);
    number
}

/// A name that one owner on the machine holds. It is an abstract socket, which has no file and ends with its process.
#[derive(Debug)]
pub(crate) struct Claim {
    _socket: UnixDatagram,
}

impl Claim {
    /// Returns `None` while the name has another owner.
    pub(crate) fn take(name: &str) -> Option<Self> {
        let address = net::SocketAddr::from_abstract_name(format!("trine-test-kit/{name}"));
        match address.and_then(|address| UnixDatagram::bind_addr(&address)) {
            Ok(socket) => Some(Self { _socket: socket }),
            Err(error) if error.kind() == ErrorKind::AddrInUse => None,
            Err(error) => panic!("claim {name}: {error}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::net::{TcpListener, UdpSocket};

    use super::*;

    #[test]
    fn threads_get_distinct_addresses_from_claimed_blocks() {
        let threads = [(); 4].map(|()| std::thread::spawn(|| [(); 200].map(|()| own_ip())));
        let all: BTreeSet<Ipv4Addr> = threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect();
        assert_eq!(all.len(), 800);
        for [_, second, third, _] in all.iter().map(Ipv4Addr::octets) {
            assert!(Claim::take(&format!("block-{}", u16::from_be_bytes([second, third]))).is_none());
        }
    }

    #[test]
    fn all_addresses_can_be_listened_on_at_once() {
        let nodes = [Addresses::own(), Addresses::own(), Addresses::localhost(), Addresses::localhost()];
        let all = nodes.iter().flat_map(|node| [node.http, node.rpc, node.gossip]).chain([own_address()]);
        let _held: Vec<_> = all.map(|at| (TcpListener::bind(at).unwrap(), UdpSocket::bind(at).unwrap())).collect();
    }
}
