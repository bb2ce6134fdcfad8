//! A point in time that a directory can restore: its shards, its tables, and the state of each shard.

use std::collections::BTreeMap;
use std::path::Path;

use trine_store::entry::{Stamp, split_of};
use trine_store::model::{Signal, Slot};
use trine_store::objects::Objects;
use trine_store::shard::{ArchivedLog, BlockEntry, Manifest, Replay, ReplayError, ShardConfig};
use trine_store::slots::SlotRange;

use super::catalogue::{Catalogue, Listing, time_text};
use super::dates::SLACK_MS;
use super::directory::Directory;
use super::error::BackupError;
use super::objects::is_object;
use super::tail::{Archive, Stretch};
use super::timeline::{MATCH_MS, Stamps, Timeline};
use super::verify::{Meter, Verification};
use crate::error::chain;
use crate::host::level::Level;
use crate::meta::{Export, MetaState, RestoreRoute};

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
    /// Without it, a shard stops at its first later stamp, as the releases below level 4 do.
    route: Option<RestoreRoute>,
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
    pub(crate) warnings: Vec<String>,
}

impl Point {
    /// Finds and checks the point of a request. Without a time, damage behind the newest backup leads to that backup.
    pub(crate) fn choose(directory: &Directory, wish: &RestoreWish, level: Level) -> Result<CheckedPoint, BackupError> {
        let check = |at_ms: Option<u64>, warning: Option<String>| -> Result<CheckedPoint, BackupError> {
            let point = Self::find(directory, at_ms)?;
            point.check_level(level)?;
            let mut warnings = point.check_origin(wish)?;
            warnings.extend(warning);
            let tables = point.tables()?;
            let missing = point.check(&tables.state, wish.allows_missing)?;
            Ok(CheckedPoint { point, tables, missing, warnings })
        };
        let archive = [directory.tails(), directory.logs(), directory.tables(), directory.histories()];
        let is_archived = |file: &Path| archive.iter().any(|dir| file.starts_with(dir));
        match check(wish.at_ms, None) {
            Err(error) if wish.at_ms.is_none() && error.file().is_some_and(is_archived) => {
                let warning = format!("the restore ends at the newest backup, because {error}");
                check(directory.dated_list(None)?.backups.last().map(|newest| newest.time_ms), Some(warning))
            }
            checked => checked,
        }
    }

    /// Fails if the restore would mix the data of two clusters, or choose between them. Returns warnings.
    fn check_origin(&self, wish: &RestoreWish) -> Result<Vec<String>, BackupError> {
        let mut warnings = Vec::new();
        for backup in [&self.base].into_iter().chain(self.next()) {
            if !matches!(self.logs, Logs::None) && self.directory.is_mixed(backup)? {
                return Err(BackupError::Mixed { backup: backup.id.clone(), time: time_text(backup.time_ms) });
            }
            if backup.is_misdated() {
                let time = time_text(backup.time_ms);
                warnings.push(format!("a wrong clock has dated backup {}; it was made at {time}", backup.id));
            }
        }
        if self.directory.is_forked(&self.base)? {
            if wish.at_ms.is_none() {
                let available = self.directory.dated_list(None)?.available(self.at_ms);
                return Err(BackupError::Forked { directory: self.directory.name(), available });
            }
            warnings.push(
                "two clusters with one id have used the directory. Data and deletions since the disks were copied may be \
                 those of the copy, and deletions since the halt are not repeated"
                    .to_owned(),
            );
        }
        let successors = self.directory.successors()?;
        if !successors.is_empty() {
            warnings.push(format!(
                "the cluster's newer backups went to {}. This directory lacks the data and the deletions since then; \
                 restore from there to get them",
                successors.join(" and ")
            ));
        }
        match self.directory.cluster() {
            Err(lost @ BackupError::NoMarker { .. }) => warnings.push(lost.to_string()),
            read => drop(read?),
        }
        Ok(warnings)
    }

    fn next(&self) -> Option<&Catalogue> {
        if let Logs::Listed(next) = &self.logs { Some(next) } else { None }
    }

    /// Fixes the files and entries that the replicas read.
    pub(crate) fn route(&self) -> RestoreRoute {
        let (ends, ceiling_ms) = match &self.logs {
            Logs::None => Default::default(),
            Logs::Listed(next) => (
                next.marks.iter().map(|mark| (mark.shard, mark.index + 1)).collect(),
                next.time_ms.saturating_add(SLACK_MS),
            ),
            Logs::Behind(archive) => (archive.ends.clone(), archive.ceiling_ms),
        };
        let next = self.next().map(|next| next.id.clone());
        RestoreRoute { base: self.base.id.clone(), base_ms: self.base.time_ms, next, ends, ceiling_ms }
    }

    /// Finds the point of a restore that has begun at level 4 or later, for [`Self::shard`].
    pub(crate) fn on_route(directory: &Directory, at_ms: u64, route: RestoreRoute) -> Result<Self, BackupError> {
        let read = |id| directory.read_catalogue(id)?.ok_or_else(|| BackupError::missing(&directory.catalogue(id)));
        let base = Catalogue { time_ms: route.base_ms, ..read(&route.base)? };
        let logs = match &route.next {
            Some(next) => Logs::Listed(read(next)?),
            None if route.ends.is_empty() => Logs::None,
            None => Logs::Behind(Archive::default()),
        };
        Ok(Self { directory: directory.of(&base), base, logs, at_ms, route: Some(route) })
    }

    /// Finds a time, or the newest one.
    pub(crate) fn find(directory: &Directory, at_ms: Option<u64>) -> Result<Self, BackupError> {
        let mut listing = directory.dated_list(at_ms)?;
        let unreadable = listing.unreadable.pop();
        // A backup that cannot be read may be the one that is meant.
        let is_hidden =
            |newest: &Catalogue| at_ms.is_none() && unreadable.as_ref().is_some_and(|(id, _)| *id > newest.id);
        let Some(newest) = listing.backups.last().filter(|newest| !is_hidden(newest)) else {
            return Err(unreadable.map_or(BackupError::Empty { directory: directory.name() }, |(_, error)| error));
        };
        let point = |(base, logs), at_ms| Ok(Self { directory: directory.of(&base), base, logs, at_ms, route: None });
        if let Some((found, at_ms)) = at_ms.and_then(|at_ms| listed(&listing, at_ms)).zip(at_ms) {
            return point(found, at_ms);
        }
        // The archive of a former history also goes on behind its last backup.
        if let Some(at_ms) = at_ms
            && let Some([last, next]) = listing.backups.windows(2).rfind(|pair| pair[0].time_ms < at_ms)
            && last.history != next.history
            && at_ms < next.time_ms
        {
            let archive = directory.of(last).archive_behind(last)?;
            if at_ms <= archive.until_ms {
                return point((last.clone(), Logs::Behind(archive)), at_ms);
            }
        }
        let archive = directory.of(newest).archive_behind(newest)?;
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
        Ok(Self { directory, base, logs: Logs::Behind(Archive::default()), at_ms, route: None })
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
        // Only a route leads the replicas to a backup with a wrong date.
        let is_misdated = self.base.is_misdated() || backup.is_misdated();
        let level = if is_misdated { level.max(Level::FOURTH.number()) } else { level };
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
            Logs::Listed(next) => verification.add_logs(&self.directory, &next.logs, &next.tables),
            Logs::Behind(archive) => verification.add_logs(&self.directory, &archive.logs, &[]),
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
        let mut times = self.directory.dated_tables()?;
        times.retain(|(time_ms, _)| *time_ms >= self.base.time_ms);
        let (places, since) = match &self.logs {
            Logs::None => return Ok(base),
            Logs::Listed(next) => {
                let MetaState { places, splits, .. } =
                    self.directory.read_export(&self.directory.metadata(&next.id))?.state;
                let mut since = Vec::from_iter(splits.done.into_iter().skip(base.state.splits.done.len()));
                // A restore cannot pass a split that it takes for a later one. So a split with a wrong stamp comes first.
                let limit_ms = next.time_ms.saturating_add(SLACK_MS);
                since.iter_mut().filter(|split| split.time_ms > limit_ms).for_each(|split| split.time_ms = 0);
                (places, since)
            }
            Logs::Behind(archive) => {
                let newest = times
                    .last()
                    .map(|(_, named_ms)| self.directory.read_export(&self.directory.tables_at(*named_ms)))
                    .transpose()?;
                (newest.as_ref().unwrap_or(&base).state.places.clone(), archive.splits.clone())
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
        let mut export = match times.iter().rfind(|(time_ms, _)| *time_ms <= self.at_ms) {
            Some((_, named_ms)) => self.directory.read_export(&self.directory.tables_at(*named_ms))?,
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
        let mut walk = Walk {
            replay: Replay::new(dir, config, manifest),
            shard,
            has: base.slots_of(shard),
            wanted: slots,
            time_ms: self.base.time_ms,
        };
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
        let (mut files, tail): (Vec<_>, _) = match &self.logs {
            Logs::None => return Ok(false),
            Logs::Listed(next) => (next.logs.iter().copied().filter(|file| file.shard == shard).collect(), None),
            Logs::Behind(_) => {
                let Stretch { files, tail, .. } =
                    self.directory.stretch(shard, walk.replay.index() + 1, &self.directory.all_node_tails()?)?;
                (files, tail)
            }
        };
        let end = self.route.as_ref().and_then(|route| route.ends.get(&shard).copied()).unwrap_or(u64::MAX);
        files.retain(|file| file.first < end);
        let logs = || files.iter().map(|file| self.directory.read_log(*file)).chain(tail.clone().map(Ok));
        let timeline = self.timeline(walk, logs(), end)?;
        for log in logs() {
            let log = log?;
            let wanted = walk.replay.index() + 1..end;
            for (index, entry) in log.entries().filter(|(index, _)| wanted.contains(index)) {
                let split = split_of(entry).filter(|split| Some(split.before) == walk.has);
                let stamp_ms = Stamp::read(entry).map(|stamp| stamp.time_ms);
                walk.time_ms = stamp_ms.map_or(walk.time_ms, |ms| timeline.time_ms(index, ms));
                // A split that the slots of the time show is applied, whatever another leader's clock said before it.
                if walk.has == Some(walk.wanted) && stamp_ms.is_some() && walk.time_ms > self.at_ms {
                    return Ok(false);
                }
                if let Some(stamp_ms) =
                    split.and(stamp_ms).filter(|ms| *ms > self.at_ms && walk.has == Some(walk.wanted))
                {
                    let time = time_text(stamp_ms);
                    let reason = format!("a wrong clock has dated a split of shard {shard}; restore {time} or later");
                    let is_near = stamp_ms - walk.time_ms <= MATCH_MS as u64;
                    return if is_near { Ok(false) } else { Err(BackupError::damaged(&self.directory.logs(), reason)) };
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
        if self.route.is_some() { Ok(false) } else { self.end_early(shard) }
    }

    /// Reads a shard's stamps up to the end of the route, because only later entries show that a stamp is wrong.
    fn timeline(
        &self,
        walk: &Walk,
        logs: impl Iterator<Item = Result<ArchivedLog, BackupError>>,
        end: u64,
    ) -> Result<Timeline, BackupError> {
        let Some(route) = &self.route else { return Ok(Timeline::default()) };
        let mut stamps = Stamps::new(walk.time_ms);
        let mut next = walk.replay.index() + 1;
        for log in logs {
            let log = log?;
            for (index, entry) in log.entries().filter(|(index, _)| (next..end).contains(index)) {
                if let Some(stamp) = Stamp::read(entry) {
                    stamps.push(index, stamp.time_ms);
                }
            }
            next = next.max(log.end_index());
        }
        if next < end {
            self.end_early(walk.shard)?;
        }
        Ok(stamps.finish(route.ceiling_ms))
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
    /// Time of the last entry, Unix ms.
    time_ms: u64,
}

fn failed(dir: &Path) -> impl FnOnce(ReplayError) -> BackupError {
    let io = BackupError::io("replay the logs into", dir);
    move |error| io(std::io::Error::other(chain(&error)))
}
