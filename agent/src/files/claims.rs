//! The table that keeps two logs of one job from reading one file, whatever names the file has or gets.
use std::collections::{HashMap, VecDeque};

use super::handle::Identity;
use super::record::Record;

/// Files that are remembered after their log has let go of them.
const LEFT_MAX: usize = 4096;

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
    owners: HashMap<Key, (LogId, Identity)>,
    by_log: HashMap<LogId, Vec<Key>>,
    /// The oldest first.
    left: VecDeque<(Owner, Record)>,
    /// Whether a file was left since the reader last asked. A log that waits for the file can then take it.
    pub(super) has_news: bool,
}

impl Claims {
    pub(super) fn is_foreign(&self, owner: Owner, file: Identity) -> bool {
        self.owners
            .get(&(owner.job, file.device, file.inode))
            .is_some_and(|(log, own)| *log != owner.log && own.fits(file))
    }

    /// Replaces all claims of a log. They must be files that it has just seen, because inodes are reused.
    pub(super) fn set(&mut self, owner: Owner, files: impl Iterator<Item = Identity>) {
        for key in self.by_log.remove(&owner.log).unwrap_or_default() {
            if self.owners.get(&key).is_some_and(|(log, _)| *log == owner.log) {
                self.owners.remove(&key);
            }
        }
        for file in files {
            let key = (owner.job, file.device, file.inode);
            self.owners.insert(key, (owner.log, file));
            self.by_log.entry(owner.log).or_default().push(key);
        }
    }

    /// Remembers the place in a file that may turn up under another name.
    pub(super) fn leave(&mut self, owner: Owner, record: &Record) {
        if self.left.len() == LEFT_MAX {
            self.left.pop_front();
        }
        self.left.push_back((owner, Record { is_released: false, ..record.clone() }));
        self.has_news = true;
    }

    /// The place at which another log of this job has left the file.
    pub(super) fn left(&self, owner: Owner, file: Identity) -> Option<&Record> {
        let fits = |record: &Record| record.identity.fits(file) && record.identity.device == file.device;
        self.left
            .iter()
            .rev()
            .find(|(other, record)| other.job == owner.job && other.log != owner.log && fits(record))
            .map(|(_, record)| record)
    }
}
