//! The metadata that every node holds a copy of.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use trine_store::model::{SLOTS, Slot};

use super::backups::Backups;
use super::demotion::DemotionTable;
use super::election::Elections;
use super::line_deletes::LineDeletes;
use super::operations::Balance;
use super::origins::{Aside, Origin};
use super::restore::Restored;
use super::rules::StoredGroups;
use super::savings::SavingsTable;
use super::settings::SettingsTable;
use super::splits::Splits;
use super::spread::StreamPlaces;
use super::stops::Stops;
use super::tier::Tier;
use super::tokens::Tokens;
use super::views::SavedViews;
use crate::error::wire_text::Refusal;
use crate::host::level::Level;

/// A node of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRecord {
    pub id: u64,
    pub name: String,
    /// `host:port` of node-to-node gRPC.
    pub rpc: String,
    /// `host:port` of the HTTP API.
    pub http: String,
    pub zone: String,
    pub version: String,
}

/// A replica of a group: its id belongs to this group and this incarnation of the node, and is never used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaRecord {
    pub replica: u64,
    pub node: u64,
}

/// A replica that another one takes the place of. It goes once raft's membership is without it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeavingReplica {
    pub replica: u64,
    pub node: u64,
    /// The replica that takes its place; 0 when none does.
    pub successor: u64,
    /// Its files or its log are lost or damaged: it must not be opened again.
    pub lost: bool,
}

/// Nodes that are to hold a shard's replicas. The raft membership follows this.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardRecord {
    /// Rises with every change of the replicas.
    pub generation: u64,
    /// The replica that initialises the group, once.
    pub founder: u64,
    pub replicas: Vec<ReplicaRecord>,
    /// Replicas that are being replaced: maybe still voters.
    pub leaving: Vec<LeavingReplica>,
}

impl ShardRecord {
    /// Whether so many voters are too few. Their number is odd, so one replica may stay without a vote.
    pub(crate) fn lacks_voters(&self, voters: usize) -> bool {
        voters + 1 < self.replicas.len()
    }

    /// The replica that is to be on a node.
    pub fn on_node(&self, node: u64) -> Option<ReplicaRecord> {
        self.replicas.iter().copied().find(|r| r.node == node)
    }

    /// The node of each replica, also of the leaving ones.
    pub fn nodes(&self) -> impl Iterator<Item = u64> {
        self.replicas.iter().map(|r| r.node).chain(self.leaving.iter().map(|r| r.node))
    }

    /// The replica that a node opens: the one that is to be there, or a sound one that others have yet to replace.
    pub fn opened_on(&self, node: u64) -> Option<ReplicaRecord> {
        let leaving = self.leaving.iter().find(|r| r.node == node && !r.lost);
        self.on_node(node).or(leaving.map(|r| ReplicaRecord { replica: r.replica, node }))
    }

    /// The replica and all leaving ones whose place it takes, directly or after others.
    pub fn place(&self, replica: u64) -> BTreeSet<u64> {
        let mut place = BTreeSet::from([replica]);
        // Each one's successor is newer, and they are noted in the order in which they left: backwards finds all of
        // them.
        for before in self.leaving.iter().rev() {
            if place.contains(&before.successor) {
                place.insert(before.replica);
            }
        }
        place
    }

    /// Whether a lost replica is yet to be replaced, other than this one and those in whose place this one is.
    pub fn misses_another(&self, replica: u64) -> bool {
        let place = self.place(replica);
        self.leaving.iter().any(|r| r.lost && !place.contains(&r.replica))
    }

    /// Whether it is one of the shard's replicas, leaving ones included.
    pub fn knows(&self, replica: u64) -> bool {
        self.replicas.iter().any(|r| r.replica == replica) || self.leaving.iter().any(|r| r.replica == replica)
    }
}

impl MetaState {
    /// A shard that waits for the successor of another lost replica, on a living node, and would lack the one on `node`, too.
    pub fn waits_for_another(&self, node: u64, is_alive: impl Fn(u64) -> bool) -> Option<u32> {
        let waits = |(shard, record): (u32, &ShardRecord)| {
            let held = record.on_node(node)?.replica;
            let arrives = |lost: &LeavingReplica| {
                let successor = record.replicas.iter().find(|r| r.replica == lost.successor);
                lost.lost && successor.is_some_and(|r| r.node != node && is_alive(r.node))
            };
            (record.misses_another(held) && record.leaving.iter().any(arrives)).then_some(shard)
        };
        self.records().find_map(waits)
    }
}

/// A node that must not come back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GoneNode {
    pub name: String,
    /// The node that took its place; 0 when it was removed.
    pub replaced_by: u64,
}

impl GoneNode {
    /// The refusal that it gets when it comes back.
    pub fn refusal(&self) -> Refusal {
        let name = self.name.clone();
        match self.replaced_by {
            0 => Refusal::NodeRemoved { name },
            by => Refusal::NodeReplaced { name, by },
        }
    }
}

/// State of the metadata group. Empty until [`super::Command::CreateCluster`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetaState {
    pub cluster: String,
    pub nodes: BTreeMap<u64, NodeRecord>,
    pub shards: BTreeMap<u32, ShardRecord>,
    /// (first slot, shard), sorted: a shard has the slots up to the next entry.
    pub slots: Vec<(u16, u32)>,
    /// Rises with every change of `slots`.
    pub slots_generation: u64,
    /// The metadata group's own replicas.
    pub meta: ShardRecord,
    pub next_replica: u64,
    /// Replicas whose node has said that they exist on its disk. One of these that is not there any more is lost: it
    /// must never begin again under its id, since it may have voted.
    pub opened: BTreeSet<u64>,
    /// Nodes whose replicas are moved to others before they are forgotten.
    pub retiring: BTreeSet<u64>,
    /// Tombstones of nodes, by id.
    pub gone: BTreeMap<u64, GoneNode>,
    /// Replica ids, first and one behind the last, that were given away but are not known: the metadata was restored
    /// from an older copy. Their files are left alone.
    pub unknown_replicas: Vec<(u64, u64)>,
    /// Log streams that are spread over several slots, and the time up to which that is settled.
    pub places: StreamPlaces,
    /// Elected replicas of pairs of agents.
    pub elections: Elections,
    /// Requests to delete series that not every shard has applied, by id: encoded
    /// [`trine_store::limits::DeleteSeries`].
    pub deletes: BTreeMap<u64, Vec<u8>>,
    /// Labels that samples of some metrics lose.
    pub demotions: DemotionTable,
    /// Feature level of the cluster. The export has it behind the other fields, and only from level 2 on.
    #[serde(skip)]
    pub level: Level,
    /// Live settings. Behind the level in the export; `None` at level 1, and until every node has told those of its file.
    #[serde(skip)]
    pub settings: Option<SettingsTable>,
    /// Nodes in maintenance, with the end of it in Unix ms. The export has it from level 2 on.
    #[serde(skip)]
    pub maintenance: BTreeMap<u64, u64>,
    /// Operations, and what else balances the cluster. The export has it from level 2 on.
    #[serde(skip)]
    pub balance: Balance,
    /// Rule groups that clients have stored. The export has them from level 2 on.
    #[serde(skip)]
    pub rules: Arc<StoredGroups>,
    /// Tokens of clients. The export has them from level 2 on.
    #[serde(skip)]
    pub tokens: Arc<Tokens>,
    /// Requests to delete log lines. The export has them from level 2 on.
    #[serde(skip)]
    pub line_deletes: Arc<LineDeletes>,
    /// The plan of backups. The export has this and what follows from level 2 on.
    #[serde(skip)]
    pub backups: Backups,
    #[serde(skip)]
    pub restored: Option<Restored>,
    #[serde(skip)]
    pub splits: Splits,
    /// Replicas that are to begin with data, by id.
    #[serde(skip)]
    pub origins: BTreeMap<u64, Origin>,
    /// Replicas that their shards have gone on without, by id.
    #[serde(skip)]
    pub aside: BTreeMap<u64, Aside>,
    /// Permits to stop. The export has this and what follows from level 3 on.
    #[serde(skip)]
    pub stops: Stops,
    /// Whether the cluster is new and waits for the first three voters of each group.
    #[serde(skip)]
    pub is_founding: bool,
    /// Whether the last restore may go on without damaged blocks.
    #[serde(skip)]
    pub restore_allows_missing: bool,
    #[serde(skip)]
    pub tier: Tier,
    /// From level 4 on.
    #[serde(skip)]
    pub writers: super::Writers,
    /// From level 4 on.
    #[serde(skip)]
    pub restore_route: Option<super::RestoreRoute>,
    /// From level 4 on.
    #[serde(skip)]
    pub folders: super::Folders,
    #[serde(skip)]
    pub views: Arc<SavedViews>,
    /// Whether the cluster was founded at level 3 or later.
    #[serde(skip)]
    pub has_new_defaults: bool,
    /// Keep rules and drop rules.
    #[serde(skip)]
    pub savings: Arc<SavingsTable>,
    /// From level 4 on.
    #[serde(skip)]
    pub tenant_deletions: Arc<super::TenantDeletions>,
    /// This and what follows is of level 4.
    #[serde(skip)]
    pub rights: Arc<super::Rights>,
    /// The rights of a restored backup, until the confirmation.
    #[serde(skip)]
    pub held_rights: Arc<super::Rights>,
    #[serde(skip)]
    pub logins: Arc<super::Logins>,
}

impl MetaState {
    /// Requests to delete series that may wait.
    pub const DELETES_MAX: usize = 256;
}

impl MetaState {
    /// The record of a shard, or of the metadata group.
    pub fn record(&self, shard: u32) -> Option<&ShardRecord> {
        if shard == super::META_SHARD { Some(&self.meta) } else { self.shards.get(&shard) }
    }

    /// Every group's record, the metadata group's last.
    pub fn records(&self) -> impl Iterator<Item = (u32, &ShardRecord)> {
        self.shards.iter().map(|(shard, record)| (*shard, record)).chain([(super::META_SHARD, &self.meta)])
    }

    /// Whether a replica was given away and is no more.
    pub fn is_gone(&self, replica: u64) -> bool {
        let unknown = self.unknown_replicas.iter().any(|(from, to)| (*from..*to).contains(&replica));
        !self.cluster.is_empty()
            && replica < self.next_replica
            && !unknown
            && !self.keeps_files(replica)
            && !self.records().any(|(_, record)| record.knows(replica))
    }

    /// Whether a node is to lead nothing and to get no new replicas.
    pub fn in_maintenance(&self, node: u64, now_ms: u64) -> bool {
        self.maintenance.get(&node).is_some_and(|until_ms| now_ms < *until_ms)
    }

    /// Names of all nodes, sorted.
    pub fn node_names(&self) -> Vec<String> {
        let mut names: Vec<String> = self.nodes.values().map(|node| node.name.clone()).collect();
        names.sort_unstable();
        names
    }

    /// The refusal of a node that must not come back.
    pub fn refusal(&self, node: u64) -> Option<Refusal> {
        self.gone.get(&node).map(GoneNode::refusal)
    }

    /// Whether a replica of the metadata group is known to be none any more. A copy that lags does not know the newest
    /// ids yet: those are no evidence.
    pub fn has_dropped_meta(&self, replica: u64) -> bool {
        replica < self.next_replica && !self.meta.knows(replica)
    }

    /// The other node of this name, whose place a node takes when it joins.
    pub fn namesake(&self, node: u64, name: &str) -> Option<&NodeRecord> {
        self.nodes.values().find(|n| n.name == name && n.id != node)
    }

    /// The shard that owns a slot; 0 before the cluster exists.
    pub fn shard_of(&self, slot: Slot) -> u32 {
        debug_assert!(slot.0 < SLOTS);
        match self.slots.partition_point(|(first, _)| *first <= slot.0) {
            0 => 0,
            n => self.slots[n - 1].1,
        }
    }
}
