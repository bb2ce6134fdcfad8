//! The clusters and their bucket, the changes that take no time, and the invariants.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rand::rngs::StdRng;
use rand::seq::IteratorRandom;
use rand::{RngExt, SeedableRng};
use trine_store::model::Signal;
use trine_store::objects::{BlockEntry, Object, ObjectChange, Objects};

use crate::backup::Notes;
use crate::meta::{Tier, TierChange};

pub(super) const DELAY_MS: u64 = 1_000;

/// The step that a run leaves out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Without {
    Nothing,
    Record,
    Fence,
    Followers,
    Slots,
    SameLayout,
    OpenViews,
    Backups,
    Pins,
    SecondSweep,
    BackupsRound,
    CatalogueCheck,
}

impl Without {
    pub(super) const STEPS: [Self; 11] = [
        Self::Record,
        Self::Fence,
        Self::Followers,
        Self::Slots,
        Self::SameLayout,
        Self::OpenViews,
        Self::Backups,
        Self::Pins,
        Self::SecondSweep,
        Self::BackupsRound,
        Self::CatalogueCheck,
    ];
}

pub(crate) fn entry(number: u64) -> BlockEntry {
    BlockEntry {
        signal: Signal::Metrics,
        file: number.to_string(),
        bytes: 1,
        crc: 0,
        facts: 1,
        series: 1,
        min_time: 0,
        max_time: 0,
        digest: number.into(),
        made_at: number,
        window_ms: 0,
        cold: None,
    }
}

pub(super) fn nonce_of(key: &str) -> Option<u64> {
    u64::from_str_radix(key.rsplit_once('-')?.1, 16).ok()
}

#[derive(Clone, Debug)]
pub(super) enum Entry {
    Add(BlockEntry),
    Remove(String),
    Change(ObjectChange),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Replica {
    applied: usize,
    pub(super) objects: Objects,
    pub(super) blocks: Vec<BlockEntry>,
}

impl Replica {
    pub(super) fn named(&self) -> impl Iterator<Item = &Arc<Object>> {
        self.objects.iter().chain(self.blocks.iter().filter_map(|block| block.cold.as_ref()))
    }

    /// Returns `false` at the end of the log.
    pub(super) fn apply_next(&mut self, log: &[Entry]) -> bool {
        match log.get(self.applied).cloned() {
            None => return false,
            Some(Entry::Add(block)) => self.blocks.push(block),
            Some(Entry::Remove(file)) => self.blocks.retain(|block| block.file != file),
            Some(Entry::Change(change)) => self.objects.apply(change),
        }
        self.objects.retain(|object| self.blocks.iter().any(|block| block.file == object.block.file));
        self.applied += 1;
        true
    }

    fn evict(&mut self) {
        for block in &mut self.blocks {
            *block = self.objects.get(&block.file).map_or_else(|| block.clone(), Object::evicted);
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Shard {
    pub(super) slots: (u16, u16),
    pub(super) log: Vec<Entry>,
    /// The first one leads.
    pub(super) replicas: BTreeMap<u64, Replica>,
}

impl Shard {
    pub(super) fn leader(&mut self) -> &mut Replica {
        let leader = self.replicas.values_mut().next().unwrap();
        while leader.apply_next(&self.log) {}
        leader
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Cluster {
    pub(super) tier: Tier,
    pub(super) shards: BTreeMap<u32, Shard>,
    /// The slots as the metadata has them. A split changes the shards first.
    pub(super) slots: BTreeMap<u32, (u16, u16)>,
    pub(super) backup: Option<u64>,
    /// Objects of running queries.
    pub(super) open: BTreeMap<u64, Vec<Arc<Object>>>,
    /// Objects that its sweeps have noted. No replica may name them afterwards.
    pub(super) noted: BTreeSet<u64>,
    pub(super) running_sweeps: usize,
    /// Whether it has yet to write a record after its disks were copied.
    pub(super) is_unannounced: bool,
}

impl Cluster {
    pub(super) fn folder(&self) -> String {
        self.tier.folder.clone().unwrap()
    }

    fn named(&self) -> impl Iterator<Item = &Arc<Object>> {
        let replicas = self.shards.values().flat_map(|shard| shard.replicas.values());
        replicas.flat_map(Replica::named).chain(self.open.values().flatten())
    }
}

#[derive(Debug, Default)]
pub(super) struct Folder {
    pub(super) keys: BTreeSet<String>,
    pub(super) records: BTreeSet<String>,
    pub(super) notes: Notes,
    pub(super) backups: BTreeMap<u64, Vec<Arc<Object>>>,
    /// Paths, by the folder of the cluster that needs them.
    pub(super) pins: BTreeMap<String, BTreeSet<String>>,
}

pub(super) struct Model {
    pub(super) rng: StdRng,
    pub(super) without: Without,
    pub(super) now_ms: u64,
    pub(super) clusters: BTreeMap<usize, Cluster>,
    pub(super) folders: BTreeMap<String, Folder>,
    pub(super) deleted: BTreeSet<u64>,
    /// A cluster and the one that runs on copies of its disks.
    copied: Option<[usize; 2]>,
    numbers: u64,
}

impl Model {
    pub(super) fn new(seed: u64, without: Without) -> Self {
        let (clusters, folders, deleted) = Default::default();
        let mut model = Self {
            rng: StdRng::seed_from_u64(seed),
            without,
            now_ms: 1_000 * DELAY_MS,
            clusters,
            folders,
            deleted,
            copied: None,
            numbers: 0,
        };
        model.found("/first".to_owned(), &[]);
        model
    }

    pub(super) fn number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    /// Adds a cluster with one shard, which borrows objects.
    pub(super) fn found(&mut self, folder: String, objects: &[Arc<Object>]) {
        let blocks = Vec::from_iter(objects.iter().map(Object::evicted));
        let replica = Replica { applied: 0, objects: Objects::from_blocks(&blocks), blocks };
        let shard = Shard {
            slots: (0, 4096),
            log: Vec::new(),
            replicas: (0..2).map(|_| (self.number(), replica.clone())).collect(),
        };
        let mut tier = Tier { pinned: objects.iter().map(|object| object.folder.clone()).collect(), ..Tier::default() };
        tier.apply(TierChange::Enable { folder: folder.clone() }, false);
        self.folders.insert(folder, Folder::default());
        let id = self.number() as usize;
        self.clusters.insert(
            id,
            Cluster { tier, slots: [(0, shard.slots)].into(), shards: [(0, shard)].into(), ..Cluster::default() },
        );
    }

    pub(super) fn any_cluster(&mut self) -> usize {
        *self.clusters.keys().choose(&mut self.rng).unwrap()
    }

    pub(super) fn change_something(&mut self, id: usize) {
        let number = self.number();
        // Copied disks are safe if both clusters begin a sweep within the delay.
        let may_wait = self.clusters.values().all(|cluster| !cluster.is_unannounced);
        let Self { rng, clusters, folders, .. } = self;
        let cluster = clusters.get_mut(&id).unwrap();
        let folder = folders.get_mut(&cluster.folder()).unwrap();
        let shard = cluster.shards.values_mut().choose(rng).unwrap();
        let replica = *shard.replicas.keys().choose(rng).unwrap();
        match rng.random_range(0..64) {
            0..10 if shard.leader().blocks.len() < 3 => shard.log.push(Entry::Add(entry(number))),
            0..16 => {
                let file = shard.leader().blocks.iter().choose(rng).map(|block| block.file.clone());
                shard.log.extend(file.map(Entry::Remove));
            }
            16..22 => drop(shard.replicas.get_mut(&replica).unwrap().apply_next(&shard.log)),
            22..34 if cluster.tier.active_folder().is_some() => shard.replicas.get_mut(&replica).unwrap().evict(),
            34..38 if shard.replicas.len() < 3 => drop(shard.replicas.insert(number, shard.replicas[&replica].clone())),
            34..38 => drop(shard.replicas.remove(&replica)),
            38..40 => {
                let nonce = shard.leader().objects.iter().choose(rng).map(|object| object.nonce);
                shard.log.extend(nonce.map(|nonce| Entry::Change(ObjectChange::Dropped { nonce })));
            }
            40..46 => drop(folder.backups.pop_first()),
            // The operator cancels a backup whose leader is paused.
            46..48 => cluster.backup = None,
            48..58 if may_wait => self.now_ms += rng.random_range(0..4 * DELAY_MS),
            58 if may_wait => self.now_ms -= rng.random_range(0..4 * DELAY_MS),
            59 if self.copied.is_none()
                && cluster.running_sweeps == 0
                && cluster.slots.len() == cluster.shards.len() =>
            {
                cluster.is_unannounced = true;
                let copy = Cluster { backup: None, open: BTreeMap::new(), ..cluster.clone() };
                clusters.insert(number as usize, copy);
                self.copied = Some([id, number as usize]);
            }
            60 => self.stop_copy(),
            _ => {}
        }
    }

    /// The operator stops one of two clusters with one id, and resumes the other.
    pub(super) fn stop_copy(&mut self) {
        let Some(mut both) = self.copied.take() else { return };
        both.rotate_left(self.rng.random_range(0..2));
        self.clusters.remove(&both[0]);
        let cluster = self.clusters.get_mut(&both[1]).unwrap();
        cluster.is_unannounced = false;
        resume(cluster, self.folders.get_mut(&cluster.folder()).unwrap());
    }

    /// Lets all replicas catch up, and ends everything that keeps an object besides them.
    pub(super) fn calm_down(&mut self) {
        for cluster in self.clusters.values_mut() {
            let folder = self.folders.get_mut(&cluster.folder()).unwrap();
            folder.backups.clear();
            if folder.records.iter().any(|record| !cluster.tier.records.contains(record))
                || cluster.tier.halted_by.is_some()
            {
                resume(cluster, folder);
            }
            let own = cluster.folder();
            for shard in cluster.shards.values_mut() {
                let borrowed = Vec::from_iter(
                    shard.replicas.values().flat_map(Replica::named).filter(|object| object.folder != own).cloned(),
                );
                shard.log.extend(borrowed.iter().map(|object| Entry::Remove(object.block.file.clone())));
                for replica in shard.replicas.values_mut() {
                    while replica.apply_next(&shard.log) {}
                }
            }
        }
    }

    pub(super) fn check(&self) -> Result<(), Violation> {
        for cluster in self.clusters.values() {
            for object in cluster.named() {
                if self.deleted.contains(&object.nonce) {
                    return Err(Violation(format!("a replica or a query lacks {}", object.path())));
                }
                if cluster.noted.contains(&object.nonce) {
                    return Err(Violation(format!("a sweep took {} for unused", object.path())));
                }
            }
        }
        let mut of_backups = self.folders.values().flat_map(|folder| folder.backups.values().flatten());
        of_backups
            .find(|object| self.deleted.contains(&object.nonce))
            .map_or(Ok(()), |object| Err(Violation(format!("a backup lacks {}", object.path()))))
    }

    pub(super) fn check_clean(&self) -> Result<(), Violation> {
        let named = BTreeSet::from_iter(self.clusters.values().flat_map(Cluster::named).map(|object| object.key()));
        let mut left = self.folders.values().flat_map(|folder| folder.keys.iter().chain(folder.pins.keys()));
        left.find(|key| !named.contains(*key)).map_or(Ok(()), |key| Err(Violation(format!("{key} stays for ever"))))
    }
}

/// An invariant that does not hold.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct Violation(String);

fn resume(cluster: &mut Cluster, folder: &mut Folder) {
    let round = folder.records.iter().filter_map(|record| Tier::round_of(record)).max().unwrap_or(0);
    folder.records.retain(|record| cluster.tier.records.contains(record));
    folder.notes = Notes::default();
    cluster.tier.apply(TierChange::Resume { round }, false);
}
