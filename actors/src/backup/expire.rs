//! Removes backups that have expired, and the files that no backup needs any more.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use super::directory::{Directory, TEMPORARY, names};
use super::error::BackupError;
use super::overview::Overview;

/// Age from which on a temporary file belongs to no write.
const TEMPORARY_KEEP: Duration = Duration::from_secs(3600);

/// File by which a restore pins a backup, and the time for which that holds.
const PIN: &str = "restoring";
const PIN_KEEP: Duration = Duration::from_secs(900);

impl Directory {
    /// Keeps a backup and all later ones from expiring for some minutes, because a restore reads them.
    pub(crate) fn pin(&self, backup: &str) -> Result<(), BackupError> {
        let path = self.backups().join(backup).join(PIN);
        fs::write(&path, "A restore reads this backup.\n").map_err(BackupError::io("write", &path))
    }

    fn is_pinned(&self, backup: &str) -> bool {
        let touched = modified(&self.backups().join(backup).join(PIN));
        touched.is_some_and(|at| at.elapsed().unwrap_or_default() < PIN_KEEP)
    }

    /// Removes the backups before `before_ms`, but never the newest one or the newest sound one. Returns their number.
    /// No backup may be on its way.
    ///
    /// Catalogues go first, so a crash leaves only files that no backup names. Nothing else goes while a catalogue or a
    /// manifest cannot be read, because it may name any file.
    pub(crate) fn expire(&self, before_ms: u64) -> Result<usize, BackupError> {
        let Overview { mut listing, backups, .. } = self.overview()?;
        let sound = backups.iter().rfind(|backup| !backup.is_damaged).map(|backup| &backup.id);
        let Some(newest) = listing.backups.last().cloned() else { return Ok(0) };
        let pinned = listing.backups.iter().find(|backup| self.is_pinned(&backup.id));
        let before_ms = pinned.map_or(before_ms, |pinned| pinned.time_ms.min(before_ms));
        let expired: Vec<_> = listing
            .backups
            .extract_if(.., |old| old.time_ms < before_ms && old.id != newest.id && Some(&old.id) != sound)
            .collect();
        expired.iter().try_for_each(|old| remove(&self.catalogue(&old.id)))?;
        if let Some((_, error)) = listing.unreadable.pop() {
            return Err(error);
        }

        let mut needed = BTreeSet::new();
        for backup in &listing.backups {
            needed.insert(self.backups().join(&backup.id));
            for mark in &backup.marks {
                needed.extend(self.read_manifest(&backup.id, mark.shard)?.blocks.iter().map(|block| self.block(block)));
            }
            if listing.previous(backup).is_some() {
                needed.extend(backup.logs.iter().map(|file| self.log(*file)));
                needed.extend(backup.tables.iter().map(|time_ms| self.tables_at(*time_ms)));
            }
        }
        needed.extend(self.deletion_files(listing.backups.first().map_or(0, |oldest| oldest.time_ms))?);
        // The next backup needs what has come since the newest one.
        let mut dirs = vec![self.backups(), self.blocks(), self.tables(), self.tails(), self.deletions()];
        for mark in &newest.marks {
            let later = self.log_files(mark.shard)?.into_iter().filter(|file| file.end > mark.index + 1);
            needed.extend(later.map(|file| self.log(file)));
            needed.insert(self.tail(mark.shard));
            dirs.push(self.logs().join(mark.shard.to_string()));
        }
        needed.extend(self.table_times()?.into_iter().filter(|ms| *ms >= newest.time_ms).map(|ms| self.tables_at(ms)));

        // Archivers go on meanwhile. Their files are listed above, or are newer than the newest backup's catalogue.
        let cut = modified(&self.catalogue(&newest.id));
        for dir in dirs {
            for name in names(&dir)? {
                let path = dir.join(&name);
                let keep = if name.starts_with(TEMPORARY) { TEMPORARY_KEEP } else { Duration::ZERO };
                let is_old = modified(&path).zip(cut).is_some_and(|(file, cut)| file + keep < cut);
                if !needed.contains(&path) && (is_old || dir == self.backups()) {
                    remove(&path)?;
                }
            }
        }
        Ok(expired.len())
    }
}

fn modified(path: &Path) -> Option<std::time::SystemTime> {
    fs::metadata(path).and_then(|file| file.modified()).ok()
}

fn remove(path: &Path) -> Result<(), BackupError> {
    match if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) } {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(BackupError::io("remove", path)(error)),
        _ => Ok(()),
    }
}
