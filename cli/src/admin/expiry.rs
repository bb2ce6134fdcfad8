//! `trine admin expiry`.
use clap::{Args, Subcommand};
use trine_protocol::admin::{AdminExpiry, AdminExpiryNode, AdminSizeLimit};
use trine_protocol::text::columns::{listed, printable};

use super::{Client, bytes};
use crate::error::Error;
use crate::moment::{now_ms, span};
use crate::out;

const ROUTE: &str = "/admin/v1/expiry";
/// Difference from this machine's clock up to which a time is confirmed without `--force`.
const APART_MS_MAX: i64 = 5 * 60_000;
const EXAMPLES: &str = "Examples:
  trine admin expiry
  trine admin expiry confirm-time  # after a stop of several days
  trine admin expiry undo-size";

#[derive(Debug, Subcommand)]
enum ExpiryCommand {
    /// Confirm that the clocks are right. Data that has expired by them is then deleted for good.
    ConfirmTime {
        /// Confirm the node's time although this machine's clock differs from it.
        #[arg(long)]
        force: bool,
    },
    /// Apply new or lower size limits now. The oldest data beyond them is deleted for good.
    ConfirmSize,
    /// Cancel the size limits that wait. The earlier ones stay in force.
    UndoSize,
}

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ExpiryFlags {
    #[command(subcommand)]
    command: Option<ExpiryCommand>,
    /// Print the JSON document of the admin API.
    #[arg(long, global = true)]
    json: bool,
}

pub(super) async fn run(client: &Client, ExpiryFlags { command, json }: ExpiryFlags) -> Result<(), Error> {
    let before: AdminExpiry = client.get(ROUTE).await?;
    let apart_ms = now_ms().saturating_sub_unsigned(before.clock_unix_ms).saturating_abs();
    let action = match command {
        None => return out::document(json, &before, || text(&before)),
        Some(ExpiryCommand::ConfirmTime { force: false }) if apart_ms > APART_MS_MAX => {
            return Err(Error::Admin(format!(
                "the node's clock shows {}, which differs from this machine's by {}; correct it, or add --force if it is right",
                time(before.clock_unix_ms),
                span(apart_ms)
            )));
        }
        Some(ExpiryCommand::ConfirmTime { .. }) => "confirm-time",
        Some(ExpiryCommand::ConfirmSize) => "confirm-size",
        Some(ExpiryCommand::UndoSize) => "undo-size",
    };
    let after: AdminExpiry = client.call(client.post(&format!("{ROUTE}/{action}"))).await?;
    out::document(json, &after, || text(&after))?;
    let is_for_time = matches!(command, Some(ExpiryCommand::ConfirmTime { .. }));
    match after.nodes.iter().find(|node| node.error.is_some() || is_for_time && node.jump_s != 0) {
        Some(left) => Err(Error::Admin(format!(
            "node {} has not taken the change; check that node, and run the command again",
            printable(&left.node)
        ))),
        None => Ok(()),
    }
}

fn text(expiry: &AdminExpiry) -> String {
    let mut rows = vec![["NODE", "CLOCK", "JUMP", "SIZE LIMITS"].map(str::to_owned).to_vec()];
    rows.extend(expiry.nodes.iter().filter(|node| node.error.is_none()).map(row));
    let mut text = listed(&rows);
    for node in &expiry.nodes {
        for note in node.error.iter().chain(&node.warnings) {
            text += &format!("{}: {}\n", printable(&node.node), printable(note));
        }
    }
    text
}

fn row(node: &AdminExpiryNode) -> Vec<String> {
    let size = span(node.jump_s.saturating_abs().saturating_mul(1000));
    let jump = match node.jump_s {
        0 => "none".to_owned(),
        1.. => format!("{size} ahead"),
        _ => format!("{size} back"),
    };
    let limits = Vec::from_iter(node.size_limits.iter().map(limit)).join(", ");
    vec![node.node.clone(), time(node.clock_unix_ms), jump, if limits.is_empty() { "none".to_owned() } else { limits }]
}

fn limit(limit: &AdminSizeLimit) -> String {
    let left = limit.wait_s.map(|wait_s| format!(" for {}", span((wait_s as i64).saturating_mul(1000))));
    let earlier = limit.in_force_bytes.filter(|in_force| *in_force != limit.bytes);
    let earlier = earlier.map(|in_force| format!("; {} still applies", bytes(in_force))).unwrap_or_default();
    format!(
        "{} {} ({}{}{earlier})",
        limit.key,
        bytes(limit.bytes),
        limit.state.replace('_', " "),
        left.unwrap_or_default()
    )
}

fn time(unix_ms: u64) -> String {
    jiff::Timestamp::from_second((unix_ms / 1000) as i64).map_or_else(|_| unix_ms.to_string(), |time| time.to_string())
}
