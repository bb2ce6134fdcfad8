//! Commands of `trine admin`.
mod operations;
mod shards;
mod streams;

use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand, ValueEnum};

use self::operations::{DRAIN_EXAMPLES, REBALANCE_EXAMPLES};
pub(crate) use self::operations::{DrainFlags, NewOperationFlags, RebalanceFlags};
use self::shards::{RECOVER_EXAMPLES, SPLIT_EXAMPLES};
pub(crate) use self::shards::{RecoverShardFlags, Shards, SplitFlags};
use self::streams::{DEMOTION_EXAMPLES, SPREAD_EXAMPLES};
pub(crate) use self::streams::{DemotionCommand, SpreadCommand};
use super::SignIn;
use crate::moment::{Moment, seconds, seconds_or_none};
use crate::size;

#[derive(Debug, Args)]
pub(crate) struct AdminFlags {
    /// Base URL of any node.
    #[arg(long, env = "TRINE_URL", default_value = "http://127.0.0.1:9090", global = true)]
    pub(crate) url: String,
    #[command(flatten)]
    pub(crate) sign_in: SignIn,
    #[command(subcommand)]
    pub(crate) command: AdminCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum AdminCommand {
    /// Show nodes, shards, leaders, lag and disk.
    Status {
        /// Refresh the output every second.
        #[arg(long)]
        watch: bool,
        /// Print the JSON documents of the admin API.
        #[arg(long)]
        json: bool,
    },
    /// Write all data in memory to block files now, and wait until the files are durable.
    Flush,
    /// Read all blocks on all nodes, compare the replicas, and repair damaged blocks. Fails unless all blocks could be checked
    /// and are intact. The write-ahead log and the manifests are not part of this: a node checks them when it starts.
    Scrub {
        /// Start no new scrub. Follow the running ones, or show the result of the last ones.
        #[arg(long)]
        watch: bool,
    },
    /// Show the damage that was found and the progress of its repair.
    Healing {
        /// Print the JSON document of the admin API.
        #[arg(long)]
        json: bool,
    },
    /// Show counts of samples, log lines and spans at each step: received, rejected, applied, sealed and readable.
    Ledger {
        /// First count all stored data again, on every replica. Fails if a count differs from the ledger.
        #[arg(long)]
        verify: bool,
        /// Show only the rows of this tenant.
        #[arg(long)]
        tenant: Option<String>,
        /// Print the JSON documents of the admin API.
        #[arg(long)]
        json: bool,
    },
    /// Show what the memory of each node is used for, beside its budget and its resident size.
    Memory {
        /// Print a JSON document.
        #[arg(long)]
        json: bool,
    },
    /// Show the tenants that have data, with the numbers of their samples, log lines and spans.
    Tenants {
        /// Print a JSON document.
        #[arg(long)]
        json: bool,
    },
    /// Show the block files by shard, signal and time window, and the compactions that are still pending.
    Blocks {
        /// Show only blocks with data of this tenant. Rows and times are then those of the tenant.
        #[arg(long)]
        tenant: Option<String>,
        /// Print the JSON document of the admin API, which also lists each block.
        #[arg(long)]
        json: bool,
    },
    /// Show the tenants, metrics, labels and label values with the most series, and those that grow.
    Cardinality {
        /// Show only this tenant [default: the 20 tenants with the most samples].
        #[arg(long)]
        tenant: Option<String>,
        /// Number of rows in each table, from 1 to 50.
        #[arg(long, default_value_t = 10)]
        limit: usize,
        /// Print the JSON document of the admin API.
        #[arg(long)]
        json: bool,
    },
    /// Show, add and end label demotions. A demoted label is removed from the incoming samples of a metric.
    #[command(after_help = DEMOTION_EXAMPLES)]
    Demotions {
        #[command(subcommand)]
        command: Option<DemotionCommand>,
        /// Print the JSON document of the admin API.
        #[arg(long)]
        json: bool,
    },
    /// Show the log streams that are spread over several slots, or spread one.
    #[command(after_help = SPREAD_EXAMPLES)]
    Spread {
        #[command(subcommand)]
        command: Option<SpreadCommand>,
        /// Print the JSON document of the admin API.
        #[arg(long)]
        json: bool,
    },
    /// Remove a dead node for good. The cluster creates its replicas again on other nodes.
    RemoveNode {
        /// Name of the node.
        #[arg(value_name = "NODE")]
        name: String,
        /// Remove a node that is alive. The cluster moves its data away first. Stop the node then: the cluster forgets it once
        /// it has been away for 10 minutes.
        #[arg(long)]
        drain: bool,
    },
    /// Show or change the settings of the cluster and its tenants: retention and number of replicas. See
    /// docs/operations/settings.md.
    #[command(after_help = SETTINGS_EXAMPLES)]
    Settings {
        #[command(subcommand)]
        command: Option<SettingsCommand>,
        /// Print the JSON document of the admin API.
        #[arg(long)]
        json: bool,
    },
    /// Show, set and import limits per tenant: rates, series, labels, sizes of queries. See docs/operations/limits.md.
    #[command(after_help = LIMITS_EXAMPLES)]
    Limits {
        #[command(subcommand)]
        command: LimitsCommand,
    },
    /// Make, list, rotate and revoke the tokens of clients. See docs/operations/access.md.
    #[command(after_help = TOKEN_EXAMPLES)]
    Token {
        #[command(subcommand)]
        command: TokenCommand,
    },
    /// Show whether requests need a token, and list those that were refused, or would be.
    Access {
        /// Print the JSON document of the admin API.
        #[arg(long)]
        json: bool,
    },
    /// List weak points of all nodes: listeners without TLS, a missing or well-known cluster key, unused tokens.
    Check,
    /// Show who changed what, and who was refused. The token needs the scope read for the tenant `trine`.
    Audit {
        /// Time of the first record.
        #[arg(long, default_value = "-1d", allow_hyphen_values = true)]
        start: Moment,
        /// Number of records: the latest ones.
        #[arg(long, default_value_t = 100)]
        limit: usize,
        /// Print the records as JSON.
        #[arg(long)]
        json: bool,
    },
    /// Let a node lead nothing, and give it no new replicas, for some time. Refused if a shard could lose its majority.
    Maintenance {
        /// Name of the node.
        #[arg(value_name = "NODE")]
        name: String,
        /// Length of the maintenance, such as 90s, 30m or 2h: at most a week.
        #[arg(long = "for", value_name = "TIME", default_value = "30m", value_parser = seconds)]
        for_s: f64,
    },
    /// Give each node its share of data, load and leaders, or steer an operation.
    #[command(after_help = REBALANCE_EXAMPLES)]
    Rebalance(RebalanceFlags),
    /// Move all replicas away from nodes. Stop the nodes afterwards.
    #[command(after_help = DRAIN_EXAMPLES)]
    Drain(DrainFlags),
    /// Divide a shard into several. No data is copied, and shards cannot be merged again.
    #[command(after_help = SPLIT_EXAMPLES)]
    Split(SplitFlags),
    /// List operations such as moves of replicas, splits and backups, or show one of them.
    Operations {
        /// Id of an operation, such as op-7.
        id: Option<String>,
        /// Print the JSON document of the admin API.
        #[arg(long)]
        json: bool,
    },
    /// Change the zone of a node, or its share of data.
    #[command(group = ArgGroup::new("change").args(["zone", "weight"]).required(true).multiple(true))]
    ConfigureNode {
        /// Name of the node.
        #[arg(value_name = "NODE")]
        name: String,
        /// Zone. It counts instead of the one in the node's file.
        #[arg(long)]
        zone: Option<String>,
        /// Share of data, as a percentage of that of other nodes.
        #[arg(long, value_name = "PERCENT", value_parser = size::percent)]
        weight: Option<u32>,
    },
    /// End the maintenance of a node, or use a drained node again.
    Activate {
        /// Name of the node.
        #[arg(value_name = "NODE")]
        name: String,
    },
    /// Check whether a node can stop without costing a shard its majority. Fails if it cannot.
    MayStop {
        /// Name of the node.
        #[arg(value_name = "NODE", env = "TRINE__NODE__NAME")]
        name: String,
        /// Time to wait while another node restarts or catches up, such as 90s or 5m.
        #[arg(long, value_name = "TIME", value_parser = seconds)]
        wait: Option<f64>,
        /// Reserve the stop, so that other nodes wait until this one has restarted or this time is over, such as 10m.
        #[arg(long, value_name = "TIME", value_parser = seconds)]
        reserve: Option<f64>,
        /// End the reservation.
        #[arg(long, conflicts_with_all = ["wait", "reserve"])]
        release: bool,
    },
    /// Show the release of each node and the cluster's feature level, or end an upgrade.
    #[command(after_help = UPGRADE_EXAMPLES)]
    Upgrade {
        #[command(subcommand)]
        command: Option<UpgradeCommand>,
        /// Print the JSON document of the admin API.
        #[arg(long)]
        json: bool,
    },
    /// Write the cluster's metadata to a checksummed file, from which `recover-metadata` can restore it.
    ExportMetadata {
        /// File to write. An existing file is replaced.
        #[arg(long)]
        out: PathBuf,
    },
    /// Restore the metadata group from one node's copy, after a majority of its voters is lost for good. Works offline.
    RecoverMetadata(RecoverMetadataFlags),
    /// Open a shard again after a majority of its replicas is lost for good. Its newest writes may be missing.
    #[command(after_help = RECOVER_EXAMPLES)]
    RecoverShard(RecoverShardFlags),
}

const UPGRADE_EXAMPLES: &str = "Examples:
  trine admin upgrade            which nodes still run the old release
  trine admin upgrade finalize   rise to the new level; no node can return to the old release
  trine admin upgrade hold       stay at the old level until you finalise the upgrade";

#[derive(Debug, Subcommand)]
pub(crate) enum UpgradeCommand {
    /// Raise the cluster to the newest feature level. No node can return to the release before.
    Finalize {
        /// Lost nodes, with commas between them. They need not answer, and can only return with the new release.
        #[arg(long, value_name = "NODES", value_delimiter = ',')]
        lost: Vec<String>,
    },
    /// Keep the cluster at its level. Otherwise it rises once all nodes have run the new release for a day.
    Hold,
}

const TOKEN_EXAMPLES: &str = "Examples:
  trine admin token create agents --scope ingest --tenant team-a       for Prometheus and other agents of a team
  trine admin token create grafana --scope read --tenant '*'
  trine admin token create ops --scope admin --expires 90d
  trine admin token rotate agents --overlap 7d                         the old value counts for a week
  trine admin token revoke agents";

#[derive(Debug, Subcommand)]
pub(crate) enum TokenCommand {
    /// Make a token and print its value, this once.
    #[command(after_help = TOKEN_EXAMPLES)]
    Create {
        /// Name of the token: letters, digits, `-`, `_`, `.` and `@`.
        name: String,
        /// Scope: `read`, `ingest`, `rules`, `write` and `delete` for tenants, `admin` for the cluster. May be repeated.
        #[arg(long = "scope", value_name = "SCOPE", required = true)]
        scopes: Vec<String>,
        /// Tenant, or a pattern such as `team-*`. May be repeated.
        #[arg(long = "tenant", value_name = "TENANT")]
        tenants: Vec<String>,
        /// Time after which the token is refused, such as 90d [default: it does not expire].
        #[arg(long, value_name = "TIME", value_parser = seconds)]
        expires: Option<f64>,
    },
    /// List the tokens with the latest use of their values.
    List {
        /// Print the JSON document of the admin API.
        #[arg(long)]
        json: bool,
    },
    /// Give a token a new value and print it, this once.
    Rotate {
        /// Name of the token.
        name: String,
        /// New time after which the token is refused, such as 90d [default: the token keeps its end].
        #[arg(long, value_name = "TIME", value_parser = seconds)]
        expires: Option<f64>,
        /// Time for which the old value still counts; 0 for a value that others know [default: 1d].
        #[arg(long, value_name = "TIME", value_parser = seconds_or_none)]
        overlap: Option<f64>,
    },
    /// Revoke a token with all of its values.
    Revoke {
        /// Name of the token.
        name: String,
    },
}

const LIMITS_EXAMPLES: &str = "Examples:
  trine admin limits show --tenant team-a                        limits in force and their use
  trine admin limits set metrics.ingestion_rate=50000 --tenant team-a
  trine admin limits set logs.max_global_streams_per_user=off    for all tenants without a value of their own
  trine admin limits import overrides.yaml --dry-run             overrides of Mimir, Loki or Tempo";

#[derive(Debug, Subcommand)]
pub(crate) enum LimitsCommand {
    /// Show the limits of a tenant with their use, or those of all tenants.
    Show {
        /// Tenant to show [default: all].
        #[arg(long)]
        tenant: Option<String>,
        /// Print the JSON document of the admin API.
        #[arg(long)]
        json: bool,
    },
    /// Set limits on all nodes. They are in force within seconds.
    #[command(after_help = LIMITS_EXAMPLES)]
    Set {
        /// Limits with their new values. `off` ends a limit, `default` removes a tenant's own value.
        #[arg(required = true, value_name = "LIMIT=VALUE")]
        values: Vec<String>,
        /// Tenant whose limits change [default: all tenants without a value of their own].
        #[arg(long)]
        tenant: Option<String>,
    },
    /// Read the `overrides` of Mimir, Loki or Tempo. Sets all of their limits at once, or none if the file has a mistake.
    Import {
        /// File with the limits in YAML: a configuration, its `overrides`, ConfigMaps, or the values of a Helm chart.
        file: PathBuf,
        /// System that the file is for [default: the one that knows its keys].
        #[arg(long)]
        from: Option<LimitsSystem>,
        /// Show the limits, and change nothing.
        #[arg(long)]
        dry_run: bool,
    },
}

/// System whose file of limits is read.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum LimitsSystem {
    Mimir,
    Loki,
    Tempo,
}

const SETTINGS_EXAMPLES: &str = "Examples:
  trine admin settings                                           show all settings and the changes that wait
  trine admin settings set retention.logs=14d --tenant team-a    keep the logs of a tenant for 14 days
  trine admin settings set retention.logs=default --tenant team-a
  trine admin settings set retention.metrics=forever replication_factor=5
  trine admin settings undo 31                                   take a change back before it deletes data";

#[derive(Debug, Subcommand)]
pub(crate) enum SettingsCommand {
    /// Change settings on all nodes. A change that deletes data waits for `retention.delay`, one hour by default.
    #[command(after_help = SETTINGS_EXAMPLES)]
    Set {
        /// Settings with their new values.
        #[arg(required = true, value_name = "SETTING=VALUE")]
        values: Vec<String>,
        /// Tenant whose settings change [default: the whole cluster].
        #[arg(long)]
        tenant: Option<String>,
    },
    /// Take back a change that is not in force yet.
    Undo {
        /// Id of the change.
        id: u64,
    },
}

#[derive(Debug, Args)]
#[command(
    after_help = "Stop all nodes first. Afterwards, nodes whose data survived can be started again. Metadata that only the \
lost nodes had is gone for good. See docs/operations/recovery.md."
)]
pub(crate) struct RecoverMetadataFlags {
    /// Data directory of the surviving node. The node must not be running.
    #[arg(long)]
    pub(crate) data_dir: PathBuf,
    /// Id of the cluster to recover. Without it, the command changes nothing and shows what it would do.
    #[arg(long, value_name = "CLUSTER_ID")]
    pub(crate) confirm_cluster: Option<String>,
    /// Restore from this export file instead of the data directory.
    #[arg(long)]
    pub(crate) from: Option<PathBuf>,
    /// Use the export even if the node's own copy is newer. Changes that are only in that copy are lost.
    #[arg(long, requires = "from")]
    pub(crate) take_older: bool,
}
