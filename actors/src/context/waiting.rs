//! Reasons why a node does not serve yet, for an operator.
use std::fmt;
use std::sync::atomic::Ordering;
use std::time::Duration;

use trine_raft::{ReplicaId, UNHEARD_MAX};

use super::NodeContext;
use super::progress::{Replayed, size};
use crate::gossip::Peers;
use crate::meta::ShardRecord;
use crate::shard::ShardHandle;

/// A shard without a leader for longer does not keep a node out of service, because it may be lost.
const LOST_AFTER: Duration = Duration::from_secs(30);
/// A node that served is cut off once it has heard no leader for longer. Shorter gaps are elections, which retries hide.
const CUT_OFF_AFTER: Duration = Duration::from_secs(10);

/// Reason why a node does not serve yet, or not all of its shards.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotReady {
    #[error("stopping")]
    Stopping,
    #[error("opening the write-ahead log: {} of {} read", size(*read_bytes), size(*total_bytes))]
    OpeningLog { read_bytes: u64, total_bytes: u64 },
    /// The node has a cluster, and the cluster's metadata has no leader that answers.
    #[error(
        "not in touch with its cluster {cluster} yet: waiting for the metadata leader, which is elected once a majority of the \
         nodes with a copy of the metadata run; this node sees {seen}"
    )]
    NoMetadata { cluster: String, seen: LiveNodes },
    #[error("this node's metadata is damaged, so it keeps its data and waits: {reason}")]
    Damaged { reason: String },
    #[error(
        "not in a cluster yet: {node} waits for its cluster, so this node creates no new one; see \"Damaged metadata\" in \
         docs/operations/recovery.md"
    )]
    OtherWaits { node: String },
    #[error("not in a cluster yet: joining through {member}")]
    Joining { member: String },
    #[error(
        "not in a cluster yet: cluster.bootstrap_expect is 0, so this node only joins an existing cluster; it sees {seen}, none of \
         which has one (cluster.join names the nodes to ask)"
    )]
    NoClusterToJoin { seen: LiveNodes },
    #[error(
        "not in a cluster yet: waiting until as many nodes as cluster.bootstrap_expect ({expect}) see each other; this node sees \
         {seen} (cluster.join names the nodes to ask)"
    )]
    TooFewNodes { expect: usize, seen: LiveNodes },
    #[error(
        "replaying: {ready} of {shards} shards ready, {} of {} of log applied",
        size(replayed.done),
        size(replayed.total)
    )]
    Replaying { ready: usize, shards: usize, replayed: Replayed },
    #[error(
        "the new cluster waits until every shard has three voters: three nodes must reach each other at listen.rpc and have \
         free disk space; this node sees {seen}"
    )]
    Founding { seen: LiveNodes },
    #[error("the metadata is catching up with its leader")]
    OldMetadata,
    #[error("shard {shard} has no leader")]
    NoLeader { shard: u32 },
    #[error(
        "none of the {shards} shards here has a leader: start the other nodes, or mend the network between them and this one"
    )]
    CutOff { shards: usize },
    #[error("the replica of shard {shard} is catching up with its leader")]
    CatchingUp { shard: u32 },
    #[error("the replica of shard {shard}, which replaces a lost one, has no vote yet: it is fetching the data")]
    NoVote { shard: u32 },
    #[error("{reason}; DNS does not resolve {names} of cluster.join: check the names and the DNS server")]
    NoDns { reason: Box<NotReady>, names: String },
    /// The clocks of most other nodes show another time.
    #[error(
        "this node's clock is {} s {} those of the other nodes: set it right, for example with NTP",
        ahead_s.abs(),
        if *ahead_s > 0 { "ahead of" } else { "behind" }
    )]
    WrongClock { ahead_s: i64 },
}

impl NotReady {
    /// Reason of a node that does not know its shards yet. `cluster` is the node's own, empty while it has none;
    /// `expect` is how many nodes a new cluster begins with.
    fn without_metadata(live: &Peers, cluster: &str, expect: usize) -> Self {
        let seen = LiveNodes::of(live);
        if !cluster.is_empty() {
            return Self::NoMetadata { cluster: cluster.to_owned(), seen };
        }
        if let Some(member) = live.values().find(|p| !p.cluster.is_empty()) {
            return Self::Joining { member: member.node.name.clone() };
        }
        if let Some(waiting) = live.values().find(|peer| !peer.rejoin.is_empty()) {
            return Self::OtherWaits { node: waiting.node.name.clone() };
        }
        if expect == 0 { Self::NoClusterToJoin { seen } } else { Self::TooFewNodes { expect, seen } }
    }
}

impl NodeContext {
    /// Whether this node serves all of its shards. Once it did, only a stop, a wrong clock or the loss of all leaders ends that:
    /// an election is ridden out by retries, and a node that answered 503 during one would fail the very requests that it can
    /// hide it from.
    pub(crate) fn ready(&self) -> Result<(), NotReady> {
        if *self.leaving.borrow() {
            return Err(NotReady::Stopping);
        }
        if let Some(ahead_s) = self.clocks.wrong_s() {
            return Err(NotReady::WrongClock { ahead_s });
        }
        if self.has_served() {
            let handles = self.handles.load();
            let is_cut_off = |handle: &ShardHandle| handle.group.leaderless_for() > CUT_OFF_AFTER;
            return match !handles.is_empty() && handles.values().all(is_cut_off) {
                true => Err(NotReady::CutOff { shards: handles.len() }),
                false => Ok(()),
            };
        }
        self.ready_first()?;
        self.served.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Whether this node has been ready since its start.
    pub(crate) fn has_served(&self) -> bool {
        self.served.load(Ordering::Relaxed)
    }

    /// Whether this node takes requests at all. Those for shards that are still being opened wait. A node that leaves takes them
    /// until it closes its replicas.
    pub(crate) fn serving(&self) -> Result<(), NotReady> {
        if *self.stopping.borrow() {
            return Err(NotReady::Stopping);
        }
        match self.clocks.wrong_s() {
            Some(ahead_s) => Err(NotReady::WrongClock { ahead_s }),
            None if self.has_served() || (self.is_founded() && !self.awaits_metadata(UNHEARD_MAX)) => Ok(()),
            None => self.ready(),
        }
    }

    fn is_founded(&self) -> bool {
        let meta = self.meta();
        !meta.shards.is_empty() && !meta.is_founding
    }

    /// Whether the metadata, and with it the settings, is behind a leader that was heard within this time.
    fn awaits_metadata(&self, heard_within: Duration) -> bool {
        self.meta.get().is_some_and(|meta| !meta.group.has_caught_up() && meta.group.leaderless_for() < heard_within)
    }

    fn ready_first(&self) -> Result<(), NotReady> {
        if let Some(reason) = self.damage.load().as_deref() {
            return Err(NotReady::Damaged { reason: reason.clone() });
        }
        if self.log.get().is_none() {
            let (read_bytes, total_bytes) = self.boot.log.bytes();
            return Err(NotReady::OpeningLog { read_bytes, total_bytes });
        }
        let meta = self.meta();
        if meta.shards.is_empty() {
            return Err(NotReady::without_metadata(&self.live(), &self.cluster_id(), self.config.bootstrap_expect));
        }
        if meta.is_founding {
            return Err(NotReady::Founding { seen: LiveNodes::of(&self.live()) });
        }
        // The copy of the metadata may be from before this node got its replicas.
        if self.awaits_metadata(LOST_AFTER) {
            return Err(NotReady::OldMetadata);
        }
        let handles = self.handles.load();
        let me = self.node_id();
        let closed = self.closed.load();
        let mut here: Vec<ReplicaHere> = meta
            .shards
            .iter()
            .filter(|(shard, record)| record.on_node(me).is_some() && !closed.contains_key(shard))
            .map(|(shard, record)| ReplicaHere::new(*shard, record, handles.get(shard)))
            .collect();
        if self.disk.is_full() {
            // It takes no entries, so it cannot catch up. Others lead its shards, and it answers by asking them.
            here.iter_mut().for_each(|replica| (replica.is_current, replica.lacks_vote) = (replica.is_open, false));
        }
        if here.iter().any(|replica| !replica.is_open) {
            let ready = here.iter().filter(|replica| replica.is_current).count();
            return Err(NotReady::Replaying { ready, shards: here.len(), replayed: self.boot.replayed() });
        }
        judge(&here)
    }
}

/// An open replica as readiness sees it.
#[derive(Clone, Copy, Debug)]
struct ReplicaHere {
    shard: u32,
    is_open: bool,
    /// It has applied what a leader has told this process, or it has no vote and knows a leader.
    is_current: bool,
    /// It replaces a lost replica, and has no vote yet.
    lacks_vote: bool,
    leaderless_for: Duration,
}

impl ReplicaHere {
    fn new(shard: u32, record: &ShardRecord, handle: Option<&ShardHandle>) -> Self {
        let Some(ShardHandle { group, replica, .. }) = handle else {
            let leaderless_for = Duration::ZERO;
            return Self { shard, is_open: false, is_current: false, lacks_vote: false, leaderless_for };
        };
        let (status, place) = (group.status(), record.place(*replica));
        let votes = status.voters.contains_key(&ReplicaId(*replica));
        Self {
            shard,
            is_open: true,
            is_current: if votes { group.has_caught_up() } else { status.leader.is_some() },
            lacks_vote: !votes && record.leaving.iter().any(|left| left.lost && place.contains(&left.replica)),
            leaderless_for: group.leaderless_for(),
        }
    }
}

/// Whether a node with these replicas may serve for the first time since its start.
fn judge(here: &[ReplicaHere]) -> Result<(), NotReady> {
    if !here.is_empty() && here.iter().all(|replica| replica.leaderless_for > UNHEARD_MAX) {
        return Err(NotReady::CutOff { shards: here.len() });
    }
    for &ReplicaHere { shard, is_current, lacks_vote, leaderless_for, .. } in here {
        if leaderless_for > LOST_AFTER {
            continue;
        }
        match (is_current, lacks_vote) {
            (true, false) => {}
            (_, true) => return Err(NotReady::NoVote { shard }),
            (false, _) if leaderless_for > UNHEARD_MAX => return Err(NotReady::NoLeader { shard }),
            (false, _) => return Err(NotReady::CatchingUp { shard }),
        }
    }
    Ok(())
}

/// Names of the nodes that gossip finds alive, this one included.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LiveNodes(pub Vec<String>);

impl LiveNodes {
    fn of(live: &Peers) -> Self {
        let mut names: Vec<String> = live.values().map(|p| p.node.name.clone()).collect();
        names.sort_unstable();
        Self(names)
    }
}

impl fmt::Display for LiveNodes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.as_slice() {
            [] => write!(f, "no live node")?,
            [one] => write!(f, "1 live node, {one}")?,
            all => write!(f, "{} live nodes, {}", all.len(), all.join(", "))?,
        }
        write!(f, " (itself included)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gossip::Peer;
    use crate::meta::NodeRecord;

    fn peer(id: u64, name: &str, cluster: &str) -> (u64, Peer) {
        let (rpc, http, zone, version) = Default::default();
        let node = NodeRecord { id, name: name.to_owned(), rpc, http, zone, version };
        (
            id,
            Peer {
                node,
                cluster: cluster.to_owned(),
                ready: false,
                disk_full: false,
                room_from_ms: [i64::MIN; 3],
                rejoin: String::new(),
                labels: String::new(),
                gossip: None,
            },
        )
    }

    #[test]
    fn says_what_is_missing() {
        let alone = Peers::from([peer(1, "n1", "")]);
        let found = Peers::from([peer(1, "n1", ""), peer(2, "n2", "c")]);
        for (live, cluster, expect, parts) in [
            (&alone, "", 3, ["cluster.bootstrap_expect (3)", "1 live node, n1"]),
            (&alone, "", 0, ["bootstrap_expect is 0", "cluster.join"]),
            (&found, "", 3, ["not in a cluster yet", "joining through n2"]),
            (&found, "c", 3, ["its cluster c", "2 live nodes, n1, n2"]),
            // All of them may run, and no leader be elected yet.
            (&found, "c", 2, ["waiting for the metadata leader", "elected once a majority"]),
            (&Peers::new(), "", 1, ["(1)", "no live node"]),
        ] {
            let said = NotReady::without_metadata(live, cluster, expect).to_string();
            assert!(parts.iter().all(|p| said.contains(p)), "{said}");
        }
    }

    #[test]
    fn one_lost_shard_does_not_keep_a_node_out_of_service_but_all_do() {
        let replica = |shard, is_current, leaderless_s| {
            let leaderless_for = Duration::from_secs(leaderless_s);
            ReplicaHere { shard, is_open: true, is_current, lacks_vote: false, leaderless_for }
        };
        for (here, expected) in [
            (&[][..], Ok(())),
            (&[replica(0, true, 0), replica(1, true, 1)], Ok(())),
            (&[replica(0, true, 0), replica(1, false, 0)], Err(NotReady::CatchingUp { shard: 1 })),
            (&[replica(0, true, 0), replica(1, false, 29)], Err(NotReady::NoLeader { shard: 1 })),
            (&[replica(0, true, 0), replica(1, false, 31)], Ok(())),
            (&[replica(0, true, 5), replica(1, false, 31)], Err(NotReady::CutOff { shards: 2 })),
            (&[replica(0, false, 60), replica(1, false, 60)], Err(NotReady::CutOff { shards: 2 })),
            (&[ReplicaHere { lacks_vote: true, ..replica(2, true, 0) }], Err(NotReady::NoVote { shard: 2 })),
        ] {
            assert_eq!(judge(here), expected, "{here:?}");
        }
    }

    #[test]
    fn texts_say_how_far() {
        let replayed = Replayed { replicas: 16, done: 1_288_490_189, total: 3 << 30 };
        let said = NotReady::Replaying { ready: 7, shards: 16, replayed }.to_string();
        assert_eq!(said, "replaying: 7 of 16 shards ready, 1.2 GiB of 3.0 GiB of log applied");
        let opening = |read_bytes, total_bytes| NotReady::OpeningLog { read_bytes, total_bytes }.to_string();
        assert_eq!(opening(0, 900), "opening the write-ahead log: 0 B of 900 B read");
        assert_eq!(opening(64 << 20, 2 << 30), "opening the write-ahead log: 64.0 MiB of 2.0 GiB read");
    }
}
