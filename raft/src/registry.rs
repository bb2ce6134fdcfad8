//! The groups open on a node, by id.

use std::collections::HashMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use openraft::async_runtime::WatchReceiver;
use openraft::type_config::alias::WatchReceiverOf;
use tokio::sync::{Notify, watch};

use crate::config::MultiConfig;
use crate::ids::{GroupId, ReplicaId};
use crate::machine::Machine;
use crate::progress::Progress;
use crate::sleep::{Pulses, Sleep};
use crate::state_machine::Raft;
use crate::status::GroupStatus;
use crate::type_config::{RaftMetrics, TypeConfig};

/// One open group, as the server and read points reach it.
pub(crate) type Opened = Arc<OpenGroup>;

pub(crate) struct OpenGroup {
    pub(crate) config: Arc<MultiConfig>,
    pub(crate) replica: ReplicaId,
    pub(crate) raft: Raft,
    pub(crate) progress: Arc<Progress>,
    pub(crate) machine: Arc<dyn Machine>,
    pub(crate) status: watch::Receiver<GroupStatus>,
    pub(crate) metrics: WatchReceiverOf<TypeConfig, RaftMetrics>,
    /// Whether openraft's own timer runs.
    pub(crate) has_timer: AtomicBool,
    pub(crate) sleep: Arc<Sleep>,
}

impl OpenGroup {
    /// Runs `work` on openraft's state and the pulses that belong to it. The group's core may wait meanwhile.
    pub(crate) fn with_pulses<T>(&self, work: impl FnOnce(&RaftMetrics, &mut Pulses) -> T) -> T {
        let metrics = self.metrics.borrow_watched();
        work(&metrics, &mut self.sleep.under(&metrics))
    }
}

/// All open groups of a node. A node holds at most one replica of a group.
#[derive(Default)]
pub(crate) struct Registry {
    groups: Mutex<HashMap<GroupId, Slot>>,
    /// A beat has found a follower that has not heard its leader since the beat before.
    pub(crate) silence: Notify,
    /// Whether the status of a group has changed. See [`crate::Multi::take_changes`].
    pub(crate) has_changes: Arc<AtomicBool>,
    /// See [`crate::Multi::defer_elections`].
    pub(crate) defers_elections: AtomicBool,
}

enum Slot {
    Opening,
    Open(Opened),
}

impl Registry {
    fn lock(&self) -> MutexGuard<'_, HashMap<GroupId, Slot>> {
        // Each change of the map is one call: it is whole after any panic.
        self.groups.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Claims `group`; false if it is open or being opened.
    pub(crate) fn reserve(&self, group: GroupId) -> bool {
        let mut groups = self.lock();
        if groups.contains_key(&group) {
            return false;
        }
        groups.insert(group, Slot::Opening);
        true
    }

    pub(crate) fn insert(&self, group: GroupId, opened: Opened) {
        self.lock().insert(group, Slot::Open(opened));
    }

    pub(crate) fn remove(&self, group: GroupId) {
        if let Some(Slot::Open(opened)) = self.lock().remove(&group) {
            opened.progress.frontier.next_epoch();
        }
    }

    pub(crate) fn get(&self, group: GroupId) -> Option<Opened> {
        self.read(group, Opened::clone)
    }

    /// Reads an open group under the lock of the registry.
    pub(crate) fn read<T>(&self, group: GroupId, read: impl FnOnce(&Opened) -> T) -> Option<T> {
        match self.lock().get(&group)? {
            Slot::Open(opened) => Some(read(opened)),
            Slot::Opening => None,
        }
    }

    pub(crate) fn all(&self) -> Vec<(GroupId, Opened)> {
        let groups = self.lock();
        let open = |(group, slot): (&GroupId, &Slot)| match slot {
            Slot::Open(opened) => Some((*group, opened.clone())),
            Slot::Opening => None,
        };
        groups.iter().filter_map(open).collect()
    }
}
