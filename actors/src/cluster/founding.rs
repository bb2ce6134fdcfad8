//! Whether a node without a cluster joins one, waits, or founds one. Pure.
//!
//! A node whose disk was wiped knows nothing of the cluster that it founded. It must not found another one beside it,
//! so it founds only when whoever could know of a cluster has said that there is none: every node that `join` names.
//! Fewer are not enough, even if they are more than half: two nodes that do not see each other could both see those,
//! and both found.
//!
//! A cluster also talks to the addresses of its dead nodes, where a stranger may run by now. So a node joins only the
//! cluster that `join` leads to, or one that was founded while it waited.
use std::collections::BTreeSet;
use std::net::SocketAddr;

use crate::discovery::Seed;
use crate::gossip::{Peer, Peers};
use crate::host::identity::ANY_CLUSTER;

/// Knowledge of a node without a cluster.
#[derive(Clone, Debug)]
pub struct Sight<'a> {
    pub me: u64,
    pub peers: &'a Peers,
    /// The cluster that it lost its part of; empty when it had none.
    pub rejoin: &'a str,
    pub expect: usize,
    /// This node's own gossip address.
    pub own: SocketAddr,
    /// Entries of `join`.
    pub seeds: &'a [Seed],
    /// Addresses that gossip comes from. A node may be reached at another address than the one it announces.
    pub senders: &'a BTreeSet<SocketAddr>,
    /// Ids of the peers that this node has seen without a cluster.
    pub seen_outside: &'a BTreeSet<u64>,
    /// Whether the live peers have been the same for a while. Gossip tells of the nodes of a cluster one after the other.
    pub is_settled: bool,
}

impl Sight<'_> {
    /// Whether this node may join the cluster of a member.
    fn may_join(&self, member: &Peer) -> bool {
        if !self.rejoin.is_empty() && self.rejoin != ANY_CLUSTER {
            return member.cluster == self.rejoin;
        }
        // A node whose `join` names no other node is their seed, and cannot know their cluster.
        let is_only_seed = self.seeds.iter().all(|seed| seed.is_heard(&BTreeSet::from([self.own])));
        !self.stands_alone() && (is_only_seed || self.leads_to(&member.cluster) || self.is_new(member))
    }

    /// Whether an address of `join` belongs to a member of the cluster, or to a node that announces another address.
    fn leads_to(&self, cluster: &str) -> bool {
        let leads_there = |address: &SocketAddr| {
            let mut there = self.peers.values().filter(|peer| peer.gossip == Some(*address)).peekable();
            match there.peek() {
                Some(_) => there.any(|peer| peer.cluster == cluster),
                None => self.senders.contains(address),
            }
        };
        self.seeds.iter().flat_map(|seed| &seed.addresses).filter(|address| **address != self.own).any(leads_there)
    }

    /// Whether a member has just founded or joined its cluster. The founder has the lowest name, and `join` may not name it.
    fn is_new(&self, member: &Peer) -> bool {
        let is_alone = self.peers.values().filter(|peer| !peer.cluster.is_empty()).count() == 1;
        self.seen_outside.contains(&member.node.id) || (is_alone && self.is_settled && self.silent_seeds().is_empty())
    }

    /// Whether this node is a cluster of its own, as with the default settings.
    fn stands_alone(&self) -> bool {
        self.seeds.is_empty() && self.expect == 1 && self.rejoin.is_empty()
    }

    /// Entries of `join` with a node that has not answered.
    fn silent_seeds(&self) -> Vec<&str> {
        let heard: BTreeSet<SocketAddr> = self.peers.values().filter_map(|p| p.gossip).chain([self.own]).collect();
        self.seeds.iter().filter(|seed| !seed.is_heard(&heard)).map(|seed| seed.name.as_str()).collect()
    }
}

/// Next step of a node without a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Move<'a> {
    Join(&'a Peer),
    Found,
    /// And why, if an operator could do something.
    Wait(Option<String>),
}

pub fn next_move<'a>(sight: &Sight<'a>) -> Move<'a> {
    let Sight { me, peers, rejoin, expect, .. } = sight;
    let (me, expect) = (*me, *expect);
    let members = || peers.values().filter(|peer| !peer.cluster.is_empty());
    if let Some(member) = members().find(|member| sight.may_join(member)) {
        return Move::Join(member);
    }
    if !rejoin.is_empty() {
        let reason = format!("this node lost its part of cluster {rejoin} and only joins it; no member is reachable");
        return Move::Wait(Some(reason));
    }
    if let Some(Peer { node, cluster, .. }) = members().next() {
        // A node with seeds must not found a cluster now, because the visible one may be its own.
        let reason = format!(
            "{} of cluster {cluster} talks to this node, but cluster.join leads to no node of that cluster; to join it, add \
             one; to stay apart, use another cluster.key or listen.gossip",
            node.name
        );
        return if sight.stands_alone() { Move::Found } else { Move::Wait(Some(reason)) };
    }
    if let Some(Peer { node, rejoin, .. }) = peers.values().find(|peer| !peer.rejoin.is_empty()) {
        return Move::Wait(Some(format!(
            "not creating a cluster: {} waits for cluster {rejoin} and may have its last data; run `trine admin \
             recover-metadata` there, or empty its data directory",
            node.name
        )));
    }
    if expect == 0 || peers.len() < expect || !has_lowest_name(peers, me) {
        return Move::Wait(None);
    }
    let silent = sight.silent_seeds();
    if silent.is_empty() {
        return Move::Found;
    }
    Move::Wait(Some(format!(
        "not creating a cluster: {} of join have not answered and may belong to one; start them, or take them out of join",
        silent.join(", ")
    )))
}

/// Whether this node has the lowest name of all that see each other.
fn has_lowest_name(peers: &Peers, me: u64) -> bool {
    let lowest = peers.values().min_by(|a, b| (&a.node.name, a.node.id).cmp(&(&b.node.name, b.node.id)));
    lowest.is_some_and(|p| p.node.id == me)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::NodeRecord;

    /// Address from which gossip comes, but which no node announces.
    const ALIAS: u8 = 99;
    /// Node that was seen without a cluster.
    const WATCHED: u8 = 50;

    fn at(n: u8) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, n], 7))
    }

    fn peer(n: u8, cluster: &str) -> (u64, Peer) {
        let s = String::new;
        let node = NodeRecord { id: n.into(), name: format!("n{n}"), rpc: s(), http: s(), zone: s(), version: s() };
        (
            n.into(),
            Peer {
                node,
                cluster: cluster.into(),
                ready: false,
                disk_full: false,
                room_from_ms: [i64::MIN; 3],
                rejoin: String::new(),
                labels: String::new(),
                gossip: Some(at(n)),
            },
        )
    }

    fn seed(addresses: &[SocketAddr]) -> Seed {
        Seed { name: "n.example:7".into(), addresses: addresses.iter().copied().collect() }
    }

    fn moves(me: u8, peers: &[(u8, &str)], seeds: &[u8], expect: usize, rejoin: &str) -> String {
        let peers: Peers = peers.iter().map(|(n, c)| peer(*n, c)).collect();
        let seeds: Vec<Seed> = seeds.iter().map(|n| seed(&[at(*n)])).collect();
        let senders = &[at(ALIAS)].into();
        let sight = Sight {
            me: me.into(),
            peers: &peers,
            rejoin,
            expect,
            own: at(me),
            seeds: &seeds,
            senders,
            seen_outside: &[WATCHED.into()].into(),
            is_settled: true,
        };
        match next_move(&sight) {
            Move::Join(p) => format!("join {}", p.node.name),
            Move::Found => "found".into(),
            Move::Wait(_) => "wait".into(),
        }
    }

    #[test]
    fn a_cluster_is_founded_only_when_nobody_named_can_belong_to_one() {
        let none = [(1, ""), (2, ""), (3, "")];
        assert_eq!(moves(1, &none, &[1, 2, 3], 3, ""), "found");
        assert_eq!(moves(2, &none, &[1, 2, 3], 3, ""), "wait", "the lowest name does it");
        assert_eq!(moves(1, &none[..2], &[1, 2, 3], 3, ""), "wait", "too few");
        assert_eq!(moves(1, &none[..1], &[], 1, ""), "found");
        assert_eq!(moves(1, &none[..1], &[1], 1, ""), "found", "a seed may be oneself");
        // n2 may see n3 as well, and not n1: then both would found.
        assert_eq!(moves(1, &[(1, ""), (3, "")], &[1, 2, 3], 2, ""), "wait", "more than half are not all");
        assert_eq!(moves(1, &none, &[1, 2, 3], 0, ""), "wait");
        // The wiped first node: its seeds are slow, or it is the first to start.
        assert_eq!(moves(1, &none[..1], &[1, 2, 3], 1, ""), "wait");
        assert_eq!(moves(1, &none[..2], &[1, 2, 3], 1, ""), "wait");
        assert_eq!(moves(1, &[(1, ""), (2, ""), (3, "c")], &[1, 2, 3], 1, ""), "join n3");
        assert_eq!(moves(1, &[(1, ""), (2, "c"), (3, "c")], &[1, 2, 3], 3, ""), "join n2");
        assert_eq!(moves(1, &none, &[1, 2, 3], 1, ""), "found", "all have said that they have none");
    }

    #[test]
    fn a_node_at_an_old_address_joins_only_the_cluster_that_join_leads_to() {
        let beside_old = [(1, ""), (2, "old")];
        assert_eq!(moves(1, &beside_old, &[], 1, ""), "found", "the default settings");
        assert_eq!(moves(1, &beside_old, &[1, 3], 2, ""), "wait");
        assert_eq!(moves(1, &[(1, ""), (2, "old"), (3, ""), (4, "old")], &[1, 3], 2, ""), "wait");
        assert_eq!(moves(1, &[(1, ""), (2, "old"), (3, "new")], &[3], 0, ""), "join n3");
        assert_eq!(moves(1, &beside_old, &[ALIAS], 0, ""), "join n2", "join has another address of a member");
        for seeds in [&[][..], &[1]] {
            assert_eq!(moves(1, &beside_old, seeds, 3, ""), "join n2", "the others name this node");
        }
    }

    #[test]
    fn seeds_join_a_founder_that_they_do_not_name() {
        assert_eq!(moves(2, &[(1, "c"), (2, ""), (3, "")], &[2, 3], 3, ""), "join n1");
        assert_eq!(moves(2, &[(1, "c"), (2, ""), (3, ""), (WATCHED, "c")], &[2, 3], 4, ""), "join n50");
    }

    #[test]
    fn who_lost_a_cluster_joins_that_one_and_founds_none() {
        let none = [(1, ""), (2, ""), (3, "")];
        assert_eq!(moves(1, &none, &[1, 2, 3], 3, "c"), "wait");
        assert_eq!(moves(1, &none[..1], &[], 1, ANY_CLUSTER), "wait");
        assert_eq!(moves(1, &[(1, ""), (2, "d")], &[], 1, "c"), "wait");
        assert_eq!(moves(1, &[(1, ""), (2, "d")], &[], 1, ANY_CLUSTER), "join n2");
        assert_eq!(moves(1, &[(1, ""), (2, "d"), (3, "c")], &[], 1, "c"), "join n3");
    }

    #[test]
    fn a_seed_speaks_when_all_its_addresses_of_one_family_do() {
        let six = SocketAddr::from((std::net::Ipv6Addr::LOCALHOST, 7));
        let peers: Peers = [peer(1, ""), peer(2, "")].into();
        let of = |addresses: &[SocketAddr]| {
            let seeds = [seed(&[at(1)]), seed(addresses)];
            let senders = &BTreeSet::new();
            let sight = Sight {
                me: 1,
                peers: &peers,
                rejoin: "",
                expect: 1,
                own: at(1),
                seeds: &seeds,
                senders,
                seen_outside: &BTreeSet::new(),
                is_settled: true,
            };
            match next_move(&sight) {
                Move::Wait(Some(reason)) => assert!(reason.contains("n.example:7"), "{reason}"),
                other => return other == Move::Found,
            }
            false
        };
        assert!(of(&[at(2)]));
        assert!(of(&[at(2), six]), "it gossips from one of its addresses");
        assert!(!of(&[six]));
        assert!(!of(&[at(2), at(3)]), "a name of several nodes");
        assert!(!of(&[]), "a node whose name does not resolve may belong to a cluster");
    }
}
