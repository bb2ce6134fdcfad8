//! Commands of the metadata carried out: a pure function of the state and the command.
use std::collections::BTreeSet;

use trine_store::model::SLOTS;

use super::META_SHARD;
use super::command::{Command, Reply};
use super::operations::MoveState;
use super::settings::SettingsTable;
use super::state::{LeavingReplica, MetaState, NodeRecord, ReplicaRecord, ShardRecord};
use crate::error::wire_text::Refusal;
use crate::host::level::{Level, number_of};

fn replied(result: Result<Reply, Refusal>) -> Reply {
    result.unwrap_or_else(Reply::Refused)
}

impl MetaState {
    /// Applies a command. Deterministic.
    pub fn apply(&mut self, command: Command) -> Reply {
        match command {
            Command::CreateCluster { cluster, founder, meta_replica, shards_count } => {
                self.create(cluster, founder, meta_replica, shards_count)
            }
            Command::UpsertNode(node) => match self.gone.get(&node.id) {
                Some(gone) => Reply::Refused(gone.refusal()),
                // Two that ask at a time both look free to who asks for them.
                None if number_of(&node.version) < self.level.number() => Reply::Refused(self.below_level(&node)),
                None if !self.nodes.contains_key(&node.id) && self.namesake(node.id, &node.name).is_some() => {
                    Reply::Refused(Refusal::NameTaken { name: node.name })
                }
                None => {
                    self.nodes.insert(node.id, node);
                    Reply::Done
                }
            },
            Command::AddReplica { shard, node } => self.add_replica(shard, node),
            Command::RemoveReplica { shard, replica } => {
                if let Err(refusal) = self.check_not_splitting(shard) {
                    return Reply::Refused(refusal);
                }
                if let Some(record) = self.record_mut(shard)
                    && let Some(at) = record.replicas.iter().position(|r| r.replica == replica)
                {
                    // It may vote until raft's membership is without it.
                    let ReplicaRecord { replica, node } = record.replicas.remove(at);
                    record.leaving.push(LeavingReplica { replica, node, successor: 0, lost: false });
                    record.generation += 1;
                }
                Reply::Done
            }
            Command::MarkOpened { replicas } => {
                self.origins.retain(|replica, _| !replicas.contains(replica));
                self.opened.extend(replicas.into_iter().filter(|r| *r < self.next_replica));
                Reply::Done
            }
            Command::ReplaceReplica { shard, replica, node, lost } => {
                if lost && self.record(shard).is_some_and(|r| r.misses_another(replica)) {
                    // What breaks one replica after the other, like an entry that none can apply, must not cost all of
                    // them.
                    return Reply::Refused(Refusal::ReplacingAnother { shard });
                }
                self.replace_replica(shard, replica, node, lost)
            }
            Command::DropReplica { shard, replica } => {
                if let Some(record) = self.record_mut(shard)
                    && let Some(at) = record.leaving.iter().position(|r| r.replica == replica)
                {
                    let dropped = record.leaving.remove(at);
                    // Whose place it was to take, its own successor takes now: it stays one place, whoever it was
                    // promised to.
                    for before in record.leaving.iter_mut().filter(|r| r.successor == replica) {
                        before.successor = dropped.successor;
                    }
                    record.generation += 1;
                    self.opened.remove(&replica);
                    self.origins.remove(&replica);
                    self.note_end(shard, replica, MoveState::Done);
                }
                Reply::Done
            }
            Command::ReplaceNode { old, node } => self.replace_node(old, node),
            Command::RetireNode { node } => {
                if !self.nodes.contains_key(&node) {
                    return Reply::Refused(Refusal::UnknownNode { node });
                }
                self.retiring.insert(node);
                Reply::Done
            }
            Command::ForgetNode { node } => self.forget_node(node),
            Command::RaiseHorizon { to_ns } => {
                self.places.raise(to_ns);
                Reply::Done
            }
            Command::SpreadStream { tenant, stream, from_ns, slots, earliest_ns } => {
                // A split carries this table in its entry, and needs all rows for the lines before it.
                if let Some(shard) = self.splits.pending.keys().next() {
                    return Reply::Refused(Refusal::Splitting { shard: *shard });
                }
                match self.places.spread(tenant, stream, from_ns, slots, earliest_ns) {
                    Ok(from_ns) => Reply::SpreadFrom(from_ns),
                    Err(refusal) => Reply::Refused(refusal),
                }
            }
            Command::ClaimReplica(claim) => match self.elections.claim(claim, self.level) {
                Ok(elected) => Reply::Elected(elected.replica.clone()),
                Err(refusal) => Reply::Refused(refusal),
            },
            Command::RequestDelete { id, delete } => {
                if self.deletes.len() >= Self::DELETES_MAX && !self.deletes.contains_key(&id) {
                    return Reply::Refused(Refusal::ManyDeletes { requests_max: Self::DELETES_MAX });
                }
                self.deletes.insert(id, delete);
                Reply::Done
            }
            Command::FinishDelete { id } => {
                self.deletes.remove(&id);
                Reply::Done
            }
            Command::Demote(row) => match self.demotions.demote(row) {
                Ok(from_ms) => Reply::LabelFrom(from_ms),
                Err(refusal) => Reply::Refused(refusal),
            },
            Command::Restore { tenant, metric, label, until_ms } => {
                match self.demotions.restore(&tenant, &metric, &label, until_ms) {
                    Ok(until_ms) => Reply::LabelFrom(until_ms),
                    Err(refusal) => Reply::Refused(refusal),
                }
            }
            Command::RaiseLevel { level } => self.raise_level(level),
            Command::StartSettings { rows } => {
                self.settings.get_or_insert_with(|| SettingsTable { rows, ..SettingsTable::default() });
                Reply::Done
            }
            Command::ChangeSettings { request, change, made_ms, frees_bytes } => {
                self.in_settings(|table| table.change(request, change, made_ms, frees_bytes).map(Reply::Change))
            }
            Command::UndoSettings { change } => self.in_settings(|table| table.undo(change).map(|()| Reply::Done)),
            Command::EnforceSettings { change } => self.in_settings(|table| {
                table.enforce(change);
                Ok(Reply::Done)
            }),
            Command::SetMaintenance { node, until_ms, beside } => self.set_maintenance(node, until_ms, &beside),
            Command::StartOperation(new) => replied(self.start_operation(new)),
            Command::SteerOperation { id, steering, at_ms } => replied(self.steer_operation(&id, steering, at_ms)),
            Command::MoveReplica { operation, record, at_ms } => replied(self.move_replica(&operation, record, at_ms)),
            Command::ConfigureNode { node, options } => replied(self.configure_node(node, options)),
            Command::SetLeaders { leaders } => {
                let known = leaders.into_iter().filter(|(_, node)| self.nodes.contains_key(node));
                self.balance.leaders.extend(known);
                Reply::Done
            }
            Command::EndBackfill { id, at_ms, samples, problems } => {
                replied(self.end_backfill(&id, at_ms, samples, problems))
            }
            Command::StoreToken(token) => replied(self.store_token(token)),
            Command::RotateToken(rotation) => replied(self.rotate_token(rotation)),
            Command::RevokeToken { name } => replied(self.revoke_token(&name)),
            Command::ChangeLineDeletes(change) => replied(self.change_line_deletes(change)),
            Command::ChangeAccess(change) => replied(self.change_access(change)),
            Command::ChangeTenantDeletion { id, change } => replied(self.change_tenant_deletion(id, change)),
            Command::EndTask { id, at_ms, outcome } => self.end_task(&id, at_ms, outcome),
            Command::StopBackups => self.stop_backups(),
            Command::StopBackupsTo { to } => self.stop_backups_to(&to),
            Command::BeginRestore(new) => replied(self.begin_restore(*new)),
            Command::ConfirmRestore => replied(self.confirm_restore()),
            Command::FinishSplit { done, leader } => self.finish_split(done, leader),
            Command::RecoverShard(recovery) => replied(self.recover_shard(recovery)),
            Command::Contributed { replica } => {
                self.aside.remove(&replica);
                Reply::Done
            }
            Command::SetStopPermit { node, permit, changes } => replied(self.set_stop_permit(node, permit, changes)),
            Command::NoteMissing { id, blocks } => self.note_missing(&id, blocks),
            Command::ChangeTier(change) => self.change_tier(change),
            Command::ChangeWriters(change) => self.change_writers(change),
            Command::SetView { tenant, id, view } => replied(self.set_view((tenant, id), view)),
            Command::ChangeSavings { tenant, change } => replied(self.change_savings(tenant, change)),
            Command::RewindTimes { now_ms } => {
                self.rewind_times(now_ms);
                Reply::Done
            }
            Command::UseNewDefaults => {
                self.has_new_defaults = self.level >= Level::THIRD;
                Reply::Done
            }
            Command::BeginFounding => {
                self.is_founding |= self.cluster.is_empty();
                Reply::Done
            }
            Command::EndFounding => {
                self.is_founding = false;
                Reply::Done
            }
            Command::StoreRules(group) => replied(self.store_rules(group)),
            Command::DeleteRules { tenant, language, namespace, name } => {
                replied(self.delete_rules(&tenant, language, &namespace, name.as_deref()))
            }
        }
    }

    fn in_settings(&mut self, change: impl FnOnce(&mut SettingsTable) -> Result<Reply, Refusal>) -> Reply {
        replied(self.settings.as_mut().ok_or(Refusal::NoSettings).and_then(change))
    }

    /// Refusal of a node whose release cannot read what the cluster writes.
    pub(super) fn below_level(&self, node: &NodeRecord) -> Refusal {
        let (name, version) = (node.name.clone(), node.version.clone());
        Refusal::BelowLevel { name, version, level: self.level.number() }
    }

    /// Whether all nodes agree to a level that this release does not know: it replays what a later release has written.
    pub(super) fn rises_beyond_release(&self, number: u32) -> bool {
        Level::new(number).is_none() && self.nodes.values().all(|node| number_of(&node.version) >= number)
    }

    /// [`Self::rises_beyond_release`] comes first, so an unknown level is refused here by the nodes that are below it.
    fn raise_level(&mut self, number: u32) -> Reply {
        if let Some(node) = self.nodes.values().find(|node| number_of(&node.version) < number) {
            let (name, version) = (node.name.clone(), node.version.clone());
            return Reply::Refused(Refusal::BelowLevel { name, version, level: number });
        }
        self.level = self.level.max(Level::new(number).unwrap_or_default());
        Reply::Done
    }

    fn set_maintenance(&mut self, node: u64, until_ms: u64, beside: &BTreeSet<u64>) -> Reply {
        if self.level < Level::SECOND {
            return Reply::Refused(Refusal::NeedsLevel { level: Level::SECOND.number() });
        }
        if !self.nodes.contains_key(&node) {
            return Reply::Refused(Refusal::UnknownNode { node });
        }
        let is_unknown = |other: &&u64| **other != node && !beside.contains(other);
        if until_ms > 0
            && let Some(other) = self.maintenance.keys().find(is_unknown)
        {
            // The request has not asked whether both can be away.
            let other = self.nodes.get(other).map_or_else(|| other.to_string(), |node| node.name.clone());
            return Reply::Refused(Refusal::OtherMaintenance { name: other });
        }
        if until_ms > 0 {
            self.maintenance.insert(node, until_ms);
            return Reply::Done;
        }
        let was_away = self.maintenance.remove(&node).is_some();
        match self.balance.open.iter().find(|open| open.work.drained().any(|drained| drained == node)) {
            Some(drain) if !was_away => {
                let (id, kind) = (drain.id.clone(), drain.work.kind().to_owned());
                return Reply::Refused(Refusal::OperationRuns { id, kind });
            }
            Some(_) => {}
            // A drained node is in use again.
            None => drop(self.retiring.remove(&node)),
        }
        Reply::Done
    }

    fn create(&mut self, cluster: String, founder: NodeRecord, meta_replica: u64, shards_count: u32) -> Reply {
        if !self.cluster.is_empty() {
            return Reply::Refused(Refusal::ClusterExists { cluster: self.cluster.clone() });
        }
        if shards_count == 0 || shards_count > u32::from(SLOTS) {
            return Reply::Refused(Refusal::ShardsCount { shards: shards_count, shards_max: SLOTS });
        }
        self.cluster = cluster;
        self.next_replica = meta_replica + 1;
        self.meta = self.founded(founder.id, Some(meta_replica));
        for shard in 0..shards_count {
            let record = self.founded(founder.id, None);
            self.shards.insert(shard, record);
            let first = u64::from(shard) * u64::from(SLOTS) / u64::from(shards_count);
            self.slots.push((first as u16, shard));
        }
        self.slots_generation = 1;
        self.nodes.insert(founder.id, founder);
        Reply::Done
    }

    fn founded(&mut self, node: u64, replica: Option<u64>) -> ShardRecord {
        let replica = replica.unwrap_or_else(|| self.draw_replica());
        ShardRecord {
            generation: 1,
            founder: replica,
            replicas: vec![ReplicaRecord { replica, node }],
            leaving: vec![],
        }
    }

    pub(super) fn draw_replica(&mut self) -> u64 {
        self.next_replica += 1;
        self.next_replica - 1
    }

    pub(super) fn record_mut(&mut self, shard: u32) -> Option<&mut ShardRecord> {
        if shard == META_SHARD { Some(&mut self.meta) } else { self.shards.get_mut(&shard) }
    }

    pub(super) fn add_replica(&mut self, shard: u32, node: u64) -> Reply {
        if !self.nodes.contains_key(&node) {
            return Reply::Refused(Refusal::UnknownNode { node });
        }
        match self.record_mut(shard).map(|r| r.on_node(node)) {
            None => Reply::Refused(Refusal::UnknownShard { shard }),
            Some(Some(existing)) => Reply::Replica(existing.replica),
            Some(None) => {
                let replica = self.draw_replica();
                if let Some(record) = self.record_mut(shard) {
                    record.replicas.push(ReplicaRecord { replica, node });
                    record.generation += 1;
                }
                Reply::Replica(replica)
            }
        }
    }
}

#[cfg(test)]
mod tests;
