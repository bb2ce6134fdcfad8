//! This node's work for backups and for replicas that are not open yet, as its status shows it.

use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard, PoisonError};

use super::NodeContext;
use crate::backup::{BackupError, BackupHealth, Directory, Meter};

#[derive(Debug, Default)]
pub(crate) struct OwnWork {
    /// Progress, with the ids of the operations.
    pub(crate) meters: Vec<(String, Arc<Meter>)>,
    /// Reasons why the first data of replicas could not be prepared, by replica.
    pub(crate) unprepared: BTreeMap<u64, String>,
    /// Replicas that are being prepared or opened.
    pub(crate) opening: Vec<u64>,
    pub(crate) backups: BackupHealth,
}

impl OwnWork {
    /// Notes the replicas that are to be open and are not. One that cannot be prepared does not count as opening.
    pub(crate) fn set_opening(&mut self, mut replicas: Vec<u64>) {
        self.unprepared.retain(|replica, _| replicas.contains(replica));
        replicas.retain(|replica| !self.unprepared.contains_key(replica));
        self.opening = replicas;
    }
}

impl NodeContext {
    /// The backup directory with this path or URL.
    pub(crate) fn directory(&self, name: &str) -> Result<Directory, BackupError> {
        Directory::new(name, self.config.object_store.as_ref())
    }

    /// The folder that `[object_store]` names. Each cluster has its own below it.
    pub(crate) fn home(&self) -> Option<Directory> {
        self.directory(self.config.object_store_url.as_ref()?).ok()
    }

    pub(crate) fn work(&self) -> MutexGuard<'_, OwnWork> {
        self.work.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
