//! Backups and files that a wrong clock has dated ahead. Readers correct their times, and the next backup renames them.

use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use trine_bucket::Entry;

use super::catalogue::{Catalogue, Listing, id_of};
use super::directory::Directory;
use super::error::BackupError;
use crate::host::clock::unix_ms;

/// Right clocks differ by less than this.
pub(crate) const SLACK_MS: u64 = 5_000;

pub(super) fn millis(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}

/// The time in a file's name. One in the future gives way to the time at which the file was written.
pub(super) fn time_of(file: &Entry, named_ms: u64) -> u64 {
    let written_ms = file.modified.map_or(named_ms, millis);
    if named_ms > written_ms.max(unix_ms()) + SLACK_MS { written_ms } else { named_ms }
}

impl Directory {
    /// Times at which the files of a folder were written, by the clock of the storage.
    pub(super) fn written_times(&self, dir: &Path) -> Result<impl Iterator<Item = u64>, BackupError> {
        Ok(self.entries(dir)?.into_iter().filter_map(|file| file.modified.map(millis)))
    }

    /// Lists the backups, with corrected times around `at_ms` and at the end. Their ids and their order stay.
    pub(super) fn dated_list(&self, at_ms: Option<u64>) -> Result<Listing, BackupError> {
        let mut listing = self.list()?;
        let backups = &mut listing.backups;
        let now_ms = self.credible_now(backups)?;
        let pivot = backups.partition_point(|backup| at_ms.is_none_or(|at_ms| backup.time_ms < at_ms));
        let count = backups.len();
        // Each check reads all manifests of a backup. Wrong backups follow each other, so a right one ends a search.
        let mut correct = |positions: &mut dyn Iterator<Item = usize>| -> Result<(), BackupError> {
            for at in positions {
                let Some(time_ms) = self.true_time(&backups[at], now_ms)? else { break };
                backups[at].time_ms = time_ms;
            }
            Ok(())
        };
        correct(&mut (0..pivot).rev())?;
        correct(&mut (pivot..count))?;
        correct(&mut (pivot + 1..count).rev())?;
        for at in 1..count {
            backups[at].time_ms = backups[at].time_ms.max(backups[at - 1].time_ms.saturating_add(1));
        }
        Ok(listing)
    }

    /// This node's time, or `u64::MAX` if its clock seems to be behind: the backups in its future must fit into the time
    /// since the one before them.
    fn credible_now(&self, backups: &[Catalogue]) -> Result<u64, BackupError> {
        let now_ms = unix_ms();
        let (past, future) = backups.split_at(backups.partition_point(|backup| backup.time_ms <= now_ms + SLACK_MS));
        let Some((first, last)) = future.first().zip(future.last()) else { return Ok(now_ms) };
        let before_ms = match past.last() {
            Some(before) => before.time_ms,
            None => self.written_times(self.root())?.min().unwrap_or(0),
        };
        let fits = before_ms.saturating_add(last.time_ms.saturating_sub(first.time_ms)) <= now_ms + SLACK_MS;
        Ok(if fits { now_ms } else { u64::MAX })
    }

    /// Returns `None` for a backup whose time agrees with the stamps of its marks, and is not in the future.
    fn true_time(&self, backup: &Catalogue, now_ms: u64) -> Result<Option<u64>, BackupError> {
        let manifests = self.map(&backup.marks, |mark| {
            BackupError::unless_outage(self.read_manifest(&backup.id, mark.shard).map(|manifest| manifest.time_ms))
        })?;
        let stamps = Vec::from_iter(manifests.into_iter().flatten().filter(|ms| *ms > 0));
        let agrees = |ms: &u64| backup.time_ms <= ms.saturating_add(SLACK_MS);
        if stamps.iter().chain([&now_ms]).all(agrees) {
            return Ok(None);
        }
        // The clock of the storage tells a leader that was ahead from one that was behind.
        let folder = self.backups().join(&backup.id);
        let written = self.written_times(&folder)?;
        let limit_ms = written.fold(now_ms.min(backup.time_ms), u64::min);
        let marked_ms = stamps.into_iter().filter(|ms| *ms <= limit_ms.saturating_add(SLACK_MS)).max();
        Ok(Some(marked_ms.unwrap_or(limit_ms)).filter(|ms| !agrees(ms)))
    }

    /// The true time and the time in the name of each archived table, oldest first.
    pub(super) fn dated_tables(&self) -> Result<Vec<(u64, u64)>, BackupError> {
        // Other names are those of files that are being written.
        let dated = |file: Entry| {
            let named_ms = file.name.strip_suffix(".state")?.parse().ok()?;
            Some((time_of(&file, named_ms), named_ms))
        };
        let mut times = Vec::from_iter(self.entries(&self.tables())?.into_iter().filter_map(dated));
        times.sort_unstable();
        Ok(times)
    }

    /// Gives tables and backups in the future the names of their true times. Returns the number of these backups.
    ///
    /// A backup is whole under its new name before the old one goes. So a crash leaves it twice at worst.
    pub(crate) fn mend_dates(&self) -> Result<usize, BackupError> {
        let copy = |from: &Path, to: &Path| self.read(from, |bytes| self.write(to, bytes));
        let is_ahead = |backup: &Catalogue| backup.time_ms > unix_ms() + SLACK_MS;
        let Some(newest) = self.newest(1)?.pop() else { return Ok(0) };
        let backups = if is_ahead(&newest) { self.dated_list(None)?.backups } else { Vec::new() };
        let is_wrong = |backup: &Catalogue| backup.is_misdated() && !is_ahead(backup);
        let mut tables = self.dated_tables()?;
        // A catalogue that stays as it is may name a table.
        tables.retain(|(true_ms, named_ms)| {
            true_ms != named_ms && backups.iter().all(|backup| is_wrong(backup) || !backup.tables.contains(named_ms))
        });
        tables
            .iter()
            .try_for_each(|(true_ms, named_ms)| copy(&self.tables_at(*named_ms), &self.tables_at(*true_ms)))?;
        for backup in backups.iter().filter(|backup| is_wrong(backup)) {
            let id = id_of(backup.time_ms);
            copy(&self.metadata(&backup.id), &self.metadata(&id))?;
            self.map(&backup.marks, |mark| {
                copy(&self.manifest(&backup.id, mark.shard), &self.manifest(&id, mark.shard))
            })?;
            let previous = backups.iter().find(|other| Some(&other.id) == backup.previous.as_ref());
            let mut tables = self.of(backup).table_times()?;
            tables.retain(|ms| previous.is_some_and(|previous| (previous.time_ms..backup.time_ms).contains(ms)));
            let previous = previous.map(|previous| id_of(previous.time_ms));
            let renamed = Catalogue { id, previous, tables, ..backup.clone() };
            self.write_document(&self.catalogue(&renamed.id), renamed.level, &renamed)?;
            self.withdraw(&backup.id)?;
        }
        tables.iter().try_for_each(|(_, named_ms)| self.remove(&self.tables_at(*named_ms)))?;
        Ok(backups.iter().filter(|backup| is_wrong(backup)).count())
    }
}
