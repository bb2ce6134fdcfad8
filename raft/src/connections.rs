//! Connections of one [`crate::Multi`] to the other nodes: made on first use, driven by its runtime.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tonic::transport::{Channel, Endpoint};

use crate::absence::Absence;
use crate::ids::{GroupId, NodeId};
use crate::peers::{Address, PeerBook};
use crate::trunk::Trunk;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const KEEP_ALIVE_EVERY: Duration = Duration::from_secs(5);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(3);
/// Room for several full append requests in flight.
const STREAM_WINDOW_BYTES: u32 = 8 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 32 << 20;

/// Which of a peer's connections: what is short must not queue behind what is long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Lane {
    /// Votes, heartbeats, read points, leader transfers.
    Control,
    /// Appends of all groups that share their messages.
    Trunk,
    /// Other appends; some groups on each, so that one connection's losses and stream limit don't hold up all.
    Bulk(u8),
    /// Snapshot offers.
    Snapshot,
}

/// Connections for appends to one node.
const BULK_CONNECTIONS: u64 = 4;

impl Lane {
    /// The connection that carries the appends of `group`.
    pub(crate) fn bulk(group: GroupId) -> Self {
        Self::Bulk(u8::try_from(group.0 % BULK_CONNECTIONS).unwrap_or(0))
    }
}

/// Open connections by node and lane, to the addresses in a [`PeerBook`].
#[derive(Debug)]
pub(crate) struct Connections {
    book: Arc<PeerBook>,
    open: Mutex<HashMap<(NodeId, Lane), Connection>>,
    are_shared: watch::Sender<bool>,
    pub(crate) absence: Absence,
}

#[derive(Debug)]
struct Connection {
    address: Address,
    channel: Channel,
    trunk: Option<Trunk>,
    /// The trunk of the connection that this one has replaced, until the next trunk opens.
    earlier: Option<Trunk>,
}

impl Connections {
    pub(crate) fn new(book: Arc<PeerBook>) -> Self {
        Self { book, open: Mutex::default(), are_shared: watch::Sender::new(false), absence: Absence::default() }
    }

    /// All nodes know trunks and pulses from now on.
    pub(crate) fn share(&self) {
        self.are_shared.send_replace(true);
    }

    pub(crate) fn are_shared(&self) -> bool {
        *self.are_shared.borrow()
    }

    /// Resolves after [`Self::share`].
    pub(crate) fn shared(&self) -> impl Future<Output = ()> + use<> {
        let mut are_shared = self.are_shared.subscribe();
        async move { drop(are_shared.wait_for(|are_shared| *are_shared).await) }
    }

    /// The trunk on a connection. `open` makes the first one, and the next one after a failure. It also gets a trunk that must drain first.
    pub(crate) fn trunk(
        &self,
        node: NodeId,
        lane: Lane,
        open: impl FnOnce(Channel, Option<Trunk>) -> Trunk,
    ) -> Option<Trunk> {
        self.with(node, lane, |Connection { channel, trunk, earlier, .. }| {
            trunk.take_if(|trunk| trunk.has_failed());
            trunk.get_or_insert_with(|| open(channel.clone(), earlier.take())).clone()
        })
    }

    /// A connection to `node`. Reconnects by itself after a loss; a changed address is a new one. Must be called on the
    /// runtime that is to drive it. `None` for an unknown node, or an address that is none.
    pub(crate) fn channel(&self, node: NodeId, lane: Lane) -> Option<Channel> {
        self.with(node, lane, |connection| connection.channel.clone())
    }

    fn with<T>(&self, node: NodeId, lane: Lane, work: impl FnOnce(&mut Connection) -> T) -> Option<T> {
        let address =
            self.book.address(node).map(|address| if lane == Lane::Trunk { address } else { address.uncompressed() });
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(address) = address else {
            open.remove(&(node, lane));
            return None;
        };
        if let Some(connection) = open.get_mut(&(node, lane)).filter(|connection| connection.address == address) {
            return Some(work(connection));
        }
        let channel = address.connect_lazy(self.book.link(), configured).ok()?;
        let old = open.remove(&(node, lane)).filter(|old| old.address.has_socket_of(&address));
        let earlier = old.and_then(|old| old.trunk.or(old.earlier));
        Some(work(open.entry((node, lane)).or_insert(Connection { address, channel, trunk: None, earlier })))
    }
}

fn configured(endpoint: Endpoint) -> Endpoint {
    endpoint
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(KEEP_ALIVE_EVERY)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
}
