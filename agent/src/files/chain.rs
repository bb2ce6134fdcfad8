//! The files that have had one name, oldest first. Their lines form one stream.
//!
//! A chain never relies on having seen an event. [`Chain::locate`] compares its records with the folder, so a rotation
//! is handled alike whether the agent was running, busy or dead.
mod additions;
mod candidates;
mod locate;
mod search;
mod start;
mod strays;

use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

pub(super) use self::candidates::is_copy_of;
pub(super) use self::locate::{Context, Outcome};
pub(super) use self::start::Start;
use super::generation::Generation;
use super::handle::{Handle, Identity, Stat};
use super::listing::Listing;
use super::names::{self, Rotated, Suffix};
use super::record::Record;

/// Time for which a renamed file is followed after its last write. Its writer may not have opened the new file yet.
const LINGER: Duration = Duration::from_secs(30);
/// Time for which newer files wait for the end of the last line of a renamed file.
const LINE_PATIENCE: Duration = Duration::from_secs(1);
/// Time for which a compressed file may lack its end before it counts as damaged.
const PACKED_PATIENCE: Duration = Duration::from_secs(3);

pub(super) struct Chain {
    /// The log's name, without links.
    pub(super) real: PathBuf,
    pub(super) generations: Vec<Generation>,
    /// Time stamps of the kubelet's rotated files that are read, or older than the first start.
    pub(super) settled: Vec<u64>,
    /// Other rotated files are old if they were last written before this time and no known file stands before them.
    pub(super) floor_ns: i64,
    /// Whether the old rotated files have been told from the new ones. Only then is there something to save.
    pub(super) is_started: bool,
    /// Whether the last look found the log's name or a rotated file.
    has_names: bool,
    /// Whether events have reported all changes of the folder since the last listing.
    pub(super) is_watched: bool,
    /// Whether the records were compared with the folder since they were restored or dormant.
    is_seen: bool,
    /// Files that were opened under the log's name before its target was known.
    pub(super) spares: Vec<Handle>,
    pub(super) gap: Gap,
}

/// The reason why the live file may have grown since it was last measured. It matters if the file is not found again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Gap {
    None,
    /// An event has reported a write while the file was closed.
    Written,
    /// The agent did not run. A file that was quiet long before that has most likely been cleaned up.
    Stopped {
        was_quiet: bool,
        /// The agent has run at least until this time.
        ran_ns: i64,
    },
}

/// The file whose turn it is.
#[derive(Clone, Copy, Debug)]
pub(super) struct Next {
    pub(super) index: usize,
    /// Whether the file will not grow.
    pub(super) is_over: bool,
}

impl Chain {
    pub(super) fn new(real: PathBuf) -> Self {
        let (generations, settled, spares) = Default::default();
        Self {
            real,
            generations,
            settled,
            floor_ns: 0,
            is_started: false,
            has_names: true,
            is_watched: false,
            is_seen: false,
            spares,
            gap: Gap::None,
        }
    }

    pub(super) fn restore(real: PathBuf, records: Vec<Record>, settled: Vec<u64>, floor_ns: i64, now: Instant) -> Self {
        let mut generations: Vec<_> = records.into_iter().map(|record| Generation::new(record, now)).collect();
        if let Some(last) = generations.last_mut() {
            last.is_live = last.record.path == real;
        }
        Self { generations, settled, floor_ns, is_started: true, ..Self::new(real) }
    }

    /// Closes all files of a log that hears of no more events.
    pub(super) fn close(&mut self) {
        self.generations.iter_mut().for_each(Generation::close);
        (self.is_watched, self.is_seen) = (false, false);
    }

    /// The files that are still followed.
    pub(super) fn followed(&self) -> impl Iterator<Item = &Generation> {
        self.generations.iter().filter(|generation| !generation.record.is_released)
    }

    /// The files that no other log may read. A deleted file has no name under which another log could find it.
    pub(super) fn claimed(&self) -> impl Iterator<Item = Identity> {
        self.followed().filter(|generation| generation.deleted.is_none()).map(|generation| generation.record.identity)
    }

    pub(super) fn live(&self) -> Option<&Generation> {
        self.generations.last().filter(|generation| generation.is_live)
    }

    pub(super) fn unread_bytes(&self) -> u64 {
        self.generations.iter().map(Generation::unread_bytes).sum()
    }

    /// Whether the last look found nothing of the log, and nothing is left to read.
    pub(super) fn is_gone(&self) -> bool {
        !self.has_names && self.followed().next().is_none()
    }

    /// Whether the disk has any file of the log. This opens no file.
    pub(super) fn has_files(&self, listing: &mut Listing) -> io::Result<bool> {
        for path in std::iter::once(&self.real).chain(self.followed().map(|generation| &generation.record.path)) {
            if Stat::find(path)?.is_some() {
                return Ok(true);
            }
        }
        listing.load(names::folder_of(&self.real))?;
        Ok(!listing.rotated(names::name_of(&self.real)).is_empty())
    }

    /// Learns the sizes of all open files. Returns `false` if the chain must be located.
    pub(super) fn refresh(&mut self, now: Instant) -> io::Result<bool> {
        let mut is_whole = true;
        // The newest file comes first. All lines that were written before its own are then known, too.
        for generation in self.generations.iter_mut().rev().filter(|generation| !generation.record.is_released) {
            let is_open = generation.refresh(now)? && generation.handle.is_some();
            is_whole &= if generation.is_live { is_open && generation.deleted.is_none() } else { is_open };
        }
        Ok(is_whole)
    }

    /// The oldest file with something to read.
    pub(super) fn next(&self, now: Instant) -> Option<Next> {
        for (index, generation) in self.generations.iter().enumerate().filter(|(_, file)| !file.is_read()) {
            let is_over = self.end_of_patience(index).is_some_and(|end| end <= now);
            if is_over || !generation.is_stalled() {
                return Some(Next { index, is_over });
            }
            if generation.is_packed() || self.has_newer_bytes(index) {
                return None;
            }
        }
        None
    }

    /// The next time at which the chain changes without an event.
    pub(super) fn due(&self) -> Option<Instant> {
        let due = |(index, generation): (usize, &Generation)| match generation.is_read() {
            true => self.end_of_following(index),
            false => self.end_of_patience(index).filter(|_| generation.is_stalled()),
        };
        self.generations.iter().enumerate().filter_map(due).min()
    }

    /// Whether a file is read and can be closed.
    pub(super) fn has_finished(&self, now: Instant) -> bool {
        (0..self.generations.len()).any(|index| self.is_finished(index, now))
    }

    fn is_finished(&self, index: usize, now: Instant) -> bool {
        self.generations[index].is_read() && self.end_of_following(index).is_some_and(|end| end <= now)
    }

    /// The time from which an unfinished end of a file counts as its last bytes.
    fn end_of_patience(&self, index: usize) -> Option<Instant> {
        let generation = &self.generations[index];
        if generation.deleted.is_none() && generation.is_packed() {
            Some(generation.changed + PACKED_PATIENCE)
        } else if generation.deleted.is_none() && self.has_newer_bytes(index) {
            Some(generation.changed + LINE_PATIENCE)
        } else {
            self.end_of_following(index)
        }
    }

    /// The time from which a file that is read can be closed.
    fn end_of_following(&self, index: usize) -> Option<Instant> {
        let generation = &self.generations[index];
        // A writer that has never written to the new file may still have the old one open.
        let is_unused = |newer: &Generation| newer.is_live && newer.disk_bytes == 0;
        if generation.record.is_released || generation.is_live {
            None
        } else if generation.deleted.is_some() || generation.is_packed() {
            Some(generation.changed)
        } else if self.generations.get(index + 1).is_some_and(is_unused) {
            None
        } else {
            Some(generation.changed + LINGER)
        }
    }

    fn has_newer_bytes(&self, index: usize) -> bool {
        self.generations[index + 1..].iter().any(|newer| newer.disk_bytes > 0)
    }

    /// The end of the name of a rotated file of this log.
    fn suffix(&self, record: &Record) -> Option<Suffix> {
        let is_beside = record.path.parent() == self.real.parent();
        let rotated = Rotated::parse(names::name_of(&self.real), names::name_of(&record.path));
        rotated.filter(|_| is_beside).map(|rotated| rotated.suffix)
    }
}
