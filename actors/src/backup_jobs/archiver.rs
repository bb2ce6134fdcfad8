//! Archives the logs of the shards that this node leads, and the metadata's tables, behind a backup.
//!
//! A log is purged only behind a seal, so the archiver writes after each seal and at each backup. The purge waits for it,
//! but not for long: a directory that fails must not fill the node's disk. The next backup then finds a gap, and the
//! times before it cannot be restored.
//!
//! From level 3 on it also writes each log's tail at an interval. Before that it proposes an entry that changes nothing,
//! whose time proves that an idle shard's archive is whole.
//!
//! Followers wait too, until they see the entries in the directory, because any of them may be the next to archive.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::Mutex;
use tokio::time::Instant;
use trine_raft::{Payload, ReplicaId, read_log};
use trine_store::entry::encode_raise;
use trine_store::shard::ArchivedLog;
use trine_store::slots::{PastSplit, Share};

use super::{admit, blocking};
use crate::backup::{BackupError, BackupHealth, Directory, NodeTails, Tail, TailSplit};
use crate::context::NodeContext;
use crate::host::device::WalDevice;
use crate::host::level::Level;
use crate::jobs::{Failure, InRestore, JobSpec, Jobs, Next, Owner, Worker};
use crate::meta::{Export, MetaState, Target, encode_export};
use crate::shard::ShardHandle;

const TICK: Duration = Duration::from_millis(500);
/// Bytes of entries at which a file is closed.
const FILE_BYTES: usize = 8 << 20;
/// Bytes and entries at which a tail becomes a file. A smaller one is written again and again.
const TAIL_BYTES: usize = 1 << 20;
const TAIL_ENTRIES: u64 = 4096;
const TAIL_EVERY: Duration = Duration::from_secs(5);
/// Pause after a failure, and between two listings of a follower, in a bucket. Each request there costs money.
const BUCKET_PAUSE: Duration = Duration::from_secs(5);
/// Time limit for the entry that ends a tail.
const ENTRY_PATIENCE: Duration = Duration::from_secs(2);
/// Interval at which the result of the verifications is read. The end of an operation has it read at once.
const VERIFIED_EVERY: Duration = Duration::from_secs(60);

const ARCHIVE: JobSpec =
    JobSpec { name: "archive", owner: Owner::EveryNode, level: Level::SECOND, in_restore: InRestore::WaitsForData };

/// The place of one replica in a shard's archive.
#[derive(Debug)]
struct Place {
    /// Directory, replica and term of leadership that `next` holds for.
    of: (Directory, u64, Option<u64>),
    /// Index of the first entry that the archive lacks.
    next: u64,
    /// Entries before this index have their copies in `deletions/`. A tail is read again and again.
    noted: u64,
    /// Time of a follower's last look into the directory.
    looked_at: Option<Instant>,
}

/// The archives of this node, by [`Target`]. They share no task or lock, so a directory that hangs stops only its own.
pub(crate) struct Archiver([Arc<Lane>; 2]);

impl Archiver {
    pub(crate) fn new(context: Arc<NodeContext>) -> Self {
        let lane =
            |target| Lane { context: context.clone(), target, places: Mutex::default(), health: Default::default() };
        Self(Target::ALL.map(lane).map(Arc::new))
    }

    pub(super) fn start(&self, jobs: &Jobs) {
        let lanes = self.0.clone();
        jobs.each_with(
            ARCHIVE,
            // The history is in the key, because a new archive needs the tables again.
            |now| {
                let meta = &now.meta;
                Vec::from_iter(
                    meta.backup_plans().map(|plan| (meta.target_of(&plan.to), plan.to.clone(), meta.writers.history)),
                )
            },
            move |(target, to, _): (Target, String, u64)| Rounds {
                lane: lanes[target as usize].clone(),
                to,
                tables: None,
                tails_at: Instant::now(),
                verified_at: None,
            },
        );
    }

    /// The worse state of the two directories.
    pub(crate) fn health(&self) -> BackupHealth {
        let all = self.0.each_ref().map(|lane| *lane.health());
        BackupHealth {
            verified_ms: all.iter().map(|one| one.verified_ms).filter(|ms| *ms > 0).min().unwrap_or(0),
            damaged_files: all.iter().map(|one| one.damaged_files).sum(),
            has_archive_failed: all.iter().any(|one| one.has_archive_failed),
        }
    }

    /// Archives a shard's log up to an entry that was applied before the admission, if the directory gets the logs.
    pub(super) async fn archive(
        &self,
        handle: &ShardHandle,
        directory: &Directory,
        through: u64,
    ) -> Result<(), BackupError> {
        for lane in &self.0 {
            if lane.leads_to(&directory.name()) {
                lane.write(handle, directory, through, None).await?;
            }
        }
        Ok(())
    }
}

/// The way of the logs to one target.
struct Lane {
    context: Arc<NodeContext>,
    target: Target,
    /// By shard. One shard is archived at a time.
    places: Mutex<BTreeMap<u32, Place>>,
    health: std::sync::Mutex<BackupHealth>,
}

impl Lane {
    fn health(&self) -> MutexGuard<'_, BackupHealth> {
        self.health.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn leads_to(&self, directory: &str) -> bool {
        self.context.meta().archive_of(self.target, self.context.stamp_ms()) == Some(directory)
    }

    async fn write_tails(&self, directory: &Directory) -> Result<(), BackupError> {
        let handles = self.context.handles();
        let led: Vec<_> = handles
            .values()
            .filter(|handle| handle.group.leads() && handle.observed().level() >= Level::THIRD)
            .collect();
        let ends = join_all(
            led.iter()
                .map(|handle| tokio::time::timeout(ENTRY_PATIENCE, handle.propose(encode_raise(Level::THIRD), false))),
        );
        let ends = ends.await;
        let directory = &admit(&self.context, directory).await?;
        let mut renewed_at = Instant::now();
        let mut tails = NodeTails::default();
        for (handle, end) in led.iter().zip(ends) {
            let Ok(Ok(through)) = end else { continue };
            let view = handle.view();
            let own =
                view.share().map_or(&[][..], Share::splits).rsplit(|past| past.is_child).next().unwrap_or_default();
            let split = |&PastSplit { split, index, time_ms, .. }| TailSplit {
                child: split.child,
                at: split.at,
                index,
                time_ms,
            };
            if let Some(tail) = self.write(handle, directory, through, Some(own.iter().map(split).collect())).await? {
                let directory = directory.clone();
                tails = blocking(move || tails.add(&directory, &tail).map(|()| tails)).await?;
            }
            // The tails of all shards may take longer than a purge waits.
            if renewed_at.elapsed() >= TAIL_EVERY {
                self.archive_seals(directory).await?;
                renewed_at = Instant::now();
            }
        }
        let (directory, node) = (directory.clone(), self.context.node_id());
        blocking(move || directory.write_node_tails(node, &tails)).await
    }

    /// Archives or follows each log up to its last seal. That also keeps the rest of each log from the purge.
    async fn archive_seals(&self, directory: &Directory) -> Result<(), BackupError> {
        let handles = self.context.handles();
        let seals = Vec::from_iter(handles.values().map(|handle| handle.observed().manifest.load().position.index));
        let mut admitted = None;
        for (handle, sealed) in handles.values().zip(seals) {
            if !handle.group.is_leader() {
                self.follow(handle, directory, sealed).await?;
                continue;
            }
            let of = (directory.clone(), handle.replica, Some(handle.group.term()));
            let next =
                self.places.lock().await.get(&handle.shard).filter(|place| place.of == of).map(|place| place.next);
            if let Some(next) = next.filter(|next| *next > sealed) {
                handle.observed().unarchived[self.target as usize].set(next);
                continue;
            }
            if admitted.is_none() {
                admitted = Some(admit(&self.context, directory).await?);
            }
            self.write(handle, admitted.as_ref().unwrap_or(directory), sealed, None).await?;
        }
        Ok(())
    }

    async fn round(&self, directory: &Directory, tables: &mut Option<Arc<MetaState>>) -> Result<(), BackupError> {
        self.archive_seals(directory).await?;
        let meta = self.context.meta();
        if !self.context.meta.get().is_some_and(|meta| meta.group.is_leader()) {
            *tables = None;
        } else if tables.as_ref().is_none_or(|before| have_changed(before, &meta)) {
            let time_ms = self.context.stamp_ms();
            let directory = admit(&self.context, directory).await?;
            let export = Export { state: MetaState::clone(&meta), ..Export::default() };
            blocking(move || directory.write(&directory.tables_at(time_ms), &encode_export(&export))).await?;
            *tables = Some(meta);
        }
        Ok(())
    }

    /// Keeps a follower's log until the archive has it. An archive that makes no progress renews nothing.
    async fn follow(&self, handle: &ShardHandle, directory: &Directory, sealed: u64) -> Result<(), BackupError> {
        // Without a term, so that this replica looks into the directory again once it leads.
        let (shard, of) = (handle.shard, (directory.clone(), handle.replica, None));
        let mut places = self.places.lock().await;
        let place = places.get(&shard).filter(|place| place.of == of);
        let known = place.map(|place| place.next);
        let mut looked_at = place.and_then(|place| place.looked_at);
        let is_early = directory.bucket().and(looked_at).is_some_and(|at| at.elapsed() < BUCKET_PAUSE);
        let next = match known {
            Some(next) if next > sealed || is_early => next,
            _ => {
                looked_at = Some(Instant::now());
                let directory = directory.clone();
                blocking(move || match known {
                    Some(known) => Ok(directory.log_end(shard)?.unwrap_or(0).max(known)),
                    None => directory.first_unarchived(shard, sealed),
                })
                .await?
            }
        };
        if next > sealed || known != Some(next) {
            handle.observed().unarchived[self.target as usize].set(next);
        }
        places.insert(shard, Place { of, next, noted: 0, looked_at });
        Ok(())
    }

    /// With the shard's splits, it returns the last entries as its tail, which the caller writes.
    async fn write(
        &self,
        handle: &ShardHandle,
        directory: &Directory,
        through: u64,
        splits: Option<Vec<TailSplit>>,
    ) -> Result<Option<Tail>, BackupError> {
        let level = self.context.meta().level.max(handle.observed().level());
        let Some(wal) = self.context.wal() else { return Ok(None) };
        let (shard, replica, device) = (handle.shard, handle.replica, WalDevice(wal.clone()));
        let of = (directory.clone(), replica, Some(handle.group.term()));
        let mut places = self.places.lock().await;
        let place = places.get(&shard).filter(|place| place.of == of);
        let known = place.map(|place| place.next);
        let noted = place.map_or(0, |place| place.noted);
        let (next, tail) = match known {
            Some(next) if next > through => (next, None),
            // A new leader finds its place at a seal.
            None if splits.is_some() => return Ok(None),
            _ => {
                let directory = directory.clone();
                blocking(move || {
                    let next = known.map_or_else(|| directory.first_unarchived(shard, through), Ok)?;
                    let last =
                        write_full(&directory, (&device, ReplicaId(replica), shard), next..through + 1, noted, level)?;
                    match (last, splits) {
                        (Some(log), Some(splits)) => {
                            shorten(&directory, Tail { splits, log }).map(|(next, tail)| (next, Some(tail)))
                        }
                        (None, Some(_)) => Ok((next, None)),
                        (last, None) => {
                            last.map_or(Ok(()), |log| directory.write_log(&log)).map(|()| (next.max(through + 1), None))
                        }
                    }
                })
                .await?
            }
        };
        let noted = tail.as_ref().map_or(noted, |tail: &Tail| tail.log.end_index());
        places.insert(shard, Place { of, next, noted, looked_at: None });
        handle.observed().unarchived[self.target as usize].set(next);
        Ok(tail)
    }
}

/// The task that keeps one directory's archive current.
struct Rounds {
    lane: Arc<Lane>,
    to: String,
    /// The metadata whose tables this task has archived last.
    tables: Option<Arc<MetaState>>,
    tails_at: Instant,
    /// The last ended operation and the time at the last look at the verifications.
    verified_at: Option<(Option<String>, Instant)>,
}

impl Worker for Rounds {
    async fn step(&mut self) -> Result<Next, Failure> {
        let context = self.lane.context.clone();
        let meta = context.meta();
        self.read_verified(&meta).await;
        // A step may begin just after a restore has, while the replicas of the empty cluster are still open.
        let is_wanted = self.lane.leads_to(&self.to) && meta.open_restore().is_none();
        let done = if is_wanted { self.archive(meta.writers.history).await } else { Ok(()) };
        self.lane.health().has_archive_failed = done.is_err();
        done.map(|()| Next::After(TICK)).map_err(|error| {
            let is_bucket = context.directory(&self.to).is_ok_and(|directory| directory.bucket().is_some());
            let text = format!("the logs are not archived; times up to the next backup may not be restorable: {error}");
            Failure::new(text).retry_after(if is_bucket { BUCKET_PAUSE } else { TICK })
        })
    }
}

impl Rounds {
    async fn archive(&mut self, history: u64) -> Result<(), BackupError> {
        let directory = self.lane.context.directory(&self.to)?.in_history(history);
        let interval = directory
            .bucket()
            .map_or(TAIL_EVERY, |bucket| Duration::from_secs(bucket.client().config().archive_interval_s));
        self.lane.round(&directory, &mut self.tables).await?;
        // A round may have nothing to write, so only the tails prove that a failure is over.
        let has_failed = self.lane.health().has_archive_failed;
        if has_failed || self.tails_at.elapsed() >= interval {
            self.tails_at = Instant::now();
            self.lane.write_tails(&directory).await?;
        }
        Ok(())
    }

    /// A directory that cannot be read keeps its last result.
    async fn read_verified(&mut self, meta: &MetaState) {
        let ended = meta.balance.past.last().map(|last| last.id.clone());
        if self.verified_at.as_ref().is_some_and(|(seen, at)| *seen == ended && at.elapsed() < VERIFIED_EVERY) {
            return;
        }
        self.verified_at = Some((ended, Instant::now()));
        let Ok(directory) = self.lane.context.directory(&self.to) else { return };
        if let Ok(verified) = blocking(move || directory.check_present().and_then(|()| directory.verified())).await {
            let mut health = self.lane.health();
            (health.verified_ms, health.damaged_files) = (verified.time_ms, verified.damaged.len());
        }
    }
}

impl Drop for Rounds {
    fn drop(&mut self) {
        *self.lane.health() = BackupHealth::default();
    }
}

/// Writes the entries of a range that the log has, as far as they fill files. Returns the rest.
fn write_full(
    directory: &Directory,
    (device, replica, shard): (&WalDevice, ReplicaId, u32),
    Range { start: mut next, end }: Range<u64>,
    noted: u64,
    level: Level,
) -> Result<Option<ArchivedLog>, BackupError> {
    let mut open: Option<ArchivedLog> = None;
    while next < end {
        let entries = read_log(device, replica, next..end)
            .map_err(|error| BackupError::interrupted(format!("log of shard {shard}: {error}")))?;
        next = entries.last().map_or(end, |last| last.position.index + 1);
        for entry in entries {
            let index = entry.position.index;
            if let Some(log) = open.take_if(|log| log.end_index() != index || log.raw_bytes() >= FILE_BYTES) {
                directory.write_log(&log)?;
            }
            let bytes: &[u8] = if let Payload::Normal(bytes) = &entry.payload { bytes } else { &[] };
            if index >= noted {
                directory.note_deletion(shard, index, bytes, level)?;
            }
            open.get_or_insert_with(|| ArchivedLog::new(shard, index)).push(bytes);
        }
    }
    Ok(open)
}

/// A large tail becomes a file, and keeps only its last entry. Also returns the index of the first entry that the files lack.
fn shorten(directory: &Directory, tail: Tail) -> Result<(u64, Tail), BackupError> {
    let (first, end) = (tail.log.first_index, tail.log.end_index());
    if tail.log.raw_bytes() < TAIL_BYTES && end - first < TAIL_ENTRIES {
        return Ok((first, tail));
    }
    directory.write_log(&tail.log)?;
    let mut log = ArchivedLog::new(tail.log.shard, end - 1);
    log.push(tail.log.entries().last().map_or(&[][..], |(_, entry)| entry));
    Ok((end, Tail { log, ..tail }))
}

/// Whether a table differs that a restore brings back.
fn have_changed(before: &MetaState, now: &MetaState) -> bool {
    let is_same = before.rules == now.rules && before.tokens == now.tokens && before.line_deletes == now.line_deletes;
    !is_same
        || before.settings != now.settings
        || before.views.changes != now.views.changes
        || before.savings.changes != now.savings.changes
        || before.tenant_deletions.changes != now.tenant_deletions.changes
        || before.demotions != now.demotions
        || before.places.spreads != now.places.spreads
}
