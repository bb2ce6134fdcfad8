//! Addresses of the other nodes, and connections to them.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fmt, io};

use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tonic::transport::{Channel, Endpoint, Uri};

use crate::ids::NodeId;
use crate::link::{Link, PeerPath, Resolve, Wire};

/// Time for a connection to the numeric address, before the name is tried.
const NUMERIC_PATIENCE: Duration = Duration::from_millis(500);

/// Address of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// `host:port`, as the node announces it.
    name: String,
    /// Address that is tried before the name: a name may still lead to where a restarted node was.
    numeric: Option<SocketAddr>,
    /// Whether the node's release knows encryption.
    speaks_tls: bool,
    /// Set by the [`PeerBook`].
    path: PeerPath,
}

impl Address {
    /// Takes a `host:port`, and the address that is tried first, if one is known.
    pub fn new(name: impl Into<String>, numeric: Option<SocketAddr>) -> Self {
        Self { name: name.into(), numeric, speaks_tls: false, path: PeerPath::Unknown }
    }

    /// The address of a node whose release knows encryption, or not.
    #[must_use]
    pub fn with_tls(self, speaks_tls: bool) -> Self {
        Self { speaks_tls, ..self }
    }

    /// The address for data that is short, urgent, or compressed already.
    #[must_use]
    pub fn uncompressed(self) -> Self {
        Self { path: self.path.uncompressed(), ..self }
    }

    /// Whether both addresses lead to the same socket.
    pub(crate) fn has_socket_of(&self, other: &Self) -> bool {
        (&self.name, self.numeric) == (&other.name, other.numeric)
    }

    /// A connection that is made at its first use and again after a loss. `settings` makes the endpoint of a URI.
    pub fn connect_lazy(
        &self,
        link: &Arc<Link>,
        settings: impl FnOnce(Endpoint) -> Endpoint,
    ) -> Result<Channel, tonic::transport::Error> {
        let endpoint = settings(Endpoint::from_shared(format!("http://{}", self.name))?);
        let (address, link) = (self.clone(), link.clone());
        let connector = tower::service_fn(move |_: Uri| connect(address.clone(), link.clone()));
        Ok(endpoint.connect_with_connector_lazy(connector))
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

async fn connect(address: Address, link: Arc<Link>) -> io::Result<TokioIo<Wire>> {
    #[cfg(debug_assertions)]
    if let Some(pipes) = link.pipes.get() {
        return link.connect(pipes.connect(&address.name).await?, false, address.path).await.map(TokioIo::new);
    }
    let stream = reach(&address, &link).await?;
    stream.set_nodelay(true)?;
    link.connect(stream, address.speaks_tls, address.path).await.map(TokioIo::new)
}

async fn reach(address: &Address, link: &Link) -> io::Result<TcpStream> {
    if let Some(numeric) = address.numeric
        && let Ok(Ok(stream)) = tokio::time::timeout(NUMERIC_PATIENCE, TcpStream::connect(numeric)).await
    {
        return Ok(stream);
    }
    link.dial(&address.name).await
}

/// Addresses of the cluster's nodes, changed at any time; connections follow. Safe to share.
#[derive(Default)]
pub struct PeerBook {
    link: Arc<Link>,
    addresses: Mutex<HashMap<NodeId, Address>>,
    paths: Mutex<HashMap<NodeId, PeerPath>>,
}

impl PeerBook {
    /// An empty book for numeric addresses.
    pub fn new() -> Self {
        Self::default()
    }

    /// An empty book whose addresses may have host names.
    pub fn with_resolver(resolve: Resolve) -> Self {
        Self { link: Arc::new(Link::with_resolver(resolve)), ..Self::default() }
    }

    /// Encryption of the connections to these nodes.
    pub fn link(&self) -> &Arc<Link> {
        &self.link
    }

    /// Whether the host of `node` answers in time that no process listens at its address.
    pub(crate) async fn refuses(&self, node: NodeId, patience: Duration) -> bool {
        let Some(address) = self.address(node) else { return false };
        let connected = async {
            #[cfg(debug_assertions)]
            if let Some(pipes) = self.link.pipes.get() {
                return pipes.connect(&address.name).await.map(drop);
            }
            match address.numeric {
                Some(numeric) => TcpStream::connect(numeric).await.map(drop),
                None => self.link.dial(&address.name).await.map(drop),
            }
        };
        let outcome = tokio::time::timeout(patience, connected).await;
        matches!(outcome, Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused)
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<NodeId, Address>> {
        // Each change of the map is one call: it is whole after any panic.
        self.addresses.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// `node` is reached at `address`. New requests go there at once. What is known of an address of this name stays.
    pub fn set(&self, node: NodeId, address: Address) {
        let mut addresses = self.lock();
        if addresses.get(&node).is_none_or(|known| known.name != address.name) {
            addresses.insert(node, address);
        }
    }

    /// `node` is reached at `address`. New requests go there at once.
    pub fn set_address(&self, node: NodeId, address: Address) {
        self.lock().insert(node, address);
    }

    /// New requests take these paths at once. Running ones end on their old connections.
    pub fn set_paths(&self, paths: HashMap<NodeId, PeerPath>) {
        *self.paths.lock().unwrap_or_else(PoisonError::into_inner) = paths;
    }

    /// Forgets `node`: no new request reaches it.
    pub fn remove(&self, node: NodeId) {
        self.lock().remove(&node);
    }

    /// The address of `node`, if known.
    pub fn address(&self, node: NodeId) -> Option<Address> {
        let path = self.paths.lock().unwrap_or_else(PoisonError::into_inner).get(&node).copied().unwrap_or_default();
        self.lock().get(&node).map(|address| Address { path, ..address.clone() })
    }
}

impl fmt::Debug for PeerBook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.lock().iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;
    use trine_test_kit::own_address;

    use super::*;

    #[tokio::test]
    async fn a_node_is_reached_at_its_numeric_address_first_and_then_by_its_name() {
        let (new, old) =
            (TcpListener::bind(own_address()).await.unwrap(), TcpListener::bind(own_address()).await.unwrap());
        let (at, name) = (new.local_addr().unwrap(), old.local_addr().unwrap().to_string());
        let address = Address::new(&name, Some(at));
        let reached = reach(&address, &Link::default()).await.unwrap();
        assert_eq!(reached.peer_addr().unwrap(), at, "the name leads to where the node was");
        drop(new);
        let reached = reach(&address, &Link::default()).await.unwrap();
        assert_eq!(reached.peer_addr().unwrap().to_string(), name);
    }

    #[test]
    fn a_numeric_address_stays_until_the_name_changes() {
        let (book, node) = (PeerBook::new(), NodeId(1));
        let numeric = Address::new("n1:7070", Some("127.0.0.1:7070".parse().unwrap()));
        book.set_address(node, numeric.clone());
        book.set(node, Address::new("n1:7070", None));
        assert_eq!(book.address(node), Some(numeric));
        book.set(node, Address::new("n2:7070", None));
        assert_eq!(book.address(node), Some(Address::new("n2:7070", None)));
    }
}
