//! `trine backup`.
mod list;

use clap::{Args, Subcommand};
use reqwest::Method;
use serde::Serialize;
use trine_protocol::admin::{
    AdminBackupSchedule, AdminBackups, AdminLaterDeletion, AdminRestore, AdminTier, OperationKind, OperationRequest,
};
use trine_protocol::text::columns::{listed, printable};

use super::super::client::block_on;
use super::super::out;
use super::operations::{CHECKS_PATIENCE, begin, carry_out, finish};
use super::outcome::time;
use super::{Client, READY_PATIENCE};
use crate::admin::operations::FollowFlags;
use crate::client::connection::NodeAddress;
use crate::error::Error;
use crate::moment::{Moment, now_ms, seconds, utc};

const EXAMPLES: &str = "Examples:
  trine backup create --to /mnt/backup --every 15m --keep 7d
  trine backup create --to s3://telemetry/trine
  trine backup list
  trine backup verify 2026-12-01T14:00Z
  trine backup restore --from /mnt/backup --at 2026-12-01T14:05Z --dry-run
  trine backup confirm
  trine backup stop

A directory is an absolute path on the nodes, and all nodes must share it. It may also be a URL with s3://, gs:// or \
az://, if the nodes' configuration has [object_store].";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct BackupFlags {
    #[command(flatten)]
    node: NodeAddress,
    #[command(subcommand)]
    command: BackupCommand,
}

#[derive(Debug, Subcommand)]
enum BackupCommand {
    /// Back up all shards while the cluster runs. Copies only the blocks that the directory lacks.
    #[command(after_help = EXAMPLES)]
    Create {
        /// Shared directory, or URL of a bucket [default: that of the last backup, or object_store.url].
        #[arg(long, value_name = "DIR")]
        to: Option<String>,
        /// Repeat the backup at this interval, such as 15m. Each one also verifies a share of the directory.
        #[arg(long, value_name = "TIME", value_parser = duration)]
        every: Option<String>,
        /// Age at which backups expire, such as 30d, or `forever` [default: 7d for a new schedule].
        #[arg(long, value_name = "TIME", value_parser = age)]
        keep: Option<String>,
        #[command(flatten)]
        follow: FollowFlags,
    },
    /// List the backups in a directory, and draw the times that can be restored.
    List {
        /// Backup directory or URL [default: that of the last backup].
        #[arg(long, value_name = "DIR")]
        from: Option<String>,
        /// Print the JSON document of the admin API.
        #[arg(long)]
        json: bool,
    },
    /// Read backups back and check every byte. Names the damaged files, and fails if there is one.
    #[command(after_help = EXAMPLES)]
    Verify {
        /// Id of a backup, or its time in UTC down to any unit [default: all].
        backup: Option<String>,
        /// Backup directory or URL [default: that of the last backup].
        #[arg(long, value_name = "DIR")]
        from: Option<String>,
        #[command(flatten)]
        follow: FollowFlags,
    },
    /// Fill an empty cluster of any size from a backup, and repeat later deletions. The cluster answers requests meanwhile.
    #[command(after_help = EXAMPLES)]
    Restore {
        /// Shared backup directory, or URL of a bucket.
        #[arg(long, value_name = "DIR")]
        from: String,
        /// Time to restore, such as 2026-12-01T14:05Z or -2h [default: the newest archived time].
        #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
        at: Option<Moment>,
        /// Undo this open or later deletion, or with `all` every later one. `--dry-run` lists them. Repeatable.
        #[arg(long, value_name = "ID")]
        skip_deletion: Vec<String>,
        /// Skip the backup's damaged blocks, and name them.
        #[arg(long)]
        allow_missing: bool,
        #[command(flatten)]
        follow: FollowFlags,
    },
    /// Let a restored cluster send alerts and accept the restored tokens. Stop the old cluster first.
    Confirm {
        /// Print the JSON document of the admin API.
        #[arg(long)]
        json: bool,
    },
    /// Go on after another cluster with the same id has halted the backups and the tier. Stop that cluster for good first.
    Resume {
        /// Id of this cluster.
        #[arg(long, value_name = "ID")]
        confirm_cluster: String,
    },
    /// End the schedule of backups and the archive of raft logs. Your backups stay in their directory.
    Stop {
        /// End the tier's schedule instead of yours.
        #[arg(long)]
        tier: bool,
        /// Print the JSON document of the admin API.
        #[arg(long)]
        json: bool,
    },
}

fn age(text: &str) -> Result<String, String> {
    if text == "forever" { Ok(text.to_owned()) } else { duration(text) }
}

/// Checks a duration, which the admin API takes as text.
fn duration(text: &str) -> Result<String, String> {
    seconds(text).map(|_| text.to_owned())
}

pub fn run(flags: BackupFlags) -> Result<(), Error> {
    let client = Client::new(&flags.node, READY_PATIENCE)?;
    block_on(async {
        match flags.command {
            BackupCommand::Create { to, every, keep, follow } => {
                let request = OperationRequest { to, every, keep, ..request(OperationKind::Backup, follow) };
                create(&client, &request, follow).await
            }
            BackupCommand::List { from, json } => {
                let backups = fetch_list(&client, from.as_deref()).await?;
                tell(&backups, json, &list::text(&backups))?;
                match backups.problems.len() {
                    0 => Ok(()),
                    count => Err(Error::Admin(format!(
                        "problems in the directory: {count}. If a catalogue cannot be read, replace it from a copy, or remove the folder of its backup"
                    ))),
                }
            }
            BackupCommand::Verify { backup, from, follow } => {
                let request = OperationRequest { backup, from, ..request(OperationKind::Verify, follow) };
                carry_out(&client, &request, follow).await.map(drop)
            }
            BackupCommand::Restore { from, at, skip_deletion: skip_deletions, allow_missing, follow } => {
                let (from, at) = (Some(from), at.map(|at| utc(at.resolve(now_ms()), "%FT%T%.fZ")));
                let request = OperationRequest {
                    from,
                    at,
                    skip_deletions,
                    allow_missing,
                    ..request(OperationKind::Restore, follow)
                };
                restore(&client, &request, follow).await
            }
            BackupCommand::Confirm { json } => confirm(&client, json).await,
            BackupCommand::Resume { confirm_cluster } => {
                let request = client.post("/admin/v1/tier/resume").timeout(CHECKS_PATIENCE);
                client.send(request.query(&[("confirm_cluster", confirm_cluster)])).await?;
                out::line("resumed: a schedule makes a backup now. Without one, run `trine backup create`")
            }
            BackupCommand::Stop { tier, json } => {
                let path = if tier { "/admin/v1/backups/schedule/tier" } else { "/admin/v1/backups/schedule" };
                stop(&client, path, json).await
            }
        }
    })
}

/// The node reads all catalogues, and may have to wait for a bucket.
async fn fetch_list(client: &Client, from: Option<&str>) -> Result<AdminBackups, Error> {
    let request = client.request(Method::GET, "/admin/v1/backups").timeout(CHECKS_PATIENCE);
    client.call(request.query(&Vec::from_iter(from.map(|from| ("from", from))))).await
}

fn request(kind: OperationKind, follow: FollowFlags) -> OperationRequest {
    OperationRequest { kind, dry_run: follow.dry_run, ..OperationRequest::default() }
}

fn tell(document: &impl Serialize, json: bool, text: &str) -> Result<(), Error> {
    match json {
        true => out::json(document),
        false => out::line(text.trim_end()),
    }
}

/// Makes a backup, and names the schedule if the request has changed it.
async fn create(client: &Client, request: &OperationRequest, follow: FollowFlags) -> Result<(), Error> {
    let operation = begin(client, request).await?;
    super::settings::warn(&operation.warnings)?;
    if (request.every.is_some() || request.keep.is_some()) && !follow.dry_run && !follow.json {
        let backups = fetch_list(client, None).await?;
        backups
            .schedule
            .iter()
            .chain(&backups.tier_schedule)
            .try_for_each(|schedule| out::line(list::schedule(schedule)))?;
    }
    if follow.dry_run && !follow.json {
        out::note("The size is an estimate. Data that is still in memory takes far less room in a backup.")?;
    }
    finish(client, operation, follow).await.map(drop)
}

async fn restore(client: &Client, request: &OperationRequest, follow: FollowFlags) -> Result<(), Error> {
    let operation = begin(client, request).await?;
    if !follow.json {
        out::line(deletions(&[operation.open_deletions.as_slice(), operation.deletions.as_slice()].concat()))?;
        operation.warnings.iter().try_for_each(|warning| out::line(format_args!("WARNING: {}", printable(warning))))?;
        out::line(
            "A restored cluster sends no alerts and accepts no restored token, and no data expires. Make sure that the old \
             cluster is stopped and that the retention is long enough, and then run `trine backup confirm`. Until then, \
             the new cluster keeps its own access.mode. Unless that is `required`, any client can read the data.",
        )?;
    }
    finish(client, operation, follow).await.map(drop)
}

fn deletions(deletions: &[AdminLaterDeletion]) -> String {
    const OTHERS: &str = "Repeat any that were made after its archive ends.";
    if deletions.is_empty() {
        return format!("The directory knows no deletion after the restored time. {OTHERS}");
    }
    let mut rows = vec![["ID", "TIME", "RESTORE", "SIGNAL", "TENANT", "QUERY"].map(str::to_owned).to_vec()];
    rows.extend(deletions.iter().map(
        |AdminLaterDeletion { id, time_ms, signal, tenant, query, skipped, open, cancelled }| {
            let action = match (cancelled, skipped, open) {
                (true, ..) => "cancels it",
                (_, true, _) => "skips it",
                (.., true) => "keeps it open",
                _ => "repeats it",
            };
            [id.as_str(), &time(*time_ms), action, signal, tenant, query].map(printable).to_vec()
        },
    ));
    let of_traces = if deletions.iter().any(|deletion| deletion.signal == "traces" && !deletion.cancelled) {
        "\nA deletion of traces covers only the ids that it has found. If traces had expired by then, send it again."
    } else {
        ""
    };
    format!(
        "The directory knows these deletions after the restored time, or open at that time. {OTHERS}\n\n{}\n\
         To get the data of a deletion back, restore into an empty cluster with `--skip-deletion ID`.{of_traces}",
        listed(&rows)
    )
}

async fn confirm(client: &Client, json: bool) -> Result<(), Error> {
    let request = client.post("/admin/v1/restore/confirm");
    let restore: AdminRestore = client.call(request).await?;
    let text = "confirmed: the cluster sends alerts and accepts the restored tokens. Check `trine admin token list` for \
                tokens that were revoked after the backup";
    tell(&restore, json, text)
}

/// Returns `None` for a node of 0.2.0, which lacks the route.
async fn tier_of(client: &Client) -> Result<Option<AdminTier>, Error> {
    let no_answer = |error: reqwest::Error| client.no_answer(&error);
    let reply = client.request(Method::GET, "/admin/v1/tier").send().await.map_err(no_answer)?;
    let status = reply.status();
    if status.is_success() {
        return reply.json().await.map(Some).map_err(no_answer);
    }
    if status == reqwest::StatusCode::NOT_FOUND && client.older_release().await.is_some() {
        return Ok(None);
    }
    Err(client.refused(status, &reply.bytes().await.map_err(no_answer)?).await)
}

async fn stop(client: &Client, path: &str, json: bool) -> Result<(), Error> {
    let ended: Option<AdminBackupSchedule> = client.call(client.request(Method::DELETE, path)).await?;
    // The stop has succeeded, so a failure here is only a warning.
    let tier = match tier_of(client).await {
        Ok(tier) => tier,
        Err(error) => {
            super::settings::warn(&[format!("The tier's schedule is unknown; `trine admin tier` shows it: {error}")])?;
            None
        }
    };
    let (folder, remaining) = tier.map(|tier| (tier.folder, tier.backups_to)).unwrap_or_default();
    let text = match &ended {
        Some(schedule) => {
            format!("ended the schedule and the archive of raft logs; the backups stay in {}", schedule.to)
        }
        None if remaining.is_some() || path.ends_with("/tier") => {
            "the cluster had no schedule of this kind to end".to_owned()
        }
        None => "the cluster had no schedule; it archives no raft logs now".to_owned(),
    };
    if remaining.is_some() && remaining == folder {
        out::note("The tier's schedule goes on. `trine backup stop --tier` ends it.")?;
    } else if let Some(schedule) = ended.as_ref().filter(|schedule| folder.as_ref() == Some(&schedule.to)) {
        super::settings::warn(&[format!(
            "This was the tier's schedule, so a rebuild will lack new data. Its backups may still \
             expire, except for the newest one. To keep them, run `trine backup create --to {} --keep forever`.",
            schedule.to
        )])?;
    }
    tell(&ended, json, &printable(&text))
}
