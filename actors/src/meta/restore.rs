//! A restore gives an empty cluster the shards and tables of a backup.
//!
//! The old cluster may still run, and its tokens may have been revoked since. So the restored cluster sends no alerts and
//! accepts none of the restored tokens until an operator confirms it. Nothing expires by age until then either, because
//! the backup may be older than its own retention.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::command::Reply;
use super::export::decode_export;
use super::operations::NewOperation;
use super::origins::Source;
use super::settings::{Setting, SettingValue};
use super::state::MetaState;
use super::tasks::TaskKind;
use super::tokens::Tokens;
use crate::error::wire_text::Refusal;
use crate::host::level::Level;

/// The backup that a cluster was restored from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restored {
    pub from: String,
    /// The time that was restored, Unix ms.
    pub at_ms: u64,
    pub is_confirmed: bool,
    /// Tokens of the backup, until the confirmation.
    pub held_tokens: Arc<Tokens>,
    /// The backup's value of [`Setting::AccessMode`]. It counts from the confirmation on, if it is the stricter one.
    access_mode: u64,
}

/// The part of a backup directory that a restore reads. All replicas need the same, while the old cluster may add more.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreRoute {
    /// Id of the backup before the restored time, and its true time in Unix ms.
    pub(crate) base: String,
    pub(crate) base_ms: u64,
    /// Id of the backup after the restored time.
    pub(crate) next: Option<String>,
    /// The index behind the last entry of each shard. Empty for the time of a backup.
    pub(crate) ends: BTreeMap<u32, u64>,
    /// No entry was made after this time, Unix ms.
    pub(crate) ceiling_ms: u64,
}

/// Request for a restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewRestore {
    pub operation: NewOperation,
    /// An export of the metadata with the slots and tables of the restored time, and [`MetaState::restore_allows_missing`].
    /// Its tier has the new cluster's folder and pins.
    pub tables: Vec<u8>,
    /// Nodes for the replicas of each shard, in the order of the slots.
    pub nodes: Vec<Vec<u64>>,
}

impl MetaState {
    /// Whether the cluster was restored and waits for its confirmation.
    pub fn is_unconfirmed(&self) -> bool {
        self.restored.as_ref().is_some_and(|restored| !restored.is_confirmed)
    }

    pub(super) fn begin_restore(&mut self, new: NewRestore) -> Result<Reply, Refusal> {
        let NewRestore { operation, tables, nodes } = new;
        let unreadable = |reason: String| Refusal::UnreadableCommand { reason };
        let backup = decode_export(&tables).map_err(|error| unreadable(error.to_string()))?.state;
        let Some(TaskKind::Restore { from, at_ms, .. }) = operation.work.task().map(|task| task.kind.clone()) else {
            return Err(unreadable("a restore without its operation".to_owned()));
        };
        if backup.slots.is_empty() || nodes.len() != backup.slots.len() || nodes.iter().any(Vec::is_empty) {
            return Err(unreadable("a restore without nodes for each shard".to_owned()));
        }
        if let Some(node) = nodes.iter().flatten().find(|node| !self.nodes.contains_key(node)) {
            return Err(Refusal::UnknownNode { node: *node });
        }
        self.settings.as_ref().ok_or(Refusal::NoSettings)?;
        let is_repeated = operation.id.as_ref().is_some_and(|id| self.balance.find(id).is_some());
        let reply = self.start_operation(operation)?;
        if !is_repeated {
            self.restore_allows_missing = backup.restore_allows_missing;
            if self.level >= Level::FOURTH {
                self.restore_route.clone_from(&backup.restore_route);
                // The restored logs do not continue those that the empty cluster has archived.
                if self.backups.directory.is_some() {
                    self.begin_history(self.writers.history.wrapping_add(1));
                }
            }
            self.has_new_defaults &= backup.has_new_defaults;
            self.tier.pinned.extend(backup.tier.pinned.iter().cloned());
            if let Some(folder) = backup.tier.folder.clone() {
                self.change_tier(super::TierChange::Enable { folder });
            }
            self.replace_shards(&backup, &nodes);
            self.take_tables(backup, from, at_ms);
        }
        Ok(reply)
    }

    /// The replicas of the old shards are kept aside, so writes that came since the request was checked stay (P1).
    fn replace_shards(&mut self, backup: &Self, nodes: &[Vec<u64>]) {
        let generation = self.layout_generation() + 1;
        for (shard, record) in std::mem::take(&mut self.shards) {
            self.put_aside(shard, &record, (0, 0));
            record.leaving.iter().for_each(|left| self.note_end(shard, left.replica, super::MoveState::TakenBack));
        }
        for ((_, shard), nodes) in backup.slots.iter().zip(nodes) {
            let Some(slots) = backup.slots_of(*shard) else { continue };
            let record = self.seeded(nodes, Source::Backup { first: slots.first, end: slots.end }, generation);
            self.shards.insert(*shard, record);
        }
        self.slots = backup.slots.clone();
        self.slots_generation += 1;
        self.splits = super::Splits::default();
        self.balance.leaders.clear();
    }

    pub(super) fn take_tables(&mut self, backup: Self, from: String, at_ms: u64) {
        // The pattern names every field, so that the compiler asks about a new one.
        let Self {
            mut places,
            deletes,
            demotions,
            settings,
            rules,
            tokens,
            line_deletes,
            views,
            savings,
            tenant_deletions,
            rights,
            // People sign in again.
            logins: _,
            // The caller has taken these.
            slots: _,
            restore_allows_missing: _,
            tier: _,
            has_new_defaults: _,
            restore_route: _,
            // These describe the old cluster and its nodes.
            cluster: _,
            nodes: _,
            shards: _,
            slots_generation: _,
            meta: _,
            next_replica: _,
            opened: _,
            retiring: _,
            gone: _,
            unknown_replicas: _,
            elections: _,
            level: _,
            maintenance: _,
            balance: _,
            backups: _,
            folders: _,
            restored: _,
            held_rights: _,
            splits: _,
            origins: _,
            aside: _,
            stops: _,
            writers: _,
            is_founding: _,
        } = backup;
        Arc::make_mut(&mut self.savings).restore(&savings);
        places.raise(self.places.horizon_ns);
        (self.places, self.deletes, self.demotions) = (places, deletes, demotions);
        (self.rules, self.line_deletes, self.views) = (rules, line_deletes, views);
        Arc::make_mut(&mut self.line_deletes).restart_wipes();
        self.tenant_deletions = tenant_deletions;
        Arc::make_mut(&mut self.tenant_deletions).restart_removals();
        if self.level >= Level::FOURTH {
            self.held_rights = rights;
        }
        let mut access_mode = 0;
        if let (Some(own), Some(restored)) = (&mut self.settings, settings) {
            access_mode = restored.rows.get(None, Setting::AccessMode);
            let before = std::mem::replace(&mut own.rows, restored.rows);
            // These two belong to the new cluster. A required token would lock the operator out.
            for setting in [Setting::ReplicationFactor, Setting::AccessMode] {
                own.rows.cluster.insert(setting, SettingValue::Number(before.get(None, setting)));
            }
            own.made = own.made.max(restored.made) + 1;
        }
        self.restored = Some(Restored { from, at_ms, is_confirmed: false, held_tokens: tokens, access_mode });
    }

    /// Lets alerts go out, and the restored tokens and grants count. Those of the new cluster keep their names.
    pub(super) fn confirm_restore(&mut self) -> Result<Reply, Refusal> {
        let restored = self.restored.as_mut().ok_or(Refusal::NotRestored)?;
        if std::mem::replace(&mut restored.is_confirmed, true) {
            return Ok(Reply::Done);
        }
        let held = std::mem::take(&mut restored.held_tokens);
        let access_mode = restored.access_mode;
        let held_rights = std::mem::take(&mut self.held_rights);
        Arc::make_mut(&mut self.rights).adopt(&held_rights, &self.tokens);
        Arc::make_mut(&mut self.tokens).adopt(&held);
        if let Some(table) = &mut self.settings {
            let mode = table.rows.get(None, Setting::AccessMode).max(access_mode);
            table.rows.cluster.insert(Setting::AccessMode, SettingValue::Number(mode));
        }
        self.drop_unused_selectors();
        Ok(Reply::Done)
    }
}
