//! `trine admin tier`: the bytes on disks and in the bucket, and the commands that steer the tier.
use std::collections::BTreeMap;
use std::time::Duration;

use clap::{Args, Subcommand};
use reqwest::Method;
use trine_protocol::admin::{AdminForgotten, AdminSweep, AdminTier, AdminTierNode, AdminTierState};
use trine_protocol::text::columns::{aligned, printable};
use trine_protocol::text::plural::counted;

use super::bars::Bars;
use super::outcome::time;
use super::{Client, bytes, bytes_of, unless_interrupted};
use crate::error::Error;
use crate::out;

const PATH: &str = "/admin/v1/tier";
const POLL: Duration = Duration::from_secs(1);
/// Nodes find new work within so many polls.
const QUIET_POLLS: u32 = 3;
/// Characters of a full bar.
const BAR_WIDTH: u64 = 10;

const EXAMPLES: &str = "Examples:
  trine admin tier enable
  # keep two days of logs on the disks
  trine admin settings set tier.local.logs=2d
  trine admin tier --watch";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct TierFlags {
    /// Show progress until all blocks have moved.
    #[arg(long, global = true)]
    watch: bool,
    /// Print a JSON document.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    command: Option<TierCommand>,
}

#[derive(Debug, Subcommand)]
enum TierCommand {
    /// Have every node try the bucket of [object_store], and begin to move old blocks there. Also schedules backups.
    Enable,
    /// Fetch all blocks back to the disks, if they fit. The schedule of backups stays.
    Disable,
    /// Go on after another cluster with the same id has halted the tier. Stop that cluster for good first.
    Resume {
        /// Id of this cluster.
        #[arg(long, value_name = "ID")]
        confirm_cluster: String,
    },
    /// Remove the pin of a restored cluster that is gone, such as a drill. If it still runs, it loses its old data.
    Unpin {
        /// Id of the restored cluster.
        cluster: String,
        /// Id of the cluster whose folder has the pin, or the folder's URL [default: this cluster's folder].
        #[arg(long)]
        folder: Option<String>,
    },
    /// Delete all objects and backups of a cluster that is gone. Refused if its folder has a pin, or was written in the last week.
    Forget {
        /// Id of that cluster, or the URL of its folder.
        folder: String,
    },
}

pub(super) async fn run(client: &Client, TierFlags { watch, json, command }: TierFlags) -> Result<(), Error> {
    let post = |name: &str| client.post(&format!("{PATH}/{name}"));
    let delete = |name: &str| client.request(Method::DELETE, &format!("{PATH}/{name}"));
    let request = match command {
        None => None,
        Some(TierCommand::Enable) => Some(post("enable")),
        Some(TierCommand::Disable) => Some(post("disable")),
        Some(TierCommand::Resume { confirm_cluster }) => {
            Some(post("resume").query(&[("confirm_cluster", confirm_cluster)]))
        }
        Some(TierCommand::Unpin { cluster, folder }) => {
            Some(delete("pins").query(&[("cluster", Some(cluster)), ("folder", folder)]))
        }
        Some(TierCommand::Forget { folder }) => {
            let forgotten: AdminForgotten = client.call(delete("folders").query(&[("folder", folder)])).await?;
            return match forgotten.done {
                _ if json => out::line(serde_json::json!(forgotten)),
                true => out::line("The folder is deleted."),
                false => out::line("The node goes on deleting the folder, and logs the end."),
            };
        }
    };
    if let Some(request) = request {
        client.send(request).await?;
    }
    if watch {
        unless_interrupted(follow(client), "Use `trine admin tier --watch` to follow them again").await?;
    }
    let tier: AdminTier = client.get(&format!("{PATH}?pins=true")).await?;
    if json { out::line(format_args!("{:#}", serde_json::json!(tier))) } else { out::print(page(&tier)) }
}

async fn follow(client: &Client) -> Result<(), Error> {
    let mut bars = Bars::new();
    let mut totals: BTreeMap<String, u64> = BTreeMap::new();
    let mut quiet_polls = 0;
    while quiet_polls < QUIET_POLLS {
        tokio::time::sleep(POLL).await;
        let tier: AdminTier = client.get(PATH).await?;
        if tier.state == AdminTierState::Halted {
            return Err(Error::Admin(headline(&tier)));
        }
        let left = |node: &AdminTierNode| match tier.state {
            AdminTierState::On => node.backlog_bytes.saturating_add(node.fetch_bytes),
            _ => node.cold_bytes,
        };
        for node in &tier.nodes {
            let total = totals.entry(node.node.clone()).or_default();
            *total = left(node).max(*total);
            let message =
                node.problem.as_deref().map_or_else(|| format!("{} cold blocks", node.cold_blocks), printable);
            bars.show(&printable(&node.node), *total - left(node), *total, message);
        }
        quiet_polls = if tier.nodes.iter().all(|node| node.reachable && left(node) == 0) { quiet_polls + 1 } else { 0 };
    }
    bars.end("done");
    Ok(())
}

fn headline(tier: &AdminTier) -> String {
    let folder = tier.folder.as_deref().unwrap_or_default();
    printable(&match tier.state {
        AdminTierState::Off => {
            "The tier is off. `trine admin tier enable` moves old blocks into the bucket of [object_store].".to_owned()
        }
        AdminTierState::On => format!("The tier is on, in {folder}"),
        AdminTierState::Disabled if tier.nodes.iter().all(|node| node.reachable && node.cold_blocks == 0) => format!(
            "The tier is disabled, and all blocks are back. Keep [object_store] until sweeps have deleted the objects in {folder}"
        ),
        AdminTierState::Disabled => {
            format!("The tier is disabled. Cold blocks come back, and then sweeps delete the objects in {folder}")
        }
        AdminTierState::Halted => format!(
            "The tier is HALTED, because another cluster with this id uses {folder}. Stop that cluster for good, and run `trine admin tier resume --confirm-cluster {}`",
            tier.cluster
        ),
    })
}

fn page(tier: &AdminTier) -> String {
    let mut lines = vec![headline(tier)];
    if tier.folder.is_some() {
        lines.push(aligned(&facts(tier)));
        let head = ["NODE", "LOCAL", "COLD", "", "OUTLINES", "TO UPLOAD", "TO FETCH", "CACHE", "REQUESTS", "READ"];
        let rows = tier.nodes.iter().filter(|node| node.reachable).map(row);
        lines.push(
            aligned(&Vec::from_iter([head.map(str::to_owned).to_vec()].into_iter().chain(rows))).trim_end().to_owned(),
        );
    }
    lines.extend(
        tier.nodes.iter().filter_map(|node| Some(printable(&format!("{}: {}", node.node, node.problem.as_ref()?)))),
    );
    lines.join("\n") + "\n"
}

fn facts(tier: &AdminTier) -> Vec<Vec<String>> {
    let sum = |figure: fn(&AdminTierNode) -> u64| bytes(tier.nodes.iter().map(figure).fold(0, u64::saturating_add));
    let local = Vec::from_iter(tier.local.iter().map(|(signal, age)| format!("{signal} {age}")));
    let mut facts = vec![
        ("on disks", local.join(", ")),
        ("in the bucket", sum(|node| node.stored_bytes)),
        (
            "backups",
            tier.backups_to
                .clone()
                .unwrap_or_else(|| "no schedule, so the bucket alone cannot rebuild this cluster".to_owned()),
        ),
        ("last sweep", tier.last_sweep.as_ref().map_or_else(|| "none yet".to_owned(), sweep)),
    ];
    if tier.state == AdminTierState::On
        && tier.nodes.iter().all(|node| node.stored_bytes == 0 && node.backlog_bytes == 0)
    {
        facts.push((
            "uploads",
            "none is due yet; a block waits for its last merge, and then for compaction.settle_s (default: 30 min)"
                .to_owned(),
        ));
    }
    if !tier.borrows_from.is_empty() {
        let (bytes, folders) = (sum(|node| node.borrowed_bytes), tier.borrows_from.join(", "));
        facts.push(("borrowed", format!("{bytes} from {folders}, pinned until no backup needs them")));
    }
    match &tier.pins {
        Some(pins) => facts.extend(pins.iter().map(|cluster| ("pinned by", cluster.clone()))),
        None => facts.push(("pinned by", "unknown, because the bucket does not answer".to_owned())),
    }
    facts.into_iter().map(|(name, text)| vec![name.to_owned(), printable(&text)]).collect()
}

fn sweep(sweep: &AdminSweep) -> String {
    let AdminSweep { objects, deleted, missing, .. } = sweep;
    let result = match &sweep.problem {
        Some(problem) => format!("ended early: {problem}"),
        None => {
            format!(
                "{}, {} unused, {deleted} deleted, {missing} missing",
                counted(objects, "object[s]"),
                bytes(sweep.unused_bytes)
            )
        }
    };
    format!("{}, {result}", time(sweep.time_ms))
}

fn row(node: &AdminTierNode) -> Vec<String> {
    let cold =
        node.cold_bytes.saturating_mul(BAR_WIDTH).div_ceil(node.cold_bytes.saturating_add(node.local_bytes).max(1));
    vec![
        printable(&node.node),
        bytes(node.local_bytes),
        bytes(node.cold_bytes),
        "#".repeat(cold as usize) + &".".repeat((BAR_WIDTH - cold) as usize),
        bytes(node.outline_bytes),
        bytes(node.backlog_bytes),
        bytes(node.fetch_bytes),
        bytes_of(node.cache_bytes, node.cache_bytes_max),
        node.read_requests.to_string(),
        bytes(node.read_bytes),
    ]
}
