//! `trine backup`.
mod list;

use std::time::Duration;

use serde::Serialize;
use trine_protocol::admin::{
    AdminBackupSchedule, AdminBackups, AdminLaterDeletion, AdminRestore, OperationKind, OperationRequest,
};

use super::super::client::block_on;
use super::super::columns::{listed, printable};
use super::super::out;
use super::operations::{begin, carry_out, finish};
use super::outcome::time;
use super::{Client, READY_PATIENCE};
use crate::cli::{BackupCommand, BackupFlags, FollowFlags};
use crate::error::Error;
use crate::moment::{now_ms, utc};

/// Longest wait for a change of the metadata.
const PATIENCE: Duration = Duration::from_secs(30);

pub(crate) fn run(flags: BackupFlags) -> Result<(), Error> {
    let client = Client::new(&flags.url, &flags.sign_in, READY_PATIENCE)?;
    block_on(async {
        match flags.command {
            BackupCommand::Create { to, every, keep, follow } => {
                let request = OperationRequest { to, every, keep, ..request(OperationKind::Backup, follow) };
                create(&client, &request, follow).await
            }
            BackupCommand::List { from, json } => {
                let from = from.as_deref().map(|from| ("from", from));
                let backups: AdminBackups = client.get_with("/admin/v1/backups", from).await?;
                tell(&backups, json, &list::text(&backups))?;
                match backups.problems.len() {
                    0 => Ok(()),
                    count => Err(Error::Admin(format!(
                        "{count} of the catalogues cannot be read; replace them from a copy, or remove the folders of these backups"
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
            BackupCommand::Stop { json } => stop(&client, json).await,
        }
    })
}

fn request(kind: OperationKind, follow: FollowFlags) -> OperationRequest {
    OperationRequest { kind, dry_run: follow.dry_run, ..OperationRequest::default() }
}

fn tell(document: &impl Serialize, json: bool, text: &str) -> Result<(), Error> {
    match json {
        true => out::line(format_args!("{:#}", serde_json::json!(document))),
        false => out::line(text.trim_end()),
    }
}

/// Makes a backup, and names the schedule if the request has changed it.
async fn create(client: &Client, request: &OperationRequest, follow: FollowFlags) -> Result<(), Error> {
    let operation = begin(client, request).await?;
    if (request.every.is_some() || request.keep.is_some()) && !follow.dry_run && !follow.json {
        let backups: AdminBackups = client.get("/admin/v1/backups").await?;
        backups.schedule.iter().try_for_each(|schedule| out::line(list::schedule(schedule)))?;
    }
    finish(client, operation, follow).await.map(drop)
}

async fn restore(client: &Client, request: &OperationRequest, follow: FollowFlags) -> Result<(), Error> {
    let operation = begin(client, request).await?;
    if !follow.json {
        out::line(deletions(&operation.deletions))?;
        operation.warnings.iter().try_for_each(|warning| out::line(format_args!("WARNING: {}", printable(warning))))?;
        out::line(
            "A restored cluster sends no alerts and accepts no restored token, and no data expire. Make sure that the old \
             cluster is stopped and that the retention is long enough, and then run `trine backup confirm`.",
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
    rows.extend(deletions.iter().map(|AdminLaterDeletion { id, time_ms, signal, tenant, query, skipped }| {
        let action = if *skipped { "skips it" } else { "repeats it" };
        [id.as_str(), &time(*time_ms), action, signal, tenant, query].map(printable).to_vec()
    }));
    format!(
        "The directory knows these deletions after the restored time. {OTHERS}\n\n{}\n\
         To get the data of a deletion back, restore into an empty cluster with `--skip-deletion ID`.",
        listed(&rows)
    )
}

async fn confirm(client: &Client, json: bool) -> Result<(), Error> {
    let request = client.http.post(format!("{}/admin/v1/restore/confirm", client.url)).timeout(PATIENCE);
    let restore: AdminRestore = client.call(request).await?;
    let text = "confirmed: the cluster sends alerts and accepts the restored tokens. Check `trine admin token list` for \
                tokens that were revoked after the backup";
    tell(&restore, json, text)
}

async fn stop(client: &Client, json: bool) -> Result<(), Error> {
    let request = client.http.delete(format!("{}/admin/v1/backups/schedule", client.url)).timeout(PATIENCE);
    let ended: Option<AdminBackupSchedule> = client.call(request).await?;
    let text = match &ended {
        Some(schedule) => format!("ended the schedule and the archive of logs; the backups stay in {}", schedule.to),
        None => "the cluster had no schedule; it archives no logs now".to_owned(),
    };
    tell(&ended, json, &printable(&text))
}
