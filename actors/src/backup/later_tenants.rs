//! Follows the deletions of tenants through the tables behind the time of a restore.
use std::collections::BTreeMap;
use std::sync::Arc;

use trine_store::model::Signal;

use super::deletions::LaterDeletion;
use crate::meta::{MetaState, TenantDeletion, TenantDeletions, TenantState};

pub(super) struct LaterTenants {
    /// The last known state of each deletion, by its time and id.
    latest: BTreeMap<(u64, u64), TenantDeletion>,
    /// The restored time in Unix ms, and the changes of its table.
    at_ms: u64,
    changes: u64,
}

impl LaterTenants {
    pub(super) fn new(restored: &TenantDeletions, at_ms: u64) -> Self {
        let latest = restored.iter().map(|deletion| ((deletion.made_ms, deletion.id), deletion.clone())).collect();
        Self { latest, at_ms, changes: restored.changes }
    }

    pub(super) fn follow(&mut self, table: &TenantDeletions, time_ms: u64) {
        if time_ms <= self.at_ms && table.changes <= self.changes {
            return;
        }
        for deletion in table.iter() {
            let known = self.latest.entry((deletion.made_ms, deletion.id)).or_insert_with(|| deletion.clone());
            // The table of a backup is older than its time, and must not undo a cancellation.
            if !known.is_cancelled() {
                known.state = deletion.state;
            }
        }
    }

    /// Locks the tenants in `tables` whose deletion is neither cancelled nor skipped. Returns a row for each signal.
    pub(super) fn repeat(self, tables: &mut MetaState, skipped: &[String]) -> Vec<LaterDeletion> {
        let mut rows = Vec::new();
        for later in self.latest.into_values() {
            let is_cancelled = later.is_cancelled();
            let is_open = match tables.tenant_deletions.get(later.id).map(|then| then.state) {
                Some(TenantState::Locked) => true,
                None if !is_cancelled => false,
                _ => continue,
            };
            let own = Signal::ALL.map(|signal| {
                let row = LaterDeletion::new(later.id, later.made_ms, signal, &later.tenant, "the whole tenant".into());
                LaterDeletion { is_open, is_cancelled, ..row }.decide(skipped)
            });
            Arc::make_mut(&mut tables.tenant_deletions).adopt(&later, own[0].is_skipped);
            rows.extend(own);
        }
        rows
    }
}
