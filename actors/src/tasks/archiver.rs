//! Archives the logs of the shards that this node leads, and the metadata's tables, between two backups.
//!
//! A log is purged only behind a seal, so the archiver writes after each seal and at each backup. The purge waits for it,
//! but not for long: a directory that fails must not fill the node's disk. The next backup then finds a gap, and the
//! times before it cannot be restored.
//!
//! Followers wait too, until they see the entries in the directory, because any of them may be the next to archive.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Mutex;
use tracing::warn;
use trine_raft::{Payload, ReplicaId, read_log};
use trine_store::shard::ArchivedLog;

use super::blocking;
use crate::backup::{BackupError, Directory};
use crate::clock::unix_ms;
use crate::context::NodeContext;
use crate::device::WalDevice;
use crate::meta::{Export, MetaState, encode_export};
use crate::shard::ShardHandle;

const TICK: Duration = Duration::from_millis(500);
/// Bytes of entries at which a file is closed.
const FILE_BYTES: usize = 8 << 20;
const WARN_EVERY: Duration = Duration::from_secs(60);

/// The place of one replica in a shard's archive.
#[derive(Debug)]
struct Place {
    /// Directory, replica and term of leadership that `next` holds for.
    of: (Directory, u64, Option<u64>),
    /// Index of the first entry that the archive lacks.
    next: u64,
}

pub(crate) struct Archiver {
    context: Arc<NodeContext>,
    /// By shard. One shard is archived at a time.
    places: Mutex<BTreeMap<u32, Place>>,
}

impl Archiver {
    pub(crate) fn new(context: Arc<NodeContext>) -> Self {
        Self { context, places: Mutex::default() }
    }

    /// Runs until it is aborted.
    pub(crate) async fn run(self: Arc<Self>) {
        let (mut tables, mut warned) = (None, None::<Instant>);
        loop {
            tokio::time::sleep(TICK).await;
            let meta = self.context.meta();
            let Some(directory) = meta.backups.archive(unix_ms()).and_then(|to| Directory::new(to).ok()) else {
                continue;
            };
            if let Err(error) = self.round(&directory, meta, &mut tables).await
                && warned.is_none_or(|at| at.elapsed() >= WARN_EVERY)
            {
                warned = Some(Instant::now());
                warn!(%error, "the logs are not archived; times up to the next backup may not be restorable");
            }
        }
    }

    async fn round(
        &self,
        directory: &Directory,
        meta: Arc<MetaState>,
        tables: &mut Option<Arc<MetaState>>,
    ) -> Result<(), BackupError> {
        for handle in self.context.handles().values() {
            let sealed = handle.observed().manifest.load().position.index;
            match handle.group.status().is_leader {
                true => self.archive(handle, directory, sealed).await?,
                false => self.follow(handle, directory, sealed).await?,
            }
        }
        if !self.context.meta.get().is_some_and(|meta| meta.group.status().is_leader) {
            *tables = None;
        } else if tables.as_ref().is_none_or(|before| have_changed(before, &meta)) {
            let (directory, state) = (directory.clone(), MetaState::clone(&meta));
            let export = move || encode_export(&Export { state, ..Export::default() });
            blocking(move || {
                directory.cluster().and_then(|_| Directory::write(&directory.tables_at(unix_ms()), &export()))
            })
            .await?;
            *tables = Some(meta);
        }
        Ok(())
    }

    /// Keeps a follower's log until the archive has it. An archive that makes no progress renews nothing.
    async fn follow(&self, handle: &ShardHandle, directory: &Directory, sealed: u64) -> Result<(), BackupError> {
        // Without a term, so that this replica looks into the directory again once it leads.
        let (shard, of) = (handle.shard, (directory.clone(), handle.replica, None));
        let mut places = self.places.lock().await;
        let known = places.get(&shard).filter(|place| place.of == of).map(|place| place.next);
        let next = match known {
            Some(next) if next > sealed => next,
            _ => {
                let directory = directory.clone();
                blocking(move || match known {
                    Some(known) => Ok(directory.log_end(shard)?.unwrap_or(0).max(known)),
                    None => directory.first_unarchived(shard, sealed),
                })
                .await?
            }
        };
        if next > sealed || known != Some(next) {
            handle.observed().unarchived.set(next);
        }
        places.insert(shard, Place { of, next });
        Ok(())
    }

    /// Archives a shard's log up to an entry that is applied.
    pub(super) async fn archive(
        &self,
        handle: &ShardHandle,
        directory: &Directory,
        through: u64,
    ) -> Result<(), BackupError> {
        let Some(wal) = self.context.wal() else { return Ok(()) };
        let (shard, replica, device) = (handle.shard, handle.replica, WalDevice(wal.clone()));
        let of = (directory.clone(), replica, Some(handle.group.status().term));
        let mut places = self.places.lock().await;
        let known = places.get(&shard).filter(|place| place.of == of).map(|place| place.next);
        let next = match known {
            Some(next) if next > through => next,
            _ => {
                let (directory, cluster) = (directory.clone(), self.context.cluster_id());
                blocking(move || {
                    if directory.cluster()? != cluster {
                        return Err(BackupError::NotABackup { directory: directory.name() });
                    }
                    let next = known.map_or_else(|| directory.first_unarchived(shard, through), Ok)?;
                    write(&directory, (&device, ReplicaId(replica), shard), next, through + 1)
                })
                .await?
            }
        };
        places.insert(shard, Place { of, next });
        handle.observed().unarchived.set(next);
        Ok(())
    }
}

/// Writes the entries `next..end`, as far as the log has them. Returns the index of the first entry that the archive lacks.
fn write(
    directory: &Directory,
    (device, replica, shard): (&WalDevice, ReplicaId, u32),
    mut next: u64,
    end: u64,
) -> Result<u64, BackupError> {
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
            let log = open.get_or_insert_with(|| ArchivedLog::new(shard, index));
            log.push(if let Payload::Normal(bytes) = &entry.payload { bytes } else { &[] });
        }
    }
    open.map_or(Ok(()), |log| directory.write_log(&log)).map(|()| next)
}

/// Whether a table differs that a restore brings back.
fn have_changed(before: &MetaState, now: &MetaState) -> bool {
    let is_same = before.rules == now.rules && before.tokens == now.tokens && before.line_deletes == now.line_deletes;
    !is_same || before.settings != now.settings || before.demotions != now.demotions
}
