//! The result of a directory's verifications. The next backup copies the damaged blocks in it again. From level 3 on.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::directory::Directory;
use super::error::BackupError;
use crate::host::level::Level;

pub(super) const FILE: &str = "verified";
/// Damaged files that are noted. Later verifications find the others again.
const DAMAGED_MAX: usize = 1 << 16;

/// Paths are relative to the directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Verified {
    /// End of the last verification, Unix ms.
    pub(crate) time_ms: u64,
    /// The schedule's next share begins behind this file.
    pub(crate) last: PathBuf,
    pub(crate) damaged: BTreeSet<PathBuf>,
}

/// The state of the cluster's backup directory, as one node has last seen it.
#[derive(Clone, Copy, Debug, Default)]
pub struct BackupHealth {
    /// End of the last verification, Unix ms; 0 if there was none.
    pub verified_ms: u64,
    pub damaged_files: usize,
    /// Whether this node's last try to archive has failed.
    pub has_archive_failed: bool,
}

impl Directory {
    /// A result that is missing or damaged counts as none, and the next verification replaces it.
    pub(crate) fn verified(&self) -> Result<Verified, BackupError> {
        match self.try_read_document(&self.root().join(FILE)) {
            Err(BackupError::Damaged { .. }) => Ok(Verified::default()),
            read => read.map(Option::unwrap_or_default),
        }
    }

    /// Whole paths of the files that are known to be damaged.
    pub(crate) fn damaged_files(&self) -> Result<BTreeSet<PathBuf>, BackupError> {
        let verified = BackupError::unless_outage(self.verified())?.unwrap_or_default();
        Ok(verified.damaged.iter().map(|file| self.root().join(file)).collect())
    }

    /// Changes the result, and adds damage to it.
    pub(crate) fn note_damage(
        &self,
        damage: &[BackupError],
        change: impl FnOnce(&mut Verified),
    ) -> Result<(), BackupError> {
        let mut verified = self.verified()?;
        change(&mut verified);
        let room = DAMAGED_MAX.saturating_sub(verified.damaged.len());
        let files = damage.iter().filter_map(|error| error.file()?.strip_prefix(self.root()).ok());
        verified.damaged.extend(files.take(room).map(PathBuf::from));
        self.write_document(&self.root().join(FILE), Level::THIRD.number(), &verified)
    }
}
