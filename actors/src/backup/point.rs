//! A point in time that a directory can restore: its shards, its tables, and the state of each shard.

use std::path::Path;

use trine_store::entry::{Stamp, split_of};
use trine_store::model::Slot;
use trine_store::shard::{Manifest, Replay, ReplayError, ShardConfig};
use trine_store::slots::SlotRange;

use super::catalogue::{Catalogue, time_text};
use super::directory::{Directory, read_export};
use super::error::BackupError;
use super::verify::{Meter, Verification};
use crate::error::chain;
use crate::level::Level;
use crate::meta::{Export, MetaState};

/// Bytes that are read back before a restore begins. Damage in the rest shows while the cluster fills up.
const CHECKED_BYTES_MAX: u64 = 1 << 30;

/// A backup, and perhaps the logs from there up to a later time.
#[derive(Clone, Debug)]
pub(crate) struct Point {
    directory: Directory,
    pub(crate) base: Catalogue,
    /// The next backup, which names the logs. `None` for the time of `base` itself.
    next: Option<Catalogue>,
    /// Unix ms.
    pub(crate) at_ms: u64,
}

impl Point {
    /// Finds a time among the backups, or the newest backup.
    pub(crate) fn find(directory: &Directory, at_ms: Option<u64>) -> Result<Self, BackupError> {
        let mut listing = directory.list()?;
        let newest = listing.backups.last();
        let wanted_ms = at_ms.or(newest.map(|backup| backup.time_ms)).unwrap_or(0);
        let found = listing.backups.iter().find(|backup| backup.time_ms >= wanted_ms).and_then(|next| {
            let base = listing.previous(next).filter(|base| base.time_ms < wanted_ms);
            if next.time_ms == wanted_ms {
                Some((next.clone(), None))
            } else {
                Some((base?.clone(), Some(next.clone())))
            }
        });
        // A backup that cannot be read may be the one that is meant.
        let is_hidden =
            listing.unreadable.last().is_some_and(|(id, _)| at_ms.is_none() && Some(id) > newest.map(|b| &b.id));
        match (found.filter(|_| !is_hidden), listing.unreadable.pop()) {
            (Some((base, next)), _) => Ok(Self { directory: directory.clone(), base, next, at_ms: wanted_ms }),
            (None, Some((_, error))) => Err(error),
            (None, None) if listing.backups.is_empty() => Err(BackupError::Empty { directory: directory.name() }),
            (None, None) => {
                let (time, available) = (time_text(wanted_ms), listing.available());
                Err(BackupError::OutsideTimes { directory: directory.name(), time, available })
            }
        }
    }

    /// Fails if the restore would bring files or tables of a higher level into a cluster.
    pub(crate) fn check_level(&self, cluster: Level) -> Result<(), BackupError> {
        match std::iter::once(&self.base).chain(&self.next).find(|backup| backup.level > cluster.number()) {
            Some(above) => Err(BackupError::AboveCluster { backup: above.id.clone(), level: above.level, cluster }),
            None => Ok(()),
        }
    }

    /// Fails with the first damage among the files that the restore needs.
    pub(crate) fn check(&self) -> Result<(), BackupError> {
        let mut verification = Verification::new(&self.directory);
        verification.add_cut(&self.base);
        self.next.iter().for_each(|next| verification.add_logs(next));
        verification.run(&Meter::new(0), CHECKED_BYTES_MAX)?;
        verification.damage.into_iter().next().map_or(Ok(()), Err)
    }

    /// The metadata with the slots and tables of the time.
    pub(crate) fn tables(&self) -> Result<Export, BackupError> {
        let base = read_export(&self.directory.metadata(&self.base.id))?;
        let Some(next) = &self.next else { return Ok(base) };
        let MetaState { places, splits, .. } = read_export(&self.directory.metadata(&next.id))?.state;
        let mut slots = base.state.slots.clone();
        let since = splits.done.iter().skip(base.state.splits.done.len());
        // Splits of different shards may have ended in another order than their times. A new shard's own splits need it.
        for split in since.filter(|split| split.time_ms <= self.at_ms) {
            let at = slots.partition_point(|(first, _)| *first < split.at);
            if at > 0 && slots[at - 1].1 == split.shard {
                slots.insert(at, (split.at, split.child));
            }
        }
        let mut export = match next.tables.iter().rfind(|time_ms| **time_ms <= self.at_ms) {
            Some(time_ms) => read_export(&self.directory.tables_at(*time_ms))?,
            None => base,
        };
        // The later table of spread streams has the places of all restored lines.
        (export.state.slots, export.state.places) = (slots, places);
        Ok(export)
    }

    /// Brings the shard with these slots to the time. Blocks of the backup are listed and not copied; those that the logs
    /// make go into `dir`. Every node gets the same manifest.
    pub(crate) fn shard(&self, slots: SlotRange, dir: &Path, config: ShardConfig) -> Result<Manifest, BackupError> {
        let base = read_export(&self.directory.metadata(&self.base.id))?.state;
        let shard = base.shard_of(Slot(slots.first));
        let manifest = self.directory.read_manifest(&self.base.id, shard)?;
        let mut walk =
            Walk { replay: Replay::new(dir, config, manifest), shard, has: base.slots_of(shard), wanted: slots };
        while self.follow(&mut walk, dir)? {}
        if walk.has != Some(slots) {
            return Err(BackupError::damaged(
                &self.directory.logs(),
                format!("the log of shard {} lacks a split", walk.shard),
            ));
        }
        let index = walk.replay.index() + 1;
        walk.replay.forget_children().and_then(|()| walk.replay.finish(index)).map_err(failed(dir))
    }

    /// Applies one shard's log. Returns whether the walk goes on in the log of a new shard.
    fn follow(&self, walk: &mut Walk, dir: &Path) -> Result<bool, BackupError> {
        let shard = walk.shard;
        for file in self.next.iter().flat_map(|next| &next.logs).filter(|file| file.shard == shard) {
            let log = self.directory.read_log(*file)?;
            let applied = walk.replay.index();
            for (index, entry) in log.entries().filter(|(index, _)| *index > applied) {
                let split = split_of(entry).filter(|split| Some(split.before) == walk.has);
                // A split that the slots of the time show is applied, whatever another leader's clock said before it.
                let is_late = Stamp::read(entry).is_some_and(|stamp| stamp.time_ms > self.at_ms);
                if walk.has == Some(walk.wanted) && (is_late || split.is_some()) {
                    return Ok(false);
                }
                walk.replay.apply(index, entry).map_err(failed(dir))?;
                let Some(split) = split else { continue };
                if split.moved().contains(Slot(walk.wanted.first)) {
                    walk.replay.follow_child(split.child).map_err(failed(dir))?;
                    (walk.shard, walk.has) = (split.child, Some(split.moved()));
                    return Ok(true);
                }
                walk.has = Some(split.kept());
            }
        }
        Ok(false)
    }
}

/// A replay on its way from a shard of the backup to one of the restored time.
struct Walk {
    replay: Replay,
    shard: u32,
    has: Option<SlotRange>,
    wanted: SlotRange,
}

fn failed(dir: &Path) -> impl FnOnce(ReplayError) -> BackupError {
    let io = BackupError::io("replay the logs into", dir);
    move |error| io(std::io::Error::other(chain(&error)))
}
