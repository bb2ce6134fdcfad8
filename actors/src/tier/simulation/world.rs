//! The model as a sweep sees it. A step that the run leaves out does nothing here.

use std::cell::RefCell;
use std::collections::BTreeSet;

use trine_store::objects::ObjectChange;

use super::model::{Entry, Without, nonce_of};
use super::tasks::{Task, pause};
use crate::backup::{BackupError, Noted, Notes};
use crate::meta::{Tier, TierChange};
use crate::tier::sweep::{Layout, Report, Result, ShardLayout, World};

pub(super) struct Sweeping<'t> {
    pub(super) task: &'t Task,
    pub(super) layout: RefCell<Option<Layout>>,
}

impl Sweeping<'_> {
    /// Returns the default without the step.
    async fn step<T: Default>(&self, step: Without, work: impl FnOnce(&Task) -> T) -> Result<T> {
        let has_step = self.task.has(step);
        self.call(|task| if has_step { work(task) } else { T::default() }).await
    }

    async fn call<T>(&self, work: impl FnOnce(&Task) -> T) -> Result<T> {
        pause().await;
        Ok(work(self.task))
    }
}

impl World for Sweeping<'_> {
    async fn change(&self, change: TierChange) -> Result<Tier> {
        self.call(|task| {
            let cluster = &mut *task.cluster();
            cluster.tier.apply(change, cluster.backup.is_some());
            cluster.tier.clone()
        })
        .await
    }

    fn layout(&self) -> Result<Layout> {
        if self.task.has(Without::SameLayout) {
            self.layout.take();
        }
        let count = if self.task.has(Without::Followers) { usize::MAX } else { 1 };
        let cluster = self.task.cluster();
        let shard = |(number, slots): (&u32, &(u16, u16))| {
            let replicas = cluster.shards[number].replicas.keys().take(count).map(|replica| (*replica, 0)).collect();
            (*number, ShardLayout { slots: *slots, generation: 0, replicas })
        };
        Ok(self.layout.borrow_mut().get_or_insert_with(|| cluster.slots.iter().map(shard).collect()).clone())
    }

    async fn write_record(&self, record: String) -> Result<()> {
        self.step(Without::Record, |task| task.folder().records.insert(record)).await?;
        self.task.cluster().is_unannounced = false;
        Ok(())
    }

    async fn records(&self) -> Result<Vec<String>> {
        self.call(|task| task.folder().records.iter().cloned().collect()).await
    }

    async fn remove_record(&self, record: String) -> Result<()> {
        self.call(|task| task.folder().records.remove(&record)).await.map(drop)
    }

    async fn fence(&self, shard: u32, round: u64) -> Result<()> {
        self.step(Without::Fence, |task| task.shard(shard).log.push(Entry::Change(ObjectChange::Round(round)))).await
    }

    async fn report(&self, shard: u32, (replica, _): (u64, u64), round: u64) -> Result<Report> {
        pause().await;
        let has_slots = self.task.has(Without::Slots);
        let shard = &mut *self.task.shard(shard);
        let replica =
            shard.replicas.get_mut(&replica).ok_or_else(|| BackupError::interrupted("the replica has moved"))?;
        while replica.objects.round < round && replica.apply_next(&shard.log) {}
        Ok(Report {
            slots: has_slots.then_some(shard.slots),
            paths: replica.named().map(|object| object.path()).collect(),
        })
    }

    async fn open_objects(&self, _node: u64) -> Result<Vec<String>> {
        self.step(Without::OpenViews, |task| {
            task.cluster().open.values().flatten().map(|object| object.path()).collect()
        })
        .await
    }

    async fn objects_of_backups(&self) -> Result<BTreeSet<String>> {
        self.step(Without::Backups, |task| {
            task.folder().backups.values().flatten().map(|object| object.path()).collect()
        })
        .await
    }

    async fn pinned_objects(&self) -> Result<BTreeSet<String>> {
        self.step(Without::Pins, |task| task.folder().pins.values().flatten().cloned().collect()).await
    }

    async fn list(&self) -> Result<Vec<(String, u64)>> {
        self.call(|task| task.folder().keys.iter().map(|key| (key.clone(), 1)).collect()).await
    }

    async fn doubt(&self, _shard: u32, _paths: Vec<String>) -> Result<()> {
        self.call(|_| ()).await
    }

    async fn notes(&self) -> Result<Notes> {
        let mut notes = self.call(|task| task.folder().notes.clone()).await?;
        if !self.task.has(Without::SecondSweep) {
            notes
                .unused
                .extend(self.task.folder().keys.iter().map(|key| (key.clone(), Noted { round: 0, time_ms: 0 })));
        }
        Ok(notes)
    }

    async fn write_notes(&self, notes: Notes) -> Result<()> {
        self.call(|task| {
            task.cluster().noted.extend(notes.unused.keys().filter_map(|key| nonce_of(key)));
            task.folder().notes = notes;
        })
        .await
    }

    async fn delete(&self, keys: Vec<String>) -> Result<()> {
        self.call(|task| {
            task.folder().keys.retain(|key| !keys.contains(key));
            task.model.borrow_mut().deleted.extend(keys.iter().filter_map(|key| nonce_of(key)));
        })
        .await
    }

    async fn unpin(&self, folder: &str) -> Result<()> {
        let own = self.task.cluster().folder();
        self.call(|task| drop(task.folder_named(folder).pins.remove(&own))).await
    }
}
