//! Documents of `/admin/v1/ledger`. A fact is a sample of any kind, a log entry, or a span. Only a limited number of tenants
//! have rows of their own; an empty tenant stands for all others.
use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::tenant::Companion;

/// Account of every fact: received, stored, refused or deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminLedger {
    /// Sums over the cluster, by tenant and signal.
    pub facts: Vec<AdminLedgerRow>,
    /// Start of the last recount, Unix ms; null unless it covered all shards.
    #[schema(required)]
    pub counted_unix_ms: Option<u64>,
    /// Facts that clients sent to each node, since the start of the node.
    pub nodes: Vec<AdminIntake>,
    /// Account of each replica.
    pub replicas: Vec<AdminBooks>,
}

/// Facts of one tenant and signal in the whole cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminLedgerRow {
    pub tenant: String,
    pub signal: String,
    /// Facts that clients sent, since the start of each node: `received = acknowledged + rejected + dropped + unclear + in_flight`.
    pub received: u64,
    pub acknowledged: u64,
    /// Sum of `rejected_by_reason`.
    pub rejected: u64,
    pub rejected_by_reason: Vec<AdminRejected>,
    /// Sum of `dropped_by_rule`.
    #[serde(default)]
    #[schema(required)]
    pub dropped: u64,
    #[serde(default)]
    #[schema(required)]
    pub dropped_by_rule: Vec<AdminDropped>,
    /// Facts of failed requests. They may be stored. If the client repeats the request, all of them are.
    pub unclear: u64,
    pub in_flight: u64,
    /// Facts that shards stored, since the first fact of each shard: `applied = in_heads + sealed + folded + expired + deleted`.
    pub applied: u64,
    /// Facts that were dropped, because they were stored already.
    pub deduplicated: u64,
    /// Samples that were refused, because their series has another value at that time.
    pub conflicting: u64,
    pub in_heads: u64,
    pub sealed: u64,
    /// Facts that were left out of blocks, because an older fact has the same key.
    pub folded: u64,
    /// Facts older than the retention: those that a compaction has removed, and after a recount also those that are still stored
    /// and hidden.
    pub expired: u64,
    /// Facts deleted by request, counted as `expired` is.
    pub deleted: u64,
    /// Those of `deleted` that were in lost blocks which an operator has given up.
    #[serde(default)]
    #[schema(required)]
    pub lost: u64,
    /// Facts that queries could see at the last recount. At that time, `applied = readable + shadowed + expired + deleted`.
    #[schema(required)]
    pub readable: Option<u64>,
    /// Facts that queries could not see at the last recount, because an older fact has the same key.
    #[schema(required)]
    pub shadowed: Option<u64>,
}

/// Facts that were refused for one reason.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminRejected {
    pub reason: String,
    pub facts: u64,
}

/// Facts that one drop rule has dropped.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminDropped {
    pub rule: String,
    pub facts: u64,
}

/// Facts that clients sent to one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminIntake {
    pub node: String,
    /// Reason why the node did not answer. All other fields are then empty.
    #[schema(required)]
    pub unreachable: Option<String>,
    /// Start of the node, Unix ms. Its counts begin there.
    #[schema(required)]
    pub since_unix_ms: Option<u64>,
    pub rows: Vec<AdminIntakeRow>,
}

/// Facts of one tenant and signal that clients sent to one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminIntakeRow {
    pub tenant: String,
    pub signal: String,
    pub received: u64,
    pub acknowledged: u64,
    pub rejected: Vec<AdminRejected>,
    #[serde(default)]
    #[schema(required)]
    pub dropped: Vec<AdminDropped>,
    pub unclear: u64,
    pub in_flight: u64,
}

/// Account of one replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminBooks {
    pub shard: u32,
    pub node: String,
    pub replica: u64,
    pub leads: bool,
    /// Log index up to which the account goes.
    pub position: u64,
    /// Log index at which the account begins.
    pub since: u64,
    /// Reason why the replica has no account.
    #[schema(required)]
    pub closed: Option<String>,
    pub rows: Vec<AdminBooksRow>,
}

/// Facts of one tenant and signal in one replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminBooksRow {
    pub tenant: String,
    pub signal: String,
    pub applied: u64,
    pub deduplicated: u64,
    pub conflicting: u64,
    pub sealed: u64,
    pub folded: u64,
    pub expired: u64,
    pub deleted: u64,
    /// Facts that have left the replica's blocks because a split gave their slots to another shard.
    #[serde(default)]
    #[schema(required)]
    pub moved: u64,
    /// Those of `deleted` that were in lost blocks which an operator has given up.
    #[serde(default)]
    #[schema(required)]
    pub lost: u64,
    /// Facts that the shard got from another shard by a split. Both shards count them as applied.
    #[serde(default)]
    #[schema(required)]
    pub inherited: u64,
}

/// Recount of all facts on all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminVerification {
    /// Whether all figures agree; null while a node counts, or if a node has not counted since its start, does not answer, or
    /// could not count a replica.
    #[schema(required)]
    pub balanced: Option<bool>,
    /// One row a node, ordered by name.
    pub nodes: Vec<AdminVerificationNode>,
    /// Pairs of figures that differ and should be equal.
    pub imbalances: Vec<AdminImbalance>,
    /// Facts by tenant and signal. Of each shard, the replica that was furthest in the log counts.
    pub facts: Vec<AdminVerifiedRow>,
    /// Shards without a leader. Their facts are on disk, but queries see them only once a majority of the replicas is back.
    #[serde(default)]
    #[schema(required)]
    pub shards_without_leader: Vec<u32>,
}

/// Recount of one node: the one that is running, or the last one since the node started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminVerificationNode {
    pub node: String,
    /// Reason why the node did not answer. All other fields are then empty.
    #[schema(required)]
    pub unreachable: Option<String>,
    pub running: bool,
    /// Start of the recount, Unix ms; null if there was none.
    #[schema(required)]
    pub started_unix_ms: Option<u64>,
    /// End of the recount, Unix ms; null while it is running.
    #[schema(required)]
    pub finished_unix_ms: Option<u64>,
    pub shards_total: u64,
    pub shards_done: u64,
    /// Bytes of all blocks to read.
    pub bytes_total: u64,
    pub bytes_done: u64,
    pub facts_counted: u64,
    /// Recounts that have ended since the node started.
    pub runs: u64,
    /// Replicas that could not be counted, with the reason.
    pub errors: Vec<String>,
}

/// Two figures that differ and should be equal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminImbalance {
    /// Number of the shard; null if the figures are those of requests to a node.
    #[schema(required)]
    pub shard: Option<u32>,
    pub node: String,
    pub tenant: String,
    pub signal: String,
    /// Rule that the figures break.
    pub rule: String,
    /// Figure of the running account.
    pub books: u64,
    /// Figure of the recount, or of the other side of the rule.
    pub counted: u64,
}

impl fmt::Display for AdminImbalance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { shard, node, tenant, signal, rule, books, counted } = self;
        if let Some(shard) = shard {
            write!(f, "shard {shard} on ")?;
        }
        write!(f, "{node}, {signal} of tenant {tenant}: {rule}: {books} in the ledger, {counted} counted")
    }
}

/// Facts of one tenant and signal in a recount.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminVerifiedRow {
    pub tenant: String,
    pub signal: String,
    pub applied: u64,
    pub deduplicated: u64,
    pub conflicting: u64,
    pub expired: u64,
    pub deleted: u64,
    pub in_blocks: u64,
    pub readable: u64,
    pub shadowed: u64,
}

impl AdminLedger {
    /// Drops the rows of other tenants.
    pub fn retain(&mut self, tenant: &str) {
        self.retain_if(|name| name == tenant);
    }

    /// Drops the rows of the tables of usage, which the nodes write for every tenant that is queried.
    pub fn hide_usage(&mut self) {
        self.retain_if(|name| !name.ends_with(Companion::Usage.suffix()));
    }

    fn retain_if(&mut self, is_shown: impl Fn(&str) -> bool) {
        self.facts.retain(|row| is_shown(&row.tenant));
        self.nodes.iter_mut().for_each(|node| node.rows.retain(|row| is_shown(&row.tenant)));
        self.replicas.iter_mut().for_each(|replica| replica.rows.retain(|row| is_shown(&row.tenant)));
    }
}

impl AdminVerification {
    /// Drops the rows of other tenants. Imbalances of all tenants stay.
    pub fn retain(&mut self, tenant: &str) {
        self.facts.retain(|row| row.tenant == tenant);
    }
}
