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
mod expiry;
mod follow;
mod grants;
mod healing;
mod jobs;
mod ledger;
mod limits;
mod memory;
mod metadata;
mod node_state;
mod operations;
mod outcome;
mod queries;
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
use crate::client::connection::NodeAddress;
use crate::client::runtime;
use crate::error::Error;
use crate::stop::Stop;

pub(crate) use access::with_selectors;
pub use cluster::StatusFlags;
pub use limits::LimitsSystem;
pub use metadata::RecoverMetadataFlags;
pub(crate) use operations::backfill_details;
pub use settings::SettingReference;
pub(crate) use trine_protocol::text::size::short as bytes;

#[derive(Debug, Args)]
pub struct AdminFlags {
    #[command(flatten)]
    node: NodeAddress,
    #[command(subcommand)]
    command: AdminCommand,
}

impl AdminFlags {
    /// The flags that `trine status` stands for.
    pub fn status(node: NodeAddress, flags: StatusFlags) -> Self {
        Self { node, command: AdminCommand::Status(flags) }
    }

    /// The flags that `trine check cluster` stands for.
    pub fn check(node: NodeAddress) -> Self {
        Self { node, command: AdminCommand::Check }
    }
}

#[derive(Debug, Subcommand)]
enum AdminCommand {
    /// Show nodes, shards, leaders, lag and disk.
    Status(StatusFlags),
    /// List the running queries of all nodes, or stop one.
    Queries(queries::QueriesFlags),
    /// Show the background jobs of all nodes, and their failures.
    Jobs(jobs::JobsFlags),
    /// Write all data in memory to block files now. Waits until the files are durable.
    Flush,
    /// Check all blocks on all nodes, and repair damaged ones. Compares the replicas. Fails unless all blocks could be
    /// checked and are intact. A node checks its write-ahead log and manifests when it starts.
    Scrub(scrub::ScrubFlags),
    /// Show damage and the progress of its repair.
    Healing(healing::HealingFlags),
    /// Count samples, log lines and spans at each step. The steps are received, rejected, applied, sealed and readable.
    Ledger(ledger::LedgerFlags),
    /// Show each node's use of memory, budget and resident size.
    Memory(memory::MemoryFlags),
    /// List the tenants with their data and their shares of the pools.
    Tenants(tenants::TenantsFlags),
    /// Show block files by time window, and pending compactions.
    Blocks(blocks::BlocksFlags),
    /// Show or control the tier that keeps old blocks in a bucket.
    Tier(tier::TierFlags),
    /// Show the metrics and labels with the most series or growth.
    Cardinality(cardinality::CardinalityFlags),
    /// Show, add and end label demotions. A demoted label is removed from the incoming samples of a metric.
    Demotions(demotion::DemotionsFlags),
    /// Show or change the spread of log streams over slots.
    Spread(spread::SpreadFlags),
    /// Remove a dead node for good. The cluster creates its replicas again on other nodes.
    RemoveNode(cluster::RemoveNodeFlags),
    /// Show or change retention, replicas and other settings.
    Settings(settings::SettingsFlags),
    /// Show why expiry waits, or confirm the time or a size limit.
    Expiry(expiry::ExpiryFlags),
    /// Show, set and import the limits of tenants.
    Limits(limits::LimitsFlags),
    /// Create, list, rotate and revoke the tokens of clients.
    Token(access::TokenFlags),
    /// Give rights to people and service accounts, by their claims.
    Grant(grants::GrantFlags),
    /// List the people who are signed in, or end their logins.
    Logins(grants::LoginsFlags),
    /// Show whether requests need a token. Lists those that were refused, or would be.
    Access(access::AccessFlags),
    /// Older form of `trine check cluster`.
    #[command(hide = true)]
    Check,
    /// Show who changed what, and who was refused. The token needs the scope read for the tenant `trine`.
    Audit(audit::AuditFlags),
    /// Put a node into maintenance. It leads nothing and gets no new replicas. Refused if a shard could lose its
    /// majority.
    Maintenance(node_state::MaintenanceFlags),
    /// Balance data, load and leaders over the nodes.
    Rebalance(operations::RebalanceFlags),
    /// Move all replicas away from nodes. Stop the nodes afterwards.
    Drain(operations::DrainFlags),
    /// Divide a shard into several. No data is copied, and shards cannot be merged again.
    Split(split::SplitFlags),
    /// Show, pause or cancel moves, splits, backups and backfills.
    Operations(operations::OperationsFlags),
    /// Change the zone of a node, or its share of data.
    ConfigureNode(node_state::ConfigureNodeFlags),
    /// End the maintenance of a node, or use a drained node again.
    Activate(node_state::ActivateFlags),
    /// Check whether a node can stop safely. Fails if a shard would lose its majority.
    MayStop(node_state::MayStopFlags),
    /// Show releases and the feature level, or end an upgrade.
    Upgrade(upgrade::UpgradeFlags),
    /// Write the cluster's metadata to a checksummed file. `recover-metadata` can restore it from there.
    ExportMetadata(metadata::ExportMetadataFlags),
    /// Restore the metadata group from one node's copy, offline. Use it after a majority of its voters is lost for
    /// good.
    RecoverMetadata(RecoverMetadataFlags),
    /// Open a shard that has lost its majority for good. Its newest writes may be missing.
    RecoverShard(recovery::RecoverShardFlags),
}

/// Work without a node that needs the cluster's own code, which the binary supplies.
pub trait Offline {
    /// All settings and limits of this release. Nodes send only the values, and those of older releases no descriptions.
    fn settings(&self) -> Vec<SettingReference>;
    /// Reads a file of limits, and prints the keys that it leaves out. One wrong value refuses the whole file.
    fn read_limits(&self, file: &Path, from: Option<LimitsSystem>) -> Result<SettingsRequest, Error>;
    /// Decodes an export of the metadata, and returns its summary.
    fn describe_export(&self, export: &[u8]) -> Result<impl Display, impl Display>;
    fn recover_metadata(&self, flags: &RecoverMetadataFlags) -> impl Future<Output = Result<(), Error>>;
}

pub fn run(flags: AdminFlags, offline: &impl Offline) -> Result<(), Error> {
    // The status of a node that is not ready is an answer, too.
    let patience = if matches!(flags.command, AdminCommand::Status(_)) { Duration::ZERO } else { READY_PATIENCE };
    let client = Client::new(&flags.node, patience)?;
    runtime()?.block_on(async {
        match flags.command {
            AdminCommand::Status(flags) => cluster::status(&client, flags).await,
            AdminCommand::Queries(flags) => queries::run(&client, flags).await,
            AdminCommand::Jobs(flags) => jobs::run(&client, flags).await,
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
            AdminCommand::Settings(flags) => settings::run(&client, flags, &offline.settings()).await,
            AdminCommand::Expiry(flags) => expiry::run(&client, flags).await,
            AdminCommand::Limits(flags) => limits::run(&client, flags, offline).await,
            AdminCommand::Token(flags) => access::run(&client, flags).await,
            AdminCommand::Grant(flags) => grants::grant(&client, flags).await,
            AdminCommand::Logins(flags) => grants::logins(&client, flags).await,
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

/// A part of a size, as in `1.0 MiB of 2.0 MiB`. A total of 0 is unknown or says nothing.
fn bytes_of(part: u64, total: u64) -> String {
    if total == 0 { bytes(part) } else { format!("{} of {}", bytes(part), bytes(total)) }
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
