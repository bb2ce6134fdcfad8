//! `trine backup`.
mod list;

use std::time::Duration;

use serde::Serialize;
use trine_api::admin_model::{
    AdminBackupSchedule, AdminBackups, AdminOperationState, AdminRestore, OperationKind, OperationRequest,
};

use super::super::client::block_on;
use super::super::columns::printable;
use super::super::out;
use super::operations::carry_out;
use super::{Client, READY_PATIENCE};
use crate::cli::{BackupCommand, BackupFlags, FollowFlags};
use crate::error::Error;
use crate::moment::{Moment, now_ms, utc};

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
            BackupCommand::Restore { from, at, follow } => restore(&client, from, at, follow).await,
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
    let operation = carry_out(client, request, follow).await?;
    let is_scheduling = request.every.is_some() || request.keep.is_some();
    if !is_scheduling || operation.state == AdminOperationState::Planned || follow.json {
        return Ok(());
    }
    let backups: AdminBackups = client.get("/admin/v1/backups").await?;
    backups.schedule.as_ref().map_or(Ok(()), |schedule| out::line(list::schedule(schedule)))
}

async fn restore(client: &Client, from: String, at: Option<Moment>, follow: FollowFlags) -> Result<(), Error> {
    let at = at.map(|at| utc(at.resolve(now_ms()), "%FT%T%.fZ"));
    let request = OperationRequest { from: Some(from), at, ..request(OperationKind::Restore, follow) };
    let operation = carry_out(client, &request, follow).await?;
    if operation.state == AdminOperationState::Planned || follow.json {
        return Ok(());
    }
    out::line(
        "The cluster sends no alerts and accepts no restored token yet, and no data expire. Make sure that the old cluster \
         is stopped and that the retention is long enough, and then run `trine backup confirm`",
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
