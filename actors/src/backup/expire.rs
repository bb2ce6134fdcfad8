//! Removes backups that have expired, and the files that no backup needs any more.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use super::catalogue::{CATALOGUE, Catalogue, Listing, id_of};
use super::directory::Directory;
use super::disk::TEMPORARY;
use super::error::BackupError;
use super::overview::Overview;

/// Age from which on a temporary file belongs to no write.
const TEMPORARY_KEEP: Duration = Duration::from_secs(3600);

/// Age at which a tail counts as that of a former leader: twice the longest interval.
const TAIL_KEEP: Duration = Duration::from_secs(2 * 3600);
/// File by which a restore pins a backup, and the time for which that holds.
const PIN: &str = "restoring";
const PIN_KEEP: Duration = Duration::from_secs(900);

/// Expiry and verification read all manifests. A bucket with more of them gets both only at this interval.
const MANIFESTS_MAX: usize = 256;
const UPKEEP_EVERY_MS: u64 = 6 * 3_600_000;

/// Whether a file is the rest of a write that a crash has ended.
pub(super) fn is_abandoned(file: &trine_bucket::Entry) -> bool {
    file.name.starts_with(TEMPORARY)
        && file.modified.is_some_and(|at| at.elapsed().is_ok_and(|age| age > TEMPORARY_KEEP))
}

impl Directory {
    /// Returns `None` unless expiry and the schedule's verification are due. Otherwise returns their min interval, in ms.
    pub(crate) fn upkeep_due(&self) -> Result<Option<u64>, BackupError> {
        if self.bucket().is_none() {
            return Ok(Some(0));
        }
        Ok(match &self.newest(2)?[..] {
            [newest, before] if self.names(&self.backups())?.len() * newest.marks.len() > MANIFESTS_MAX => {
                (newest.time_ms / UPKEEP_EVERY_MS != before.time_ms / UPKEEP_EVERY_MS).then_some(UPKEEP_EVERY_MS)
            }
            _ => Some(0),
        })
    }

    /// Keeps a backup and all later ones from expiring for some minutes, because a restore reads them.
    pub(crate) fn pin(&self, backup: &str) -> Result<(), BackupError> {
        let path = self.backups().join(backup).join(PIN);
        let text = b"A restore reads this backup.\n";
        match self.bucket() {
            Some(_) => self.write(&path, text),
            // This makes no folder, so it fails while the share is not mounted.
            None => std::fs::write(&path, text).map_err(BackupError::io("write", &path)),
        }
    }

    /// Time at which a file of a backup was written.
    fn written_at(&self, backup: &str, name: &str) -> Result<Option<SystemTime>, BackupError> {
        let files = self.entries(&self.backups().join(backup))?;
        Ok(files.iter().find(|file| file.name == name).and_then(|file| file.modified))
    }

    /// Removes the backups before `before_ms`, but never the newest one or the newest sound one. Returns their number.
    /// No backup may be on its way.
    pub(crate) fn expire(&self, before_ms: u64) -> Result<usize, BackupError> {
        self.expire_sparing(before_ms, None)
    }

    /// Does the same outside of a backup. One may begin meanwhile, so incomplete backups stay until they expire.
    pub(crate) fn expire_idle(&self, before_ms: u64) -> Result<usize, BackupError> {
        self.expire_sparing(before_ms, Some(id_of(before_ms)))
    }

    /// Spares the incomplete backups from the id `spared` on.
    ///
    /// Catalogues go first, so a crash leaves only files that no backup names. Nothing else goes while a catalogue or a
    /// manifest cannot be read, because it may name any file.
    fn expire_sparing(&self, before_ms: u64, spared: Option<String>) -> Result<usize, BackupError> {
        let Overview { mut listing, backups, .. } = self.overview()?;
        let sound = backups.iter().rfind(|backup| !backup.is_damaged).map(|backup| &backup.id);
        let Some(newest) = listing.backups.last().cloned() else { return Ok(0) };
        let old = &listing.backups[..listing.backups.partition_point(|backup| backup.time_ms < before_ms)];
        let pins = self.map(old, |backup| self.written_at(&backup.id, PIN))?;
        // Both times are those of the storage, so no node's clock ends a pin.
        let now = self.written_at(&newest.id, CATALOGUE)?;
        let pinned = pins.iter().position(|pin| pin.is_some_and(|at| Some(at + PIN_KEEP) > now));
        let before_ms = pinned.map_or(before_ms, |index| old[index].time_ms);
        let expired: Vec<_> = listing
            .backups
            .extract_if(.., |old| old.time_ms < before_ms && old.id != newest.id && Some(&old.id) != sound)
            .collect();
        expired.iter().try_for_each(|old| self.withdraw(&old.id))?;
        if let Some((_, error)) = listing.unreadable.pop() {
            return Err(error);
        }

        // Archivers go on meanwhile. The old files are listed first, so the search for needed files sees each of them.
        let mut unneeded = self.of(&newest).files_before(&newest)?;
        self.of(&newest).spare_needed(&listing, &newest, &mut unneeded)?;
        self.map(&Vec::from_iter(unneeded), |path| self.remove(path))?;
        let mut folders = self.backup_ids()?;
        folders.retain(|id| listing.backups.binary_search_by_key(&id, |backup| &backup.id).is_err());
        folders.retain(|id| spared.as_ref().is_none_or(|spared| id < spared));
        self.map(&folders, |id| self.remove_folder(&self.backups().join(id)))?;
        self.remove_former_archives(&listing)?;
        Ok(expired.len())
    }

    /// The archive of a former history goes with its last backup.
    fn remove_former_archives(&self, listing: &Listing) -> Result<(), BackupError> {
        if self.history() == 0 {
            return Ok(());
        }
        let later = self.names(&self.histories())?.into_iter().filter_map(|name| u64::from_str_radix(&name, 16).ok());
        for former in later.chain([0]).map(|history| self.in_history(history)) {
            if former != *self && listing.backups.iter().all(|backup| self.of(backup) != former) {
                let dirs = match former.history() {
                    0 => vec![former.logs(), former.tails(), former.deletions(), former.tables()],
                    _ => vec![former.archive()],
                };
                dirs.iter().try_for_each(|dir| self.remove_tree(dir))?;
            }
        }
        Ok(())
    }

    /// The files outside of `backups/` that are older than a backup's catalogue.
    fn files_before(&self, backup: &Catalogue) -> Result<BTreeSet<PathBuf>, BackupError> {
        let cut = self.written_at(&backup.id, CATALOGUE)?;
        let mut dirs = vec![self.blocks(), self.tables(), self.tails(), self.deletions()];
        dirs.extend(backup.marks.iter().map(|mark| self.logs().join(mark.shard.to_string())));
        let old = self.map(&dirs, |dir| {
            let old = self.entries(dir)?.into_iter().filter(|file| {
                let keep = if *dir == self.tails() {
                    TAIL_KEEP
                } else if file.name.starts_with(TEMPORARY) {
                    TEMPORARY_KEEP
                } else {
                    Duration::ZERO
                };
                file.modified.zip(cut).is_some_and(|(written, cut)| written + keep < cut)
            });
            // A folder here is not Trine's, or is another cluster's backup directory.
            Ok(Vec::from_iter(old.map(|file| dir.join(file.name)).filter(|path| !path.is_dir())))
        })?;
        Ok(old.into_iter().flatten().collect())
    }

    /// Takes the files out of a set that the listed backups need, or the next one.
    fn spare_needed(
        &self,
        listing: &Listing,
        newest: &Catalogue,
        files: &mut BTreeSet<PathBuf>,
    ) -> Result<(), BackupError> {
        let mut spare = |path: PathBuf| {
            files.remove(&path);
        };
        for backup in &listing.backups {
            let blocks = self.map(&backup.marks, |mark| Ok(self.read_manifest(&backup.id, mark.shard)?.blocks))?;
            blocks.iter().flatten().for_each(|block| spare(self.block(block)));
            if listing.previous(backup).is_some() {
                backup.logs.iter().for_each(|file| spare(self.log(*file)));
                backup.tables.iter().for_each(|time_ms| spare(self.tables_at(*time_ms)));
            }
        }
        self.deletion_files(listing.backups.first().map_or(0, |oldest| oldest.time_ms))?
            .into_iter()
            .for_each(&mut spare);
        // The next backup needs what has come since the newest one.
        for (mark, logs) in newest.marks.iter().zip(self.map(&newest.marks, |mark| self.log_files(mark.shard))?) {
            logs.into_iter().filter(|file| file.end > mark.index + 1).for_each(|file| spare(self.log(file)));
        }
        // A table whose name was corrected is in no catalogue.
        let since_ms = listing.backups.first().map_or(0, |oldest| oldest.time_ms);
        self.table_times()?.into_iter().filter(|ms| *ms >= since_ms).for_each(|ms| spare(self.tables_at(ms)));
        Ok(())
    }
}
