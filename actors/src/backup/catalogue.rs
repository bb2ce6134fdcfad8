//! The catalogue: one file for each backup, which names its shards and the logs that lead up to it.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use trine_store::shard::{ArchivedLog, BlockEntry};

use super::directory::Directory;
use super::error::BackupError;
use super::objects::stored_form;
use super::verify::Meter;
use crate::host::level::Level;

pub(super) const CATALOGUE: &str = "catalogue";

/// One backup. Times are Unix ms.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Catalogue {
    pub id: String,
    /// Time of the cut.
    pub time_ms: u64,
    /// Feature level that a cluster needs to restore it.
    pub level: u32,
    pub(crate) marks: Vec<Mark>,
    /// Bytes of all its blocks.
    pub bytes: u64,
    /// Bytes of the blocks that no earlier backup had.
    pub copied_bytes: u64,
    /// The backup from which on the logs are whole.
    pub(crate) previous: Option<String>,
    /// Those logs, by shard and index.
    pub(crate) logs: Vec<LogFile>,
    pub log_bytes: u64,
    /// Times since that backup at which the tables of the metadata have changed.
    pub(crate) tables: Vec<u64>,
    /// The archive that has those files, unless it is the first one. From level 4 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) history: Option<u64>,
}

impl Catalogue {
    /// Whether a reader has corrected the time.
    pub(super) fn is_misdated(&self) -> bool {
        self.id != id_of(self.time_ms)
    }
}

/// Position of a backup in a shard's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Mark {
    pub(crate) shard: u32,
    pub(crate) index: u64,
}

/// The file with the entries `first..end` of a shard's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct LogFile {
    pub(crate) shard: u32,
    pub(crate) first: u64,
    pub(crate) end: u64,
}

/// All backups of a directory.
#[derive(Debug)]
pub struct Listing {
    pub directory: String,
    pub cluster: String,
    /// Oldest first.
    pub backups: Vec<Catalogue>,
    /// Ids of the backups whose catalogues cannot be read, with the reasons.
    pub unreadable: Vec<(String, BackupError)>,
    /// Problems of the directory as a whole.
    pub problems: Vec<BackupError>,
}

/// One backup as people see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupSummary {
    pub id: String,
    pub time_ms: u64,
    pub level: u32,
    pub shards: u32,
    pub bytes: u64,
    pub copied_bytes: u64,
    pub log_bytes: u64,
    /// Every time from this one up to `time_ms` can be restored.
    pub restorable_from_ms: u64,
    /// Whether a verification has found damage in a file of its cut.
    pub is_damaged: bool,
}

/// The id of a backup of this time. Ids sort by time, and every file system takes them.
pub(crate) fn id_of(time_ms: u64) -> String {
    time_text(time_ms).replace(['-', ':'], "")
}

pub(crate) fn time_text(time_ms: u64) -> String {
    let time = i64::try_from(time_ms).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    time.map_or_else(|| format!("{time_ms} ms"), |time| format!("{time:.3}"))
}

impl Listing {
    /// The backup from which on the logs up to `backup` are whole, if it has not expired.
    pub(super) fn previous(&self, backup: &Catalogue) -> Option<&Catalogue> {
        self.backups.iter().find(|earlier| Some(&earlier.id) == backup.previous.as_ref())
    }

    pub(super) fn summaries(&self) -> Vec<BackupSummary> {
        let summary = |backup: &Catalogue| BackupSummary {
            id: backup.id.clone(),
            time_ms: backup.time_ms,
            level: backup.level,
            shards: backup.marks.len() as u32,
            bytes: backup.bytes,
            copied_bytes: backup.copied_bytes,
            log_bytes: self.previous(backup).map_or(0, |_| backup.log_bytes),
            restorable_from_ms: self.previous(backup).unwrap_or(backup).time_ms,
            is_damaged: false,
        };
        self.backups.iter().map(summary).collect()
    }

    /// The times that can be restored, for a refusal.
    pub(super) fn available(&self, archived_until_ms: u64) -> String {
        const SHOWN_MAX: usize = 8;
        let mut spans: Vec<(u64, u64)> = Vec::new();
        for backup in self.summaries() {
            match spans.last_mut() {
                Some((_, to_ms)) if *to_ms == backup.restorable_from_ms => *to_ms = backup.time_ms,
                _ => spans.push((backup.restorable_from_ms, backup.time_ms)),
            }
        }
        if let Some((_, to_ms)) = spans.last_mut() {
            *to_ms = archived_until_ms.max(*to_ms);
        }
        let text = |(from_ms, to_ms): &(u64, u64)| match from_ms == to_ms {
            true => time_text(*to_ms),
            false => format!("{} to {}", time_text(*from_ms), time_text(*to_ms)),
        };
        let (older, shown) = spans.split_at(spans.len().saturating_sub(SHOWN_MAX));
        let more = (!older.is_empty()).then(|| "older ones that `trine backup list` shows".to_owned());
        shown.iter().map(text).chain(more).collect::<Vec<_>>().join(", ")
    }

    /// The id of the newest backup that begins with `name`: an id, or a time in UTC down to any unit.
    pub(crate) fn find(&self, name: &str) -> Result<String, BackupError> {
        let prefix = name.replace(['-', ':'], "");
        let ids = self.backups.iter().map(|backup| &backup.id).chain(self.unreadable.iter().map(|(id, _)| id));
        let found = ids.filter(|id| id.starts_with(prefix.trim_end_matches('Z'))).max().cloned();
        found.ok_or_else(|| {
            let newest: Vec<&str> = self.backups.iter().rev().take(8).map(|backup| &*backup.id).collect();
            let available = if newest.is_empty() { "none".to_owned() } else { newest.join(", ") };
            BackupError::UnknownBackup { directory: self.directory.clone(), name: name.to_owned(), available }
        })
    }
}

impl Directory {
    pub(super) fn catalogue(&self, backup: &str) -> PathBuf {
        self.backups().join(backup).join(CATALOGUE)
    }

    /// Names in `backups/` that have the form of an id, oldest first. Other files there are not Trine's.
    pub(crate) fn backup_ids(&self) -> Result<Vec<String>, BackupError> {
        let is_id = |name: &String| name.replace(|c: char| c.is_ascii_digit(), "0") == "00000000T000000.000Z";
        Ok(self.names(&self.backups())?.into_iter().filter(is_id).collect())
    }

    pub(crate) fn list(&self) -> Result<Listing, BackupError> {
        let (cluster, problems) = match self.cluster() {
            Err(lost @ BackupError::NoMarker { .. }) => (self.cluster_of_backups()?.unwrap_or_default(), vec![lost]),
            read => (read?, Vec::new()),
        };
        let mut listing =
            Listing { directory: self.name(), cluster, backups: Vec::new(), unreadable: Vec::new(), problems };
        let ids = self.backup_ids()?;
        let read = self.map(&ids, |id| BackupError::unless_outage(self.read_catalogue(id)))?;
        for (id, read) in ids.into_iter().zip(read) {
            match read {
                Ok(backup) => listing.backups.extend(backup),
                Err(error) => listing.unreadable.push((id, error)),
            }
        }
        Ok(listing)
    }

    /// Up to `count` backups with sound catalogues, newest first. Reads no older catalogue.
    pub(crate) fn newest(&self, count: usize) -> Result<Vec<Catalogue>, BackupError> {
        let read = |id: &String| BackupError::unless_outage(self.read_catalogue(id)).map(|read| read.ok().flatten());
        self.backup_ids()?.iter().rev().filter_map(|id| read(id).transpose()).take(count).collect()
    }

    /// The backup that this archive follows.
    fn newest_of_history(&self) -> Result<Option<Catalogue>, BackupError> {
        Ok(self.newest(1)?.pop().filter(|newest| self.of(newest) == *self))
    }

    /// Returns `None` for a backup that is not complete.
    pub(super) fn read_catalogue(&self, id: &str) -> Result<Option<Catalogue>, BackupError> {
        let path = self.catalogue(id);
        match self.try_read_document::<Catalogue>(&path)? {
            Some(backup) if backup.id != id => Err(BackupError::damaged(&path, "it is of another backup")),
            backup => Ok(backup),
        }
    }

    /// Completes a backup whose manifests and metadata are there: adds the logs since the last one, and writes the catalogue.
    /// Also returns the blocks that it lacks.
    pub(crate) fn complete(&self, mut backup: Catalogue) -> Result<(Catalogue, Vec<BackupError>), BackupError> {
        backup.history = Some(self.history()).filter(|history| *history != 0);
        let previous = self.newest_of_history()?;
        let shards = self.map(&backup.marks, |mark| {
            let manifest = self.read_manifest(&backup.id, mark.shard)?;
            let earlier = previous.iter().flat_map(|previous| &previous.marks).find(|other| other.shard == mark.shard);
            let from = earlier.map(|earlier| earlier.index).or_else(|| manifest.limits.share.as_ref()?.born_at());
            let cover = from.map(|from| self.cover(mark.shard, from + 1, mark.index + 1)).transpose()?.flatten();
            Ok((manifest.level, manifest.blocks, cover))
        })?;
        let mut logs = Some(Vec::new());
        let mut blocks = Vec::new();
        for (level, of_shard, cover) in shards {
            // A shard may have risen before this node's metadata.
            backup.level = backup.level.max(level.number());
            blocks.extend(of_shard);
            logs = logs.zip(cover).map(|(logs, cover)| [logs, cover].concat());
        }
        backup.bytes += blocks.iter().map(|block| block.whole().bytes).sum::<u64>();
        let mut missing = self.missing_blocks(&blocks)?;
        // Level 2 cannot note that a backup is damaged.
        if backup.level < Level::THIRD.number() && !missing.is_empty() {
            return Err(missing.remove(0));
        }
        if let Some((previous, logs)) = previous.zip(logs) {
            let paths: Vec<PathBuf> = logs.iter().map(|file| self.log(*file)).collect();
            backup.log_bytes = self.lengths(&paths)?.into_iter().sum::<Result<_, _>>()?;
            backup.tables = self.table_times()?;
            backup.tables.retain(|time_ms| (previous.time_ms..backup.time_ms).contains(time_ms));
            (backup.previous, backup.logs) = (Some(previous.id), logs);
        }
        self.write_document(&self.catalogue(&backup.id), backup.level, &backup)?;
        Ok((backup, missing))
    }

    /// Reads only the blocks that were damaged at the last verification.
    fn missing_blocks(&self, blocks: &[BlockEntry]) -> Result<Vec<BackupError>, BackupError> {
        let damaged = self.damaged_files()?;
        let paths: Vec<PathBuf> = blocks.iter().map(|block| self.block(block)).collect();
        let mut missing = Vec::new();
        for ((block, path), length) in blocks.iter().zip(&paths).zip(self.lengths(&paths)?) {
            missing.extend(match damaged.contains(path) {
                true => BackupError::unless_outage(self.check_block(path, stored_form(block), &Meter::new(0)))?.err(),
                false => length.err(),
            });
        }
        Ok(missing)
    }

    pub(super) fn table_times(&self) -> Result<Vec<u64>, BackupError> {
        Ok(self.dated_tables()?.into_iter().map(|(_, named_ms)| named_ms).collect())
    }

    pub(super) fn log(&self, LogFile { shard, first, end }: LogFile) -> PathBuf {
        self.logs().join(shard.to_string()).join(format!("{first:020}-{end:020}.log"))
    }

    /// The archived files of a shard's log, in order. Those of two leaders may overlap.
    pub(crate) fn log_files(&self, shard: u32) -> Result<Vec<LogFile>, BackupError> {
        let file = |name: String| {
            let (first, end) = name.strip_suffix(".log")?.split_once('-')?;
            Some(LogFile { shard, first: first.parse().ok()?, end: end.parse().ok()? })
        };
        Ok(self.names(&self.logs().join(shard.to_string()))?.into_iter().filter_map(file).collect())
    }

    /// The index behind the last archived entry of a shard.
    pub(crate) fn log_end(&self, shard: u32) -> Result<Option<u64>, BackupError> {
        Ok(self.log_files(shard)?.iter().map(|file| file.end).max())
    }

    /// The first entry that the archive needs of a shard that is sealed up to `sealed`.
    pub(crate) fn first_unarchived(&self, shard: u32, sealed: u64) -> Result<u64, BackupError> {
        if let Some(end) = self.log_end(shard)? {
            return Ok(end);
        }
        // No backup needs the log before the first mark. A shard that is newer than the newest backup needs all of its log.
        self.cluster()?;
        let Some(newest) = self.newest_of_history()? else { return Ok(sealed + 1) };
        Ok(newest.marks.iter().find(|mark| mark.shard == shard).map_or(0, |mark| mark.index + 1))
    }

    /// Files with the entries `first..end` of a shard; `None` if some are missing.
    fn cover(&self, shard: u32, first: u64, end: u64) -> Result<Option<Vec<LogFile>>, BackupError> {
        let (files, is_whole) = self.chain(shard, first, end)?;
        Ok((first <= end && is_whole).then_some(files))
    }

    /// Files with the entries `first..end` of a shard up to the first gap, and whether there is no gap.
    pub(super) fn chain(&self, shard: u32, mut first: u64, end: u64) -> Result<(Vec<LogFile>, bool), BackupError> {
        let mut files = self.log_files(shard)?;
        files.retain(|file| {
            let continues = first < end && (file.first..file.end).contains(&first);
            first = if continues { file.end } else { first };
            continues
        });
        Ok((files, first >= end))
    }

    pub(crate) fn write_log(&self, log: &ArchivedLog) -> Result<(), BackupError> {
        let path = self.log(LogFile { shard: log.shard, first: log.first_index, end: log.end_index() });
        self.write(&path, &log.encode().map_err(BackupError::io("compress", &path))?)
    }

    pub(crate) fn read_log(&self, file: LogFile) -> Result<ArchivedLog, BackupError> {
        let path = self.log(file);
        let log = self.read_entries(&path)?;
        let found = LogFile { shard: log.shard, first: log.first_index, end: log.end_index() };
        if found == file {
            Ok(log)
        } else {
            Err(BackupError::damaged(&path, "it has other entries than its name says"))
        }
    }
}
