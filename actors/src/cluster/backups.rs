//! The catalogue of backups, the end of their schedule, and the confirmation of a restore. Operations begin the rest.

use tracing::info;

use super::{Cluster, OperationError};
use crate::backup::{BackupHealth, Overview};
use crate::backup_jobs::{blocking, directory_of};
use crate::host::level::Level;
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
        let meta = self.context.meta();
        // The tier's plan may be there afterwards, so the command and the wait go by the directory.
        let to = meta.backups.plan.as_ref().filter(|_| meta.level >= Level::FOURTH).map(|plan| plan.to.clone());
        let command = to.clone().map_or(Command::StopBackups, |to| Command::StopBackupsTo { to });
        self.context.meta_command(&command).await?;
        info!("ended the schedule of backups on request");
        Ok(self
            .arrived(|meta| meta.backups.plan.as_ref().is_none_or(|plan| to.as_ref().is_some_and(|to| *to != plan.to)))
            .await?)
    }

    /// Lets a restored cluster send alerts, accept the restored tokens, and expire data by age.
    pub async fn confirm_restore(&self) -> Result<(), OperationError> {
        self.check_level().await?;
        self.context.meta_command(&Command::ConfirmRestore).await?;
        info!("confirmed the restore on request");
        Ok(self.arrived(|meta| !meta.is_unconfirmed()).await?)
    }
}
