//! The words that nodes and files exchange, and the facts that they stand for.
//!
//! A cluster runs two releases while it is upgraded, and the first release sends a refusal as its sentence. So the
//! words here never change, whatever people read elsewhere. Code decides by [`Refusal`] and [`Reason`], never by a
//! text.
use serde::{Deserialize, Serialize};
use trine_store::read_at::DamageKind;

/// Makes an enum and both directions of its table. A row has a fact and its words; `{field:?}` is a quoted text.
macro_rules! worded {
    (
        $(#[$about:meta])*
        pub enum $name:ident {
            $($(#[$doc:meta])* $variant:ident $({ $($field:ident: $kind:ty),+ })? = $words:literal,)+
        }
    ) => {
        $(#[$about])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(into = "String", from = "String")]
        pub enum $name {
            $($(#[$doc])* $variant $({ $($field: $kind),+ })?,)+
            /// Words of another release.
            Unknown { words: String },
        }

        impl $name {
            /// The words as the first release has them.
            pub fn words(&self) -> String {
                match self {
                    $(Self::$variant $({ $($field),+ })? => format!($words),)+
                    Self::Unknown { words } => words.clone(),
                }
            }

            /// Inverse of [`Self::words`], for any text.
            pub fn from_words(words: &str) -> Self {
                $(
                    let read = || {
                        let mut _values = values($words, words)?.into_iter();
                        Some(Self::$variant $({ $($field: _values.next()?.parse().ok()?),+ })?)
                    };
                    // A number with a sign or zeros in front reads like another one: every text must come back as it
                    // was.
                    if let Some(known) = read().filter(|known| known.words() == words) {
                        return known;
                    }
                )+
                Self::Unknown { words: words.to_owned() }
            }

            /// Number of rows of the table.
            #[cfg(test)]
            const ROWS: usize = [$(stringify!($variant)),+].len();
        }

        impl From<String> for $name {
            fn from(words: String) -> Self {
                Self::from_words(&words)
            }
        }

        impl From<$name> for String {
            fn from(fact: $name) -> Self {
                fact.words()
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(&self.words())
            }
        }
    };
}

worded! {
    /// Refusal of a node or of the metadata group. Nothing was changed.
    pub enum Refusal {
        /// The request is for a node of another cluster: addresses get reused.
        OtherCluster { cluster: String } = "this node belongs to cluster {cluster:?}",
        /// The request is for another node.
        OtherNode { node: u64 } = "this is node {node}",
        NoCluster = "this node belongs to no cluster yet",
        NoLeader = "the metadata group has no leader now",
        Electing = "the metadata group is electing a leader",
        /// The metadata answered a new member with something else than a replica.
        NoReplica = "the metadata group gave no replica",
        ShardNotHere { shard: u32 } = "shard {shard} is not here",
        BlockNotHere { file: String, shard: u32 } = "no block {file:?} in the manifest of shard {shard}",
        /// A node that wants to join has the name of a living one.
        NameOfLivingNode { name: String } =
            "node name {name:?} is in use by a node that is alive; give this one another name, or wait some seconds if it \
             is the same one, restarted on an empty disk",
        NameTaken { name: String } = "node name {name:?} is in use by another node",
        /// An operator has removed the node.
        NodeRemoved { name: String } =
            "node {name:?} was removed from the cluster; remove its data directory to join as a new node",
        /// A new node on an empty disk has taken the place of this one.
        NodeReplaced { name: String, by: u64 } =
            "this incarnation of node {name:?} was replaced by node {by} when it had lost its disk; its data is of the past \
             and must not come back: remove the data directory to join as a new node",
        UnknownNode { node: u64 } = "node {node} is not in the cluster",
        NotNamesake { node: u64, name: String } = "node {node} is not another one of the name {name:?}",
        NodeHoldsReplica { node: u64, shard: u32 } = "node {node} still has a replica of shard {shard}",
        NodeHasOther { node: u64, shard: u32 } = "node {node} has another replica of shard {shard}",
        ClusterExists { cluster: String } = "cluster {cluster} exists already",
        ShardsCount { shards: u32, shards_max: u16 } = "{shards} shards; 1 to {shards_max} are possible",
        UnknownShard { shard: u32 } = "no shard {shard}",
        UnknownReplica { shard: u32, replica: u64 } = "shard {shard} has no replica {replica}",
        /// A lost replica cannot be replaced, because no other one has its data.
        OnlyReplica = "it is the only replica of its shard",
        ReplacingAnother { shard: u32 } = "another replica of shard {shard} is being replaced; this one waits",
        ManyDeletes { requests_max: usize } = "{requests_max} requests to delete series are not done yet; wait for them",
        /// Retrying helps once other pairs are forgotten.
        TooManyPairs { pairs_max: usize } = "the tenant has {pairs_max} pairs of replicas already",
        PairNameTooLong { bytes_max: usize } = "the name of a pair or replica is longer than {bytes_max} bytes",
        SpreadSlots { slots: u16, slots_max: u16 } = "{slots} slots; a stream may be spread over 1 to {slots_max}",
        NotAStream { reason: String } = "the stream is not a tenant and a canonical set of labels: {reason}",
        /// Entries of that time may have their slots already.
        SpreadTooEarly { earliest_ns: i64, from_ns: i64 } =
            "it may begin at {earliest_ns} ns or later, not at {from_ns}: entries before that may have been accepted already; \
             without a beginning it begins as early as possible",
        SpreadNotLater { last_ns: i64, from_ns: i64 } =
            "the stream's last row begins at {last_ns} ns; the next one must begin later than that, not at {from_ns}",
        SpreadsFull { rows: usize, bytes: usize, rows_max: usize, bytes_max: usize } =
            "the table of spread streams is full: {rows} rows, {bytes} bytes; {rows_max} rows, {bytes_max} bytes are possible",
        NameBytes { what: String, bytes: usize, bytes_max: usize } =
            "{what} of {bytes} bytes; 1 to {bytes_max} are possible",
        MetricNameDemoted = "the label __name__ is the metric itself and cannot be demoted",
        ManyDemotionsOfMetric { metric: String, tenant: String, rows_max: usize } =
            "metric {metric:?} of tenant {tenant:?} has {rows_max} rows already; ended ones make room a day after their end",
        DemotionsFull { rows: usize, bytes: usize, rows_max: usize, bytes_max: usize } =
            "the table of demoted labels is full: {rows} rows, {bytes} bytes; {rows_max} rows, {bytes_max} bytes are possible",
        NotDemoted { label: String, metric: String, tenant: String } =
            "label {label:?} of metric {metric:?} of tenant {tenant:?} is not demoted",
        TokenExists { name: String } = "there is a token {name:?} already; rotate it, or revoke it first",
        ManyValues { name: String, values_max: usize } =
            "the token {name:?} has {values_max} values that still count; wait until one ends, or revoke the token",
        TokenExpired { name: String } = "the token {name:?} has expired; give it a new end with --expires",
        UnknownToken { name: String } = "there is no token {name:?}",
        TokensFull { tokens_max: usize, tenants_max: usize } =
            "at most {tokens_max} tokens with {tenants_max} tenants each are possible",
        SelectorsFull { bytes_max: usize } = "the selectors of all tokens may have {bytes_max} bytes; revoke some tokens first",
        UnknownGrant { name: String } = "there is no grant {name:?}",
        GrantsFull { grants_max: usize, bytes_max: usize } =
            "at most {grants_max} grants with {bytes_max} bytes in all are possible; remove some of them first",
        /// The node's release does not know the cluster's feature level, or the one that is asked for.
        BelowLevel { name: String, version: String, level: u32 } =
            "node {name:?} runs release {version:?}, which does not know feature level {level}",
        /// The cluster's level has settings, but not every node has told those of its file.
        NoSettings =
            "the cluster has no settings yet, because a node has not told those of its file; start the nodes that do not run",
        /// An earlier change of the same setting is not in force yet.
        SettingWaits { setting: String, change: u64 } =
            "{setting} waits for change {change} already; undo that change first",
        ManyChanges { changes_max: usize } = "{changes_max} changes of the settings wait already; undo some of them first",
        ManyTenants { tenants_max: usize } =
            "{tenants_max} tenants have settings of their own already; set some of them to `default` first",
        UnknownChange { change: u64 } = "the settings have no change {change}",
        /// Data that it deletes may be gone.
        ChangeInForce { change: u64 } =
            "change {change} is in force already and cannot be undone; set the value that you want instead",
        NeedsLevel { level: u32 } = "finish the upgrade first: this needs feature level {level}",
        /// Another request has put a node into maintenance meanwhile.
        OtherMaintenance { name: String } = "node {name:?} has gone into maintenance at the same time; ask again",
        /// Another request has changed the permits to stop meanwhile.
        OtherStop = "another node has asked to stop at the same time; ask again",
        OperationExists { id: String } = "operation {id} exists already and does something else; choose another id",
        OperationRuns { id: String, kind: String } =
            "operation {id} ({kind}) is open already; wait for its end, or cancel it first",
        OperationEnded { id: String } = "operation {id} does not run; start a new one",
        UnknownOperation { id: String } = "there is no operation {id}; `trine admin operations` lists them",
        ManyOperations { operations_max: usize } = "{operations_max} operations are open already; wait for one of them",
        /// The plan that the request is for would do something else now.
        LayoutChanged = "replicas have moved since this was planned; plan it again",
        /// Another request has begun to drain a node meanwhile.
        OtherDrain { name: String } = "node {name:?} is being drained, too, since a moment ago; ask again",
        NoReplicaThere { shard: u32, name: String } = "shard {shard} has no replica on node {name:?}",
        TenantRulesFull { tenant: String, bytes_max: usize } =
            "the rule groups of tenant {tenant:?} may have {bytes_max} bytes; delete some of them first",
        RulesFull { bytes_max: usize } =
            "the rule groups of all tenants may have {bytes_max} bytes; delete some of them first",
        TenantViewsFull { views_max: usize, bytes_max: usize } =
            "a tenant may save {views_max} views with {bytes_max} bytes in all; delete some of them first",
        ViewsFull { bytes_max: usize } =
            "the saved views of all tenants may have {bytes_max} bytes; delete some of them first",
        /// A keep rule or a drop rule does not fit beside the tenant's other rules.
        SavingsRule { reason: String } = "the rule is refused: {reason}",
        SavingsFull { bytes_max: usize } =
            "the keep rules and drop rules of all tenants may have {bytes_max} bytes; remove some of them first",
        UnknownLineDelete = "could not find delete request with given id",
        LineDeleteProcessed =
            "the delete request is processed, and its lines are gone; it cannot be cancelled",
        LineDeleteBegun =
            "the cancel window of the delete request is over, and some lines may be gone; cancel it with force=true to keep the others",
        LineDeletesFull { whose: String, bytes_max: usize } =
            "the open delete requests of {whose} may have {bytes_max} bytes; wait until some are processed, or cancel them",
        WipesFull =
            "too many deletions of traces wait for nodes to erase them; start or remove the nodes that are down, and see the logs of the others",
        TenantDeleted { tenant: String } =
            "the tenant {tenant:?} is deleted, and its name is locked; see `trine delete tenants`",
        TenantRemovalBegun { tenant: String } =
            "the removal of the tenant {tenant:?} has begun, and cannot be cancelled; restore a backup to get its data",
        TenantNotRemoved { tenant: String } =
            "the tenant {tenant:?} is not removed yet; wait until `trine delete tenants` shows that",
        TenantHasWork { tenant: String } =
            "the tenant {tenant:?} has open deletions or backfills, which would hit new data; wait for their end, and cancel paused backfills",
        TenantDeletionsFull { open_max: usize, locked_max: usize } =
            "{open_max} deletions of tenants may be open, and {locked_max} names locked; wait for some, or release names",
        Splitting { shard: u32 } = "shard {shard} is being split; ask again in a moment",
        CannotSteer { id: String } = "operation {id} is a restore, which cannot be paused or cancelled",
        NotRestored = "this cluster was not restored from a backup, so there is nothing to confirm",
        /// A command of a later release, or damage.
        UnreadableCommand { reason: String } = "metadata command: {reason}",
    }
}

impl std::error::Error for Refusal {}

worded! {
    /// Kind of damage in one word: in the list of damage, in metrics, and in the admin API.
    pub enum Reason {
        /// No file.
        Missing = "missing",
        /// The file is shorter or longer than it should be.
        Length = "length",
        Unreadable = "unreadable",
        Checksum = "checksum",
        /// The bytes are those that were written, but not those of the other replicas.
        Content = "content",
        /// Recovery found that the replica's stream of the write-ahead log lost entries.
        WalCorrupt = "wal_corrupt",
        DirectoryMissing = "directory_missing",
        LogMissing = "log_missing",
        ManifestMissing = "manifest_missing",
        ManifestDamaged = "manifest_damaged",
        FileMissing = "file_missing",
        FileUnreadable = "file_unreadable",
        BlockDamaged = "block_damaged",
        LogUnusable = "log_unusable",
        IdentityMissing = "identity_missing",
        IdentityDamaged = "identity_damaged",
        ExportMissing = "export_missing",
        ExportDamaged = "export_damaged",
        StoreMissing = "store_missing",
        StoreDamaged = "store_damaged",
        /// Data of a cluster on a node that belongs to none.
        NotAMember = "not_a_member",
        /// The metadata was recovered without this copy.
        Superseded = "superseded",
        /// An operator made one copy of the metadata the only one.
        MajorityLost = "majority_lost",
        /// Files in quarantine without a record on the list.
        RecordLost = "record_lost",
        Unnamed = "unknown",
    }
}

impl From<DamageKind> for Reason {
    fn from(kind: DamageKind) -> Self {
        match kind {
            DamageKind::Missing => Self::Missing,
            DamageKind::Length => Self::Length,
            DamageKind::Unreadable => Self::Unreadable,
            DamageKind::Checksum => Self::Checksum,
            DamageKind::Content => Self::Content,
        }
    }
}

/// The values in `words`, in the order of the template's placeholders; `None` if the words are not of the template.
fn values(template: &str, words: &str) -> Option<Vec<String>> {
    // Texts and placeholders take turns, and a text is first and last.
    let mut pieces = template.split(['{', '}']).peekable();
    let mut left = words.strip_prefix(pieces.next()?)?;
    let mut values = Vec::new();
    while let (Some(placeholder), Some(text)) = (pieces.next(), pieces.next()) {
        let value = if placeholder.ends_with(":?") {
            let (value, rest) = left.split_at(quoted_len(left)?);
            left = rest.strip_prefix(text)?;
            unquoted(value)?
        } else if pieces.peek().is_none() {
            std::mem::take(&mut left).strip_suffix(text)?.to_owned()
        } else {
            let (value, rest) = left.split_once(text)?;
            left = rest;
            value.to_owned()
        };
        values.push(value);
    }
    left.is_empty().then_some(values)
}

/// Length of the quoted text that `text` begins with, quotes included.
fn quoted_len(text: &str) -> Option<usize> {
    let mut is_escaped = false;
    for (at, c) in text.strip_prefix('"')?.char_indices() {
        match c {
            '"' if !is_escaped => return Some(at + 2),
            _ => is_escaped = c == '\\' && !is_escaped,
        }
    }
    None
}

/// Inverse of a text's `Debug`.
fn unquoted(text: &str) -> Option<String> {
    let mut chars = text.strip_prefix('"')?.strip_suffix('"')?.chars();
    let mut plain = String::with_capacity(text.len());
    while let Some(c) = chars.next() {
        plain.push(match c {
            '\\' => match chars.next()? {
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                '0' => '\0',
                'u' => {
                    let (hex, rest) = chars.as_str().strip_prefix('{')?.split_once('}')?;
                    chars = rest.chars();
                    char::from_u32(u32::from_str_radix(hex, 16).ok()?)?
                }
                other => other,
            },
            c => c,
        });
    }
    Some(plain)
}

#[cfg(test)]
mod tests;
