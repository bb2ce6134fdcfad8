//! Changes of the metadata: what is proposed to the metadata group, and what it answers.
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use trine_query::savings::Change;

use super::demotion::DemotionRecord;
use super::election::Claim;
use super::line_deletes::LineDeleteChange;
use super::operations::{MoveRecord, NewOperation, NodeOptions, Steering};
use super::origins::Recovery;
use super::restore::NewRestore;
use super::rules::StoredGroup;
use super::settings::{SettingsChange, SettingsRows};
use super::splits::DoneSplit;
use super::state::NodeRecord;
use super::stops::StopPermit;
use super::tasks::Outcome;
use super::tier::TierChange;
use super::tokens::{Rotation, TokenRecord};
use super::views::SavedView;
use crate::error::wire_text::Refusal;

/// A change of the metadata. Variants are added at the end only: their number is on disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// First command of a cluster: its founder holds every shard alone.
    CreateCluster {
        cluster: String,
        founder: NodeRecord,
        meta_replica: u64,
        shards_count: u32,
    },
    /// Adds a node or updates what is known of it.
    UpsertNode(NodeRecord),
    /// Gives a node a replica of a shard ([`META_SHARD`](super::META_SHARD): of this group); repeating it gives the same replica.
    AddReplica {
        shard: u32,
        node: u64,
    },
    /// Takes a replica away; nothing comes in its place.
    RemoveReplica {
        shard: u32,
        replica: u64,
    },
    /// These replicas exist on their node's disk from now on.
    MarkOpened {
        replicas: Vec<u64>,
    },
    /// Another replica, on `node`, takes the place of this one. `lost`: this one must not be opened again.
    ReplaceReplica {
        shard: u32,
        replica: u64,
        node: u64,
        lost: bool,
    },
    /// Raft's membership is without a leaving replica.
    DropReplica {
        shard: u32,
        replica: u64,
    },
    /// `node` takes the place of the dead node `old` of the same name, whose disk is lost, and of all its replicas.
    /// Answers the new node's replica of the metadata group.
    ReplaceNode {
        old: u64,
        node: NodeRecord,
    },
    /// The node is to hold nothing any more; it is forgotten once it does.
    RetireNode {
        node: u64,
    },
    /// A retiring node holds nothing any more.
    ForgetNode {
        node: u64,
    },
    /// From now on no stream's spread may begin before `to_ns`: entries before it have their slots for good.
    RaiseHorizon {
        to_ns: i64,
    },
    /// Spreads a log stream over `slots` slots from `from_ns` on; 0: as early as possible. `earliest_ns` is the newest
    /// entry time that surfaces accept as the proposer's clock has it: no spread begins before it.
    SpreadStream {
        tenant: String,
        stream: Vec<u8>,
        from_ns: i64,
        slots: u16,
        earliest_ns: i64,
    },
    /// A replica of a pair of agents sent something: see [`super::Elections`].
    ClaimReplica(Claim),
    /// Series are to be deleted in every shard; `id` is drawn by whoever asks, `delete` an encoded
    /// [`trine_store::limits::DeleteSeries`].
    RequestDelete {
        id: u64,
        delete: Vec<u8>,
    },
    /// Every shard has applied a request to delete series.
    FinishDelete {
        id: u64,
    },
    /// Samples of a metric lose a label from a time on; `until_ms` is not looked at.
    Demote(DemotionRecord),
    /// They keep it again from `until_ms` on.
    Restore {
        tenant: String,
        metric: String,
        label: String,
        until_ms: i64,
    },
    /// Raises the cluster's feature level, once every node knows the new one.
    RaiseLevel {
        level: u32,
    },
    /// First settings of a cluster. Later ones change nothing.
    StartSettings {
        rows: SettingsRows,
    },
    /// Changes settings. `request` is a random number of the request, `made_ms` its time in Unix ms.
    ChangeSettings {
        request: u64,
        change: SettingsChange,
        made_ms: u64,
        frees_bytes: u64,
    },
    /// Takes a waiting change of the settings back.
    UndoSettings {
        change: u64,
    },
    /// Puts a waiting change of the settings in force.
    EnforceSettings {
        change: u64,
    },
    /// The node leads nothing and gets no new replicas until then, in Unix ms; 0 ends that. Of level 2.
    /// `beside` are the other nodes in maintenance that the request knew of.
    SetMaintenance {
        node: u64,
        until_ms: u64,
        beside: BTreeSet<u64>,
    },
    /// Starts an operation. This and what follows is of level 2.
    StartOperation(NewOperation),
    SteerOperation {
        id: String,
        steering: Steering,
        at_ms: u64,
    },
    /// Begins a move of an operation.
    MoveReplica {
        operation: String,
        record: MoveRecord,
        at_ms: u64,
    },
    /// Changes those options of a node that are given.
    ConfigureNode {
        node: u64,
        options: NodeOptions,
    },
    /// Nodes that are to lead these shards from now on.
    SetLeaders {
        leaders: BTreeMap<u32, u64>,
    },
    /// Stores a rule group in the place of the one of its name.
    StoreRules(StoredGroup),
    /// Deletes a rule group, or all groups of a namespace.
    DeleteRules {
        tenant: String,
        language: u8,
        namespace: String,
        name: Option<String>,
    },
    /// Every stretch of a backfill is evaluated, and the results are stored.
    EndBackfill {
        id: String,
        at_ms: u64,
        samples: u64,
        problems: Vec<String>,
    },
    /// Stores a new token of clients.
    StoreToken(TokenRecord),
    /// Gives a token a new value.
    RotateToken(Rotation),
    RevokeToken {
        name: String,
    },
    /// Makes, cancels or advances a request to delete log lines.
    ChangeLineDeletes(LineDeleteChange),
    /// A backup, verification or restore has ended.
    EndTask {
        id: String,
        at_ms: u64,
        outcome: Outcome,
    },
    /// Ends the schedule of backups and the archive of logs.
    StopBackups,
    /// Replaces all shards and tables by those of a backup.
    BeginRestore(Box<NewRestore>),
    ConfirmRestore,
    /// The files of a split's new shard are durable on the node `leader`.
    FinishSplit {
        done: DoneSplit,
        leader: u64,
    },
    /// A shard without a majority goes on from one replica.
    RecoverShard(Recovery),
    /// A replica that was kept aside has written its facts again, so its files can go.
    Contributed {
        replica: u64,
    },
    /// Grants a permit to stop, or takes it back. `changes` is the [`super::Stops::changes`] that the request has judged by.
    /// This and what follows is of level 3.
    SetStopPermit {
        node: u64,
        permit: Option<StopPermit>,
        changes: u64,
    },
    /// Keeps a new cluster closed until [`Self::EndFounding`]. It has no effect after [`Self::CreateCluster`].
    BeginFounding,
    /// Every group has its first three voters.
    EndFounding,
    /// Names damaged blocks that an open restore goes on without.
    NoteMissing {
        id: String,
        blocks: Vec<String>,
    },
    ChangeTier(TierChange),
    /// Saves or deletes a view of the web UI.
    SetView {
        tenant: String,
        id: String,
        view: Option<SavedView>,
    },
    /// Turns on the switches that are off after an upgrade. Only a founding proposes it.
    UseNewDefaults,
    /// Changes the keep rules or drop rules of a tenant.
    ChangeSavings {
        tenant: String,
        change: Change,
    },
    ChangeWriters(super::WritersChange),
    /// Moves times that lie in the future to this Unix ms. From level 4 on.
    RewindTimes {
        now_ms: u64,
    },
    /// Ends the plan of backups if it has this directory, so a retry leaves the tier's schedule alone. From level 4 on.
    StopBackupsTo {
        to: String,
    },
    /// Makes, cancels or advances the deletion of a tenant. From level 4 on.
    ChangeTenantDeletion {
        id: u64,
        change: super::TenantChange,
    },
    /// Changes restricted tokens, grants or logins. From level 4 on.
    ChangeAccess(super::AccessChange),
}

/// Answer to a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    Done,
    Replica(u64),
    Refused(Refusal),
    /// The stream is spread from this entry time on, in ns.
    SpreadFrom(i64),
    /// The replica of a pair that counts.
    Elected(String),
    /// A label is lost, or kept again, from this sample time on, in ms.
    LabelFrom(i64),
    /// Id of a change of the settings.
    Change(u64),
    /// Id of an operation.
    Operation(String),
    /// Number of changes of the table that the command changes, this one included.
    Changes(u64),
}
