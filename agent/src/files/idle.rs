//! The logs that are read to their end and wait on disk. They take no descriptor and no checkpoint of the outbox.
//!
//! The outbox rewrites all its checkpoints every few seconds, so it gets only the length of the file of idle logs. A log
//! enters or leaves that file in the same batch that removes or adds its own checkpoints.
use std::io;
use std::path::{Path, PathBuf};

use tracing::warn;
use xxhash_rust::xxh3::xxh3_64;

use super::checkpoint::{self, Name, Place};
use super::idle_file::{Entry, Extent, IdleFile, SavedLog};
use super::idle_index::{self, IdleIndex, Slot, SlotId};
use super::log::Log;
use super::output::Output;

/// Outdated entries that never make a rewrite of the file worth its time.
const OUTDATED_MIN: usize = 1024;
/// Bytes that a rewrite holds in memory.
const CHUNK_BYTES: usize = 2 << 20;

pub(super) struct Idle {
    pub(super) index: IdleIndex,
    file: IdleFile,
    /// The hash of each job's name, and the number of its idle logs.
    jobs: Vec<(u64, usize)>,
    /// Entries of the file, with the outdated ones.
    entries: usize,
    /// Entries for woken logs that are not written yet.
    removals: Vec<u8>,
    has_failed: bool,
    /// The extent in the batch or before it, and the extent in the last batch that the outbox has taken.
    marked: Extent,
    appended: Extent,
    has_other_files: bool,
    buffer: Vec<u8>,
}

impl Idle {
    pub(super) fn new<'a>(dir: &Path, jobs: impl Iterator<Item = &'a str>) -> Self {
        Self {
            index: IdleIndex::default(),
            file: IdleFile::new(dir),
            jobs: jobs.map(|name| (xxh3_64(name.as_bytes()), 0)).collect(),
            entries: 0,
            removals: Vec::new(),
            has_failed: false,
            marked: Extent::default(),
            appended: Extent::default(),
            has_other_files: true,
            buffer: Vec::new(),
        }
    }

    /// Reads the file. Any damage leaves no log, because the lost entries may have replaced the others.
    pub(super) fn load(&mut self, extent: Extent) -> io::Result<()> {
        let file = IdleFile::open(&self.file.dir, extent)?;
        let mut buffer = Vec::new();
        let mut offset = IdleFile::FIRST_OFFSET;
        while offset < extent.bytes {
            let entry = file.read(offset, &mut buffer).inspect_err(|_| self.clear())?;
            self.apply(entry, offset);
            offset += buffer.len() as u32;
        }
        (self.file, self.marked, self.appended) = (file, extent, extent);
        Ok(())
    }

    fn clear(&mut self) {
        (self.index, self.file) = (IdleIndex::default(), IdleFile::new(&self.file.dir));
        (self.entries, self.removals) = (0, Vec::new());
        self.jobs.iter_mut().for_each(|(_, count)| *count = 0);
    }

    fn apply(&mut self, entry: Entry<'_>, offset: u32) -> Option<SlotId> {
        self.entries += 1;
        let job = self.jobs.iter().position(|(hash, _)| *hash == entry.job).unwrap_or_else(|| {
            self.jobs.push((entry.job, 0));
            self.jobs.len() - 1
        });
        if let Some(old) = self.index.find(job, entry.path) {
            self.index.remove(old);
            self.jobs[job].1 -= 1;
        }
        let log = entry.log?;
        let slot = Slot::new(u16::try_from(job).ok()?, entry.path, log.inode, log.stamp, offset);
        self.jobs[job].1 += 1;
        Some(self.index.insert(slot))
    }

    /// The number of idle logs of each job, in the order of the configuration.
    pub(super) fn counts(&self) -> impl Iterator<Item = usize> {
        self.jobs.iter().map(|(_, count)| *count)
    }

    /// Makes the checkpoints of logs durable, and returns their slots. The caller drops the logs before the next batch.
    pub(super) fn put<'a>(&mut self, logs: impl Iterator<Item = &'a Log>) -> io::Result<Vec<Option<SlotId>>> {
        let mut bytes = self.removals.clone();
        let mut ranges = Vec::new();
        let (mut name, mut place) = (Vec::new(), Vec::new());
        for log in logs {
            name.clear();
            log.name.write(&mut name);
            log.write_place(&mut place);
            // Only the oldest file can have lines. A newer one is empty while the older is followed without a deadline.
            let inode = log.chain.followed().next().map_or(0, |file| idle_index::inode_hash(file.record.identity));
            let stamp = log.chain.live().map_or(0, |file| idle_index::stamp(&file.stat()));
            let start = bytes.len();
            let (job, path) = (xxh3_64(log.name.job.as_bytes()), idle_index::path_hash(&log.name.real));
            Entry { job, path, log: Some(SavedLog { inode, stamp, name: &name, place: &place }) }.write(&mut bytes);
            ranges.push(start..bytes.len());
        }
        let first = self.file.append(&bytes)?;
        self.removals.clear();
        let apply = |range: std::ops::Range<usize>| {
            self.apply(Entry::read(&bytes[range.clone()]).ok()?, first + range.start as u32)
        };
        Ok(ranges.into_iter().map(apply).collect())
    }

    /// Removes a log, and returns its checkpoints. The caller marks them before the next batch.
    pub(super) fn take(&mut self, id: SlotId) -> io::Result<(Name, Place)> {
        let offset = self.remove(id).offset;
        let log = self.file.read(offset, &mut self.buffer)?.log.ok_or(io::ErrorKind::InvalidData)?;
        let name = Name::read(log.name).map_err(io::Error::other)?;
        let place = Place::read(log.place, &name.real).map_err(io::Error::other)?;
        Ok((name, place))
    }

    /// Removes the entry of a log that has checkpoints of its own. A full disk can leave both.
    pub(super) fn forget(&mut self, name: &Name) {
        let job = self.jobs.iter().position(|(hash, _)| *hash == xxh3_64(name.job.as_bytes()));
        if let Some(id) = job.and_then(|job| self.index.find(job, idle_index::path_hash(&name.real))) {
            self.remove(id);
        }
    }

    fn remove(&mut self, id: SlotId) -> Slot {
        let slot = self.index.remove(id);
        let (job, count) = &mut self.jobs[usize::from(slot.job)];
        *count -= 1;
        Entry { job: *job, path: slot.path, log: None }.write(&mut self.removals);
        self.entries += 1;
        slot
    }

    /// The path of a log, without links. `None` if its entry is damaged.
    pub(super) fn real(&mut self, id: SlotId) -> Option<PathBuf> {
        let entry = self.file.read(self.index.get(id).offset, &mut self.buffer).ok()?;
        Some(Name::read(entry.log?.name).ok()?.real)
    }

    pub(super) fn is_unsaved(&self) -> bool {
        self.marked != self.file.extent || !self.removals.is_empty() && !self.has_failed
    }

    /// Adds the extent of the file to the batch, if it has changed.
    pub(super) fn mark(&mut self, output: &mut dyn Output) {
        if !self.removals.is_empty() {
            let result = self.file.append(&self.removals);
            if let (Err(error), false) = (&result, self.has_failed) {
                warn!(folder = %self.file.dir.display(), %error, "cannot write the file of idle logs; check the disk");
            }
            self.has_failed = result.is_err();
            if result.is_ok() {
                self.removals = Vec::new();
            }
        }
        match self.file.extent {
            extent if extent == self.marked => {}
            Extent { number: 0, .. } => output.forget(checkpoint::IDLE),
            extent => output.mark(checkpoint::IDLE, &checkpoint::write_extent(extent)),
        }
        self.marked = self.file.extent;
    }

    /// Notes that the outbox has taken the batch.
    pub(super) fn note_appended(&mut self) {
        self.appended = self.marked;
    }

    /// Whether [`Self::tidy`] has files to remove once the batches are durable.
    pub(super) fn has_other_files(&self) -> bool {
        self.has_other_files
    }

    /// Removes older files, and replaces a file of which half is outdated, or which a user has removed.
    pub(super) fn tidy(&mut self, output: &dyn Output) -> io::Result<()> {
        if self.has_other_files && self.appended.number == self.file.extent.number && output.is_durable() {
            self.has_other_files = false;
            self.file.remove_others()?;
        }
        // A log that was woken and is idle again has left an entry and a removal.
        if self.entries > 0 && self.index.is_empty() {
            self.clear();
            self.has_other_files = true;
        } else if self.entries > 3 * self.index.len() + OUTDATED_MIN || self.file.is_deleted() {
            // A rewrite that fails is not tried again before the file has grown as much.
            self.entries = self.index.len();
            self.rewrite()?;
            self.has_other_files = true;
        }
        Ok(())
    }

    fn rewrite(&mut self) -> io::Result<()> {
        let mut new = IdleFile::new(&self.file.dir);
        let mut offsets = Vec::with_capacity(self.index.len());
        let mut copy = || -> io::Result<u32> {
            let mut chunk = Vec::new();
            for slot in self.index.slots() {
                if chunk.len() >= CHUNK_BYTES {
                    new.append(&chunk)?;
                    chunk.clear();
                }
                self.file.read(slot.offset, &mut self.buffer)?;
                offsets.push(new.extent.bytes.max(IdleFile::FIRST_OFFSET) + chunk.len() as u32);
                chunk.extend(&self.buffer);
            }
            new.append(&chunk)
        };
        if let Err(error) = copy() {
            return new.discard().and(Err(error));
        }
        self.index.slots().zip(offsets).for_each(|(slot, offset)| slot.offset = offset);
        (self.file, self.removals) = (new, Vec::new());
        Ok(())
    }
}
