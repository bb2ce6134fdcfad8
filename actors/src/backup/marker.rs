//! The file `trine-backup`, which gives a directory to one cluster.
//!
//! Writers need it, because a share that is not mounted lacks it. Readers also accept a directory with a catalogue.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use trine_store::objects::OBJECTS_DIR;

use super::catalogue::CATALOGUE;
use super::directory::{Directory, FOLDERS};
use super::disk;
use super::error::BackupError;
use crate::host::level::Level;

pub(super) const MARKER: &str = "trine-backup";

#[derive(Debug, Serialize, Deserialize)]
struct Marker {
    cluster: String,
}

impl Directory {
    pub(super) fn marker(&self) -> PathBuf {
        self.root().join(MARKER)
    }

    fn owner(&self) -> Result<Option<String>, BackupError> {
        if self.bucket().is_none() && !self.marker().is_file() {
            return Ok(None);
        }
        Ok(self.try_read_document::<Marker>(&self.marker())?.map(|marker| marker.cluster))
    }

    /// The cluster that may write into the directory.
    pub(crate) fn cluster(&self) -> Result<String, BackupError> {
        let lost = |state| Err(BackupError::NoMarker { directory: self.name(), state });
        match self.owner() {
            Ok(Some(cluster)) => Ok(cluster),
            Ok(None) if self.has_catalogue()? => lost("missing"),
            Ok(None) => Err(BackupError::NotABackup { directory: self.name() }),
            Err(BackupError::Damaged { .. }) => lost("damaged"),
            Err(error) => Err(error),
        }
    }

    /// Fails unless the storage has the directory. A file that is missing then is lost.
    pub(crate) fn check_present(&self) -> Result<(), BackupError> {
        match self.cluster() {
            Ok(_) | Err(BackupError::NoMarker { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    pub(super) fn is_present(&self) -> Result<bool, BackupError> {
        match self.check_present() {
            Err(BackupError::NotABackup { .. }) => Ok(false),
            checked => checked.map(|()| true),
        }
    }

    fn has_catalogue(&self) -> Result<bool, BackupError> {
        if self.bucket().is_none() && !self.backups().is_dir() {
            return Ok(false);
        }
        for id in self.backup_ids()?.iter().rev() {
            if self.names(&self.backups().join(id))?.iter().any(|name| name == CATALOGUE) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The cluster in the newest sound metadata of a backup.
    pub(super) fn cluster_of_backups(&self) -> Result<Option<String>, BackupError> {
        for id in self.backup_ids()?.iter().rev() {
            if let Ok(export) = BackupError::unless_outage(self.read_export(&self.metadata(id)))? {
                return Ok(Some(export.state.cluster));
            }
        }
        Ok(None)
    }

    /// The cluster that the marker names, or else the content.
    pub(crate) fn author(&self, asker: &str) -> Result<String, BackupError> {
        let lost = match self.cluster() {
            Err(lost @ (BackupError::NoMarker { .. } | BackupError::NotABackup { .. })) => lost,
            read => return read,
        };
        if self.has_catalogue()? {
            return self.cluster_of_backups()?.ok_or(lost);
        }
        // A tier whose backups go elsewhere has no catalogue. Its folder has the name of its cluster.
        let is_tier = self.root().ends_with(asker)
            && !(self.records()?.is_empty() && self.names(&self.root().join(OBJECTS_DIR))?.is_empty());
        if is_tier { Ok(asker.to_owned()) } else { Err(lost) }
    }

    /// Checks that the directory is missing, empty, or this cluster's.
    pub(crate) fn check_for(&self, cluster: &str) -> Result<(), BackupError> {
        let is_foreign = |name: &String| name != "lost+found" && !name.starts_with('.');
        let is_file = self.bucket().is_none() && self.root().is_file();
        if !is_file && !self.names(self.root())?.iter().any(is_foreign) {
            return self.check_not_nested();
        }
        match self.author(cluster)? {
            known if known == cluster => Ok(()),
            cluster => Err(BackupError::OtherCluster { directory: self.name(), cluster }),
        }
    }

    /// Fails inside a folder whose content another backup directory removes.
    fn check_not_nested(&self) -> Result<(), BackupError> {
        let resolved = |known: &Path| Some(known.canonicalize().ok()?.join(self.root().strip_prefix(known).ok()?));
        let real = self.root().ancestors().filter(|_| self.bucket().is_none()).find_map(resolved);
        let ancestors = real.as_deref().unwrap_or(self.root()).ancestors();
        for outer in ancestors.filter(|dir| FOLDERS.iter().any(|name| dir.ends_with(name))).filter_map(Path::parent) {
            let outer = outer.display().to_string();
            match self.other(&outer).and_then(|outer| outer.is_present()) {
                Ok(true) => return Err(BackupError::Nested { directory: self.name(), outer }),
                Err(error) if error.may_retry() => return Err(error),
                // A node needs no right to read above its folder.
                Ok(false) | Err(_) => {}
            }
        }
        Ok(())
    }

    /// Makes it the backup directory of a cluster of this level, or writes its lost marker again. A sound marker keeps its
    /// level, so older backups stay readable.
    pub(crate) fn claim(&self, cluster: &str, level: Level) -> Result<(), BackupError> {
        self.check_for(cluster)?;
        if let Ok(Some(_)) = BackupError::unless_outage(self.owner())? {
            return Ok(());
        }
        self.write_document(&self.marker(), level.number(), &Marker { cluster: cluster.to_owned() })?;
        if let Some(parent) = self.root().parent().filter(|_| self.bucket().is_none()) {
            // The directory may be new. If it is older, the node needs no right to read its parent.
            drop(disk::sync(parent));
        }
        Ok(())
    }
}
