//! `trine admin`: the admin REST API in a terminal, and what is done to a node that does not run.
mod access;
mod audit;
pub mod backups;
mod bars;
mod blocks;
mod cardinality;
mod check;
mod client;
mod cluster;
mod demotion;
mod follow;
mod healing;
mod ledger;
mod limits;
mod memory;
mod metadata;
mod node_state;
mod operations;
mod outcome;
mod recovery;
mod scrub;
mod settings;
mod split;
mod spread;
mod tenants;
mod tier;
mod upgrade;

use std::fmt::Display;
use std::path::Path;
use std::time::Duration;

use clap::{Args, Subcommand};
use trine_protocol::admin::SettingsRequest;

use self::client::{Client, READY_PATIENCE};
use crate::client::runtime;
use crate::client::sign_in::SignIn;
use crate::error::Error;
use crate::stop::Stop;

pub use limits::LimitsSystem;
pub use metadata::RecoverMetadataFlags;
pub(crate) use operations::backfill_details;
pub(crate) use trine_protocol::text::size::short as bytes;

#[derive(Debug, Args)]
pub struct AdminFlags {
    /// Base URL of any node.
    #[arg(long, env = "TRINE_URL", default_value = "http://127.0.0.1:9090", global = true)]
    url: String,
    #[command(flatten)]
    sign_in: SignIn,
    #[command(subcommand)]
    command: AdminCommand,
}

#[derive(Debug, Subcommand)]
enum AdminCommand {
    /// Show nodes, shards, leaders, lag and disk.
    Status(cluster::StatusFlags),
    /// Write all data in memory to block files now, and wait until the files are durable.
    Flush,
    /// Read all blocks on all nodes, compare the replicas, and repair damaged blocks. Fails unless all blocks could be checked
    /// and are intact. The write-ahead log and the manifests are not part of this: a node checks them when it starts.
    Scrub(scrub::ScrubFlags),
    /// Show the damage that was found and the progress of its repair.
    Healing(healing::HealingFlags),
    /// Show counts of samples, log lines and spans at each step: received, rejected, applied, sealed and readable.
    Ledger(ledger::LedgerFlags),
    /// Show what the memory of each node is used for, beside its budget and its resident size.
    Memory(memory::MemoryFlags),
    /// Show the tenants that have data, with the numbers of their samples, log lines and spans.
    Tenants(tenants::TenantsFlags),
    /// Show the block files by shard, signal and time window, and the compactions that are still pending.
    Blocks(blocks::BlocksFlags),
    /// Show, enable or disable the tier, which keeps old blocks in a bucket. See docs/operations/tier.md.
    Tier(tier::TierFlags),
    /// Show the tenants, metrics, labels and label values with the most series, and those that grow.
    Cardinality(cardinality::CardinalityFlags),
    /// Show, add and end label demotions. A demoted label is removed from the incoming samples of a metric.
    Demotions(demotion::DemotionsFlags),
    /// Show the log streams that are spread over several slots, or spread one.
    Spread(spread::SpreadFlags),
    /// Remove a dead node for good. The cluster creates its replicas again on other nodes.
    RemoveNode(cluster::RemoveNodeFlags),
    /// Show or change the settings of the cluster and its tenants: retention and number of replicas. See
    /// docs/operations/settings.md.
    Settings(settings::SettingsFlags),
    /// Show, set and import limits per tenant: rates, series, labels, sizes of queries. See docs/operations/limits.md.
    Limits(limits::LimitsFlags),
    /// Make, list, rotate and revoke the tokens of clients. See docs/operations/access.md.
    Token(access::TokenFlags),
    /// Show whether requests need a token, and list those that were refused, or would be.
    Access(access::AccessFlags),
    /// List weak points of all nodes: listeners without TLS, a missing or well-known cluster key, unused tokens.
    Check,
    /// Show who changed what, and who was refused. The token needs the scope read for the tenant `trine`.
    Audit(audit::AuditFlags),
    /// Let a node lead nothing, and give it no new replicas, for some time. Refused if a shard could lose its majority.
    Maintenance(node_state::MaintenanceFlags),
    /// Give each node its share of data, load and leaders, or steer an operation.
    Rebalance(operations::RebalanceFlags),
    /// Move all replicas away from nodes. Stop the nodes afterwards.
    Drain(operations::DrainFlags),
    /// Divide a shard into several. No data is copied, and shards cannot be merged again.
    Split(split::SplitFlags),
    /// List operations such as moves of replicas, splits and backups, or show one of them.
    Operations(operations::OperationsFlags),
    /// Change the zone of a node, or its share of data.
    ConfigureNode(node_state::ConfigureNodeFlags),
    /// End the maintenance of a node, or use a drained node again.
    Activate(node_state::ActivateFlags),
    /// Check whether a node can stop without costing a shard its majority. Fails if it cannot.
    MayStop(node_state::MayStopFlags),
    /// Show the release of each node and the cluster's feature level, or end an upgrade.
    Upgrade(upgrade::UpgradeFlags),
    /// Write the cluster's metadata to a checksummed file, from which `recover-metadata` can restore it.
    ExportMetadata(metadata::ExportMetadataFlags),
    /// Restore the metadata group from one node's copy, after a majority of its voters is lost for good. Works offline.
    RecoverMetadata(RecoverMetadataFlags),
    /// Open a shard again after a majority of its replicas is lost for good. Its newest writes may be missing.
    RecoverShard(recovery::RecoverShardFlags),
}

/// Work on files that needs the cluster's own code, which the binary supplies.
pub trait Offline {
    /// Reads a file of limits, and prints the keys that it leaves out. One wrong value refuses the whole file.
    fn read_limits(&self, file: &Path, from: Option<LimitsSystem>) -> Result<SettingsRequest, Error>;
    /// Decodes an export of the metadata, and returns its summary.
    fn describe_export(&self, export: &[u8]) -> Result<impl Display, impl Display>;
    fn recover_metadata(&self, flags: &RecoverMetadataFlags) -> impl Future<Output = Result<(), Error>>;
}

pub fn run(flags: AdminFlags, offline: &impl Offline) -> Result<(), Error> {
    // The status of a node that is not ready is an answer, too.
    let patience = if matches!(flags.command, AdminCommand::Status(_)) { Duration::ZERO } else { READY_PATIENCE };
    let client = Client::new(&flags.url, &flags.sign_in, patience)?;
    runtime()?.block_on(async {
        match flags.command {
            AdminCommand::Status(flags) => cluster::status(&client, flags).await,
            AdminCommand::Flush => cluster::flush(&client).await,
            AdminCommand::Scrub(flags) => scrub::run(&client, flags).await,
            AdminCommand::Healing(flags) => healing::show(&client, flags).await,
            AdminCommand::Ledger(flags) => ledger::run(&client, flags).await,
            AdminCommand::Memory(flags) => memory::run(&client, flags).await,
            AdminCommand::Tenants(flags) => tenants::run(&client, flags).await,
            AdminCommand::Blocks(flags) => blocks::run(&client, flags).await,
            AdminCommand::Tier(flags) => tier::run(&client, flags).await,
            AdminCommand::Cardinality(flags) => cardinality::run(&client, flags).await,
            AdminCommand::Demotions(flags) => demotion::run(&client, flags).await,
            AdminCommand::Spread(flags) => spread::run(&client, flags).await,
            AdminCommand::RemoveNode(flags) => cluster::remove_node(&client, flags).await,
            AdminCommand::Settings(flags) => settings::run(&client, flags).await,
            AdminCommand::Limits(flags) => limits::run(&client, flags, offline).await,
            AdminCommand::Token(flags) => access::run(&client, flags).await,
            AdminCommand::Access(flags) => access::access(&client, flags).await,
            AdminCommand::Check => check::run(&client).await,
            AdminCommand::Audit(flags) => audit::run(&client, flags).await,
            AdminCommand::Maintenance(flags) => node_state::maintenance(&client, flags).await,
            AdminCommand::Rebalance(flags) => operations::rebalance(&client, flags).await,
            AdminCommand::Drain(flags) => operations::drain(&client, flags).await,
            AdminCommand::Split(flags) => split::run(&client, &flags).await,
            AdminCommand::Operations(flags) => operations::list(&client, flags).await,
            AdminCommand::ConfigureNode(flags) => node_state::configure(&client, flags).await,
            AdminCommand::Activate(flags) => node_state::activate(&client, flags).await,
            AdminCommand::MayStop(flags) => node_state::may_stop(&client, flags).await,
            AdminCommand::Upgrade(flags) => upgrade::run(&client, flags).await,
            AdminCommand::ExportMetadata(flags) => metadata::export(&client, flags, offline).await,
            AdminCommand::RecoverMetadata(flags) => offline.recover_metadata(&flags).await,
            AdminCommand::RecoverShard(flags) => recovery::run(&client, flags).await,
        }
    })
}

/// Ends when the work does, or when the person at the terminal has seen enough: the nodes go on then, and `then` says how to
/// look again.
pub(crate) async fn unless_interrupted<T>(
    work: impl Future<Output = Result<T, Error>>,
    then: &str,
) -> Result<T, Error> {
    let mut stop = Stop::by_signals()?;
    tokio::select! {
        done = work => done,
        () = stop.asked() => Err(Error::Admin(format!("interrupted. The nodes continue in the background. {then}"))),
    }
}
