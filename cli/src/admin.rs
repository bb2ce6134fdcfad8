//! `trine admin`: the admin REST API in a terminal, and what is done to a node that does not run.
mod audit;
pub mod backup;
mod bars;
mod blocks;
mod cardinality;
mod check;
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
mod token;
mod upgrade;

use std::fmt::Display;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::{ArgGroup, Args, Subcommand};
use indicatif::{ProgressBar, ProgressStyle};
use reqwest::StatusCode;
use reqwest::header::RETRY_AFTER;
use trine_protocol::admin::{
    AdminCluster, AdminNode, AdminOperations, AdminShard, FlushReport, NodeState, SettingsRequest,
};
use trine_protocol::text::columns::{listed, printable};
use trine_store::level::{Level, is_first_release, number_of, release_of};

use self::demotion::{DEMOTION_EXAMPLES, DemotionCommand};
use self::limits::{LIMITS_EXAMPLES, LimitsCommand};
use self::operations::{DRAIN_EXAMPLES, DrainFlags, REBALANCE_EXAMPLES, RebalanceFlags};
use self::recovery::{RECOVER_EXAMPLES, RecoverShardFlags};
use self::settings::{SETTINGS_EXAMPLES, SettingsCommand};
use self::split::{SPLIT_EXAMPLES, SplitFlags};
use self::spread::{SPREAD_EXAMPLES, SpreadCommand};
use self::token::{TOKEN_EXAMPLES, TokenCommand};
use self::upgrade::{UPGRADE_EXAMPLES, UpgradeCommand};
use super::out;
use crate::client::sign_in::SignIn;
use crate::client::url::server_url;
use crate::error::{Error, chain, io};
use crate::moment::{Moment, seconds};
use crate::stop::Stop;

pub use limits::LimitsSystem;
pub use metadata::RecoverMetadataFlags;
pub(crate) use operations::backfill_details;
pub(crate) use trine_protocol::text::size::short as bytes;

#[derive(Debug, Args)]
pub struct AdminFlags {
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
        #[arg(long, value_name = "PERCENT", value_parser = node_state::percent)]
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

/// Work on files that needs the cluster's own code, which the binary supplies.
pub trait Offline {
    /// Reads a file of limits, and prints the keys that it leaves out. One wrong value refuses the whole file.
    fn read_limits(&self, file: &Path, from: Option<LimitsSystem>) -> Result<SettingsRequest, Error>;
    /// Decodes an export of the metadata, and returns its summary.
    fn describe_export(&self, export: &[u8]) -> Result<impl Display, impl Display>;
    fn recover_metadata(&self, flags: &RecoverMetadataFlags) -> impl Future<Output = Result<(), Error>>;
}

pub fn run(flags: AdminFlags, offline: &impl Offline) -> Result<(), Error> {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(io("start the runtime"))?;
    // The status of a node that is not ready is an answer, too.
    let patience = if matches!(flags.command, AdminCommand::Status { .. }) { Duration::ZERO } else { READY_PATIENCE };
    let client = Client::new(&flags.url, &flags.sign_in, patience)?;
    runtime.block_on(async {
        match flags.command {
            AdminCommand::Status { watch, json } => status(&client, watch, json).await,
            AdminCommand::Flush => flush(&client).await,
            AdminCommand::Scrub { watch } => scrub::run(&client, watch).await,
            AdminCommand::Healing { json } => healing::show(&client, json).await,
            AdminCommand::Ledger { verify, tenant, json } => {
                ledger::run(&client, verify, tenant.as_deref(), json).await
            }
            AdminCommand::Memory { json } => memory::run(&client, json).await,
            AdminCommand::Tenants { json } => tenants::run(&client, json).await,
            AdminCommand::Settings { command, json } => settings::run(&client, command, json).await,
            AdminCommand::Limits { command } => limits::run(&client, command, offline).await,
            AdminCommand::Token { command } => token::run(&client, command).await,
            AdminCommand::Audit { start, limit, json } => audit::run(&client, start, limit, json).await,
            AdminCommand::Check => check::run(&client).await,
            AdminCommand::Access { json } => token::access(&client, json).await,
            AdminCommand::Upgrade { command, json } => upgrade::run(&client, command, json).await,
            AdminCommand::Blocks { tenant, json } => blocks::run(&client, tenant.as_deref(), json).await,
            AdminCommand::Cardinality { tenant, limit, json } => {
                cardinality::run(&client, tenant.as_deref(), limit, json).await
            }
            AdminCommand::Demotions { command, json } => demotion::run(&client, command, json).await,
            AdminCommand::Spread { command, json } => spread::run(&client, command, json).await,
            AdminCommand::RemoveNode { name, drain } => healing::remove_node(&client, &name, drain).await,
            AdminCommand::Maintenance { name, for_s } => {
                node_state::change(&client, &name, NodeState::Maintenance, Some(for_s.ceil() as u64)).await
            }
            AdminCommand::Rebalance(flags) => operations::rebalance(&client, flags).await,
            AdminCommand::Drain(flags) => operations::drain(&client, flags).await,
            AdminCommand::Split(flags) => split::run(&client, &flags).await,
            AdminCommand::Operations { id, json } => operations::list(&client, id.as_deref(), json).await,
            AdminCommand::ConfigureNode { name, zone, weight } => {
                node_state::configure(&client, &name, zone, weight).await
            }
            AdminCommand::Activate { name } => node_state::change(&client, &name, NodeState::Active, None).await,
            AdminCommand::MayStop { name, release: true, .. } => node_state::release_stop(&client, &name).await,
            AdminCommand::MayStop { name, wait, reserve, .. } => {
                let wait = Duration::try_from_secs_f64(wait.unwrap_or(0.0)).unwrap_or(Duration::MAX);
                node_state::may_stop(&client, &name, wait, reserve.map(|for_s| for_s.ceil() as u64)).await
            }
            AdminCommand::ExportMetadata { out } => metadata::export(&client, &out, offline).await,
            AdminCommand::RecoverMetadata(flags) => offline.recover_metadata(&flags).await,
            AdminCommand::RecoverShard(flags) => recovery::run(&client, flags).await,
        }
    })
}

/// How the admin API words a failure.
#[derive(serde::Deserialize)]
struct AdminRefusal {
    error: String,
}

struct Client {
    http: reqwest::Client,
    url: String,
    /// Longest wait for a node that asks to repeat the request later.
    patience: Duration,
}

/// Longest wait for a node that starts.
const READY_PATIENCE: Duration = Duration::from_secs(30);
/// Interval between two requests to a node that starts.
const READY_POLL: Duration = Duration::from_millis(500);

impl Client {
    fn new(url: &str, sign_in: &SignIn, patience: Duration) -> Result<Self, Error> {
        let url = server_url(url).map_err(Error::Admin)?.as_str().trim_end_matches('/').to_owned();
        let http = sign_in.client(reqwest::Client::builder()).map_err(Error::Admin)?;
        Ok(Self { http, url, patience })
    }

    async fn call<T: serde::de::DeserializeOwned>(&self, request: reqwest::RequestBuilder) -> Result<T, Error> {
        let body = self.send(request).await?;
        serde_json::from_slice(&body).map_err(|e| Error::Admin(format!("{} gave an unexpected answer: {e}", self.url)))
    }

    /// Sends a request and returns the body of the answer. Waits for a node that is not ready, and says so once.
    async fn send(&self, request: reqwest::RequestBuilder) -> Result<Vec<u8>, Error> {
        let unreachable = |e: reqwest::Error| {
            Error::Admin(format!("no answer from {}: {}; use --url to give a node's address", self.url, chain(&e)))
        };
        let began = Instant::now();
        let mut is_told = false;
        loop {
            let again = request.try_clone().ok_or_else(|| Error::Admin("the request cannot be repeated".into()))?;
            let reply = again.send().await.map_err(unreachable)?;
            let (status, is_temporary) = (reply.status(), reply.headers().contains_key(RETRY_AFTER));
            let body = reply.bytes().await.map_err(unreachable)?;
            if status.is_success() {
                return Ok(body.into());
            }
            let refusal = self.refused(status, &body).await;
            if !is_temporary || status != StatusCode::SERVICE_UNAVAILABLE || began.elapsed() >= self.patience {
                return Err(refusal);
            }
            if !std::mem::replace(&mut is_told, true) {
                drop(writeln!(std::io::stderr(), "waiting up to {} s: {refusal}", self.patience.as_secs()));
            }
            tokio::time::sleep(READY_POLL).await;
        }
    }

    /// Failure of a request, in the node's words. Names the release of a node that lacks the route.
    async fn refused(&self, status: StatusCode, body: &[u8]) -> Error {
        if let Ok(AdminRefusal { error }) = serde_json::from_slice(body) {
            // The text may quote a path or a name. Its own line breaks stay.
            let lines: Vec<String> = error.lines().map(printable).collect();
            return Error::Admin(format!("{}: {}", self.url, lines.join("\n")));
        }
        if matches!(status, StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED)
            && let Some(release) = self.older_release().await
        {
            return Error::Admin(format!(
                "{} runs {release}, which does not have this command. `trine admin status` works with every release, and \
                 docs/operations/upgrades.md has the steps of an upgrade from {release}",
                self.url
            ));
        }
        Error::Admin(format!("{} answered {status}: {}", self.url, String::from_utf8_lossy(body)))
    }

    /// The node's release, if it is older than this program.
    async fn older_release(&self) -> Option<String> {
        let request = self.http.get(format!("{}/admin/v1/cluster", self.url)).timeout(Duration::from_secs(10));
        let AdminCluster { version, .. } = request.send().await.ok()?.json().await.ok()?;
        (number_of(&version) < Level::NEWEST.number()).then(|| printable(release_of(&version)))
    }

    /// What the node says of its readiness.
    async fn readiness(&self) -> Result<String, Error> {
        let unreachable = |e: reqwest::Error| Error::Admin(format!("no answer from {}: {}", self.url, chain(&e)));
        let request = self.http.get(format!("{}/ready", self.url)).timeout(Duration::from_secs(10));
        let reply = request.send().await.map_err(unreachable)?;
        Ok(reply.text().await.map_err(unreachable)?.trim_end().to_owned())
    }

    /// As [`Self::get`] with a query of these names and values, which may be any text.
    async fn get_with<T: serde::de::DeserializeOwned>(
        &self,
        path: &str,
        params: impl IntoIterator<Item = (&'static str, &str)>,
    ) -> Result<T, Error> {
        let mut params = params.into_iter().peekable();
        if params.peek().is_none() {
            return self.get(path).await;
        }
        let url = reqwest::Url::parse_with_params(&format!("{}{path}", self.url), params);
        let url = url.map_err(|e| Error::Admin(format!("{}{path} is not a valid URL: {e}", self.url)))?;
        self.call(self.http.get(url).timeout(Duration::from_secs(60))).await
    }

    async fn get<T: serde::de::DeserializeOwned>(&self, path: &str) -> Result<T, Error> {
        self.call(self.http.get(format!("{}{path}", self.url)).timeout(Duration::from_secs(10))).await
    }
}

async fn status(client: &Client, watch: bool, json: bool) -> Result<(), Error> {
    loop {
        let cluster: AdminCluster = client.get("/admin/v1/cluster").await?;
        let (nodes, shards): (Vec<AdminNode>, Vec<AdminShard>) = match cluster.shards_count {
            0 => (Vec::new(), Vec::new()),
            _ => (client.get("/admin/v1/nodes").await?, client.get("/admin/v1/shards").await?),
        };
        let text = if json {
            let document = serde_json::json!({ "cluster": cluster, "nodes": nodes, "shards": shards });
            format!("{document:#}\n")
        } else if shards.is_empty() {
            let text = without_cluster(&client.url, &cluster, &client.readiness().await?);
            if !watch {
                return Err(Error::Admin(text));
            }
            format!("{text}\n")
        } else if is_first_release(&cluster.version) {
            // That release has no operations.
            table(&cluster, &nodes, &shards)
        } else {
            let operations: AdminOperations = client.get("/admin/v1/operations").await?;
            table(&cluster, &nodes, &shards) + &operations::open(&operations)
        };
        if !watch {
            return out::print(text);
        }
        // Clear the screen and go home.
        out::print(format_args!("\x1b[2J\x1b[H{text}"))?;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// The status of a node that knows no shards, in one sentence.
fn without_cluster(url: &str, cluster: &AdminCluster, readiness: &str) -> String {
    // It may have found its cluster since it was asked.
    let why = if readiness == "ready" { "it has just joined its cluster; try again" } else { readiness };
    format!("{} at {url}, version {}, has no shards yet: {why}", cluster.node, cluster.version)
}

/// The status as a person reads it.
fn table(cluster: &AdminCluster, nodes: &[AdminNode], shards: &[AdminShard]) -> String {
    let health = match cluster.shards_without_leader.len() {
        0 => "every shard has a leader".to_owned(),
        n => format!("{n} shards WITHOUT A LEADER: {:?}", cluster.shards_without_leader),
    };
    let mut lines = vec![
        format!("cluster {}  version {}  {} nodes  {} shards", cluster.id, cluster.version, nodes.len(), shards.len()),
        format!("metadata leader {}  {health}", cluster.metadata_leader.as_deref().unwrap_or("NONE")),
    ];
    lines.extend(cluster.warnings.iter().map(|warning| format!("WARNING: {}", printable(warning))));
    format!("{}\n\n{}\n{}", lines.join("\n"), node_table(nodes), shard_table(shards))
}

fn node_table(nodes: &[AdminNode]) -> String {
    let head =
        ["NODE", "STATE", "VERSION", "ADDRESS", "ZONE", "LEADERS", "REPLICAS", "MEMORY", "DISK USED", "DISK FREE"];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    rows.extend(nodes.iter().map(|node| {
        vec![
            node.name.clone(),
            state_of(node).to_owned(),
            node.version.clone(),
            node.http_address.as_ref().unwrap_or(&node.address).clone(),
            node.zone.clone(),
            node.leaders_count.to_string(),
            node.replicas_count.to_string(),
            format!("{} of {}", bytes(node.memory_bytes), bytes(node.memory_budget_bytes)),
            bytes(node.disk_used_bytes),
            bytes(node.disk_free_bytes),
        ]
    }));
    listed(&rows)
}

fn shard_table(shards: &[AdminShard]) -> String {
    let head = ["SHARD", "LEADER", "TERM", "APPLIED", "HEAD", "BLOCKS", "FILES", "REPLICAS (lag)"];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    for shard in shards {
        let applied = shard.applied.unwrap_or(0);
        let replicas = shard.replicas.iter().map(|replica| {
            let kind = if replica.voter { "" } else { " learner" };
            let lag = replica.matched.map_or_else(|| "?".to_owned(), |at| applied.saturating_sub(at).to_string());
            format!("{}{kind} ({lag})", replica.node)
        });
        rows.push(vec![
            shard.shard.to_string(),
            shard.leader.as_deref().unwrap_or("NONE").to_owned(),
            shard.term.to_string(),
            applied.to_string(),
            bytes(shard.head_bytes.unwrap_or(0)),
            bytes(shard.blocks_bytes.unwrap_or(0)),
            shard.blocks_count.unwrap_or(0).to_string(),
            replicas.collect::<Vec<_>>().join(", "),
        ]);
    }
    listed(&rows)
}

fn state_of(node: &AdminNode) -> &'static str {
    match (node.alive, node.disk_full, node.ready) {
        _ if node.drained => "drained",
        (false, _, _) => "DEAD",
        // It answers queries, and takes no writes until there is room.
        (true, true, _) => "DISK FULL",
        (true, false, false) => "not ready",
        (true, false, true) if node.draining => "draining",
        (true, false, true) if node.maintenance_until_unix_ms.is_some() => "maintenance",
        (true, false, true) => "ready",
    }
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

async fn flush(client: &Client) -> Result<(), Error> {
    let spinner = ProgressBar::new_spinner();
    if let Ok(style) = ProgressStyle::with_template("{spinner} writing data in memory to blocks {elapsed}") {
        spinner.set_style(style);
    }
    spinner.enable_steady_tick(Duration::from_millis(100));
    let request = client.http.post(format!("{}/admin/v1/flush", client.url)).timeout(Duration::from_secs(120));
    let report: Result<FlushReport, Error> = client.call(request).await;
    spinner.finish_and_clear();
    let report = report?;
    out::line(format_args!(
        "{} shards flushed: {} blocks, {}",
        report.shards.len(),
        report.blocks_count,
        bytes(report.bytes)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_names_what_is_wrong() {
        let cluster = AdminCluster { shards_without_leader: vec![3], ..AdminCluster::default() };
        let text =
            table(&cluster, &[AdminNode { name: "n1".into(), ..AdminNode::default() }], &[AdminShard::default()]);
        assert!(text.contains("WITHOUT A LEADER: [3]") && text.contains("DEAD") && text.contains("NONE"), "{text}");
    }

    #[test]
    fn the_names_and_addresses_of_pods_keep_their_columns() {
        let name = "observability-trine-10".to_owned();
        let address = format!("{name}.observability-trine-headless.monitoring.svc.cluster.local:9090");
        let short = AdminNode { zone: "ZONE".into(), drained: true, ..AdminNode::default() };
        let text = node_table(&[AdminNode { name, address, ..short.clone() }, short]);
        assert!(text.lines().all(|line| line.find("ZONE") == text.find("ZONE")), "{text}");
        assert_eq!(text.matches("drained").count(), 2, "{text}");
    }

    #[test]
    fn a_node_that_takes_no_writes_is_not_ready_for_an_operator() {
        for (alive, disk_full, ready, state) in [
            (true, false, true, "ready"),
            (true, true, true, "DISK FULL"),
            (true, true, false, "DISK FULL"),
            (true, false, false, "not ready"),
            (false, true, true, "DEAD"),
        ] {
            assert_eq!(state_of(&AdminNode { alive, disk_full, ready, ..AdminNode::default() }), state);
        }
    }

    #[test]
    fn a_node_without_a_cluster_says_what_it_waits_for() {
        let cluster = AdminCluster { node: "n1".into(), version: "1".into(), ..AdminCluster::default() };
        let said = without_cluster("http://a:1", &cluster, "not in a cluster yet: it waits for n2");
        assert_eq!(said, "n1 at http://a:1, version 1, has no shards yet: not in a cluster yet: it waits for n2");
    }
}
