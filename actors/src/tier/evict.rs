//! Each replica's own work: it replaces blocks by their outlines, and fetches blocks back.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use tokio::time::Instant;
use tracing::debug;
use trine_store::model::Signal;
use trine_store::objects::Object;
use trine_store::shard::BlockEntry;

use super::plan::{Limit, Movable, moves, newest_ms};
use super::steps::{Step, ask};
use super::{Keeper, RETRY, TICK};
use crate::backup::BackupError;
use crate::error::chain;
use crate::meta::{Command, MetaState, Setting, TierChange};
use crate::shard::{Complaint, ShardHandle, WorkError};

const BLOCKS_AT_ONCE: usize = 4;
/// A plan is followed for so long. Then the settings or the disk may have changed.
const PLAN_AGE_MAX: Duration = Duration::from_secs(5);
/// Time for which the file of an evicted block stays on the disk.
const FREED_AFTER: Duration = Duration::from_secs(70);
/// The cache goes once the disk is so many percent above `tier.disk`.
const CACHE_PERCENT: u64 = 4;

/// A block that gets another local file.
#[derive(Clone)]
struct Move<'h> {
    handle: &'h ShardHandle,
    object: Arc<Object>,
    to_cold: bool,
}

impl Keeper {
    pub(super) async fn keep_evicting(&self) {
        let mut freed: VecDeque<(Instant, u64)> = VecDeque::new();
        loop {
            freed.retain(|(at, _)| at.elapsed() < FREED_AFTER);
            let done = self.move_blocks(freed.iter().map(|(_, bytes)| bytes).sum()).await;
            if done.is_empty() {
                tokio::time::sleep(TICK).await
            } else {
                freed.push_back((Instant::now(), done.iter().sum()))
            }
        }
    }

    /// Follows one plan. Returns the bytes that each finished move frees.
    async fn move_blocks(&self, freed_bytes: u64) -> Vec<u64> {
        let Some(now_ms) = self.now_ms().filter(|_| self.has_current_metadata()) else { return Vec::new() };
        let (meta, handles) = (self.context.meta(), self.context.handles());
        let mut planned = Vec::new();
        let mut movable = Vec::new();
        for handle in handles.values().filter(|handle| handle.group.has_caught_up()) {
            sort_blocks(handle, &meta, now_ms, &mut planned, &mut movable).await;
        }
        let mut limits = self.limits(&meta, freed_bytes).await;
        let blocks = Vec::from_iter(movable.iter().map(|(block, _)| *block));
        planned.extend(moves(&blocks, &mut limits).into_iter().map(|at| movable[at].1.clone()));
        self.lock().fetch_bytes = planned.iter().filter(|next| !next.to_cold).map(|next| next.object.block.bytes).sum();
        if meta.tier.is_enabled && limits.iter().any(Limit::is_exceeded) {
            self.ask_for_uploads().await;
        }
        planned.retain(|next| self.may_try(next.handle, &next.object.block.file));
        if let Some(first) = planned.iter().find(|next| next.to_cold)
            && let Err(error) = self.check_records(&meta).await
        {
            self.note(first.handle, &first.object.block.file, Err(error));
            planned.retain(|next| !next.to_cold);
        }
        let started = Instant::now();
        let work = Vec::from_iter(planned.into_iter().map(|next| self.try_move(next, started)));
        futures::stream::iter(work).buffer_unordered(BLOCKS_AT_ONCE).filter_map(std::future::ready).collect().await
    }

    /// Tells all leaders that this node is short of room.
    async fn ask_for_uploads(&self) {
        if self.lock().pressed_at.is_none_or(|at| at.elapsed() >= RETRY / 3) {
            let nodes = Vec::from_iter(self.context.live().keys().copied());
            join_all(nodes.into_iter().map(|node| ask::<()>(&self.context, node, &Step::Pressed))).await;
        }
    }

    /// The disk, and the size limits of retention.
    async fn limits(&self, meta: &MetaState, freed_bytes: u64) -> Vec<Limit> {
        let disk = self.context.disk.clone();
        let usage = tokio::task::spawn_blocking(move || disk.usage()).await.ok().flatten();
        let mut limits = self.size_limits();
        if let Some((used, all)) = usage {
            let max = (all / 100 * meta.setting(Setting::TierDisk))
                .min(all.saturating_sub(self.context.disk.reserve_bytes()));
            self.lock().is_disk_short = used > max + all / 100 * CACHE_PERCENT;
            limits.push(Limit { signal: None, used: used.saturating_sub(freed_bytes), max });
        }
        limits
    }

    pub(super) fn size_limits(&self) -> Vec<Limit> {
        let retention = &self.context.config.retention;
        let all =
            Signal::ALL.map(Some).into_iter().zip(retention.signals_bytes_max).chain([(None, retention.bytes_max)]);
        all.filter(|(_, max)| *max > 0)
            .map(|(signal, max)| Limit { signal, used: self.sum_blocks(signal, |entry| entry.bytes), max })
            .collect()
    }

    /// Adds up a figure of this node's blocks of one signal, or of all.
    pub(super) fn sum_blocks(&self, signal: Option<Signal>, figure: impl Fn(&BlockEntry) -> u64) -> u64 {
        let counts = |entry: &&BlockEntry| signal.is_none_or(|signal| signal == entry.signal);
        let of_replica = |handle: &ShardHandle| -> u64 {
            handle.observed().manifest.load().blocks.iter().filter(counts).map(&figure).sum()
        };
        self.context.handles().values().map(of_replica).sum()
    }

    /// Fails if the folder has a record that this node does not know. A cluster from copied disks may delete any object.
    async fn check_records(&self, meta: &MetaState) -> Result<(), BackupError> {
        let folder = meta.tier.active_folder().ok_or_else(|| BackupError::interrupted("the tier has stopped"))?;
        self.admit(folder).await?;
        let mut records = self.in_folder(folder, |directory, _| directory.records()).await?;
        records.retain(|record| !meta.tier.records.contains(record));
        if records.is_empty() {
            return Ok(());
        }
        self.context
            .meta_command(&Command::ChangeTier(TierChange::CheckRecords { records }))
            .await
            .map_err(BackupError::interrupted)?;
        Err(BackupError::interrupted("the bucket has a new record"))
    }

    async fn try_move(&self, next: Move<'_>, planned_at: Instant) -> Option<u64> {
        let Move { handle, object, to_cold } = &next;
        let has_room = *to_cold
            || self.context.disk.free_bytes()
                > self.context.disk.reserve_bytes() + object.block.bytes * BLOCKS_AT_ONCE as u64;
        if planned_at.elapsed() >= PLAN_AGE_MAX || !has_room || !self.may_try(handle, &object.block.file) {
            return None;
        }
        let moved = self.replace_file(&next).await;
        if let Err(error @ BackupError::Damaged { .. }) = &moved {
            handle.observed().set_suspect(&object.path(), true);
            if !to_cold {
                handle.complain(Complaint::unreadable(&object.block.file, error)).await;
            }
        }
        self.note(handle, &object.block.file, moved).then_some(if *to_cold { object.block.bytes } else { 0 })
    }

    /// The outline comes from the bucket, too. That proves that this node can read the object.
    async fn replace_file(&self, Move { handle, object, to_cold }: &Move<'_>) -> Result<(), BackupError> {
        let file = self.temporary(handle, if *to_cold { object.evicted() } else { object.block.clone() });
        let source = object.clone();
        let file = self
            .in_folder(&object.folder, move |directory, meter| {
                directory.fetch_object(&source, &file.entry, &file.path, meter).map(|()| file)
            })
            .await?;
        handle.put_in(file.entry.clone(), Some(file.path.clone())).await.map_err(|error| match error {
            WorkError::Replaced | WorkError::Stopped => BackupError::interrupted(error),
            error => BackupError::io("install", &file.path)(std::io::Error::other(chain(&error))),
        })?;
        debug!(shard = handle.shard, object.block.file, to_cold, "replaced the local file of a block");
        self.lock().evicted += u64::from(*to_cold);
        Ok(())
    }
}

/// Adds the blocks of a replica that must move, and those that may.
async fn sort_blocks<'h>(
    handle: &'h ShardHandle,
    meta: &MetaState,
    now_ms: i64,
    planned: &mut Vec<Move<'h>>,
    movable: &mut Vec<(Movable, Move<'h>)>,
) {
    let observed = handle.observed();
    let (objects, suspects, lost) =
        (observed.objects.load_full(), observed.suspects.load_full(), observed.lost.load_full());
    let needed = handle.needed_blocks();
    for entry in &observed.manifest.load_full().blocks {
        let live = objects.get(&entry.file).filter(|object| suspects.is_empty() || !suspects.contains(&object.path()));
        let Some(object) = live.or(entry.cold.as_ref()).filter(|_| !lost.contains_key(&entry.file)) else { continue };
        let is_cold = entry.cold.is_some();
        let next = |to_cold| Move { handle, object: object.clone(), to_cold };
        if object.block.digest != entry.digest {
            handle.complain(Complaint::Outvoted { file: entry.file.clone(), digest: object.block.digest }).await;
        } else if !meta.tier.is_enabled || needed.contains(&entry.file) {
            planned.extend(is_cold.then(|| next(false)));
        } else if is_cold && entry.cold.as_ref() != Some(object) {
            planned.push(next(true));
        } else if meta.open_restore().is_none() {
            // A restore fetches all outlines before any block.
            let newest_ms = newest_ms(entry, now_ms);
            let is_old = newest_ms.saturating_add_unsigned(meta.local_ms(entry.signal)) <= now_ms;
            let bytes = object.block.bytes.saturating_sub(object.outline_bytes);
            movable.extend(
                (!is_cold || !is_old)
                    .then(|| (Movable { signal: entry.signal, newest_ms, bytes, is_cold, is_old }, next(!is_cold))),
            );
        }
    }
}
