//! This node's work for backups and for replicas that are not open yet, as its status shows it.

use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard, PoisonError};

use super::NodeContext;
use crate::backup::{BackupError, Directory, Meter};
use crate::host::clock::unix_ms;

/// The agreed time is exact only to this, because it also comes from dates with whole seconds.
const AGREED_SLACK_MS: u64 = 2_000;

#[derive(Debug, Default)]
pub(crate) struct OwnWork {
    /// Progress, with the ids of the operations.
    pub(crate) meters: Vec<(String, Arc<Meter>)>,
    /// Reasons why the first data of replicas could not be prepared, by replica.
    pub(crate) unprepared: BTreeMap<u64, String>,
    /// Replicas that are being prepared or opened.
    pub(crate) opening: Vec<u64>,
    /// The number of this process in its tickets, once it has asked for one.
    pub(crate) writer: Arc<tokio::sync::Mutex<Option<u64>>>,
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

    /// The time for stamps and backups, in Unix ms: this node's, unless most nodes have another.
    pub(crate) fn stamp_ms(&self) -> u64 {
        let (clocks, nodes_count) = (&self.clocks, self.meta().nodes_in_use());
        // After a long stop, the trusted time lags until it is confirmed. A restore needs the true times meanwhile.
        let (own_ms, agreed_ms) = match clocks.jump_ms() > 0 && !clocks.is_disproved() {
            true => (unix_ms(), clocks.wall_ms(nodes_count)),
            false => (clocks.trusted_ms(), clocks.median_ms(nodes_count)),
        };
        agreed_ms.filter(|agreed_ms| agreed_ms.abs_diff(own_ms) > AGREED_SLACK_MS).unwrap_or(own_ms)
    }

    /// [`Self::stamp_ms`] for replicas, which must not keep the context alive.
    pub(crate) fn stamp_clock(self: &Arc<Self>) -> Arc<dyn Fn() -> u64 + Send + Sync> {
        let context = Arc::downgrade(self);
        Arc::new(move || context.upgrade().map_or_else(unix_ms, |context| context.stamp_ms()))
    }

    pub(crate) fn work(&self) -> MutexGuard<'_, OwnWork> {
        self.work.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
