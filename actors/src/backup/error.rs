//! Failures of backups and restores, in words for the operator.

use std::io;
use std::path::Path;

use crate::host::level::Level;

/// Paths are shown as the operator gave them.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("name the backup directory with `--to` or `--from`, because this cluster has made no backup yet")]
    NoDirectory,
    #[error(
        "{directory:?} is not an absolute path; name the directory as the nodes see it, such as /mnt/backup or s3://telemetry/trine"
    )]
    Relative { directory: String },
    #[error("{0}")]
    Url(trine_bucket::UrlError),
    #[error(
        "{directory} needs the section [object_store] in the configuration of every node; see docs/operations/object-storage.md"
    )]
    NoObjectStore { directory: String },
    #[error("finish the upgrade first: a bucket needs feature level 3; see `trine admin upgrade`")]
    BucketAboveCluster,
    #[error(
        "{directory} lacks a file that another node has just written; give all nodes the same object_store.endpoint"
    )]
    OtherStore { directory: String },
    #[error("{directory} has the backups of several clusters; name one with `--from`: {}", choices.join(", "))]
    SeveralClusters { directory: String, choices: Vec<String> },
    #[error(
        "{directory} is not a backup directory: it lacks the file trine-backup; check the {}. A first backup needs an empty directory, and `trine backup create --to`",
        if directory.starts_with('/') { "path and that the share is mounted" } else { "URL" }
    )]
    NotABackup { directory: String },
    #[error(
        "{directory}/trine-backup is {state}; restores work without it. On the directory's cluster, `trine backup create --to {directory}` writes it again"
    )]
    NoMarker { directory: String, state: &'static str },
    #[error(
        "{directory} lies inside the backup directory {outer}, whose cluster removes files there; choose a folder beside it"
    )]
    Nested { directory: String, outer: String },
    #[error(
        "another cluster with this id has used {directory}; stop one of the two for good, and run `trine backup resume --confirm-cluster {cluster}` on the other"
    )]
    Halted { directory: String, cluster: String },
    #[error(
        "two clusters with one id have used {directory}, so its newest data may be those of the copy. Run `trine backup resume` and make a backup on the right cluster, or restore with `--at`; the available times are {available}"
    )]
    Forked { directory: String, available: String },
    #[error(
        "the logs around backup {backup} are those of two clusters with one id; restore the exact time of a backup with `--at`, such as {time}"
    )]
    Mixed { backup: String, time: String },
    #[error("{directory} has no backup yet; make one with `trine backup create`")]
    Empty { directory: String },
    #[error("{directory} has the backups of cluster {cluster}; give this cluster a directory of its own")]
    OtherCluster { directory: String, cluster: String },
    #[error(
        "node {node} does not share {directory} with the node that was asked; mount the same directory on both, writable and under the same path"
    )]
    NotShared { directory: String, node: String },
    #[error("{directory} is full on node {node}{}; make room there. Older backups are whole, and expire only after a backup has succeeded", lacks(*missing_bytes))]
    Full { directory: String, node: String, missing_bytes: u64 },
    #[error("{path} is of feature level {level}, and this release knows levels up to {}; use a later release", Level::NEWEST.number())]
    NewerLevel { path: String, level: u32 },
    #[error(
        "finish the upgrade first: backup {backup} needs feature level {level}, and this cluster has level {}; see `trine admin upgrade`",
        cluster.number()
    )]
    AboveCluster { backup: String, level: u32, cluster: Level },
    #[error("{path} is damaged: {reason}")]
    Damaged { path: String, reason: String },
    #[error(
        "{damage}. Replace the file from a copy, restore another time, or go on without the block with `--allow-missing`"
    )]
    DamagedBlock { damage: Box<Self> },
    #[error(
        "the directory knows no deletion {id:?} after the restored time, and none that was open then; `--dry-run` lists them"
    )]
    UnknownDeletion { id: String },
    #[error("{directory} has no backup {name:?}; it has {available}")]
    UnknownBackup { directory: String, name: String, available: String },
    #[error("{directory} cannot restore {time}; the available times are {available}")]
    OutsideTimes { directory: String, time: String, available: String },
    #[error("cluster {cluster} has data of tenant {tenant:?}; restore into a new, empty cluster")]
    HasData { cluster: String, tenant: String },
    #[error("the interval of backups must be {} s or more", EVERY_MS_MIN / 1000)]
    Interval,
    #[error("node {node} does not answer; start it, or remove it from the cluster")]
    Silent { node: String },
    #[error(
        "the tier needs the section [object_store] in the configuration of every node; see docs/operations/object-storage.md"
    )]
    NoTierStore,
    #[error("node {node} lacks {} MiB for the blocks in the bucket; add disk space, raise retention.bytes or shorten the retention", missing_bytes.div_ceil(1 << 20))]
    NoRoomForTier { node: String, missing_bytes: u64 },
    #[error(
        "another cluster with this id uses the bucket; stop one of the two, and run `trine admin tier resume --confirm-cluster ID` on the other"
    )]
    TierHalted,
    #[error("this cluster has the id {cluster}; name that one with `--confirm-cluster`")]
    NotThisCluster { cluster: String },
    #[error("{directory} has no pin of cluster {cluster:?}; `trine admin tier` lists the pins")]
    UnknownPin { directory: String, cluster: String },
    #[error("{directory} is still in use: {reason}")]
    InUse { directory: String, reason: String },
    /// The text comes from another node, which has named itself in it.
    #[error("{reason}")]
    Remote { reason: String },
    /// Leaders have changed, or a shard was too slow. Another try may work.
    #[error("{reason}")]
    Interrupted { reason: String },
    #[error("cannot {what} {path}: {error}")]
    Io { what: &'static str, path: String, error: io::Error },
    #[error("cannot {what} {path}: {error}")]
    Bucket { what: &'static str, path: String, error: Box<trine_bucket::Error> },
}

/// Shortest interval of a schedule.
const EVERY_MS_MIN: u64 = 1_000;

fn lacks(bytes: u64) -> String {
    if bytes == 0 { String::new() } else { format!(": the backup needs {} MiB more", bytes.div_ceil(1 << 20)) }
}

impl BackupError {
    /// Whether the request itself is wrong. Other errors lie in the state of the cluster or of the directory.
    pub fn is_bad_input(&self) -> bool {
        matches!(
            self,
            Self::NoDirectory
                | Self::Relative { .. }
                | Self::NotABackup { .. }
                | Self::Nested { .. }
                | Self::Url(_)
                | Self::NoObjectStore { .. }
                | Self::SeveralClusters { .. }
                | Self::UnknownBackup { .. }
                | Self::OutsideTimes { .. }
                | Self::UnknownDeletion { .. }
                | Self::Interval
                | Self::NoTierStore
                | Self::NotThisCluster { .. }
                | Self::UnknownPin { .. }
        )
    }

    /// Whether the directory as a whole cannot be used. That says nothing about a file, so it never counts as damage.
    pub(crate) fn is_outage(&self) -> bool {
        matches!(
            self,
            Self::Bucket { .. }
                | Self::NotABackup { .. }
                | Self::NoMarker { .. }
                | Self::Halted { .. }
                | Self::NoObjectStore { .. }
        )
    }

    /// Fails at an outage. Leaves any other outcome to a caller that can go on without the file.
    pub(super) fn unless_outage<T>(outcome: Result<T, Self>) -> Result<Result<T, Self>, Self> {
        match outcome {
            Err(error) if error.is_outage() => Err(error),
            outcome => Ok(outcome),
        }
    }

    /// Whether another try may work without the operator.
    pub(crate) fn may_retry(&self) -> bool {
        matches!(self, Self::Interrupted { .. }) || matches!(self, Self::Bucket { error, .. } if error.is_transient())
    }

    /// The text without the name of an object, for the clients of queries.
    pub(crate) fn cause(&self) -> String {
        match self {
            Self::Bucket { error, .. } => error.to_string(),
            Self::NotABackup { .. } => {
                "the cluster's folder is missing; check the store's volume or the mount".to_owned()
            }
            other => other.to_string(),
        }
    }

    /// The file that is damaged, or cannot be read or written.
    pub(crate) fn file(&self) -> Option<&Path> {
        let (Self::Damaged { path, .. } | Self::Io { path, .. }) = self else { return None };
        Some(Path::new(path))
    }

    pub(crate) fn check_interval(every_ms: Option<u64>) -> Result<(), Self> {
        if every_ms.is_some_and(|ms| (1..EVERY_MS_MIN).contains(&ms)) { Err(Self::Interval) } else { Ok(()) }
    }

    pub(crate) fn io(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.display().to_string();
        move |error| match error.downcast() {
            Ok(error) => Self::Bucket { what, path, error: Box::new(error) },
            Err(error) => Self::Io { what, path, error },
        }
    }

    pub(super) fn bucket(what: &'static str, path: &Path) -> impl FnOnce(trine_bucket::Error) -> Self {
        move |error| Self::Bucket { what, path: path.display().to_string(), error: Box::new(error) }
    }

    pub(super) fn missing(path: &Path) -> Self {
        Self::damaged(path, "the file is missing")
    }

    pub(crate) fn damaged(path: &Path, reason: impl ToString) -> Self {
        Self::Damaged { path: path.display().to_string(), reason: reason.to_string() }
    }

    pub(crate) fn interrupted(reason: impl ToString) -> Self {
        Self::Interrupted { reason: reason.to_string() }
    }

    /// Names the node if the error may be its own.
    pub(crate) fn on_node(self, directory: &str, node: &str) -> Self {
        let is_full =
            |error: &io::Error| matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded);
        match &self {
            Self::Io { error, .. } if is_full(error) => {
                Self::Full { directory: directory.to_owned(), node: node.to_owned(), missing_bytes: 0 }
            }
            Self::Io { .. } | Self::Bucket { .. } | Self::NoObjectStore { .. } => {
                Self::Remote { reason: format!("node {node}: {self}") }
            }
            _ => self,
        }
    }
}
