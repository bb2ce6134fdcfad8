//! Addresses of a name, in an order that the client can turn.
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use hyper_util::client::legacy::connect::dns::Name;
use tower::Service;

use crate::net::resolve;

/// The resolver of a client. Its order holds until the first turn.
#[derive(Clone)]
pub(super) struct Resolver {
    turns: Arc<AtomicUsize>,
}

impl Resolver {
    pub(super) fn new() -> Self {
        Self { turns: Arc::default() }
    }

    /// Puts the next address first, also for all clones.
    pub(super) fn turn(&self) {
        self.turns.fetch_add(1, Ordering::Relaxed);
    }
}

impl Service<Name> for Resolver {
    type Response = std::vec::IntoIter<SocketAddr>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Self::Future {
        let turns = self.turns.load(Ordering::Relaxed);
        let host = spelled_out(name.as_str()).unwrap_or_else(|| name.as_str().to_owned());
        Box::pin(async move { Ok(turned(resolve(&host, 0).await?, turns).into_iter()) })
    }
}

/// Rewrites the hosts of a URL that the resolver does not know: the empty one, and an IPv6 address with a zone.
fn spelled_out(host: &str) -> Option<String> {
    if host.is_empty() {
        return Some(Ipv4Addr::LOCALHOST.to_string());
    }
    let (address, zone) = host.split_once('%')?;
    // A URL writes the percent sign as `%25`.
    let zone = zone.strip_prefix("25").filter(|zone| !zone.is_empty()).unwrap_or(zone);
    let needs_zone = address.parse::<Ipv6Addr>().ok()?.is_unicast_link_local();
    Some(if needs_zone { format!("{address}%{zone}") } else { address.to_owned() })
}

fn turned(mut addresses: Vec<SocketAddr>, turns: usize) -> Vec<SocketAddr> {
    if turns > 0 && !addresses.is_empty() {
        // A name server may shuffle its answers. Only a fixed order gives each address its turn.
        addresses.sort_unstable();
        let first = turns % addresses.len();
        addresses.rotate_left(first);
    }
    addresses
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_address_of_a_link_keeps_its_zone() {
        let spelled = ["", "::1%25lo", "fe80::1%25eth0", "fe80::1%eth0"].map(|host| spelled_out(host).unwrap());
        assert_eq!(spelled, ["127.0.0.1", "::1", "fe80::1%eth0", "fe80::1%eth0"]);
        assert_eq!(spelled_out("host"), None);
    }

    #[test]
    fn each_address_comes_first_in_its_turn() {
        let addresses = [3, 1, 2].map(|last| SocketAddr::from(([127, 0, 0, last], 0)));
        let first = |turns| turned(addresses.to_vec(), turns)[0];
        assert_eq!([0, 1, 2, 3].map(first), [addresses[0], addresses[2], addresses[0], addresses[1]]);
        assert_eq!(turned(Vec::new(), 1), []);
    }
}
