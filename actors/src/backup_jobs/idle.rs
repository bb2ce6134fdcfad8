//! Looks after the folders without a schedule: some of them expire, and a note names the folders that get the new ones.

use std::sync::Arc;
use std::time::Duration;

use tracing::{debug, info};

use super::{admit, blocking};
use crate::backup::{BackupError, id_of};
use crate::context::NodeContext;
use crate::host::clock::unix_ms;
use crate::host::level::Level;
use crate::jobs::{Failure, InRestore, JobSpec, Jobs, Next, Owner, Situation};
use crate::meta::{IdleFolder, TaskKind};

const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(3600);

const EXPIRY: JobSpec = JobSpec {
    name: "backup_expiry",
    owner: Owner::MetadataLeader,
    level: Level::FOURTH,
    in_restore: InRestore::WaitsForConfirmation,
};

pub(super) fn start(jobs: &Jobs, context: &Arc<NodeContext>) {
    let context = context.clone();
    jobs.each(EXPIRY, wanted, move |(folder, successors)| step(context.clone(), folder, successors));
}

/// The folders to look after, each with its successors.
fn wanted(now: &Situation) -> Vec<(IdleFolder, Vec<String>)> {
    let mut keys = Vec::new();
    for folder in now.meta.idle_folders() {
        // A backup may reuse the files that go, and a verification would take them for damage.
        let is_busy = now.meta.open_tasks().any(|(_, kind)| {
            matches!(kind, TaskKind::Backup { to: used, .. } | TaskKind::Verify { from: used, .. } if *used == folder.to)
        });
        let successors = now.meta.successors_of(&folder.to);
        if !is_busy && (folder.keep_ms > 0 || !successors.is_empty()) {
            keys.push((folder, successors));
        }
    }
    keys
}

/// The operator may remove or reuse a folder that the cluster has left. That is no failure.
async fn step(context: Arc<NodeContext>, folder: IdleFolder, successors: Vec<String>) -> Result<Next, Failure> {
    match look_after(&context, &folder, successors).await {
        Ok(pause) => Ok(Next::After(pause)),
        Err(error) if error.may_retry() => Err(error.into()),
        Err(error @ (BackupError::NotABackup { .. } | BackupError::OtherCluster { .. })) => {
            debug!(%error, "a former backup directory is gone");
            Ok(Next::After(PAUSE_MAX))
        }
        Err(error) => {
            let failure = Failure::to("look after a directory without a schedule (mend it, or remove it)", &error);
            Err(failure.lasting().retry_after(PAUSE_MAX / 4))
        }
    }
}

/// Returns the pause until the next look. It takes a ticket only to write, so that a finished folder stays untouched.
async fn look_after(
    context: &NodeContext,
    folder: &IdleFolder,
    successors: Vec<String>,
) -> Result<Duration, BackupError> {
    let directory = context.directory(&folder.to)?;
    let read = directory.clone();
    let (ids, note) = blocking(move || Ok((read.backup_ids()?, read.missing_note(successors)?))).await?;
    if let Some(note) = note {
        let admitted = admit(context, &directory).await?;
        blocking(move || admitted.write_successors(&note)).await?;
    }
    // The folder of a backup goes after its other files, so an expiry that was cut off is found again.
    if folder.keep_ms == 0 || ids.len() < 2 {
        return Ok(PAUSE_MAX);
    }
    // One node's clock may be far ahead, and backups that it removed would be gone.
    let now_ms = context.clocks.median_ms(context.meta().nodes_in_use()).unwrap_or(0).min(unix_ms());
    let before_ms = now_ms.saturating_sub(folder.keep_ms);
    if ids[0] < id_of(before_ms) {
        let admitted = admit(context, &directory).await?;
        match blocking(move || admitted.expire_idle(before_ms)).await? {
            // A restore pins the oldest backup, or it is the last sound one.
            0 => return Ok(PAUSE_MAX / 4),
            removed => info!(to = folder.to, removed, "removed backups that have expired"),
        }
    }
    Ok(Duration::from_millis(folder.keep_ms / 4).clamp(PAUSE_MIN, PAUSE_MAX))
}
