//! Deletions of whole tenants, and the names that they lock (ADR 0066). Bytes: `docs/formats/tenant-deletions.md`.
use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use trine_store::model::tenant::owner_of;

use super::command::Reply;
use super::operations::Work;
use super::state::MetaState;
use crate::error::wire_text::Refusal;
use crate::host::level::Level;

/// Locked names. Each takes up to 400 bytes.
const LOCKED_MAX: usize = 10_000;
/// Deletions that have not ended. Each has a task, and a report of every node.
const OPEN_MAX: usize = 256;
/// Cancelled and released deletions that are remembered, for retries and restores.
const PAST_MAX: usize = 1024;

/// Progress of a deletion. Variants are added at the end only: their number is on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TenantState {
    /// Clients are refused, and nothing is removed yet. Only this state can be cancelled.
    Locked,
    /// The tables have lost the tenant. Shards close it, and rewrite their blocks.
    Removing,
    /// Nodes erase their other copies.
    Wiping,
    /// No replica has data that it could show again, so shards open the name.
    Opening,
    /// The name stays locked, so that no forgotten writer brings the tenant back.
    Removed,
    Released,
    /// The name is free. Shards open it, because those of a restore may be further than its tables.
    Cancelling,
    Cancelled,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantDeletion {
    /// Drawn by the node that took the request.
    pub id: u64,
    pub tenant: String,
    /// Unix ms.
    pub made_ms: u64,
    /// End of the cancel window, Unix ms.
    pub due_ms: u64,
    pub state: TenantState,
    /// The nodes that have erased their copies, each with its newest replica at that time.
    pub wiped: BTreeMap<u64, u64>,
}

impl TenantDeletion {
    pub(crate) fn new(id: u64, tenant: &str, made_ms: u64, due_ms: u64) -> Self {
        Self { id, tenant: tenant.to_owned(), made_ms, due_ms, state: TenantState::Locked, wiped: BTreeMap::new() }
    }

    /// Whether the cluster has work left for it.
    pub(crate) fn is_open(&self) -> bool {
        !matches!(self.state, TenantState::Removed | TenantState::Released | TenantState::Cancelled)
    }

    pub(crate) fn is_cancelled(&self) -> bool {
        matches!(self.state, TenantState::Cancelling | TenantState::Cancelled)
    }
}

/// A change of one deletion. Each is harmless when it is repeated. Variants are added at the end only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TenantChange {
    Request {
        tenant: String,
        made_ms: u64,
        due_ms: u64,
    },
    Cancel,
    /// The work of this state is done. It does nothing in any other state.
    Finish(TenantState),
    Wiped {
        node: u64,
        newest_replica: u64,
    },
    Release,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantDeletions {
    /// By tenant, because each request and each part looks here.
    locked: BTreeMap<String, TenantDeletion>,
    /// Deletions that lock nothing any more, oldest first.
    past: Vec<TenantDeletion>,
    /// Number of changes ever made.
    pub(crate) changes: u64,
}

impl TenantDeletions {
    /// The deletion that locks a tenant.
    pub fn lock(&self, tenant: &str) -> Option<&TenantDeletion> {
        self.locked.get(tenant)
    }

    /// The deletions that lock a tenant, by its name.
    pub(crate) fn locks(&self) -> impl Iterator<Item = &TenantDeletion> {
        self.locked.values()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &TenantDeletion> {
        self.locks().chain(&self.past)
    }

    pub(crate) fn get(&self, id: u64) -> Option<&TenantDeletion> {
        self.iter().find(|deletion| deletion.id == id)
    }

    /// Whether the deletion of a tenant or companion can no longer be cancelled.
    pub(crate) fn is_final(&self, name: &str) -> bool {
        self.lock(owner_of(name)).is_some_and(|deletion| deletion.state != TenantState::Locked)
    }

    /// Companions are filled during the cancel window, so that a cancellation finds them whole.
    pub(crate) fn refuses_writes(&self, name: &str) -> bool {
        self.locked.contains_key(name) || self.is_final(name)
    }

    /// Whether something that was made at this Unix ms belongs to an earlier tenant of the name.
    pub(crate) fn is_of_former(&self, tenant: &str, made_ms: u64) -> bool {
        self.past.iter().any(|old| old.state == TenantState::Released && old.tenant == tenant && made_ms <= old.made_ms)
    }

    /// The Unix ms at which the last earlier tenant of a name or companion has ended.
    pub(crate) fn end_of_former_ms(&self, name: &str) -> Option<u64> {
        let former = self.past.iter().rfind(|old| old.state == TenantState::Released && old.tenant == owner_of(name));
        former.map(|old| old.due_ms)
    }

    /// Adds the last known state of a deletion to the tables of an earlier time. Call it for the oldest one first.
    pub(crate) fn adopt(&mut self, later: &TenantDeletion, is_skipped: bool) {
        let anew = TenantDeletion::new(later.id, &later.tenant, later.made_ms, later.due_ms);
        let is_void = is_skipped || later.is_cancelled();
        match self.get(later.id).map(|known| known.state) {
            Some(TenantState::Locked) if is_void => self.set_state(later.id, TenantState::Cancelling),
            None if is_skipped => self.past.push(TenantDeletion { state: TenantState::Cancelling, ..anew }),
            None if !is_void => {
                self.locked.entry(later.tenant.clone()).or_insert(anew);
            }
            _ => {}
        }
    }

    /// Repeats the open removals in the tables of a restore, whose shards and nodes are others.
    pub(super) fn restart_removals(&mut self) {
        for deletion in self.locked.values_mut() {
            if matches!(deletion.state, TenantState::Wiping | TenantState::Opening) {
                deletion.state = TenantState::Removing;
                deletion.wiped.clear();
            }
        }
    }

    fn request(&mut self, new: TenantDeletion) -> Result<(), Refusal> {
        if self.get(new.id).is_none() {
            self.check_room(&new.tenant)?;
            self.locked.insert(new.tenant.clone(), new);
        }
        Ok(())
    }

    /// Refuses a new deletion of a tenant that is locked, or for which the table has no room.
    pub(crate) fn check_room(&self, tenant: &str) -> Result<(), Refusal> {
        if self.locked.contains_key(tenant) {
            return Err(Refusal::TenantDeleted { tenant: tenant.to_owned() });
        }
        if self.locked.len() >= LOCKED_MAX || self.iter().filter(|deletion| deletion.is_open()).count() >= OPEN_MAX {
            return Err(Refusal::TenantDeletionsFull { open_max: OPEN_MAX, locked_max: LOCKED_MAX });
        }
        Ok(())
    }

    fn set_state(&mut self, id: u64, state: TenantState) {
        let Some(deletion) = self.locked.values_mut().chain(&mut self.past).find(|known| known.id == id) else {
            return;
        };
        deletion.state = state;
        deletion.wiped.clear();
        if matches!(state, TenantState::Released | TenantState::Cancelling) {
            let tenant = deletion.tenant.clone();
            debug_assert_eq!(self.lock(&tenant).map(|lock| lock.id), Some(id), "a deletion frees only its own lock");
            self.past.extend(self.locked.remove(&tenant));
            if self.past.len() > PAST_MAX {
                self.past.remove(0);
            }
        }
    }
}

impl MetaState {
    /// Whether a deletion waits for a node. A new replica may have brought data from a node that was not done.
    pub(crate) fn awaits_tenant_wipe(&self, deletion: &TenantDeletion, node: u64) -> bool {
        deletion.state == TenantState::Wiping
            && deletion.wiped.get(&node).is_none_or(|newest| *newest < self.newest_replica(node))
    }

    /// Answers the number of changes, which tells a node whether it has applied this one.
    pub(super) fn change_tenant_deletion(&mut self, id: u64, change: TenantChange) -> Result<Reply, Refusal> {
        if self.level < Level::FOURTH {
            return Err(Refusal::NeedsLevel { level: Level::FOURTH.number() });
        }
        if let TenantChange::Request { tenant, made_ms, due_ms } = &change {
            Arc::make_mut(&mut self.tenant_deletions).request(TenantDeletion::new(id, tenant, *made_ms, *due_ms))?;
        } else if let Some(deletion) = self.tenant_deletions.get(id).cloned() {
            self.advance_tenant(&deletion, &change)?;
        }
        let table = Arc::make_mut(&mut self.tenant_deletions);
        table.changes = table.changes.saturating_add(1);
        Ok(Reply::Changes(table.changes))
    }

    fn advance_tenant(&mut self, deletion: &TenantDeletion, change: &TenantChange) -> Result<(), Refusal> {
        use TenantChange::{Cancel, Finish, Release, Wiped};
        use TenantState::{Cancelled, Cancelling, Locked, Opening, Released, Removed, Removing, Wiping};
        let tenant = deletion.tenant.clone();
        let is_wiped = self.nodes.keys().all(|node| !self.awaits_tenant_wipe(deletion, *node));
        let next = match (deletion.state, change) {
            // The tokens of a backup join the table only with the confirmation.
            (Locked, Finish(Locked)) if !self.is_unconfirmed() => Removing,
            (Removing, Finish(Removing)) => Wiping,
            (Wiping, Finish(Wiping)) if is_wiped => Opening,
            (Opening, Finish(Opening)) => Removed,
            (Cancelling, Finish(Cancelling)) => Cancelled,
            (Locked, Cancel) => Cancelling,
            (Removed, Release) if self.has_work_for(&tenant) => return Err(Refusal::TenantHasWork { tenant }),
            (Removed, Release) => Released,
            (Cancelling | Cancelled, Cancel) | (Released, Release) => return Ok(()),
            (_, Cancel) => return Err(Refusal::TenantRemovalBegun { tenant }),
            (_, Release) => return Err(Refusal::TenantNotRemoved { tenant }),
            (Wiping, Wiped { node, newest_replica }) => {
                if let Some(own) = Arc::make_mut(&mut self.tenant_deletions).locked.get_mut(&tenant) {
                    own.wiped.insert(*node, *newest_replica);
                }
                return Ok(());
            }
            _ => return Ok(()),
        };
        // The second time takes the changes that were under way at the first.
        if matches!(next, Removing | Removed) {
            self.forget_tenant(&tenant);
        }
        // A restore that keeps the tenant must repeat its requests, and would take a missing one for cancelled.
        if matches!(next, Removed | Released) && !self.has_made_backups() {
            Arc::make_mut(&mut self.line_deletes).forget_tenant(&tenant);
        }
        Arc::make_mut(&mut self.tenant_deletions).set_state(deletion.id, next);
        Ok(())
    }

    pub(crate) fn has_made_backups(&self) -> bool {
        self.backups.directory.is_some() || self.folders != super::Folders::default()
    }

    /// Whether an open request or backfill would change the data of the next tenant of a name.
    fn has_work_for(&self, tenant: &str) -> bool {
        self.line_deletes.requests().iter().any(|request| owner_of(&request.tenant) == tenant && request.is_in_shards())
            || self.balance.open.iter().any(|open| matches!(&open.work, Work::Backfill(own) if own.tenant == tenant))
    }

    /// Spread streams stay, because the places of lines must never change (P3).
    pub(super) fn forget_tenant(&mut self, tenant: &str) {
        Arc::make_mut(&mut self.rules).forget_tenant(tenant);
        Arc::make_mut(&mut self.savings).forget_tenant(tenant);
        Arc::make_mut(&mut self.views).forget_tenant(tenant);
        Arc::make_mut(&mut self.tokens).forget_tenant(tenant);
        Arc::make_mut(&mut self.rights).forget_tenant(tenant);
        self.drop_unused_selectors();
        if let Some(table) = &mut self.settings {
            table.forget_tenant(tenant);
        }
        self.elections.forget_tenant(tenant);
        self.demotions.0.retain(|row| row.tenant != tenant);
    }
}

#[cfg(test)]
mod tests;
