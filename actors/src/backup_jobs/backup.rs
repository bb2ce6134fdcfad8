//! One backup: a verification, the cut, the copies of all leaders, the catalogue, and the expiry of older backups.

use std::time::Duration;

use futures::future::try_join_all;
use tokio::time::Instant;
use tracing::{info, warn};

use super::cut::{Cut, cut};
use super::steps::{Done, Step, ask};
use super::verify::{Files, for_backup};
use super::{admit, blocking};
use crate::backup::{BackupError, Catalogue, Directory, SLACK_MS, id_of};
use crate::context::NodeContext;
use crate::host::clock::unix_ms;
use crate::meta::{Command, Export, MetaState, Outcome, TaskKind, TierChange, encode_export};

/// A backup fails after tries for so long. An election, a restart or a split is over long before.
const PATIENCE: Duration = Duration::from_secs(120);
/// Tries in any case, because one copy may take longer than that.
const TRIES_MIN: u32 = 5;
/// Pause after a try. Each one makes writes wait, so the pause grows to the second value.
const PAUSES: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(5));

/// Makes a backup. It begins again after a change of leaders or an outage of its bucket, and keeps the blocks that were copied.
pub(super) async fn make(context: &NodeContext, operation: &str, to: &str) -> Result<Outcome, BackupError> {
    let directory = context.directory(to).map_err(|error| error.on_node(to, &context.config.node_name))?;
    // The verification comes first, so that this backup already replaces the damaged blocks.
    if let Some(plan) = context.meta().schedule_of(to).cloned() {
        for_backup(context, operation, &directory, Files::Share { every_ms: plan.every_ms }).await;
    }
    let (began, mut tries) = (Instant::now(), 0);
    let (backup, missing) = loop {
        tries += 1;
        match try_once(context, operation, &directory).await {
            Err(reason) if reason.may_retry() && (tries < TRIES_MIN || began.elapsed() < PATIENCE) => {
                info!(operation, reason = reason.to_string(), "the backup begins again");
                tokio::time::sleep((PAUSES.0 * tries).min(PAUSES.1)).await;
            }
            done => break done.map_err(|error| error.on_node(to, &context.config.node_name))?,
        }
    };
    expire(context, directory.in_history(backup.history.unwrap_or(0)), backup.time_ms).await;
    for_backup(context, operation, &directory, Files::Damaged).await;
    let Catalogue { id, time_ms, bytes, copied_bytes, .. } = backup;
    // An id is later than the one before it, even if that one is in the future. Alerts need the true time.
    let now_ms = context.stamp_ms();
    let time_ms = if time_ms > now_ms + SLACK_MS { now_ms } else { time_ms };
    let problem = |damage| {
        format!(
            "backup {id} lacks a block, so its restore needs `--allow-missing`; see `trine admin healing`: {damage}"
        )
    };
    let problems = missing.iter().map(problem).collect();
    Ok(Outcome {
        backup: missing.is_empty().then_some((id, time_ms)),
        bytes,
        copied_bytes,
        problems,
        ..Outcome::default()
    })
}

/// Also returns the blocks that the backup lacks.
async fn try_once(
    context: &NodeContext,
    operation: &str,
    directory: &Directory,
) -> Result<(Catalogue, Vec<BackupError>), BackupError> {
    let directory = &admit(context, directory).await?;
    mend_dates(context, directory.clone()).await;
    let listed = directory.clone();
    let newest = blocking(move || listed.newest(1)).await?;
    let Cut { marks, meta, time_ms } = cut(context).await?;
    let time_ms = time_ms.max(newest.first().map_or(0, |last| last.time_ms + 1));
    let id = id_of(time_ms);
    // The table of spread streams must be no older than the marks.
    let state = MetaState { places: context.meta().places.clone(), ..MetaState::clone(&meta) };

    let copies = marks.iter().map(|(node, marks)| {
        let (operation, to, backup, marks) = (operation.to_owned(), directory.name(), id.clone(), marks.clone());
        ask(context, *node, Step::Copy { operation, to, backup, marks }, None)
    });
    let mut copied_bytes = 0;
    for done in try_join_all(copies).await? {
        let Done::Copied { bytes } = done else { return Err(done.unexpected()) };
        copied_bytes += bytes;
    }

    let mut marks: Vec<_> = marks.into_values().flatten().collect();
    marks.sort_unstable_by_key(|mark| mark.shard);
    // The level may have risen since the cut was asked for, and the archived tables with it.
    let level = context.meta().level.number();
    let backup = Catalogue { id, time_ms, level, marks, copied_bytes, ..Catalogue::default() };
    check_round(context, &directory.name(), meta.tier.round).await?;
    if admit(context, directory).await? != *directory {
        return Err(BackupError::interrupted("the cluster has begun a new archive"));
    }
    let withdrawn = directory.clone();
    let directory = directory.clone();
    let completed = blocking(move || {
        directory.write(&directory.metadata(&backup.id), &encode_export(&Export { state, ..Export::default() }))?;
        let (backup, missing) = directory.complete(backup)?;
        if !missing.is_empty() {
            directory.note_damage(&missing, |_| {})?;
        }
        Ok((backup, missing))
    })
    .await?;
    if let Err(error) = check_round(context, &withdrawn.name(), meta.tier.round).await {
        return blocking(move || withdrawn.withdraw(&completed.0.id)).await.and(Err(error));
    }
    Ok(completed)
}

/// Renames the backups that a wrong clock has dated ahead, because all later ones would get such dates, too.
async fn mend_dates(context: &NodeContext, directory: Directory) {
    let agreed_ms = context.clocks.settled_ms(context.meta().nodes_in_use());
    if agreed_ms.is_none_or(|agreed_ms| agreed_ms.abs_diff(unix_ms()) > SLACK_MS) {
        return;
    }
    match blocking(move || directory.mend_dates()).await {
        Ok(0) => {}
        Ok(renamed) => warn!(renamed, "renamed backups that a wrong clock had dated ahead"),
        Err(error) => warn!(%error, "the dates of older backups were not checked"),
    }
}

/// Fails if a sweep has begun since the cut, because it may delete objects that the backup names. Sweeps wait for a
/// running backup, so this happens only to a leader that was paused, or with copied disks.
async fn check_round(context: &NodeContext, to: &str, round: u64) -> Result<(), BackupError> {
    if context.meta().tier.folder.is_none() {
        return Ok(());
    }
    // A cluster on copied disks may have begun a sweep, too.
    let names_objects = context.meta().tier.folder.as_deref() == Some(to);
    let folder = context.directory(to)?;
    let records = if names_objects { blocking(move || folder.records()).await? } else { Vec::new() };
    // This entry also proves that the metadata here is current.
    let barrier = Command::ChangeTier(TierChange::CheckRecords { records });
    context.meta_propose(&barrier).await.map_err(BackupError::interrupted)?;
    if names_objects && context.meta().tier.halted_by.is_some() {
        return Err(BackupError::TierHalted);
    }
    if context.meta().tier.round == round {
        Ok(())
    } else {
        Err(BackupError::interrupted("a sweep has begun meanwhile"))
    }
}

/// A failure costs only room, so the backup counts as done.
async fn expire(context: &NodeContext, directory: Directory, time_ms: u64) {
    let (meta, to) = (context.meta(), directory.name());
    // A verification would take the files that go for damage. The next backup removes them.
    if meta.open_tasks().any(|(_, kind)| matches!(kind, TaskKind::Verify { .. })) {
        return;
    }
    let keep_ms = meta.backup_plans().find(|plan| plan.to == to).map_or(0, |plan| plan.keep_ms);
    // One node's clock may be far ahead, and backups that it removed would be gone.
    let now_ms = context.clocks.median_ms(meta.nodes_in_use()).unwrap_or(0).min(unix_ms()).min(time_ms);
    let before_ms = if keep_ms == 0 { 0 } else { now_ms.saturating_sub(keep_ms) };
    match blocking(move || directory.upkeep_due()?.map_or(Ok(0), |_| directory.expire(before_ms))).await {
        Ok(0) => {}
        Ok(removed) => info!(to, removed, "removed backups that have expired"),
        Err(error) => warn!(to, %error, "files of older backups were not removed"),
    }
}
