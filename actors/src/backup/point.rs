//! A point in time that a directory can restore: its shards, its tables, and the state of each shard.

use std::collections::BTreeMap;
use std::path::Path;

use trine_store::entry::{Stamp, split_of};
use trine_store::model::{Signal, Slot};
use trine_store::objects::Objects;
use trine_store::shard::{BlockEntry, Manifest, Replay, ReplayError, ShardConfig};
use trine_store::slots::SlotRange;

use super::catalogue::{Catalogue, Listing, time_text};
use super::directory::Directory;
use super::error::BackupError;
use super::objects::is_object;
use super::tail::{Archive, Stretch};
use super::verify::{Meter, Verification};
use crate::error::chain;
use crate::host::level::Level;
use crate::meta::{Export, MetaState};

/// Bytes that are read back before a restore begins. Damage in the rest shows while the cluster fills up.
const CHECKED_BYTES_MAX: u64 = 1 << 30;

/// Request for a restore.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RestoreWish {
    pub from: String,
    /// Unix ms. `None`: the newest time that the directory has.
    pub at_ms: Option<u64>,
    /// Ids of the later deletions that are not to be repeated, or `all`.
    pub skip_deletions: Vec<String>,
    /// Whether the restore goes on without damaged blocks.
    pub allows_missing: bool,
}

/// A backup, and perhaps the logs from there up to a later time.
#[derive(Clone, Debug)]
pub(crate) struct Point {
    pub(super) directory: Directory,
    pub(crate) base: Catalogue,
    logs: Logs,
    /// Unix ms.
    pub(crate) at_ms: u64,
}

/// The way from a backup to a time.
#[derive(Clone, Debug)]
enum Logs {
    /// The time is that of the backup.
    None,
    /// The next backup names the logs.
    Listed(Catalogue),
    Behind(Archive),
}

/// A point whose files have passed their checks.
#[derive(Debug)]
pub(crate) struct CheckedPoint {
    pub(crate) point: Point,
    pub(crate) tables: Export,
    /// A sentence for each block that a shard will lack.
    pub(crate) missing: Vec<String>,
    pub(crate) warning: Option<String>,
}

impl Point {
    /// Finds and checks the point of a request. Without a time, damage behind the newest backup leads to that backup.
    pub(crate) fn choose(directory: &Directory, wish: &RestoreWish, level: Level) -> Result<CheckedPoint, BackupError> {
        let check = |at_ms: Option<u64>, warning: Option<String>| -> Result<CheckedPoint, BackupError> {
            let point = Self::find(directory, at_ms)?;
            point.check_level(level)?;
            let tables = point.tables()?;
            let missing = point.check(&tables.state, wish.allows_missing)?;
            Ok(CheckedPoint { point, tables, missing, warning })
        };
        let archive = [directory.tails(), directory.logs(), directory.tables()];
        let is_archived = |file: &Path| archive.iter().any(|dir| file.starts_with(dir));
        match check(wish.at_ms, None) {
            Err(error) if wish.at_ms.is_none() && error.file().is_some_and(is_archived) => {
                let warning = format!("the restore ends at the newest backup, because {error}");
                check(directory.list()?.backups.last().map(|newest| newest.time_ms), Some(warning))
            }
            checked => checked,
        }
    }

    /// Finds a time, or the newest one.
    pub(crate) fn find(directory: &Directory, at_ms: Option<u64>) -> Result<Self, BackupError> {
        let mut listing = directory.list()?;
        let unreadable = listing.unreadable.pop();
        // A backup that cannot be read may be the one that is meant.
        let is_hidden =
            |newest: &Catalogue| at_ms.is_none() && unreadable.as_ref().is_some_and(|(id, _)| *id > newest.id);
        let Some(newest) = listing.backups.last().filter(|newest| !is_hidden(newest)) else {
            return Err(unreadable.map_or(BackupError::Empty { directory: directory.name() }, |(_, error)| error));
        };
        let point = |(base, logs), at_ms| Ok(Self { directory: directory.clone(), base, logs, at_ms });
        if let Some((found, at_ms)) = at_ms.and_then(|at_ms| listed(&listing, at_ms)).zip(at_ms) {
            return point(found, at_ms);
        }
        let archive = directory.archive_behind(newest)?;
        match at_ms.unwrap_or(archive.until_ms) {
            at_ms if at_ms == newest.time_ms => point((newest.clone(), Logs::None), at_ms),
            at_ms if (newest.time_ms..=archive.until_ms).contains(&at_ms) => {
                point((newest.clone(), Logs::Behind(archive)), at_ms)
            }
            at_ms => {
                let (time, available) = (time_text(at_ms), listing.available(archive.until_ms));
                let outside = BackupError::OutsideTimes { directory: directory.name(), time, available };
                Err(unreadable.map_or(outside, |(_, error)| error))
            }
        }
    }

    /// Finds the point of a restore that has begun, for [`Self::shard`]. `behind` names the backup that was the newest one
    /// then, if the time lies behind it. All replicas must begin with it, although the old cluster may have made another.
    pub(crate) fn resume(directory: Directory, at_ms: u64, behind: Option<&str>) -> Result<Self, BackupError> {
        let Some(backup) = behind else { return Self::find(&directory, Some(at_ms)) };
        let base =
            directory.read_catalogue(backup)?.ok_or_else(|| BackupError::missing(&directory.catalogue(backup)))?;
        Ok(Self { directory, base, logs: Logs::Behind(Archive::default()), at_ms })
    }

    /// Whether the time lies behind the newest backup.
    pub(crate) fn is_behind(&self) -> bool {
        matches!(self.logs, Logs::Behind(_))
    }

    /// Fails if the restore would bring files or tables of a higher level into a cluster.
    pub(crate) fn check_level(&self, cluster: Level) -> Result<(), BackupError> {
        let (backup, level) = match &self.logs {
            Logs::None => (&self.base, self.base.level),
            Logs::Listed(next) => (next, next.level.max(self.base.level)),
            Logs::Behind(_) => (&self.base, self.base.level.max(Level::THIRD.number())),
        };
        match level > cluster.number() {
            true => Err(BackupError::AboveCluster { backup: backup.id.clone(), level, cluster }),
            false => Ok(()),
        }
    }

    /// Fails with the first damage among the files that the restore needs. If blocks may be missing, returns a sentence for
    /// each block that a shard will lack.
    fn check(&self, tables: &MetaState, allows_missing: bool) -> Result<Vec<String>, BackupError> {
        let mut verification = Verification::new(&self.directory);
        verification.add_cut(&self.base)?;
        match &self.logs {
            Logs::None => {}
            Logs::Listed(next) => verification.add_logs(&next.logs, &next.tables),
            Logs::Behind(archive) => verification.add_logs(&archive.logs, &[]),
        }
        verification.run(&Meter::new(0), CHECKED_BYTES_MAX)?;
        let mut damaged = BTreeMap::new();
        for damage in verification.damage {
            match damage.file().filter(|path| path.starts_with(self.directory.blocks()) || is_object(path)) {
                Some(path) if allows_missing => damaged.insert(path.to_owned(), damage.to_string()),
                Some(_) => return Err(BackupError::DamagedBlock { damage: Box::new(damage) }),
                None => return Err(damage),
            };
        }
        let mut missing = Vec::new();
        let base = self.directory.read_export(&self.directory.metadata(&self.base.id))?.state;
        for (first, shard) in tables.slots.iter().filter(|_| !damaged.is_empty()) {
            for block in &self.directory.read_manifest(&self.base.id, base.shard_of(Slot(*first)))?.blocks {
                let Some(damage) = damaged.get(&self.directory.block(block)) else { continue };
                missing.push(format!("shard {shard} lacks a block with {}, because {damage}", content(block)));
            }
        }
        Ok(missing)
    }

    /// The metadata with the slots and tables of the time.
    fn tables(&self) -> Result<Export, BackupError> {
        let base = self.directory.read_export(&self.directory.metadata(&self.base.id))?;
        let (places, since, times) = match &self.logs {
            Logs::None => return Ok(base),
            Logs::Listed(next) => {
                let MetaState { places, splits, .. } =
                    self.directory.read_export(&self.directory.metadata(&next.id))?.state;
                (places, splits.done.into_iter().skip(base.state.splits.done.len()).collect(), next.tables.clone())
            }
            Logs::Behind(archive) => {
                let mut times = self.directory.table_times()?;
                times.retain(|time_ms| *time_ms >= self.base.time_ms);
                let newest = times
                    .last()
                    .map(|time_ms| self.directory.read_export(&self.directory.tables_at(*time_ms)))
                    .transpose()?;
                (newest.as_ref().unwrap_or(&base).state.places.clone(), archive.splits.clone(), times)
            }
        };
        let mut slots = base.state.slots.clone();
        // Splits of different shards may have ended in another order than their times. A new shard's own splits need it.
        for split in since.iter().filter(|split| split.time_ms <= self.at_ms) {
            let at = slots.partition_point(|(first, _)| *first < split.at);
            if at > 0 && slots[at - 1].1 == split.shard {
                slots.insert(at, (split.at, split.child));
            }
        }
        let mut export = match times.iter().rfind(|time_ms| **time_ms <= self.at_ms) {
            Some(time_ms) => self.directory.read_export(&self.directory.tables_at(*time_ms))?,
            None => base,
        };
        // The later table of spread streams has the places of all restored lines.
        (export.state.slots, export.state.places) = (slots, places);
        Ok(export)
    }

    /// Brings the shard with these slots to the time. Blocks of the backup are listed and not copied; those that the logs
    /// make go into `dir`. Every node gets the same manifest.
    pub(crate) fn shard(&self, slots: SlotRange, dir: &Path, config: ShardConfig) -> Result<Manifest, BackupError> {
        let base = self.directory.read_export(&self.directory.metadata(&self.base.id))?.state;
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
        let manifest = walk.replay.forget_children().and_then(|()| walk.replay.finish(index)).map_err(failed(dir))?;
        // The pin covers only the objects of the backup itself, and the rounds were those of the old cluster.
        Ok(Manifest { objects: Objects::from_blocks(&manifest.blocks).into(), ..manifest })
    }

    /// Applies one shard's log. Returns whether the walk goes on in the log of a new shard.
    fn follow(&self, walk: &mut Walk, dir: &Path) -> Result<bool, BackupError> {
        let shard = walk.shard;
        let (files, tail) = match &self.logs {
            Logs::None => return Ok(false),
            Logs::Listed(next) => (next.logs.iter().copied().filter(|file| file.shard == shard).collect(), None),
            Logs::Behind(_) => {
                let Stretch { files, tail, .. } =
                    self.directory.stretch(shard, walk.replay.index() + 1, &self.directory.all_node_tails()?)?;
                (files, tail)
            }
        };
        for log in files.into_iter().map(|file| self.directory.read_log(file)).chain(tail.map(Ok)) {
            let log = log?;
            let applied = walk.replay.index();
            for (index, entry) in log.entries().filter(|(index, _)| *index > applied) {
                let split = split_of(entry).filter(|split| Some(split.before) == walk.has);
                // A split that the slots of the time show is applied, whatever another leader's clock said before it.
                let is_late = Stamp::read(entry).is_some_and(|stamp| stamp.time_ms > self.at_ms);
                if walk.has == Some(walk.wanted) && is_late {
                    return Ok(false);
                }
                if walk.has == Some(walk.wanted) && split.is_some() {
                    return self.end_early(shard);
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
        self.end_early(shard)
    }

    /// Ends a walk that has met no later entry. Only a catalogue can vouch that nothing is missing then.
    fn end_early(&self, shard: u32) -> Result<bool, BackupError> {
        let reason = format!("the log of shard {shard} ends before {}", time_text(self.at_ms));
        if self.is_behind() { Err(BackupError::damaged(&self.directory.logs(), reason)) } else { Ok(false) }
    }
}

/// Finds a time that is no later than the newest backup.
fn listed(listing: &Listing, at_ms: u64) -> Option<(Catalogue, Logs)> {
    let next = listing.backups.iter().find(|backup| backup.time_ms >= at_ms)?;
    if next.time_ms == at_ms {
        return Some((next.clone(), Logs::None));
    }
    let base = listing.previous(next).filter(|base| base.time_ms < at_ms)?;
    Some((base.clone(), Logs::Listed(next.clone())))
}

/// The facts of a block in words.
fn content(block: &BlockEntry) -> String {
    let (facts, per_ms) = match block.signal {
        Signal::Metrics => ("samples", 1),
        Signal::Logs => ("log lines", 1_000_000),
        Signal::Traces => ("spans", 1_000_000),
    };
    let [first, last] = [block.min_time, block.max_time].map(|time| time_text((time / per_ms).max(0) as u64));
    format!("{} {facts} from {first} to {last}", block.facts)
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
