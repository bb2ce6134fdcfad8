//! The catalogue of backups, the end of their schedule, and the confirmation of a restore. Operations begin the rest.

use tracing::info;

use super::{Cluster, OperationError};
use crate::backup::{BackupHealth, Overview};
use crate::backup_jobs::{blocking, directory_of};
use crate::meta::Command;

impl Cluster {
    /// The backups in a directory, or in that of the last backup or restore.
    pub async fn backups(&self, from: Option<&str>) -> Result<Overview, OperationError> {
        let directory = directory_of(&self.context, from).await?;
        Ok(blocking(move || directory.overview()).await?)
    }

    /// The state of the cluster's backup directories, as this node has last seen it.
    pub fn backup_health(&self) -> BackupHealth {
        self.services.archiver.health()
    }

    /// Ends the main schedule and its archive of logs. The tier's schedule beside it goes on.
    pub async fn stop_backups(&self) -> Result<(), OperationError> {
        self.check_level().await?;
        self.context.meta_command(&Command::StopBackups).await?;
        info!("ended the schedule of backups on request");
        Ok(self.arrived(|meta| meta.backups.plan.is_none()).await?)
    }

    /// Ends the schedule of the tier's folder and its archive of logs. Any other schedule goes on.
    pub async fn stop_tier_backups(&self) -> Result<(), OperationError> {
        let meta = self.context.meta();
        let Some(to) = meta.tier.folder.as_ref().filter(|to| meta.schedule_of(to).is_some()) else { return Ok(()) };
        // Below level 4 there is only the main plan.
        if meta.folders.tier.plan.is_none() {
            return self.stop_backups().await;
        }
        self.context.meta_command(&Command::StopBackupsTo { to: to.clone() }).await?;
        info!("ended the tier's schedule of backups on request");
        Ok(self.arrived(|meta| meta.schedule_of(to).is_none()).await?)
    }

    /// Lets a restored cluster send alerts, accept the restored tokens, and expire data by age.
    pub async fn confirm_restore(&self) -> Result<(), OperationError> {
        self.check_level().await?;
        self.context.meta_command(&Command::ConfirmRestore).await?;
        info!("confirmed the restore on request");
        Ok(self.arrived(|meta| !meta.is_unconfirmed()).await?)
    }
}
