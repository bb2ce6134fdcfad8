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

    /// The state of the cluster's backup directory, as this node has last seen it.
    pub fn backup_health(&self) -> BackupHealth {
        self.context.work().backups
    }

    /// Ends the schedule and the archive of logs. The backups stay.
    pub async fn stop_backups(&self) -> Result<(), OperationError> {
        self.check_level().await?;
        self.context.meta_command(&Command::StopBackups).await?;
        info!("ended the schedule of backups on request");
        Ok(self.arrived(|meta| meta.backups.plan.is_none()).await?)
    }

    /// Lets a restored cluster send alerts, accept the restored tokens, and expire data by age.
    pub async fn confirm_restore(&self) -> Result<(), OperationError> {
        self.check_level().await?;
        self.context.meta_command(&Command::ConfirmRestore).await?;
        info!("confirmed the restore on request");
        Ok(self.arrived(|meta| !meta.is_unconfirmed()).await?)
    }
}
