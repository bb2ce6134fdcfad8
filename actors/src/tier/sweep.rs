//! A sweep: the only code that deletes objects. It goes by logs, backups and pins, and never by an object's age (ADR 0046).
//!
//! It may be paused for any time at each `await`, and another leader's sweeps may run meanwhile.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use trine_store::objects::Object;

use crate::backup::{BackupError, Noted, Notes};
use crate::meta::{SweepOutcome, Tier, TierChange};

pub(super) type Result<T> = std::result::Result<T, BackupError>;

/// The shards, by number. Together they have all slots.
pub(super) type Layout = BTreeMap<u32, ShardLayout>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ShardLayout {
    pub(super) slots: (u16, u16),
    pub(super) generation: u64,
    /// The node of each replica, by its id.
    pub(super) replicas: BTreeMap<u64, u64>,
}

/// The objects that one replica's manifest names.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Report {
    /// `None` for a shard that was never split.
    pub(super) slots: Option<(u16, u16)>,
    pub(super) paths: BTreeSet<String>,
}

/// The cluster and its folder, as a sweep sees them.
pub(super) trait World {
    /// Commits a change, and returns the state after it. Fails unless this node leads the metadata.
    async fn change(&self, change: TierChange) -> Result<Tier>;
    /// Fails while some data belongs to no shard's replicas.
    fn layout(&self) -> Result<Layout>;
    async fn write_record(&self, record: String) -> Result<()>;
    async fn records(&self) -> Result<Vec<String>>;
    async fn remove_record(&self, record: String) -> Result<()>;
    async fn fence(&self, shard: u32, round: u64) -> Result<()>;
    async fn report(&self, shard: u32, replica: (u64, u64), round: u64) -> Result<Report>;
    async fn open_objects(&self, node: u64) -> Result<Vec<String>>;
    async fn objects_of_backups(&self) -> Result<BTreeSet<String>>;
    async fn pinned_objects(&self) -> Result<BTreeSet<String>>;
    /// Returns the key and length of each object.
    async fn list(&self) -> Result<Vec<(String, u64)>>;
    /// Tells a shard of objects that the listing lacks.
    async fn doubt(&self, shard: u32, paths: Vec<String>) -> Result<()>;
    async fn notes(&self) -> Result<Notes>;
    async fn write_notes(&self, notes: Notes) -> Result<()>;
    async fn delete(&self, keys: Vec<String>) -> Result<()>;
    /// Removes this cluster's pin from another folder.
    async fn unpin(&self, folder: &str) -> Result<()>;
}

/// One sweep. Times are Unix ms.
pub(super) struct Sweep {
    pub(super) folder: String,
    pub(super) round: u64,
    pub(super) nonce: u64,
    pub(super) now_ms: u64,
    pub(super) delay_ms: u64,
}

impl Sweep {
    /// Returns `None` if a backup or another sweep has come first.
    pub(super) async fn run(&self, world: &impl World) -> Result<Option<SweepOutcome>> {
        let Self { round, nonce, now_ms: at_ms, .. } = *self;
        let tier = world.change(TierChange::BeginSweep { round, nonce, at_ms }).await?;
        if !tier.records.contains(&Tier::record(round, nonce)) {
            return Ok(None);
        }
        let (outcome, released) = self.collect(world, &tier).await.unwrap_or_else(|error| {
            let before = tier.last_sweep.clone().unwrap_or_default();
            (SweepOutcome { round, at_ms, deleted: 0, problem: Some(error.to_string()), ..before }, Vec::new())
        });
        world.change(TierChange::EndSweep { outcome: outcome.clone(), released }).await?;
        Ok(Some(outcome))
    }

    /// Also returns the folders whose pins are removed.
    async fn collect(&self, world: &impl World, tier: &Tier) -> Result<(SweepOutcome, Vec<String>)> {
        world.write_record(Tier::record(self.round, self.nonce)).await?;
        for record in world.records().await? {
            if tier.records.contains(&record) && Tier::round_of(&record) < Some(self.round) {
                world.remove_record(record).await?;
            }
        }
        self.check_alone(world).await?;
        let (by_shard, mut named) = self.ask_replicas(world).await?;
        // Objects pass from replicas to backups, and from backups to pins. Reading in this order misses none.
        named.extend(world.objects_of_backups().await?);
        named.extend(world.pinned_objects().await?);
        let mut listed: BTreeMap<String, u64> = world.list().await?.into_iter().collect();
        listed.retain(|key, _| Object::round_of(key).is_some());
        let missing = self.report_missing(world, &by_shard, &listed).await?;
        named.extend(by_shard.into_values().flatten());

        // Keys are unique, but one folder may have several URLs.
        let names: BTreeSet<&str> = named.iter().map(|path| name_of(path)).collect();
        let is_unused = |key: &&String| Object::round_of(key) < Some(self.round) && !names.contains(name_of(key));
        let is_unneeded = |folder: &&String| !named.iter().any(|path| key_in(folder, path).is_some());
        let notes = self
            .note(&world.notes().await?, listed.keys().filter(is_unused).chain(tier.pinned.iter().filter(is_unneeded)));
        let is_due =
            |noted: &Noted| noted.round < self.round && noted.time_ms.saturating_add(self.delay_ms) <= self.now_ms;
        let due = notes.unused.iter().filter(|(_, noted)| is_due(noted)).map(|(name, _)| name.clone());
        let (keys, released): (Vec<_>, Vec<_>) = due.partition(|name| listed.remove(name).is_some());
        let outcome = SweepOutcome {
            round: self.round,
            at_ms: self.now_ms,
            objects: listed.len() as u64,
            bytes: listed.values().sum(),
            unused_bytes: notes.unused.keys().filter_map(|key| listed.get(key)).sum(),
            deleted: keys.len() as u64,
            missing,
            problem: None,
        };
        world.write_notes(notes).await?;
        world.delete(keys).await?;
        for folder in &released {
            world.unpin(folder).await?;
        }
        Ok((outcome, released))
    }

    /// Fails if another cluster uses the folder. Afterwards this node's metadata is current.
    async fn check_alone(&self, world: &impl World) -> Result<()> {
        let tier = world.change(TierChange::CheckRecords { records: world.records().await? }).await?;
        if tier.halted_by.is_some() {
            return Err(BackupError::TierHalted);
        }
        if tier.round == self.round && tier.folder.as_ref() == Some(&self.folder) {
            Ok(())
        } else {
            Err(BackupError::interrupted("the tier has changed meanwhile"))
        }
    }

    /// Returns the objects of each shard's manifests, and those that are open.
    async fn ask_replicas(&self, world: &impl World) -> Result<(BTreeMap<u32, BTreeSet<String>>, BTreeSet<String>)> {
        let changed = || BackupError::interrupted("shards were moved or split meanwhile");
        let layout = world.layout()?;
        let mut by_shard: BTreeMap<u32, BTreeSet<String>> = BTreeMap::new();
        // One shard at a time, because each of them seals.
        for (&shard, ShardLayout { slots, replicas, .. }) in &layout {
            world.fence(shard, self.round).await?;
            for (&replica, &node) in replicas {
                let report = world.report(shard, (replica, node), self.round).await?;
                if report.slots.is_some_and(|own| own != *slots) {
                    return Err(changed());
                }
                by_shard.entry(shard).or_default().extend(report.paths);
            }
        }
        let mut open = BTreeSet::new();
        for node in nodes_of(&layout) {
            open.extend(world.open_objects(node).await?);
        }
        self.check_alone(world).await?;
        if world.layout()? == layout { Ok((by_shard, open)) } else { Err(changed()) }
    }

    async fn report_missing(
        &self,
        world: &impl World,
        by_shard: &BTreeMap<u32, BTreeSet<String>>,
        listed: &BTreeMap<String, u64>,
    ) -> Result<u64> {
        let mut count = 0;
        for (shard, paths) in by_shard {
            let missing = Vec::from_iter(
                paths
                    .iter()
                    .filter(|path| key_in(&self.folder, path).is_some_and(|key| !listed.contains_key(key)))
                    .cloned(),
            );
            count += missing.len() as u64;
            if !missing.is_empty() {
                world.doubt(*shard, missing).await?;
            }
        }
        Ok(count)
    }

    /// A note from a clock that was ahead begins again, or it would keep its object for ever.
    fn note<'n>(&self, before: &Notes, unused: impl Iterator<Item = &'n String>) -> Notes {
        let now = Noted { round: self.round, time_ms: self.now_ms };
        let noted = |name: &String| {
            before.unused.get(name).copied().filter(|noted| noted.time_ms <= now.time_ms).unwrap_or(now)
        };
        Notes { unused: unused.map(|name| (name.clone(), noted(name))).collect() }
    }
}

pub(super) fn nodes_of(layout: &Layout) -> BTreeSet<u64> {
    layout.values().flat_map(|shard| shard.replicas.values().copied()).collect()
}

pub(super) fn name_of(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

fn key_in<'p>(folder: &str, path: &'p str) -> Option<&'p str> {
    path.strip_prefix(folder)?.strip_prefix('/')
}
