//! The words of the first release, one by one. A change here is a change of what nodes of two releases tell each other.
use std::collections::BTreeSet;

use super::*;

fn text(text: &str) -> String {
    text.to_owned()
}

fn refusals() -> Vec<(Refusal, &'static str)> {
    use Refusal as R;
    vec![
        (R::OtherCluster { cluster: text("c\"1") }, r#"this node belongs to cluster "c\"1""#),
        (R::OtherNode { node: 7 }, "this is node 7"),
        (R::NoCluster, "this node belongs to no cluster yet"),
        (R::Splitting { shard: 3 }, "shard 3 is being split; ask again in a moment"),
        (R::CannotSteer { id: text("op-1") }, "operation op-1 is a restore, which cannot be paused or cancelled"),
        (R::NotRestored, "this cluster was not restored from a backup, so there is nothing to confirm"),
        (R::NoLeader, "the metadata group has no leader now"),
        (R::Electing, "the metadata group is electing a leader"),
        (R::NoReplica, "the metadata group gave no replica"),
        (R::ShardNotHere { shard: 3 }, "shard 3 is not here"),
        (R::BlockNotHere { file: text("a.trnb"), shard: 3 }, "no block \"a.trnb\" in the manifest of shard 3"),
        (
            R::NameOfLivingNode { name: text("n1") },
            "node name \"n1\" is in use by a node that is alive; give this one another name, or wait some seconds if it is the same one, restarted on an empty disk",
        ),
        (R::NameTaken { name: text("n1") }, "node name \"n1\" is in use by another node"),
        (
            R::NodeRemoved { name: text("n1") },
            "node \"n1\" was removed from the cluster; remove its data directory to join as a new node",
        ),
        (
            R::NodeReplaced { name: text("n1"), by: 9 },
            "this incarnation of node \"n1\" was replaced by node 9 when it had lost its disk; its data is of the past and must not come back: remove the data directory to join as a new node",
        ),
        (R::UnknownNode { node: 7 }, "node 7 is not in the cluster"),
        (R::NotNamesake { node: 7, name: text("n1") }, "node 7 is not another one of the name \"n1\""),
        (R::NodeHoldsReplica { node: 7, shard: 3 }, "node 7 still has a replica of shard 3"),
        (R::NodeHasOther { node: 7, shard: 3 }, "node 7 has another replica of shard 3"),
        (R::ClusterExists { cluster: text("c") }, "cluster c exists already"),
        (R::ShardsCount { shards: 5000, shards_max: 4096 }, "5000 shards; 1 to 4096 are possible"),
        (R::UnknownShard { shard: 3 }, "no shard 3"),
        (R::UnknownReplica { shard: 3, replica: 8 }, "shard 3 has no replica 8"),
        (R::OnlyReplica, "it is the only replica of its shard"),
        (R::OtherMaintenance { name: text("n2") }, "node \"n2\" has gone into maintenance at the same time; ask again"),
        (R::OtherStop, "another node has asked to stop at the same time; ask again"),
        (R::ReplacingAnother { shard: 3 }, "another replica of shard 3 is being replaced; this one waits"),
        (R::ManyDeletes { requests_max: 256 }, "256 requests to delete series are not done yet; wait for them"),
        (R::TooManyPairs { pairs_max: 100 }, "the tenant has 100 pairs of replicas already"),
        (R::PairNameTooLong { bytes_max: 1024 }, "the name of a pair or replica is longer than 1024 bytes"),
        (R::SpreadSlots { slots: 0, slots_max: 64 }, "0 slots; a stream may be spread over 1 to 64"),
        (
            R::NotAStream { reason: text("no labels") },
            "the stream is not a tenant and a canonical set of labels: no labels",
        ),
        (
            R::SpreadTooEarly { earliest_ns: 20, from_ns: -5 },
            "it may begin at 20 ns or later, not at -5: entries before that may have been accepted already; without a beginning it begins as early as possible",
        ),
        (
            R::SpreadNotLater { last_ns: 20, from_ns: 5 },
            "the stream's last row begins at 20 ns; the next one must begin later than that, not at 5",
        ),
        (
            R::SpreadsFull { rows: 1024, bytes: 9, rows_max: 1024, bytes_max: 262144 },
            "the table of spread streams is full: 1024 rows, 9 bytes; 1024 rows, 262144 bytes are possible",
        ),
        (
            R::NameBytes { what: text("a metric"), bytes: 0, bytes_max: 1024 },
            "a metric of 0 bytes; 1 to 1024 are possible",
        ),
        (R::MetricNameDemoted, "the label __name__ is the metric itself and cannot be demoted"),
        (
            R::ManyDemotionsOfMetric { metric: text("a\" of tenant \"b"), tenant: text("t\n\u{7f}"), rows_max: 64 },
            r#"metric "a\" of tenant \"b" of tenant "t\n\u{7f}" has 64 rows already; ended ones make room a day after their end"#,
        ),
        (
            R::DemotionsFull { rows: 1024, bytes: 9, rows_max: 1024, bytes_max: 262144 },
            "the table of demoted labels is full: 1024 rows, 9 bytes; 1024 rows, 262144 bytes are possible",
        ),
        (
            R::NotDemoted { label: text("l"), metric: text("m"), tenant: text("t") },
            r#"label "l" of metric "m" of tenant "t" is not demoted"#,
        ),
        (
            R::BelowLevel { name: text("n1"), version: text("0.1.0"), level: 2 },
            r#"node "n1" runs release "0.1.0", which does not know feature level 2"#,
        ),
        (
            R::NoSettings,
            "the cluster has no settings yet, because a node has not told those of its file; start the nodes that do not run",
        ),
        (
            R::SettingWaits { setting: text("retention.logs"), change: 31 },
            "retention.logs waits for change 31 already; undo that change first",
        ),
        (R::ManyChanges { changes_max: 64 }, "64 changes of the settings wait already; undo some of them first"),
        (
            R::ManyTenants { tenants_max: 1024 },
            "1024 tenants have settings of their own already; set some of them to `default` first",
        ),
        (R::UnknownChange { change: 31 }, "the settings have no change 31"),
        (
            R::ChangeInForce { change: 31 },
            "change 31 is in force already and cannot be undone; set the value that you want instead",
        ),
        (R::NeedsLevel { level: 2 }, "finish the upgrade first: this needs feature level 2"),
        (
            R::OperationExists { id: text("op-7") },
            "operation op-7 exists already and does something else; choose another id",
        ),
        (
            R::OperationRuns { id: text("op-7"), kind: text("rebalance") },
            "operation op-7 (rebalance) is open already; wait for its end, or cancel it first",
        ),
        (R::OperationEnded { id: text("op-7") }, "operation op-7 does not run; start a new one"),
        (R::UnknownOperation { id: text("op-7") }, "there is no operation op-7; `trine admin operations` lists them"),
        (R::ManyOperations { operations_max: 16 }, "16 operations are open already; wait for one of them"),
        (R::LayoutChanged, "replicas have moved since this was planned; plan it again"),
        (R::OtherDrain { name: text("n4") }, "node \"n4\" is being drained, too, since a moment ago; ask again"),
        (R::NoReplicaThere { shard: 3, name: text("n4") }, "shard 3 has no replica on node \"n4\""),
        (
            R::TenantRulesFull { tenant: text("t"), bytes_max: 9 },
            r#"the rule groups of tenant "t" may have 9 bytes; delete some of them first"#,
        ),
        (
            R::WipesFull,
            "too many deletions of traces wait for nodes to erase them; start or remove the nodes that are down, and see the logs of the others",
        ),
        (
            R::TenantDeleted { tenant: text("t") },
            r#"the tenant "t" is deleted, and its name is locked; see `trine delete tenants`"#,
        ),
        (
            R::TenantRemovalBegun { tenant: text("t") },
            r#"the removal of the tenant "t" has begun, and cannot be cancelled; restore a backup to get its data"#,
        ),
        (
            R::TenantNotRemoved { tenant: text("t") },
            r#"the tenant "t" is not removed yet; wait until `trine delete tenants` shows that"#,
        ),
        (
            R::TenantHasWork { tenant: text("t") },
            r#"the tenant "t" has open deletions or backfills, which would hit new data; wait for their end, and cancel paused backfills"#,
        ),
        (
            R::TenantDeletionsFull { open_max: 2, locked_max: 9 },
            "2 deletions of tenants may be open, and 9 names locked; wait for some, or release names",
        ),
        (R::UnknownLineDelete, "could not find delete request with given id"),
        (R::LineDeleteProcessed, "the delete request is processed, and its lines are gone; it cannot be cancelled"),
        (
            R::LineDeleteBegun,
            "the cancel window of the delete request is over, and some lines may be gone; cancel it with force=true to keep the others",
        ),
        (
            R::LineDeletesFull { whose: text("all tenants"), bytes_max: 9 },
            "the open delete requests of all tenants may have 9 bytes; wait until some are processed, or cancel them",
        ),
        (R::RulesFull { bytes_max: 9 }, "the rule groups of all tenants may have 9 bytes; delete some of them first"),
        (
            R::TenantViewsFull { views_max: 5, bytes_max: 9 },
            "a tenant may save 5 views with 9 bytes in all; delete some of them first",
        ),
        (R::ViewsFull { bytes_max: 9 }, "the saved views of all tenants may have 9 bytes; delete some of them first"),
        (R::SavingsRule { reason: text("too long") }, "the rule is refused: too long"),
        (
            R::SavingsFull { bytes_max: 9 },
            "the keep rules and drop rules of all tenants may have 9 bytes; remove some of them first",
        ),
        (R::TokenExists { name: text("a") }, r#"there is a token "a" already; rotate it, or revoke it first"#),
        (
            R::ManyValues { name: text("a"), values_max: 4 },
            r#"the token "a" has 4 values that still count; wait until one ends, or revoke the token"#,
        ),
        (R::TokenExpired { name: text("a") }, r#"the token "a" has expired; give it a new end with --expires"#),
        (R::UnknownToken { name: text("a") }, r#"there is no token "a""#),
        (R::SelectorsFull { bytes_max: 5 }, "the selectors of all tokens may have 5 bytes; revoke some tokens first"),
        (R::UnknownGrant { name: text("g") }, "there is no grant \"g\""),
        (
            R::GrantsFull { grants_max: 5, bytes_max: 6 },
            "at most 5 grants with 6 bytes in all are possible; remove some of them first",
        ),
        (R::TokensFull { tokens_max: 5, tenants_max: 6 }, "at most 5 tokens with 6 tenants each are possible"),
        (R::UnreadableCommand { reason: text("unknown version 2") }, "metadata command: unknown version 2"),
    ]
}

fn reasons() -> Vec<(Reason, &'static str)> {
    use Reason as R;
    vec![
        (R::Missing, "missing"),
        (R::Length, "length"),
        (R::Unreadable, "unreadable"),
        (R::Checksum, "checksum"),
        (R::Content, "content"),
        (R::WalCorrupt, "wal_corrupt"),
        (R::DirectoryMissing, "directory_missing"),
        (R::LogMissing, "log_missing"),
        (R::ManifestMissing, "manifest_missing"),
        (R::ManifestDamaged, "manifest_damaged"),
        (R::FileMissing, "file_missing"),
        (R::FileUnreadable, "file_unreadable"),
        (R::BlockDamaged, "block_damaged"),
        (R::LogUnusable, "log_unusable"),
        (R::IdentityMissing, "identity_missing"),
        (R::IdentityDamaged, "identity_damaged"),
        (R::ExportMissing, "export_missing"),
        (R::ExportDamaged, "export_damaged"),
        (R::StoreMissing, "store_missing"),
        (R::StoreDamaged, "store_damaged"),
        (R::NotAMember, "not_a_member"),
        (R::Superseded, "superseded"),
        (R::MajorityLost, "majority_lost"),
        (R::RecordLost, "record_lost"),
        (R::Unnamed, "unknown"),
    ]
}

#[test]
fn every_word_of_the_first_release_is_written_and_read() {
    for (refusal, words) in refusals() {
        assert_eq!(refusal.words(), words);
        assert_eq!(Refusal::from_words(words), refusal);
    }
    for (reason, word) in reasons() {
        assert_eq!(reason.words(), word);
        assert_eq!(Reason::from_words(word), reason);
    }
    let rows: BTreeSet<_> =
        refusals().into_iter().map(|(refusal, _)| std::mem::discriminant(&refusal)).map(|d| format!("{d:?}")).collect();
    assert_eq!((rows.len(), reasons().len()), (Refusal::ROWS, Reason::ROWS), "a row is not pinned");
}

#[test]
fn words_of_another_release_come_back_as_they_were() {
    for words in [
        "",
        "it is the only replica",
        "this is node 07",
        "this is node +7",
        "this is node x",
        "no shard 4294967296",
        "\"",
    ] {
        let refusal = Refusal::from_words(words);
        assert_eq!(refusal, Refusal::Unknown { words: text(words) });
        assert_eq!(refusal.words(), words);
    }
}

#[test]
fn a_refusal_has_the_bytes_of_its_words() {
    let config = bincode::config::standard();
    for (refusal, words) in refusals() {
        let bytes = bincode::serde::encode_to_vec(&refusal, config).unwrap();
        assert_eq!(bytes, bincode::serde::encode_to_vec(words, config).unwrap());
        assert_eq!(bincode::serde::decode_from_slice(&bytes, config).unwrap(), (refusal, bytes.len()));
    }
}
