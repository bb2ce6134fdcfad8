//! Proof that a node sees the same directory as another one, and has all rights that backups need.

use std::path::PathBuf;

use tracing::warn;

use super::directory::Directory;
use super::error::BackupError;

/// Begins the names of probes. A node touches no other file for one.
const PROBE: &str = ".trine-probe-";

impl Directory {
    /// Writes a file that the other nodes look for. The caller removes it.
    pub(crate) fn write_probe(&self) -> Result<PathBuf, BackupError> {
        let path = self.root().join(format!("{PROBE}{:016x}", rand::random::<u64>()));
        self.write(&path, b"probe").map(|()| path)
    }

    /// Looks for the probe of another node, and tries this node's rights.
    pub(crate) fn answer_probe(&self, name: &str) -> Result<(), BackupError> {
        let path = self.root().join(name);
        if !name.starts_with(PROBE) {
            return Err(BackupError::damaged(&path, "it is no probe"));
        }
        if self.bucket().is_none() {
            return std::fs::OpenOptions::new()
                .append(true)
                .open(&path)
                .map(drop)
                .map_err(BackupError::io("open", &path));
        }
        if !self.names(self.root())?.iter().any(|listed| listed == name) {
            return Err(BackupError::OtherStore { directory: self.name() });
        }
        // This fails if the two nodes have different customer keys.
        self.open(&path)?;
        self.try_removal()?;
        if self.keeps_deleted() {
            let remedy = "let its old versions or soft-deleted objects expire";
            warn!(directory = self.name(), remedy, "the bucket keeps deleted objects");
        }
        Ok(())
    }

    /// Writes a probe and removes it. A bucket's answers then show whether it [keeps it](Self::keeps_deleted).
    pub(crate) fn try_removal(&self) -> Result<(), BackupError> {
        self.remove(&self.write_probe()?)
    }

    /// Whether the directory is in a bucket that is known to keep deleted objects.
    pub(crate) fn keeps_deleted(&self) -> bool {
        self.bucket().is_some_and(trine_bucket::Bucket::keeps_deleted)
    }
}
