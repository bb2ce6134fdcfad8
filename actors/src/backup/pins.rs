//! The files that keep objects from deletion: pins of restored clusters, and the records and notes of sweeps.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use trine_store::objects::OBJECTS_DIR;

use super::catalogue::Catalogue;
use super::directory::{Directory, FOLDERS};
use super::error::BackupError;
use crate::host::level::Level;
use crate::meta::Tier;

const PINS: &str = "pins";
const SWEEPS: &str = "sweeps";
const NOTES: &str = "unused";
/// A folder with a sweep or a backup in this time may have a running cluster.
const QUIET_MIN: Duration = Duration::from_secs(7 * 24 * 3600);

#[derive(Serialize, Deserialize)]
pub(super) struct Pin {
    keys: BTreeSet<String>,
}

/// Keys of objects, and names of pinned folders, that the last sweep has found unused.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Notes {
    pub(crate) unused: BTreeMap<String, Noted>,
}

/// The first of the sweeps in a row that have found something unused.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Noted {
    pub(crate) round: u64,
    pub(crate) time_ms: u64,
}

impl Directory {
    pub(crate) fn pin_path(&self, cluster: &str) -> PathBuf {
        self.root().join(PINS).join(cluster)
    }

    pub(crate) fn record_path(&self, record: &str) -> PathBuf {
        self.root().join(SWEEPS).join(record)
    }

    pub(crate) fn write_pin(&self, cluster: &str, keys: BTreeSet<String>) -> Result<(), BackupError> {
        self.write_document(&self.pin_path(cluster), Level::THIRD.number(), &Pin { keys })
    }

    /// Pins the objects of a backup for another cluster. Returns their folders.
    ///
    /// Expiry removes a catalogue before a sweep reads the pins. So the sweep sees the pin, or this misses the catalogue.
    pub(crate) fn borrow(&self, backup: &Catalogue, cluster: &str) -> Result<BTreeSet<String>, BackupError> {
        let mut folders: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for path in self.objects_of(backup)? {
            let slash = path.rfind(&format!("/{OBJECTS_DIR}/")).expect("the path of an object has its key");
            folders.entry(path[..slash].to_owned()).or_default().insert(path[slash + 1..].to_owned());
        }
        let names = folders.keys().cloned().collect();
        folders.into_iter().try_for_each(|(folder, keys)| self.other(&folder)?.write_pin(cluster, keys))?;
        let expired =
            || BackupError::interrupted(format!("backup {} has just expired; restore a later time", backup.id));
        self.read_catalogue(&backup.id)?.map(|_| names).ok_or_else(expired)
    }

    /// Ids of the clusters that have a pin here.
    pub(crate) fn pins(&self) -> Result<Vec<String>, BackupError> {
        Ok(self.names(&self.root().join(PINS))?.into_iter().filter(|name| !name.starts_with('.')).collect())
    }

    /// Paths of all pinned objects. Fails if a pin goes meanwhile, because one that came after the listing may replace it.
    pub(crate) fn pinned_objects(&self) -> Result<BTreeSet<String>, BackupError> {
        let mut paths = BTreeSet::new();
        for path in self.pins()?.iter().map(|cluster| self.pin_path(cluster)) {
            let Pin { keys } = self.try_read_document(&path)?.ok_or_else(|| BackupError::missing(&path))?;
            paths.extend(keys.iter().map(|key| format!("{}/{key}", self.name())));
        }
        Ok(paths)
    }

    pub(crate) fn records(&self) -> Result<Vec<String>, BackupError> {
        Ok(self.names(&self.root().join(SWEEPS))?.into_iter().filter(|name| Tier::round_of(name).is_some()).collect())
    }

    /// Damaged notes count as none, which only delays deletions.
    pub(crate) fn notes(&self) -> Result<Notes, BackupError> {
        match self.try_read_document(&self.root().join(NOTES)) {
            Err(BackupError::Damaged { .. }) => Ok(Notes::default()),
            read => read.map(Option::unwrap_or_default),
        }
    }

    pub(crate) fn write_notes(&self, notes: &Notes) -> Result<(), BackupError> {
        self.write_document(&self.root().join(NOTES), Level::THIRD.number(), notes)
    }

    pub(crate) fn remove_objects(&self, keys: &[String]) -> Result<(), BackupError> {
        self.map(keys, |key| self.remove(&self.root().join(key))).map(drop)
    }

    /// Fails unless the folder belongs to a cluster that is gone, and no other cluster needs it.
    pub(crate) fn check_abandoned(&self, now_ms: u64) -> Result<(), BackupError> {
        self.check_present()?;
        let in_use = |reason: String| Err(BackupError::InUse { directory: self.name(), reason });
        if let Some(cluster) = self.pins()?.first() {
            return in_use(format!("cluster {cluster} has a pin there; see `trine admin tier unpin --help`"));
        }
        let newest = self.backup_ids()?.pop().map(|id| self.backups().join(id));
        for dir in newest.into_iter().chain([SWEEPS, super::forks::WRITERS].map(|name| self.root().join(name))) {
            if self.written_times(&dir)?.any(|ms| Duration::from_millis(now_ms.saturating_sub(ms)) < QUIET_MIN) {
                return in_use(
                    "its cluster has written to it in the last week; stop that cluster, and wait a week".to_owned(),
                );
            }
        }
        Ok(())
    }

    /// Removes an abandoned folder. Its marker goes last, so that another call can go on after a failure.
    pub(crate) fn forget(&self, now_ms: u64) -> Result<(), BackupError> {
        self.check_abandoned(now_ms)?;
        // Without its catalogues, only the marker shows that this is a backup directory.
        self.claim(&self.author("")?, Level::THIRD)?;
        // A restore that has passed its check of the catalogue has written its pin.
        self.map(&self.backup_ids()?, |id| self.withdraw(id))?;
        self.check_abandoned(now_ms)?;
        let mut names = FOLDERS.into_iter().chain([NOTES, super::verified::FILE, super::successors::FILE]);
        names.try_for_each(|name| self.remove_tree(&self.root().join(name)))?;
        self.remove(&self.marker())
    }

    pub(super) fn remove_tree(&self, dir: &Path) -> Result<(), BackupError> {
        if self.bucket().is_some() {
            let (files, folders): (Vec<_>, Vec<_>) =
                self.entries(dir)?.into_iter().partition(|entry| entry.modified.is_some());
            self.map(&files, |file| self.remove(&dir.join(&file.name)))?;
            folders.iter().try_for_each(|folder| self.remove_tree(&dir.join(&folder.name)))?;
        }
        self.remove(dir)
    }
}
