//! The catalogue of backups, their schedule and the state of a restore, in the words of the admin API.
use async_trait::async_trait;
use trine_actors::backup::{BackupError, BackupSummary, LaterDeletion, Overview};
use trine_actors::meta::BackupPlan;
use trine_api::admin::backups::BackupsAdmin;
use trine_api::backend::NotChanged;
use trine_protocol::admin::{AdminBackup, AdminBackupSchedule, AdminBackups, AdminLaterDeletion, AdminRestore};

use super::operations;
use crate::backend::ClusterBackend;
use crate::error::chain;

#[async_trait]
impl BackupsAdmin for ClusterBackend {
    async fn backups(&self, from: Option<&str>) -> Result<AdminBackups, NotChanged> {
        let Overview { listing, backups, archived_until_ms, damaged_files } =
            self.cluster.backups(from).await.map_err(operations::refused)?;
        Ok(AdminBackups {
            schedule: schedule(self.cluster.meta().backups.plan.as_ref()),
            tier_schedule: schedule(self.cluster.meta().folders.tier.plan.as_ref()),
            backups: backups.into_iter().map(document).collect(),
            problems: listing
                .unreadable
                .iter()
                .map(|(_, error)| error)
                .chain(&listing.problems)
                .map(|error| chain(error))
                .collect(),
            directory: listing.directory,
            cluster: listing.cluster,
            archived_until_ms,
            damaged_files,
        })
    }

    async fn stop_backups(&self) -> Result<Option<AdminBackupSchedule>, NotChanged> {
        let ended = schedule(self.cluster.meta().backups.plan.as_ref());
        self.cluster.stop_backups().await.map_err(operations::refused)?;
        Ok(ended)
    }

    async fn stop_tier_backups(&self) -> Result<Option<AdminBackupSchedule>, NotChanged> {
        let meta = self.cluster.meta();
        let ended = schedule(meta.tier.folder.as_ref().and_then(|folder| meta.schedule_of(folder)));
        self.cluster.stop_tier_backups().await.map_err(operations::refused)?;
        Ok(ended)
    }

    fn restored(&self) -> AdminRestore {
        self.cluster.meta().restored.as_ref().map_or_else(AdminRestore::default, |restored| AdminRestore {
            restored: true,
            confirmed: restored.is_confirmed,
            from: Some(restored.from.clone()),
            at_ms: Some(restored.at_ms),
            held_tokens: restored.held_tokens.iter().count() as u64,
        })
    }

    async fn confirm_restore(&self) -> Result<AdminRestore, NotChanged> {
        self.cluster.confirm_restore().await.map_err(operations::refused)?;
        Ok(self.restored())
    }
}

pub(super) fn refused(error: &BackupError) -> NotChanged {
    match error {
        BackupError::Interrupted { .. } => NotChanged::Unavailable(chain(error)),
        _ if error.is_bad_input() => NotChanged::Invalid(chain(error)),
        _ => NotChanged::Conflict(chain(error)),
    }
}

/// A plan without an interval only archives the logs, so it is no schedule.
fn schedule(plan: Option<&BackupPlan>) -> Option<AdminBackupSchedule> {
    let BackupPlan { to, every_ms, keep_ms, .. } = plan?.clone();
    (every_ms > 0).then_some(AdminBackupSchedule { to, every_ms, keep_ms })
}

fn document(backup: BackupSummary) -> AdminBackup {
    let BackupSummary { id, time_ms, level, shards, bytes, copied_bytes, log_bytes, restorable_from_ms, is_damaged } =
        backup;
    AdminBackup {
        id,
        time_ms,
        level,
        shards: shards.into(),
        bytes,
        copied_bytes,
        log_bytes,
        restorable_from_ms,
        damaged: is_damaged,
    }
}

pub(super) fn deletion(deletion: LaterDeletion) -> AdminLaterDeletion {
    let LaterDeletion { id, time_ms, signal, tenant, query, is_skipped, is_open: open, is_cancelled: cancelled } =
        deletion;
    AdminLaterDeletion {
        id,
        time_ms,
        signal: signal.as_str().to_owned(),
        tenant,
        query,
        skipped: is_skipped,
        open,
        cancelled,
    }
}
