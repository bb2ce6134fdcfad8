//! Makes the inodes and times of a test's files depend on the test alone.
//!
//! The kernel gives a freed inode to whichever process comes next, and gives equal times to all writes of one tick.
//! Here each file stays open, so no inode is free. Reuse is played by a change of the checkpoints instead.
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::rig::Rig;

pub(super) struct Disk {
    kept: Vec<File>,
    present: BTreeSet<u64>,
    /// Inodes of files that were removed while no reader ran, the newest last.
    freed: Vec<u64>,
    /// Each reused inode with that of the file that stands for its new owner.
    reuses: Vec<(u64, u64)>,
    /// It lies in the future, so a file with an earlier time has been written since the last look.
    first_time: SystemTime,
    writes: u64,
    /// Files in checkpoints that have met a reuse of their inode.
    pub(super) reused_count: usize,
}

impl Disk {
    pub(super) fn new() -> Self {
        let (kept, present, freed, reuses) = Default::default();
        Self {
            kept,
            present,
            freed,
            reuses,
            first_time: UNIX_EPOCH + Duration::from_nanos(crate::line::now_ns() as u64) + Duration::from_hours(24),
            writes: 0,
            reused_count: 0,
        }
    }

    /// Takes in the last change of the files in the rig's folders.
    pub(super) fn look(&mut self, rig: &Rig) {
        let list = |folder| fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
        let paths: BTreeSet<_> = list(rig.root.clone()).flat_map(list).collect();
        let mut gone = std::mem::take(&mut self.present);
        for path in paths {
            let found = fs::metadata(&path).unwrap();
            self.present.insert(found.ino());
            if !gone.remove(&found.ino()) {
                self.kept.push(File::open(&path).unwrap());
                self.reuses.extend(self.freed.pop().map(|old| (old, found.ino())));
            }
            if found.modified().unwrap() < self.first_time {
                self.writes += 1;
                File::open(&path).unwrap().set_modified(self.first_time + Duration::from_millis(self.writes)).unwrap();
            }
        }
        self.freed.extend(gone.into_iter().filter(|_| rig.reader.is_none()));
    }

    /// Lets the checkpoints of removed files name the inodes of newer files. Call it before a reader starts.
    pub(super) fn reuse_inodes(&mut self, rig: &mut Rig) {
        self.freed.clear();
        for (old, new) in self.reuses.drain(..) {
            rig.change_identities(|identity| {
                if identity.inode == old {
                    (identity.inode, identity.born_ns) = (new, identity.born_ns.min(1));
                    self.reused_count += 1;
                }
            });
        }
    }
}
