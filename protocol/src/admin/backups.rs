//! Documents of `/admin/v1/backups` and `/admin/v1/restore`.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Catalogue of a backup directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminBackups {
    /// Path of the directory on the nodes.
    pub directory: String,
    /// Id of the cluster that has written the backups.
    pub cluster: String,
    /// Schedule of the answering cluster; null if it has none.
    #[schema(required)]
    pub schedule: Option<AdminBackupSchedule>,
    /// Schedule of the tier's folder, unless `schedule` shows it. Null without one.
    #[serde(default)]
    #[schema(required)]
    pub tier_schedule: Option<AdminBackupSchedule>,
    /// Backups, oldest first.
    pub backups: Vec<AdminBackup>,
    /// Reasons why other backups in the directory cannot be read, and problems of the directory as a whole.
    pub problems: Vec<String>,
    /// Newest time behind the newest backup that can be restored, in Unix ms; null if there is none.
    #[serde(default)]
    #[schema(required)]
    pub archived_until_ms: Option<u64>,
    /// The first 100 files in which verifications have found damage.
    #[serde(default)]
    #[schema(required)]
    pub damaged_files: Vec<String>,
}

/// Schedule of backups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminBackupSchedule {
    /// Directory that gets the backups.
    pub to: String,
    /// Interval between two backups, in ms.
    pub every_ms: u64,
    /// Age at which a backup expires, in ms. 0: backups do not expire.
    pub keep_ms: u64,
}

/// One backup of all shards.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminBackup {
    pub id: String,
    /// Time of the cut, in Unix ms.
    pub time_ms: u64,
    /// Feature level that a cluster needs to restore the backup.
    pub level: u32,
    /// Number of shards.
    pub shards: u64,
    /// Bytes of all blocks, including those that it shares with other backups.
    pub bytes: u64,
    /// Bytes that the directory did not have before.
    pub copied_bytes: u64,
    /// Bytes of the archived logs since the backup before.
    pub log_bytes: u64,
    /// First time that can be restored, in Unix ms. Every time from then until `time_ms` can.
    pub restorable_from_ms: u64,
    /// Whether the backup needs one of the damaged files.
    #[serde(default)]
    #[schema(required)]
    pub damaged: bool,
}

/// A deletion that came after the time of a restore, or that was open then.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminLaterDeletion {
    pub id: String,
    /// Time of the request, in Unix ms.
    pub time_ms: u64,
    /// `metrics`, `logs` or `traces`.
    pub signal: String,
    pub tenant: String,
    pub query: String,
    /// Whether the restore leaves it out, and so brings the data back.
    pub skipped: bool,
    /// Whether it was made before the restored time, and could still be cancelled then.
    #[serde(default)]
    pub open: bool,
    /// Whether it was cancelled after the restored time. The restore then cancels it, too.
    #[serde(default)]
    pub cancelled: bool,
}

/// State of a cluster after a restore.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminRestore {
    /// Whether the cluster has got its data from a backup.
    pub restored: bool,
    /// Whether an operator has confirmed the restore. Until then the cluster sends no alerts and accepts no restored token.
    pub confirmed: bool,
    /// Directory of the backup; null unless the cluster was restored.
    #[schema(required)]
    pub from: Option<String>,
    /// Time that was restored, in Unix ms; null unless the cluster was restored.
    #[schema(required)]
    pub at_ms: Option<u64>,
    /// Number of restored tokens that wait for the confirmation.
    pub held_tokens: u64,
}
