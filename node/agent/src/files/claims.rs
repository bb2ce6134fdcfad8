//! The table that keeps two logs of one job from reading one file, whatever names the file has or gets.
use std::collections::{HashMap, VecDeque};

use super::handle::Identity;
use super::record::Record;

/// Files that are remembered after their log has let go of them.
const LEFT_MAX: usize = 1024;

/// A log of this run. Older logs have smaller numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct LogId(pub(super) u64);

/// A log with the index of its job.
#[derive(Clone, Copy, Debug)]
pub(super) struct Owner {
    pub(super) job: usize,
    pub(super) log: LogId,
}

type Key = (usize, u64, u64);

#[derive(Debug, Default)]
pub(super) struct Claims {
    owners: HashMap<Key, LogId>,
    by_log: HashMap<LogId, Vec<Key>>,
    /// The oldest first, each with its job.
    left: VecDeque<(usize, Record)>,
    /// Whether a file was left since the reader last asked. A log that waits for the file can then take it.
    pub(super) has_news: bool,
}

impl Claims {
    pub(super) fn is_foreign(&self, owner: Owner, file: Identity) -> bool {
        self.owners.get(&(owner.job, file.device, file.inode)).is_some_and(|log| *log != owner.log)
    }

    /// Replaces all claims of a log.
    pub(super) fn set(&mut self, owner: Owner, files: impl Iterator<Item = Identity>) {
        for key in self.by_log.remove(&owner.log).unwrap_or_default() {
            if self.owners.get(&key) == Some(&owner.log) {
                self.owners.remove(&key);
            }
        }
        let keys: Vec<Key> = files.map(|file| (owner.job, file.device, file.inode)).collect();
        if !keys.is_empty() {
            self.owners.extend(keys.iter().map(|&key| (key, owner.log)));
            self.by_log.insert(owner.log, keys);
        }
    }

    /// Remembers the place in a file that may turn up under another name.
    pub(super) fn leave(&mut self, job: usize, record: &Record) {
        if self.left.len() == LEFT_MAX {
            self.left.pop_front();
        }
        self.left.push_back((job, Record { is_released: false, ..record.clone() }));
        self.has_news = true;
    }

    /// The place at which a log of this job has left the file.
    pub(super) fn left(&self, job: usize, file: Identity) -> Option<&Record> {
        let fits = |record: &Record| record.identity.fits(file) && record.identity.device == file.device;
        self.left.iter().rev().find(|(own, record)| *own == job && fits(record)).map(|(_, record)| record)
    }
}
