//! The memory of idle logs: hashes that say whether a file is known and unchanged, and the offset of its checkpoint.
use std::collections::VecDeque;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use hashbrown::HashTable;
use smallvec::SmallVec;
use xxhash_rust::xxh3::xxh3_64;

use super::handle::{Identity, Stat};

/// Memory of one idle log: its slot, and its share of both tables.
pub(super) const SLOT_BYTES: usize = 40;
/// Slots that are allocated at a time. Doubling would waste up to half of the memory.
const GROWTH: usize = 1024;

/// The file was found unchanged since the start, so events have reported all later writes.
const CHECKED: u8 = 1;
/// A pattern has led to the file since the last sweep began.
const MET: u8 = 2;
/// The file's folder gives no events.
const POLLED: u8 = 4;
/// The log must be woken.
const DUE: u8 = 8;
/// An event has reported a write.
const WRITTEN: u8 = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SlotId(u32);

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Slot {
    pub(super) path: u64,
    pub(super) inode: u32,
    pub(super) stamp: u32,
    /// Offset of the entry in the file, or 0 for a free slot.
    pub(super) offset: u32,
    /// Index of the job. Jobs that the configuration has no more follow its own.
    pub(super) job: u16,
    flags: u8,
}

impl Slot {
    pub(super) fn new(job: u16, path: u64, inode: u32, stamp: u32, offset: u32) -> Self {
        Self { path, inode, stamp, offset, job, flags: 0 }
    }

    pub(super) fn is_checked(self) -> bool {
        self.flags & CHECKED != 0
    }

    pub(super) fn is_written(self) -> bool {
        self.flags & WRITTEN != 0
    }
}

#[derive(Debug, Default)]
pub(super) struct IdleIndex {
    slots: Vec<Slot>,
    free: Vec<SlotId>,
    by_path: HashTable<SlotId>,
    by_inode: HashTable<SlotId>,
    /// Written logs first. A slot may have been freed since.
    due: VecDeque<SlotId>,
}

pub(super) fn path_hash(real: &Path) -> u64 {
    xxh3_64(real.as_os_str().as_bytes())
}

pub(super) fn inode_hash(file: Identity) -> u32 {
    xxh3_64([file.inode, file.born_ns as u64].map(u64::to_le_bytes).as_flattened()) as u32
}

/// A hash that changes with each write to a file, and with its replacement.
pub(super) fn stamp(stat: &Stat) -> u32 {
    let fields = [stat.identity.inode, stat.identity.born_ns as u64, stat.bytes, stat.modified_ns as u64];
    xxh3_64(fields.map(u64::to_le_bytes).as_flattened()) as u32
}

/// The table needs different high bits, too.
fn spread(inode: u32) -> u64 {
    u64::from(inode) << 32 | u64::from(inode)
}

impl IdleIndex {
    pub(super) fn len(&self) -> usize {
        self.by_path.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_path.is_empty()
    }

    pub(super) fn get(&self, id: SlotId) -> Slot {
        self.slots[id.0 as usize]
    }

    /// All slots that are in use.
    pub(super) fn slots(&mut self) -> impl Iterator<Item = &mut Slot> {
        self.slots.iter_mut().filter(|slot| slot.offset != 0)
    }

    /// The logs of all jobs with this hash of a path.
    pub(super) fn with_path(&self, path: u64) -> SmallVec<[SlotId; 2]> {
        self.by_path.iter_hash(path).copied().filter(|id| self.get(*id).path == path).collect()
    }

    pub(super) fn find(&self, job: usize, path: u64) -> Option<SlotId> {
        self.by_path.find(path, |id| self.get(*id).path == path && usize::from(self.get(*id).job) == job).copied()
    }

    /// The log of a job that may have read this file, under any name.
    pub(super) fn owner(&self, job: usize, file: Identity) -> Option<SlotId> {
        let inode = inode_hash(file);
        let fits = |id: &SlotId| self.get(*id).inode == inode && usize::from(self.get(*id).job) == job;
        self.by_inode.find(spread(inode), fits).copied()
    }

    pub(super) fn insert(&mut self, slot: Slot) -> SlotId {
        let id = self.free.pop().unwrap_or_else(|| {
            if self.slots.len() == self.slots.capacity() {
                self.slots.reserve_exact(GROWTH);
            }
            self.slots.push(Slot::default());
            SlotId(self.slots.len() as u32 - 1)
        });
        self.slots[id.0 as usize] = slot;
        self.by_path.insert_unique(slot.path, id, |id| self.slots[id.0 as usize].path);
        self.by_inode.insert_unique(spread(slot.inode), id, |id| spread(self.slots[id.0 as usize].inode));
        id
    }

    pub(super) fn remove(&mut self, id: SlotId) -> Slot {
        let slot = std::mem::take(&mut self.slots[id.0 as usize]);
        for (table, hash) in [(&mut self.by_path, slot.path), (&mut self.by_inode, spread(slot.inode))] {
            if let Ok(entry) = table.find_entry(hash, |other| *other == id) {
                entry.remove();
            }
        }
        self.free.push(id);
        slot
    }

    /// Notes that a pattern leads to the file.
    pub(super) fn meet(&mut self, id: SlotId, is_polled: bool) {
        let flags = &mut self.slots[id.0 as usize].flags;
        *flags = *flags & !POLLED | MET | if is_polled { POLLED } else { 0 };
    }

    /// Compares a log with the file that has its name now. A changed one becomes due.
    pub(super) fn check(&mut self, id: SlotId, found: Option<Stat>) {
        let slot = &mut self.slots[id.0 as usize];
        if found.is_some_and(|found| stamp(&found) == slot.stamp) {
            slot.flags |= CHECKED;
        } else {
            self.make_due(id, false);
        }
    }

    pub(super) fn make_due(&mut self, id: SlotId, is_written: bool) {
        let flags = &mut self.slots[id.0 as usize].flags;
        if is_written && *flags & WRITTEN == 0 {
            *flags |= WRITTEN;
            self.due.push_front(id);
        } else if *flags & DUE == 0 {
            self.due.push_back(id);
        }
        *flags |= DUE;
    }

    pub(super) fn has_due(&self) -> bool {
        !self.due.is_empty()
    }

    /// The next log to wake. The caller removes it.
    pub(super) fn next_due(&mut self) -> Option<SlotId> {
        std::iter::from_fn(|| self.due.pop_front()).find(|id| self.slots[id.0 as usize].flags & DUE != 0)
    }

    /// Forgets which files the patterns have led to.
    pub(super) fn begin_sweep(&mut self) {
        self.slots.iter_mut().for_each(|slot| slot.flags &= !MET);
    }

    /// The next log from `cursor` on that no pattern has led to since the sweep began.
    pub(super) fn next_unmet(&self, cursor: &mut usize) -> Option<SlotId> {
        self.next(cursor, |flags| flags & (MET | DUE) == 0)
    }

    /// The next log from `cursor` on whose folder gives no events.
    pub(super) fn next_polled(&self, cursor: &mut usize) -> Option<SlotId> {
        self.next(cursor, |flags| flags & (POLLED | DUE) == POLLED)
    }

    fn next(&self, cursor: &mut usize, is_wanted: impl Fn(u8) -> bool) -> Option<SlotId> {
        while let Some(slot) = self.slots.get(*cursor) {
            *cursor += 1;
            if slot.offset != 0 && is_wanted(slot.flags) {
                return Some(SlotId(*cursor as u32 - 1));
            }
        }
        None
    }
}
