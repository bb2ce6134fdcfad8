//! The work that takes time. Other tasks run at each `await`.

use std::cell::{RefCell, RefMut};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;

use rand::seq::IteratorRandom;
use trine_store::objects::{Object, ObjectChange};

use super::model::{Cluster, DELAY_MS, Entry, Folder, Model, Shard, Without};
use super::world::Sweeping;
use crate::meta::TierChange;
use crate::tier::sweep::Sweep;

const SHARDS_MAX: usize = 2;
const CLUSTERS_MAX: usize = 3;

pub(super) async fn pause() {
    let mut has_paused = false;
    std::future::poll_fn(|_| if std::mem::replace(&mut has_paused, true) { Poll::Ready(()) } else { Poll::Pending })
        .await;
}

async fn pause_long() {
    for _ in 0..8 {
        pause().await;
    }
}

pub(super) struct Task {
    pub(super) model: Rc<RefCell<Model>>,
    pub(super) cluster: usize,
}

impl Task {
    pub(super) fn cluster(&self) -> RefMut<'_, Cluster> {
        RefMut::map(self.model.borrow_mut(), |model| model.clusters.get_mut(&self.cluster).unwrap())
    }

    pub(super) fn shard(&self, shard: u32) -> RefMut<'_, Shard> {
        RefMut::map(self.cluster(), |cluster| cluster.shards.get_mut(&shard).unwrap())
    }

    pub(super) fn folder(&self) -> RefMut<'_, Folder> {
        let own = self.cluster().folder();
        self.folder_named(&own)
    }

    pub(super) fn folder_named(&self, name: &str) -> RefMut<'_, Folder> {
        RefMut::map(self.model.borrow_mut(), |model| model.folders.get_mut(name).unwrap())
    }

    pub(super) fn has(&self, step: Without) -> bool {
        self.model.borrow().without != step
    }

    fn number(&self) -> u64 {
        self.model.borrow_mut().number()
    }

    fn choose<T>(&self, items: Vec<T>) -> Option<T> {
        items.into_iter().choose(&mut self.model.borrow_mut().rng)
    }

    fn any_shard(&self) -> u32 {
        let shards = Vec::from_iter(self.cluster().slots.keys().copied());
        self.choose(shards).unwrap()
    }

    /// Also stands for the copy of a borrowed object, and for a second upload after damage.
    pub(super) async fn upload(self) {
        let shard = self.any_shard();
        let leader = self.shard(shard).leader().clone();
        let tier = self.cluster().tier.clone();
        let Some((block, folder)) = self.choose(leader.blocks).zip(tier.active_folder()) else { return };
        let round = tier.round.max(leader.objects.round);
        let object = Object {
            block: block.whole().clone(),
            folder: folder.to_owned(),
            shard,
            round,
            nonce: self.number(),
            outline_bytes: 1,
            outline_crc: 0,
        };
        pause().await;
        self.folder().keys.insert(object.key());
        pause().await;
        self.shard(shard).log.push(Entry::Change(ObjectChange::Stored(Arc::new(object))));
    }

    pub(super) async fn query(self) {
        let id = self.number();
        let objects =
            self.shard(self.any_shard()).leader().blocks.iter().filter_map(|block| block.cold.clone()).collect();
        self.cluster().open.insert(id, objects);
        pause_long().await;
        self.cluster().open.remove(&id);
    }

    pub(super) async fn split(self) {
        let child = self.cluster().shards.len();
        if child >= SHARDS_MAX || self.choose(vec![true, false, false]) != Some(true) {
            return;
        }
        let (first, end) = self.shard(0).slots;
        let middle = first.midpoint(end);
        self.shard(0).slots = (first, middle);
        let new = Shard { slots: (middle, end), ..self.shard(0).clone() };
        self.cluster().shards.insert(child as u32, new);
        pause_long().await;
        self.cluster().slots.extend([(0, (first, middle)), (child as u32, (middle, end))]);
    }

    pub(super) async fn back_up(self) {
        let id = self.number();
        if *self.cluster().backup.get_or_insert(id) != id {
            return;
        }
        let round = self.cluster().tier.round;
        let objects = self
            .cluster()
            .shards
            .values_mut()
            .flat_map(|shard| Vec::from_iter(shard.leader().named().cloned()))
            .collect();
        pause_long().await;
        let records = self.folder().records.iter().cloned().collect();
        self.cluster().tier.apply(TierChange::CheckRecords { records }, true);
        let tier = self.cluster().tier.clone();
        if !self.has(Without::BackupsRound) || (tier.round == round && tier.halted_by.is_none()) {
            self.folder().backups.insert(id, objects);
        }
        self.cluster().backup.take_if(|running| *running == id);
    }

    pub(super) async fn restore(self) {
        let backups = Vec::from_iter(self.folder().backups.clone());
        let Some((backup, objects)) = self.choose(backups) else { return };
        let objects = Vec::from_iter(
            BTreeMap::from_iter(objects.into_iter().map(|object| (object.block.made_at, object))).into_values(),
        );
        let pins = Pins { model: self.model.clone(), cluster: format!("/restored{}", self.number()) };
        pause_long().await;
        for object in &objects {
            self.folder_named(&object.folder).pins.entry(pins.cluster.clone()).or_default().insert(object.path());
        }
        pause().await;
        let exists = !self.has(Without::CatalogueCheck) || self.folder().backups.contains_key(&backup);
        pause().await;
        if exists && self.model.borrow().clusters.len() < CLUSTERS_MAX {
            self.model.borrow_mut().found(pins.cluster.clone(), &objects);
        }
    }

    pub(super) async fn sweep(self) {
        let tier = self.cluster().tier.clone();
        let now_ms = self.model.borrow().now_ms;
        let sweep = Sweep {
            folder: tier.folder.unwrap(),
            round: tier.round + 1,
            nonce: self.number(),
            now_ms,
            delay_ms: DELAY_MS,
        };
        // A new sweep ends the ones before it, so most of them wait.
        if self.cluster().running_sweeps > 0 && !sweep.nonce.is_multiple_of(4) {
            return;
        }
        self.cluster().running_sweeps += 1;
        sweep.run(&Sweeping { task: &self, layout: RefCell::default() }).await.unwrap();
        self.cluster().running_sweeps -= 1;
    }
}

/// Stands for the operator who removes the pins of a restore that has failed.
struct Pins {
    model: Rc<RefCell<Model>>,
    cluster: String,
}

impl Drop for Pins {
    fn drop(&mut self) {
        let folders = &mut self.model.borrow_mut().folders;
        if !folders.contains_key(&self.cluster) {
            folders.values_mut().for_each(|folder| drop(folder.pins.remove(&self.cluster)));
        }
    }
}
