//! The backups of a directory for an operator: the times that can be restored, in spite of the damage that is known.

use super::catalogue::{BackupSummary, Listing};
use super::directory::Directory;
use super::error::BackupError;
use super::verify::Verification;

/// Most damaged files that are named.
const NAMED_MAX: usize = 100;

#[derive(Debug)]
pub struct Overview {
    pub listing: Listing,
    /// Oldest first.
    pub backups: Vec<BackupSummary>,
    /// The newest time behind the newest backup that can be restored, Unix ms.
    pub archived_until_ms: Option<u64>,
    pub damaged_files: Vec<String>,
}

impl Directory {
    pub(crate) fn overview(&self) -> Result<Overview, BackupError> {
        let (mut listing, mut damaged) = (self.dated_list(None)?, self.damaged_files()?);
        let (mut backups, mut is_last_damaged) = (listing.summaries(), false);
        for (summary, backup) in backups.iter_mut().zip(&listing.backups).filter(|_| !damaged.is_empty()) {
            let (mut cut, mut logs) = (Verification::new(self), Verification::new(self));
            cut.add_cut(backup)?;
            logs.add_logs(&self.of(backup), &backup.logs, &backup.tables);
            if is_last_damaged || logs.has_any(&damaged) {
                summary.restorable_from_ms = summary.time_ms;
            }
            summary.is_damaged = cut.has_any(&damaged) || !cut.damage.is_empty();
            is_last_damaged = summary.is_damaged;
        }
        let mut archived_until_ms = None;
        if let Some(newest) = listing.backups.last().filter(|_| !is_last_damaged) {
            match BackupError::unless_outage(self.of(newest).archive_behind(newest))? {
                Ok(archive) if archive.logs.iter().any(|file| damaged.contains(&self.of(newest).log(*file))) => {}
                Ok(archive) => archived_until_ms = Some(archive.until_ms).filter(|ms| *ms > newest.time_ms),
                Err(error) => damaged.extend(error.file().map(ToOwned::to_owned)),
            }
        }
        if let Some(newest) = listing.backups.last()
            && self.of(newest).writers()?.1
        {
            let available = listing.available(archived_until_ms.unwrap_or(0));
            listing.problems.push(BackupError::Forked { directory: self.name(), available });
        }
        let damaged_files = damaged.iter().take(NAMED_MAX).map(|path| path.display().to_string()).collect();
        Ok(Overview { listing, backups, archived_until_ms, damaged_files })
    }
}
