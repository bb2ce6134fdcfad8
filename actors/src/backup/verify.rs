//! Reading backups back. Every file has a checksum over all its bytes, so damage anywhere is found.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use super::catalogue::{Catalogue, LogFile};
use super::copy::{parse_name, read_checked};
use super::directory::{Directory, names, open, read_export};
use super::error::BackupError;

/// Longest sleep at a time, so that work ends soon when it is cancelled.
const NAP: Duration = Duration::from_millis(50);

/// Progress, rate and end of work on a blocking thread.
#[derive(Debug)]
pub(crate) struct Meter {
    pub(crate) bytes: AtomicU64,
    pub(crate) bytes_done: AtomicU64,
    is_cancelled: AtomicBool,
    /// 0: unbounded.
    bytes_per_second: u64,
    began: Instant,
}

impl Meter {
    pub(crate) fn new(bytes_per_second: u64) -> Self {
        let (bytes, bytes_done) = Default::default();
        Self { bytes, bytes_done, is_cancelled: AtomicBool::new(false), bytes_per_second, began: Instant::now() }
    }

    pub(crate) fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }

    /// Bytes a second since the beginning.
    pub(crate) fn per_second(&self) -> u64 {
        (self.bytes_done.load(Ordering::Relaxed) as f64 / self.began.elapsed().as_secs_f64().max(0.001)) as u64
    }

    /// Counts bytes, and sleeps until they are within the rate. Fails once the work is cancelled.
    pub(crate) fn add(&self, bytes: u64) -> Result<(), BackupError> {
        let done = self.bytes_done.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let due = Duration::from_millis(done.saturating_mul(1000).checked_div(self.bytes_per_second).unwrap_or(0));
        while !self.is_cancelled.load(Ordering::Relaxed) {
            if self.began.elapsed() + NAP >= due {
                return Ok(());
            }
            std::thread::sleep(NAP);
        }
        Err(BackupError::interrupted("the work was cancelled"))
    }
}

/// Files that are still to be read, and the damage that was found so far.
#[derive(Debug)]
pub(crate) struct Verification<'d> {
    directory: &'d Directory,
    /// Checksum and length of each block.
    blocks: BTreeMap<PathBuf, (u32, u64)>,
    logs: BTreeSet<LogFile>,
    exports: BTreeSet<PathBuf>,
    pub(crate) damage: Vec<BackupError>,
}

impl<'d> Verification<'d> {
    pub(super) fn new(directory: &'d Directory) -> Self {
        Self { directory, blocks: BTreeMap::new(), logs: BTreeSet::new(), exports: BTreeSet::new(), damage: Vec::new() }
    }

    /// Lists the files of one backup, or all files of the directory. Reads catalogues and manifests.
    pub(crate) fn of(directory: &'d Directory, only: Option<&str>) -> Result<Self, BackupError> {
        let (mut all, listing) = (Self::new(directory), directory.list()?);
        let is_wanted = |id: &str| only.is_none_or(|only| only == id);
        for backup in listing.backups.iter().filter(|backup| is_wanted(&backup.id)) {
            all.add_cut(backup);
            if listing.previous(backup).is_some() {
                all.add_logs(backup);
            }
        }
        all.damage.extend(listing.unreadable.into_iter().filter(|(id, _)| is_wanted(id)).map(|(_, error)| error));
        if only.is_none() {
            all.add_unlisted()?;
        }
        Ok(all)
    }

    pub(super) fn add_cut(&mut self, backup: &Catalogue) {
        self.exports.insert(self.directory.metadata(&backup.id));
        for mark in &backup.marks {
            match self.directory.read_manifest(&backup.id, mark.shard) {
                Ok(manifest) if manifest.position.index == mark.index => {
                    self.blocks.extend(
                        manifest.blocks.iter().map(|block| (self.directory.block(block), (block.crc, block.bytes))),
                    );
                }
                Ok(_) => {
                    let path = self.directory.manifest(&backup.id, mark.shard);
                    self.damage.push(BackupError::damaged(&path, "it is of another backup"));
                }
                Err(error) => self.damage.push(error),
            }
        }
    }

    pub(super) fn add_logs(&mut self, backup: &Catalogue) {
        self.logs.extend(&backup.logs);
        self.exports.extend(backup.tables.iter().map(|time_ms| self.directory.tables_at(*time_ms)));
    }

    /// Adds the files that the next backup will name.
    fn add_unlisted(&mut self) -> Result<(), BackupError> {
        let (directory, blocks) = (self.directory, self.directory.blocks());
        self.blocks.extend(names(&blocks)?.iter().filter_map(|name| Some((blocks.join(name), parse_name(name)?.1))));
        for shard in names(&directory.logs())?.iter().filter_map(|name| name.parse().ok()) {
            self.logs.extend(directory.log_files(shard)?);
        }
        self.exports.extend(directory.table_times()?.into_iter().map(|time_ms| directory.tables_at(time_ms)));
        Ok(())
    }

    /// Reads files until it has read `bytes_max`, and checks only the lengths of the others. Fails only if it is cancelled.
    pub(crate) fn run(&mut self, meter: &Meter, bytes_max: u64) -> Result<(), BackupError> {
        let length = |path: &PathBuf| open(path).map(|(_, bytes)| bytes);
        let logs: Vec<_> = self.logs.iter().map(|file| (*file, length(&self.directory.log(*file)))).collect();
        let bytes = logs.iter().flat_map(|(_, bytes)| bytes).chain(self.blocks.values().map(|(_, bytes)| bytes));
        meter.bytes.store(bytes.sum(), Ordering::Relaxed);
        let has_room = |bytes: u64| meter.bytes_done.load(Ordering::Relaxed).saturating_add(bytes) <= bytes_max;

        self.damage.extend(self.exports.iter().filter_map(|path| read_export(path).err()));
        for (file, bytes) in logs {
            match bytes {
                Ok(bytes) if has_room(bytes) => {
                    self.damage.extend(self.directory.read_log(file).err());
                    meter.add(bytes)?;
                }
                other => self.damage.extend(other.err()),
            }
        }
        for (path, (crc, bytes)) in &self.blocks {
            if has_room(*bytes) || !length(path).is_ok_and(|found| found == *bytes) {
                self.damage.extend(read_checked(path, (*crc, *bytes), meter, &mut |_| Ok(())).err());
                meter.add(0)?;
            }
        }
        Ok(())
    }
}
