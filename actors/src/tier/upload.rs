//! A leader's work on its objects: it uploads blocks, copies borrowed objects, and drops damaged or unwanted ones.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::join_all;
use tokio::sync::Semaphore;
use tracing::{info, warn};
use trine_store::entry::encode_objects;
use trine_store::model::Signal;
use trine_store::objects::{Object, ObjectChange};
use trine_store::shard::{BLOCKS_DIR, BlockEntry, entry_of, unsettled, verify_block};

use super::plan::is_final;
use super::steps::check_object;
use super::{Keeper, RETRY, TICK};
use crate::backup::BackupError;
use crate::host::level::Level;
use crate::jobs::{Failure, InRestore, JobSpec, Jobs, Led, Next, Owner, Worker};
use crate::meta::{MetaState, Tier};
use crate::shard::{BlockSource, Complaint, ShardHandle};

/// Shards of a node that upload at a time.
const SHARDS_AT_ONCE: usize = 2;

/// Uploads go on in a restore, because its blocks may not fit on the disks.
const UPLOAD: JobSpec =
    JobSpec { name: "tier_upload", owner: Owner::ShardLeader, level: Level::THIRD, in_restore: InRestore::Runs };
const SUSPECTS: JobSpec =
    JobSpec { name: "tier_suspects", owner: Owner::EveryNode, level: Level::THIRD, in_restore: InRestore::Runs };

pub(super) fn start(jobs: &Jobs, keeper: &Arc<Keeper>) {
    let own = keeper.clone();
    let turns = Arc::new(Semaphore::new(SHARDS_AT_ONCE));
    // A cluster without a folder may still have borrowed objects.
    jobs.each_with(
        UPLOAD,
        |now| if now.meta.tier == Tier::default() { Vec::new() } else { now.led.clone() },
        move |led: Led| Uploader { keeper: own.clone(), turns: turns.clone(), shard: led.shard },
    );
    let own = keeper.clone();
    jobs.each(
        SUSPECTS,
        |now| Vec::from_iter((now.meta.tier != Tier::default()).then_some(())),
        move |()| own.clone().check_all_suspects(),
    );
}

/// The task of one led shard.
struct Uploader {
    keeper: Arc<Keeper>,
    /// The turns of all shards. The semaphore is fair, so a long backlog starves no other shard.
    turns: Arc<Semaphore>,
    shard: u32,
}

impl Worker for Uploader {
    async fn step(&mut self) -> Result<Next, Failure> {
        let keeper = &self.keeper;
        let Some(handle) = keeper.context.handles().get(&self.shard).cloned() else { return Ok(Next::After(TICK)) };
        let blocks = keeper.due_blocks(&handle);
        let bytes: u64 = blocks.iter().map(|entry| entry.whole().bytes).sum();
        keeper.lock().backlog.insert(self.shard, bytes);
        let _turn = self.turns.acquire().await?;
        if keeper.take_turn(&handle, blocks).await {
            return Ok(Next::Now);
        }
        match keeper.failure_of(self.shard).filter(|_| bytes > 0) {
            Some(reason) => Err(Failure::new(reason).retry_after(TICK)),
            None => Ok(Next::After(TICK)),
        }
    }
}

impl Drop for Uploader {
    fn drop(&mut self) {
        self.keeper.lock().backlog.remove(&self.shard);
    }
}

impl Keeper {
    /// The reason of a recent failure of the bucket, or of a block of this shard.
    fn failure_of(&self, shard: u32) -> Option<String> {
        let state = self.lock();
        let own = state.failed.iter().filter(|(key, _)| key.0 == shard).map(|(_, failure)| failure);
        state.outage.iter().chain(own).find(|(at, _)| at.elapsed() < 2 * RETRY).map(|(_, reason)| reason.clone())
    }

    async fn check_all_suspects(self: Arc<Self>) -> Result<Next, Failure> {
        let handles = self.context.handles();
        for handle in handles.values() {
            self.check_suspects(handle).await;
        }
        Ok(Next::After(TICK))
    }

    /// Works on one shard for about a tick. Returns whether a block was uploaded.
    async fn take_turn(&self, handle: &ShardHandle, mut blocks: Vec<BlockEntry>) -> bool {
        self.drop_unwanted(handle).await;
        blocks.retain(|entry| self.may_try(handle, &entry.file));
        self.keep_agreed(handle, &mut blocks).await;
        let started = tokio::time::Instant::now();
        let mut has_uploaded = false;
        for entry in blocks {
            if started.elapsed() < TICK && self.may_try(handle, &entry.file) {
                let uploaded = self.upload(handle, &entry).await;
                has_uploaded |= self.note(handle, &entry.file, uploaded);
            }
        }
        has_uploaded
    }

    /// The blocks of a led shard that need an object in the cluster's folder, oldest first.
    fn due_blocks(&self, handle: &ShardHandle) -> Vec<BlockEntry> {
        let meta = self.context.meta();
        let observed = handle.observed();
        let may_upload = meta.tier.is_enabled && handle.group.leads() && observed.level() >= Level::THIRD;
        let Some(now_ms) = self.now_ms().filter(|_| may_upload) else { return Vec::new() };
        let (manifest, objects) = (observed.manifest.load_full(), observed.objects.load_full());
        let is_pressed = self.lock().pressed_at.is_some_and(|at| at.elapsed() < RETRY);
        // Merges stop on a full disk, and beside a lost block.
        let awaits_merges = !is_pressed && observed.lost.load().is_empty();
        let mut due = Vec::new();
        for signal in Signal::ALL {
            let policy = meta.compaction_policy(&self.context.config.compaction, signal);
            let is_due = |entry: &&BlockEntry| match objects.get(&entry.file) {
                Some(object) => meta.tier.folder.as_ref() != Some(&object.folder) && !meta.is_unconfirmed(),
                None => entry.cold.is_some() || (entry.facts > 0 && is_final(entry, &policy, is_pressed, now_ms)),
            };
            let mut blocks = manifest.blocks.iter().filter(|entry| entry.signal == signal).filter(is_due).peekable();
            let unsettled = if blocks.peek().is_some() { unsettled(&policy, &manifest, now_ms) } else { continue };
            let needed = handle.needed_blocks();
            let stays = |entry: &&BlockEntry| {
                (!awaits_merges || !unsettled.contains(&*entry.file))
                    && !needed.contains(&entry.file)
                    && !observed.lost.load().contains_key(&entry.file)
            };
            due.extend(
                blocks.filter(stays).filter(|entry| is_pressed || self.has_rested(handle, entry, &meta)).cloned(),
            );
        }
        // Copies come last, because their old bucket may not answer.
        due.sort_by_key(|entry| entry.cold.is_some());
        due
    }

    /// Old data that is imported gets the time to be merged with its neighbours, because cold blocks are never merged.
    fn has_rested(&self, handle: &ShardHandle, entry: &BlockEntry, meta: &MetaState) -> bool {
        if entry.cold.is_some() || handle.observed().objects.load().get(&entry.file).is_some() {
            return true;
        }
        let rest_ms = self.context.config.compaction.settle_ms.min(meta.local_ms(entry.signal));
        let written =
            std::fs::metadata(self.dir_of(handle).join(BLOCKS_DIR).join(&entry.file)).and_then(|file| file.modified());
        written.ok().and_then(|at| at.elapsed().ok()).is_none_or(|age| age.as_millis() >= u128::from(rest_ms))
    }

    /// Keeps the blocks whose digest a majority of the voters has, because the object will be the only copy.
    async fn keep_agreed(&self, handle: &ShardHandle, blocks: &mut Vec<BlockEntry>) {
        if blocks.is_empty() {
            return;
        }
        let voters = handle.group.status().voters;
        let lists = join_all(voters.values().map(|node| self.context.peers.list_blocks(*node, handle.shard))).await;
        let mut votes: BTreeMap<(String, u128), usize> = BTreeMap::new();
        for listed in lists.into_iter().flatten().flat_map(|list| list.blocks) {
            *votes.entry((listed.entry.file, listed.entry.digest)).or_default() += 1;
        }
        let agreed: BTreeMap<String, u128> =
            votes.into_iter().filter(|(_, count)| 2 * count > voters.len()).map(|(key, _)| key).collect();
        for entry in std::mem::take(blocks) {
            match agreed.get(&entry.file) {
                Some(digest) if *digest == entry.digest => blocks.push(entry),
                Some(&digest) => handle.complain(Complaint::Outvoted { file: entry.file, digest }).await,
                None => {}
            }
        }
    }

    async fn upload(&self, handle: &ShardHandle, entry: &BlockEntry) -> Result<(), BackupError> {
        let meta = self.context.meta();
        let folder = meta.tier.active_folder().ok_or_else(|| BackupError::interrupted("the tier has stopped"))?;
        let object = Object {
            block: entry.whole().clone(),
            folder: folder.to_owned(),
            shard: handle.shard,
            round: meta.tier.round.max(handle.observed().objects.load().round),
            nonce: rand::random(),
            outline_bytes: entry.bytes,
            outline_crc: entry.crc,
        };
        // A share that is not mounted must get no file, and an outage should cost no CPU.
        self.admit(folder).await?;
        let uploaded = match entry.cold.clone() {
            Some(source) => self.copy(handle, source, object).await,
            None => {
                let path = self.dir_of(handle).join(BLOCKS_DIR).join(&entry.file);
                self.in_folder(folder, move |directory, meter| {
                    verify_block(&path, &object.block).map_err(BackupError::io("decode", &path))?;
                    directory.upload_object(&path, object, meter)
                })
                .await
            }
        };
        if let Some(error) = uploaded.as_ref().err().filter(|error| error.file().is_some()) {
            handle.complain(Complaint::unreadable(&entry.file, error)).await;
        }
        let object = Arc::new(uploaded?);
        change_objects(handle, ObjectChange::Stored(object.clone())).await?;
        info!(shard = handle.shard, entry.file, key = object.key(), bytes = object.bytes(), "uploaded a block");
        let mut state = self.lock();
        state.uploaded += 1;
        state.backlog.entry(handle.shard).and_modify(|bytes| *bytes = bytes.saturating_sub(object.block.bytes));
        Ok(())
    }

    /// Copies an object inside the store, or else through this node's disk.
    async fn copy(&self, handle: &ShardHandle, source: Arc<Object>, object: Object) -> Result<Object, BackupError> {
        let holder = self.context.directory(&source.folder)?;
        let fetched = self.temporary(handle, source.block.clone());
        self.in_folder(&object.folder.clone(), move |directory, meter| {
            if directory.copy_object(&source, &object, meter)? {
                return Ok(object);
            }
            holder.fetch_object(&source, &fetched.entry, &fetched.path, meter)?;
            // T3: the failed copy may still arrive.
            directory.upload_object(&fetched.path, Object { nonce: rand::random(), ..object }, meter)
        })
        .await
    }

    /// Has the leader verify the objects that a reader, a scrub or a sweep doubts.
    async fn check_suspects(&self, handle: &ShardHandle) {
        for path in handle.observed().suspects.load_full().iter() {
            if !handle.observed().objects.load().iter().any(|object| object.path() == *path) {
                handle.observed().set_suspect(path, false);
            } else if let Some(leader) = handle.group.leader_node().filter(|_| self.may_try(handle, path)) {
                let checked = check_object(&self.context, leader.0, handle.shard, path).await;
                // A damaged one stays a suspect until this replica's log has dropped it.
                self.note(handle, path, checked.map(|is_sound| handle.observed().set_suspect(path, !is_sound)));
            }
        }
    }

    /// Reads a whole object, and drops it if it is damaged. Returns whether it is live and sound. Leader only.
    pub(super) async fn verify(&self, handle: &ShardHandle, path: &str) -> Result<bool, BackupError> {
        let Some(object) = handle.observed().objects.load().iter().find(|object| object.path() == path).cloned() else {
            return Ok(false);
        };
        let read = object.clone();
        let error =
            match self.in_folder(&object.folder, move |directory, meter| directory.check_object(&read, meter)).await {
                Err(error @ BackupError::Damaged { .. }) => error,
                checked => return checked.map(|()| true),
            };
        warn!(shard = handle.shard, object.block.file, %error, "an object is damaged, uploading its block again");
        change_objects(handle, ObjectChange::Dropped { nonce: object.nonce }).await?;
        if entry_of(&handle.observed().manifest.load(), &object.block.file).is_some_and(|entry| entry.cold.is_some()) {
            handle.complain(Complaint::unreadable(&object.block.file, error)).await;
        }
        Ok(false)
    }

    /// Without a tier, an object goes once its block is back on this leader's disk. Other replicas still name it until then.
    async fn drop_unwanted(&self, handle: &ShardHandle) {
        if self.context.meta().tier.is_enabled || !handle.group.leads() || !self.has_current_metadata() {
            return;
        }
        let objects = handle.observed().objects.load_full();
        for entry in &handle.observed().manifest.load_full().blocks {
            if let Some(object) = objects.get(&entry.file).filter(|_| entry.cold.is_none())
                && change_objects(handle, ObjectChange::Dropped { nonce: object.nonce }).await.is_err()
            {
                return;
            }
        }
    }

    pub(super) fn has_current_metadata(&self) -> bool {
        self.context.meta.get().is_some_and(|meta| meta.group.has_caught_up())
    }
}

pub(super) async fn change_objects(handle: &ShardHandle, change: ObjectChange) -> Result<(), BackupError> {
    let failed = |error: &dyn std::fmt::Display| BackupError::interrupted(format!("shard {}: {error}", handle.shard));
    if handle.observed().level() < Level::THIRD {
        return Err(failed(&"its feature level is below 3"));
    }
    let seals = matches!(change, ObjectChange::Round(_));
    // A leader without a majority must not hold up the other shards.
    let proposed = tokio::time::timeout(RETRY, handle.propose(encode_objects(&change), seals)).await;
    proposed.map_err(|error| failed(&error))?.map(drop).map_err(|error| failed(&error))
}
