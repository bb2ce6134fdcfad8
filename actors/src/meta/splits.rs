//! Splits of shards. An operation names the slots at which new shards begin, and each shard is cut once at a time.
//!
//! A split is *pending* until a replica of the old shard reports that the new shard's files are durable. Only then does the
//! new shard get its replicas and its slots.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use trine_store::model::{SLOTS, Slot};
use trine_store::slots::{SlotRange, Split};

use super::command::Reply;
use super::operations::{OperationState, Work};
use super::origins::Source;
use super::state::MetaState;
use super::tasks::TaskKind;
use crate::error::wire_text::Refusal;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Splits {
    /// Number and first slot of the new shard, by old shard.
    pub pending: BTreeMap<u32, (u32, u16)>,
    /// In the order of their ends. A restore needs them to know the shards of a time between two backups.
    pub done: Vec<DoneSplit>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DoneSplit {
    pub shard: u32,
    pub child: u32,
    /// First slot of the new shard.
    pub at: u16,
    /// Time of the split's entry in the old shard's log, Unix ms.
    pub time_ms: u64,
}

/// The first slots of the new shards when a range becomes `into` even parts.
pub fn even_cuts(slots: SlotRange, into: u16) -> Vec<u16> {
    (1..into).map(|part| slots.first + (u32::from(slots.count()) * u32::from(part) / u32::from(into)) as u16).collect()
}

impl MetaState {
    /// The slots of a shard. Each shard has one range.
    pub fn slots_of(&self, shard: u32) -> Option<SlotRange> {
        let at = self.slots.iter().position(|(_, owner)| *owner == shard)?;
        Some(SlotRange { first: self.slots[at].0, end: self.slots.get(at + 1).map_or(SLOTS, |(first, _)| *first) })
    }

    /// The split that a shard is to carry out.
    pub fn pending_split(&self, shard: u32) -> Option<Split> {
        let (child, at) = *self.splits.pending.get(&shard)?;
        Some(Split { child, before: self.slots_of(shard)?, at })
    }

    /// The splits of a shard that are done, in order.
    pub fn splits_of(&self, shard: u32) -> Vec<Split> {
        let Some(SlotRange { first, .. }) = self.slots_of(shard) else { return Vec::new() };
        // A new shard took the slots up to the end of its own first new shard, and so on.
        let first_child =
            |shard: &u32| self.splits.done.iter().find(|done| done.shard == *shard).map(|done| done.child);
        let end = |child| std::iter::successors(Some(child), first_child).last().and_then(|last| self.slots_of(last));
        let own = self.splits.done.iter().filter(|done| done.shard == shard);
        own.filter_map(|done| {
            Some(Split { child: done.child, before: SlotRange { first, ..end(done.child)? }, at: done.at })
        })
        .collect()
    }

    /// Refuses to take a sound replica from a shard that may have applied a split: the new shard's files wait beside it. A
    /// shard whose replicas are changing has not proposed its split yet.
    pub(super) fn check_not_splitting(&self, shard: u32) -> Result<(), Refusal> {
        let is_settled = self.shards.get(&shard).is_some_and(|record| record.leaving.is_empty());
        if is_settled && self.splits.pending.contains_key(&shard) { Err(Refusal::Splitting { shard }) } else { Ok(()) }
    }

    pub(super) fn check_split(&self, shard: u32, cuts: &[u16]) -> Result<(), Refusal> {
        let slots = self.slots_of(shard).ok_or(Refusal::UnknownShard { shard })?;
        let is_inside = |cut: &u16| *cut > slots.first && *cut < slots.end;
        if !cuts.is_empty() && cuts.iter().all(is_inside) { Ok(()) } else { Err(Refusal::LayoutChanged) }
    }

    /// Begins the next splits of the running operations, and ends those operations that have all their shards.
    pub(crate) fn advance_splits(&mut self, at_ms: u64) {
        let running = self.balance.open.iter().filter(|operation| operation.state == OperationState::Running);
        let cuts = running.filter_map(|operation| match &operation.work.task()?.kind {
            TaskKind::Split { cuts, .. } => Some((operation.id.clone(), cuts.clone())),
            TaskKind::Backup { .. } | TaskKind::Verify { .. } | TaskKind::Restore { .. } | TaskKind::Keep { .. } => {
                None
            }
        });
        for (id, mut cuts) in cuts.collect::<Vec<_>>() {
            cuts.retain(|cut| self.slots.binary_search_by_key(cut, |(first, _)| *first).is_err());
            if let Some(at) = self.balance.open.iter().position(|operation| operation.id == id && cuts.is_empty()) {
                self.balance.close(at, OperationState::Done, at_ms);
            }
            // The middle cut comes first, so that both halves can go on at the same time.
            let of_shards = cuts.chunk_by(|a, b| self.shard_of(Slot(*a)) == self.shard_of(Slot(*b)));
            for at in of_shards.map(|cuts| cuts[cuts.len() / 2]).collect::<Vec<_>>() {
                let taken = self.shards.keys().chain(self.splits.pending.values().map(|(child, _)| child));
                let (shard, child) = (self.shard_of(Slot(at)), taken.max().map_or(0, |last| last + 1));
                self.splits.pending.entry(shard).or_insert((child, at));
            }
        }
    }

    /// Gives the new shard of a pending split its replicas and slots. A repeated report changes nothing.
    pub(super) fn finish_split(&mut self, done: DoneSplit, leader: u64) -> Reply {
        let DoneSplit { shard, child, at, time_ms } = done;
        let Some(parent) = self.shards.get(&shard).filter(|_| self.splits.pending.get(&shard) == Some(&(child, at)))
        else {
            return Reply::Done;
        };
        let nodes: Vec<u64> = parent.replicas.iter().map(|held| held.node).collect();
        let record = self.seeded(&nodes, Source::Split { parent: shard, leader }, 1);
        self.shards.insert(child, record);
        self.balance.leaders.insert(child, leader);
        self.slots.insert(self.slots.partition_point(|(first, _)| *first < at), (at, child));
        self.slots_generation += 1;
        self.splits.pending.remove(&shard);
        self.splits.done.push(done);
        for operation in &mut self.balance.open {
            if let Work::Task(task) = &mut operation.work
                && matches!(&task.kind, TaskKind::Split { cuts, .. } if cuts.contains(&at))
            {
                task.outcome.new_shards.push(child);
            }
        }
        self.advance_splits(time_ms);
        Reply::Done
    }
}
