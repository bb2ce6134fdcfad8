//! Deletions and cancellations that came after the time of a restore. The restored cluster gets them as open requests.
//!
//! The archived tables have the requests to delete lines and traces. Those to delete series pass through the metadata too quickly, so
//! they come from the logs. From level 3 on, `deletions/` has a copy of each such entry, and no log must be searched.
//! From level 4 on it also has the start and the cancellation of the other requests, which may fall between two tables.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use trine_store::entry::{Entry, Stamp};
use trine_store::limits::{DeleteSeries, DeleteStep, LinesStep};
use trine_store::model::Signal;
use trine_store::shard::ArchivedLog;

use super::catalogue::{Catalogue, time_text};
use super::dates::time_of;
use super::directory::Directory;
use super::error::BackupError;
use super::later_requests::LaterRequests;
use super::later_tenants::LaterTenants;
use super::point::Point;
use crate::host::level::Level;
use crate::meta::{Command, LineDelete, LineDeleteChange, LineDeleteState, MetaState, Reply};

/// Kind of an entry that deletes series: its second byte.
const DELETE_KIND: u8 = 5;
/// Kind of an entry with a step of a request for lines or traces.
const STEP_KIND: u8 = 9;
/// An entry behind a mark may be so much older than the time of the cut, because the leaders' clocks differ.
const SKEW_MS: u64 = 600_000;
/// Bytes of entries that are searched in an archive of level 2.
const SEARCHED_BYTES_MAX: usize = 2 << 30;
const WARNINGS_MAX: usize = 16;
/// Files that are read side by side.
const READ_AHEAD: usize = 16;
/// Stands for the ids of all deletions after the restored time.
const ALL: &str = "all";
/// The ids of a backfill's deletions differ from this one only in their lowest [`RANDOM_BITS`].
pub(crate) const BACKFILL_ID: u64 = 0xba_cf11 << RANDOM_BITS;
const RANDOM_BITS: u32 = 40;

/// Draws the id of a request to delete series. A backfill's request comes with [`BACKFILL_ID`].
pub(crate) fn draw_deletion_id(given: u64) -> u64 {
    let random: u64 = rand::random();
    if given == BACKFILL_ID { given | (random >> (u64::BITS - RANDOM_BITS)) } else { random >> 1 }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LaterDeletion {
    /// Sixteen hex digits.
    pub id: String,
    /// Unix ms. If only a backup knows the deletion, the time of that backup.
    pub time_ms: u64,
    pub signal: Signal,
    pub tenant: String,
    pub query: String,
    /// Whether the restore brings its data back.
    pub is_skipped: bool,
    /// Whether it was made before the restored time, and could still be cancelled then.
    pub is_open: bool,
    /// Whether the old cluster has cancelled it after the restored time.
    pub is_cancelled: bool,
}

impl LaterDeletion {
    pub(super) fn new(id: u64, time_ms: u64, signal: Signal, tenant: &str, query: String) -> Self {
        let id = format!("{id:016x}");
        Self {
            id,
            time_ms,
            signal,
            tenant: tenant.to_owned(),
            query,
            is_skipped: false,
            is_open: false,
            is_cancelled: false,
        }
    }

    fn from_request(request: &LineDelete) -> Self {
        let query = match request.traces().map(|traces| traces.ids.len()) {
            Some(1) => "1 trace".to_owned(),
            Some(count) => format!("{count} traces"),
            None => request.query.clone(),
        };
        let is_cancelled = request.state == LineDeleteState::Cancelled;
        Self { is_cancelled, ..Self::new(request.id, request.made_ms, request.signal(), &request.tenant, query) }
    }

    /// Sets `is_skipped`. An open request needs its id, because [`ALL`] asks for the state of the restored time.
    pub(super) fn decide(self, skipped: &[String]) -> Self {
        let is_named = skipped.iter().any(|id| *id == self.id || (id == ALL && !self.is_open));
        Self { is_skipped: is_named || self.is_cancelled, ..self }
    }
}

#[derive(Clone, Debug, Default)]
pub struct LaterDeletions {
    /// Oldest first.
    pub known: Vec<LaterDeletion>,
    /// Reasons why there may be more.
    pub warnings: Vec<String>,
}

impl LaterDeletions {
    /// Whether the restore deletes traces, which needs level 3.
    pub(crate) fn has_traces(&self) -> bool {
        self.known.iter().any(|deletion| deletion.signal == Signal::Traces && !deletion.is_skipped)
    }
}

fn deletion_of(entry: &[u8]) -> Option<(u64, DeleteSeries)> {
    let stamp = Stamp::read(entry).filter(|_| entry.get(1) == Some(&DELETE_KIND))?;
    if let Ok(Entry::Delete(delete)) = Entry::decode(entry) { Some((stamp.time_ms, delete)) } else { None }
}

/// Returns a step that a restore needs, with its time. Every shard gets every request, so the first one stands for all.
/// A cancellation counts in any shard.
fn step_of(shard: u32, entry: &[u8]) -> Option<(u64, LinesStep)> {
    let stamp = Stamp::read(entry).filter(|_| entry.get(1) == Some(&STEP_KIND))?;
    let Ok(Entry::DeleteLines(lines)) = Entry::decode(entry) else { return None };
    let is_needed = lines.step == DeleteStep::Cancel || (lines.step == DeleteStep::Hide && shard == 0);
    is_needed.then_some((stamp.time_ms, lines))
}

fn copy_name(time_ms: u64, shard: u32, index: u64) -> String {
    format!("{time_ms}-{shard}-{index}.log")
}

impl Directory {
    /// Keeps a copy of an entry if a restore needs it to repeat or cancel a deletion.
    pub(crate) fn note_deletion(&self, shard: u32, index: u64, entry: &[u8], level: Level) -> Result<(), BackupError> {
        let series_ms = deletion_of(entry).filter(|_| level >= Level::THIRD).map(|(time_ms, _)| time_ms);
        let step_ms = step_of(shard, entry).filter(|_| level >= Level::FOURTH).map(|(time_ms, _)| time_ms);
        let Some(time_ms) = series_ms.or(step_ms) else { return Ok(()) };
        let (path, mut log) = (self.deletions().join(copy_name(time_ms, shard, index)), ArchivedLog::new(shard, index));
        log.push(entry);
        self.write(&path, &log.encode().map_err(BackupError::io("compress", &path))?)
    }

    /// The copies that a restore of this time may need.
    pub(super) fn deletion_files(&self, at_ms: u64) -> Result<Vec<PathBuf>, BackupError> {
        let time = |name: &str| name.split_once('-')?.0.parse::<u64>().ok();
        let is_needed = |name: &String| time(name).is_some_and(|time_ms| time_ms >= at_ms.saturating_sub(SKEW_MS));
        Ok(self
            .names(&self.deletions())?
            .into_iter()
            .filter(is_needed)
            .map(|name| self.deletions().join(name))
            .collect())
    }
}

impl Point {
    /// Adds the later deletions and cancellations to the tables of the time. Undoes the deletions with the ids in `skipped`.
    pub(crate) fn repeat_deletions(
        &self,
        tables: &mut MetaState,
        skipped: &[String],
    ) -> Result<LaterDeletions, BackupError> {
        let mut later = self.directory.dated_list(Some(self.at_ms))?.backups;
        later.retain(|backup| backup.time_ms > self.at_ms && backup.history == self.base.history);
        let copies = self.directory.entries(&self.directory.deletions())?;
        let lines = LaterRequests::new(&tables.line_deletes, self.base.time_ms, self.at_ms);
        let mut search =
            Search { point: self, later: &later, copies, lines, series: BTreeMap::new(), warnings: Vec::new() };
        let tenants = search.in_tables(tables)?;
        search.in_logs()?;
        search.series_in_gaps()?;
        let mut known = self.repeat_requests(tables, search.lines.requests, skipped);
        known.extend(tenants.repeat(tables, skipped));
        // A backfill has deleted results only to write them anew, and the restore does not repeat that half.
        search.series.retain(|id, _| id >> RANDOM_BITS != BACKFILL_ID >> RANDOM_BITS);
        for (id, (time_ms, mut delete)) in search.series {
            // A request without an end must leave the samples of the new cluster alone.
            delete.max_ms = delete.max_ms.min(i64::try_from(time_ms).unwrap_or(i64::MAX).max(delete.min_ms));
            let matchers: Vec<String> = delete.matchers.iter().map(ToString::to_string).collect();
            tables.deletes.remove(&id);
            let query = format!("{{{}}}", matchers.join(", "));
            let deletion = LaterDeletion::new(id, time_ms, Signal::Metrics, &delete.tenant, query).decide(skipped);
            if !deletion.is_skipped {
                delete.encode(tables.deletes.entry(id).or_default());
            }
            known.push(deletion);
        }
        if let Some(id) = skipped.iter().find(|id| *id != ALL && !known.iter().any(|deletion| deletion.id == **id)) {
            return Err(BackupError::UnknownDeletion { id: id.clone() });
        }
        known.sort_by_key(|deletion| deletion.time_ms);
        search.warnings.truncate(WARNINGS_MAX);
        Ok(LaterDeletions { known, warnings: search.warnings })
    }

    /// Brings the requests for lines and traces in `tables` up to their `latest` states. Returns those to list.
    fn repeat_requests(
        &self,
        tables: &mut MetaState,
        latest: BTreeMap<u64, LineDelete>,
        skipped: &[String],
    ) -> Vec<LaterDeletion> {
        let mut known = Vec::new();
        // Tables are archived a moment after their change, so a shard may hide the data of a request that they lack.
        let knows_traces = tables.level >= Level::THIRD;
        let may_hide = |request: &LineDelete| {
            request.made_ms <= self.at_ms.saturating_add(SKEW_MS) && (request.signal() == Signal::Logs || knows_traces)
        };
        let (repeats, requests): (Vec<_>, Vec<_>) = latest.into_values().partition(LineDelete::is_repeat);
        for request in requests {
            let then = tables.line_deletes.get(request.id);
            if then.is_some_and(|then| !then.is_in_shards() || then.state == LineDeleteState::Cancelled) {
                continue;
            }
            let deletion =
                LaterDeletion { is_open: then.is_some(), ..LaterDeletion::from_request(&request) }.decide(skipped);
            if deletion.is_open && deletion.is_skipped {
                cancel(tables, &request);
            } else if !deletion.is_open && (may_hide(&request) || !deletion.is_cancelled) {
                let state = if deletion.is_skipped { LineDeleteState::Cancelled } else { LineDeleteState::Hiding };
                Arc::make_mut(&mut tables.line_deletes).adopt(LineDelete { state, ..request });
            }
            if deletion.is_open || !deletion.is_cancelled {
                known.push(deletion);
            }
        }
        let table = Arc::make_mut(&mut tables.line_deletes);
        table.hide_again();
        for repeat in repeats {
            if repeat.state != LineDeleteState::Cancelled {
                table.adopt_repeat(repeat);
            } else if may_hide(&repeat) && table.get(repeat.id).is_none() {
                table.adopt(repeat);
            }
        }
        known
    }
}

/// Cancels an open request, and its repeats for kept copies.
fn cancel(tables: &mut MetaState, request: &LineDelete) {
    let before = tables.line_deletes.clone();
    for open in before.open_repeats(request).filter(|repeat| repeat.is_in_shards()).chain([request]) {
        let change = LineDeleteChange::Cancel { tenant: open.tenant.clone(), id: open.id, is_forced: true, at_ms: 0 };
        let reply = tables.apply(Command::ChangeLineDeletes(change));
        debug_assert!(!matches!(reply, Reply::Refused(_)), "force cancels every request that shards know: {reply:?}");
    }
}

/// A search of the files behind a point. Their damage does not stop the restore of an earlier time.
struct Search<'a> {
    point: &'a Point,
    /// The backups behind the point, oldest first.
    later: &'a [Catalogue],
    /// The files in `deletions/`, by name.
    copies: Vec<trine_bucket::Entry>,
    lines: LaterRequests,
    /// Time and request, by id.
    series: BTreeMap<u64, (u64, DeleteSeries)>,
    warnings: Vec<String>,
}

impl Search<'_> {
    fn sound<T>(&mut self, read: Result<T, BackupError>) -> Result<Option<T>, BackupError> {
        let warn = |error: &BackupError| self.warnings.push(format!("later deletions may be missing, because {error}"));
        Ok(BackupError::unless_outage(read)?.inspect_err(warn).ok())
    }

    /// Follows the requests and the deletions of tenants through all tables after the `restored` ones.
    fn in_tables(&mut self, restored: &MetaState) -> Result<LaterTenants, BackupError> {
        let Point { directory, at_ms, .. } = self.point;
        let times = directory.dated_tables()?;
        // A backup reads the metadata before it gets its time, so the last table before that time may be newer.
        let earlier = times.partition_point(|(time_ms, _)| time_ms <= at_ms);
        let times = times.into_iter().skip(earlier.saturating_sub(1));
        let mut exports: Vec<_> = times.map(|(time_ms, named_ms)| (time_ms, directory.tables_at(named_ms))).collect();
        exports.extend(self.later.iter().map(|backup| (backup.time_ms, directory.metadata(&backup.id))));
        exports.sort_unstable();
        let mut tenants = LaterTenants::new(&restored.tenant_deletions, *at_ms);
        let read = |(_, path): &(u64, PathBuf)| {
            Ok(directory.read_export(path).map(|export| (export.state.line_deletes, export.state.tenant_deletions)))
        };
        for some in exports.chunks(READ_AHEAD) {
            for ((time_ms, _), table) in some.iter().zip(directory.map(some, read)?) {
                if let Some((table, of_tenants)) = self.sound(table)? {
                    tenants.follow(&of_tenants, *time_ms);
                    self.lines.follow(&table, *time_ms);
                }
            }
        }
        Ok(tenants)
    }

    /// Comes after the tables, because a step may correct their verdict.
    fn in_logs(&mut self) -> Result<(), BackupError> {
        let Point { directory, base, at_ms, .. } = self.point;
        for some in directory.deletion_files(*at_ms)?.chunks(READ_AHEAD) {
            directory
                .map(some, |path| Ok(directory.read_entries(path)))?
                .into_iter()
                .try_for_each(|log| self.add_entries(log))?;
        }
        // Every shard gets every deletion, so one log is enough. The copies are whole behind the first backup of level 3.
        let has_copies = |backup: &Catalogue| backup.level >= Level::THIRD.number();
        let Some(mark) = base.marks.first().filter(|_| !has_copies(base)) else { return Ok(()) };
        let last = self.later.iter().find(|backup| has_copies(backup)).and_then(|backup| backup.marks.first());
        let mut files = directory.log_files(mark.shard)?;
        files.retain(|file| file.end > mark.index + 1 && last.is_none_or(|last| file.first <= last.index));
        let mut bytes = 0;
        for file in files {
            if bytes > SEARCHED_BYTES_MAX {
                self.warnings.push(
                    "later deletions of series may be missing, because the logs of level 2 are too long to search"
                        .into(),
                );
                break;
            }
            self.add_entries(directory.read_log(file).inspect(|log| bytes += log.raw_bytes()))?;
        }
        Ok(())
    }

    fn add_entries(&mut self, read: Result<ArchivedLog, BackupError>) -> Result<(), BackupError> {
        let Some(log) = self.sound(read)? else { return Ok(()) };
        let Point { base, at_ms, .. } = self.point;
        // The time of a backup gives its marks, whatever the entries' times are.
        let mark = base.marks.iter().find(|mark| mark.shard == log.shard);
        for (index, entry) in log.entries() {
            if let Some((time_ms, step)) = step_of(log.shard, entry) {
                self.lines.note(&step, time_ms);
            }
            let Some((time_ms, delete)) = deletion_of(entry) else { continue };
            // With a stamp in the future, the request would also take the samples that came after it.
            let name = copy_name(time_ms, log.shard, index);
            let copy = self.copies.binary_search_by_key(&&name, |file| &file.name);
            let time_ms = copy.map_or(time_ms, |at| time_of(&self.copies[at], time_ms));
            if mark.is_none_or(|mark| index > mark.index) && (time_ms > *at_ms || *at_ms == base.time_ms) {
                self.series.entry(delete.id).or_insert((time_ms, delete));
            }
        }
        Ok(())
    }

    /// A backup behind a gap in the logs knows the deletions that no compaction has carried out yet.
    fn series_in_gaps(&mut self) -> Result<(), BackupError> {
        let Point { directory, base, .. } = self.point;
        let Some(first) = base.marks.first() else { return Ok(()) };
        let earlier = directory.read_manifest(&base.id, first.shard)?.limits.deletes;
        for backup in self.later.iter().filter(|backup| backup.previous.is_none()) {
            let time = time_text(backup.time_ms);
            self.warnings
                .push(format!("later deletions of series may be missing, because the logs have a gap before {time}"));
            for mark in &backup.marks {
                let Some(manifest) = self.sound(directory.read_manifest(&backup.id, mark.shard))? else { continue };
                for tombstone in manifest.limits.tombstones.iter().filter(|known| !earlier.contains(&known.delete.id)) {
                    self.series.entry(tombstone.delete.id).or_insert((backup.time_ms, tombstone.delete.clone()));
                }
            }
        }
        Ok(())
    }
}
