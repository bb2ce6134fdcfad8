//! Pages of objects in one file. Only memory knows their places, so the cache begins empty and needs no fsync.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::RangeInclusive;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use trine_store::read_at::read_cached;

use super::lock;

pub(super) const PAGE_BYTES: u64 = 64 << 10;
/// Name in the data directory.
const FILE: &str = "tier-cache";
/// Memory of a page's slot and of its entry in the index.
const INDEX_BYTES: u64 = 96;
/// Pages that the cache may have on a full disk. They hold the reads ahead of one query.
pub(super) const PAGES_MIN: usize = 1024;

/// Number of an open object, and of a page in it.
pub(super) type Key = (u64, u64);

#[derive(Debug)]
pub(crate) struct PageCache {
    path: PathBuf,
    pages_max: usize,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    file: Option<Arc<File>>,
    is_pressed: bool,
    index: BTreeMap<Key, usize>,
    slots: Vec<Slot>,
    free: Vec<usize>,
    /// Unused slots that still have their bytes.
    stale: Vec<usize>,
    /// The search for a page to evict goes on here.
    hand: usize,
    reused_count: usize,
    writes: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct Slot {
    /// `None` while it is unused or being written.
    key: Option<Key>,
    /// Number of its last write. A reader that finds another one afterwards may have read a mix.
    write: u64,
    reader: u32,
    /// Whether a second query has read it. Scans evict other pages first.
    is_reused: bool,
}

impl PageCache {
    pub(super) fn new(data_dir: &Path, disk_bytes: u64, memory_bytes: u64) -> Self {
        let pages_max = ((disk_bytes / PAGE_BYTES).min(memory_bytes / INDEX_BYTES) as usize).max(PAGES_MIN);
        Self { path: data_dir.join(FILE), pages_max, state: Mutex::default() }
    }

    /// Size of the file, and its max.
    pub(crate) fn bytes(&self) -> (u64, u64) {
        let state = lock(&self.state);
        (state.slots.len() as u64 * PAGE_BYTES, self.capacity(&state) as u64 * PAGE_BYTES)
    }

    fn capacity(&self, state: &State) -> usize {
        if state.is_pressed { PAGES_MIN } else { self.pages_max }
    }

    pub(super) fn has(&self, key: Key) -> bool {
        lock(&self.state).index.contains_key(&key)
    }

    /// Fills `buf` from an offset in a page. Returns `false` if the cache cannot.
    pub(super) fn read(&self, (key, offset): (Key, u64), buf: &mut [u8], reader: u32, may_wait: bool) -> bool {
        let Some((file, at, write)) = lock(&self.state).find(key, reader) else { return false };
        let offset = at as u64 * PAGE_BYTES + offset;
        let is_read = match may_wait {
            true => file.read_exact_at(buf, offset).inspect_err(|_| self.remove(key..=key)).is_ok(),
            false => read_cached(&file, offset, buf.len()).inspect(|bytes| buf.copy_from_slice(bytes)).is_some(),
        };
        is_read && lock(&self.state).slots.get(at).is_some_and(|slot| slot.write == write)
    }

    pub(super) fn insert(&self, key: Key, page: &[u8], reader: u32) -> io::Result<()> {
        let mut state = lock(&self.state);
        if state.file.is_none() {
            state.file =
                Some(Arc::new(File::options().read(true).write(true).create(true).truncate(true).open(&self.path)?));
        }
        let capacity = self.capacity(&state);
        let Some(at) = state.take_slot(capacity) else { return Ok(()) };
        self.write(state, at, page, |state| {
            let replaced = state.index.insert(key, at);
            state.slots[at] = Slot { key: Some(key), reader, ..state.slots[at] };
            replaced.into_iter().for_each(|at| state.vacate(at));
        })
    }

    /// Writes a slot without holding the lock. Then calls `done`, unless the cache was emptied meanwhile.
    fn write(
        &self,
        mut state: std::sync::MutexGuard<'_, State>,
        at: usize,
        page: &[u8],
        done: impl FnOnce(&mut State),
    ) -> io::Result<()> {
        let Some(file) = state.file.clone() else { return Ok(()) };
        state.writes += 1;
        let write = state.writes;
        state.slots[at] = Slot { write, ..Slot::default() };
        drop(state);
        let written = file.write_all_at(page, at as u64 * PAGE_BYTES);
        let mut state = lock(&self.state);
        if state.slots.get(at).is_some_and(|slot| slot.write == write) {
            if written.is_ok() { done(&mut state) } else { state.free.push(at) }
        }
        written
    }

    /// Touches no file.
    pub(super) fn remove(&self, keys: RangeInclusive<Key>) {
        let mut state = lock(&self.state);
        while let Some((&key, &at)) = state.index.range(keys.clone()).next() {
            state.index.remove(&key);
            state.vacate(at);
        }
    }

    /// Gives the disk its room back if it is short of it. Also erases removed pages, because they may have deleted data.
    pub(crate) fn tidy(&self, is_pressed: bool) -> io::Result<()> {
        let mut state = lock(&self.state);
        state.is_pressed = is_pressed;
        if state.slots.len() > self.capacity(&state) || state.slots.len() == state.free.len() + state.stale.len() {
            return self.remove_file(state);
        }
        while let Some(at) = state.stale.pop() {
            self.write(state, at, &[0; PAGE_BYTES as usize], |state| state.free.push(at))?;
            state = lock(&self.state);
        }
        Ok(())
    }

    /// Drops all pages with their file. A short page leaves the rest of an earlier one in its slot, which only this erases.
    pub(crate) fn clear(&self) -> io::Result<()> {
        self.remove_file(lock(&self.state))
    }

    fn remove_file(&self, mut state: std::sync::MutexGuard<'_, State>) -> io::Result<()> {
        let before = std::mem::take(&mut *state);
        (state.is_pressed, state.writes) = (before.is_pressed, before.writes);
        let removed = std::fs::remove_file(&self.path);
        // Closing a large file takes long, so the lock goes first.
        drop(state);
        removed.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
    }
}

impl State {
    fn find(&mut self, key: Key, reader: u32) -> Option<(Arc<File>, usize, u64)> {
        let at = *self.index.get(&key)?;
        let slot = &mut self.slots[at];
        if slot.reader != reader && !slot.is_reused {
            slot.is_reused = true;
            self.reused_count += 1;
        }
        Some((self.file.clone()?, at, slot.write))
    }

    fn vacate(&mut self, at: usize) {
        self.reused_count -= usize::from(std::mem::take(&mut self.slots[at]).is_reused);
        self.stale.push(at);
    }

    /// Reused pages keep up to half of the cache.
    fn take_slot(&mut self, capacity: usize) -> Option<usize> {
        if let Some(at) = self.stale.pop().or_else(|| self.free.pop()) {
            return Some(at);
        }
        if self.slots.len() < capacity {
            self.slots.push(Slot::default());
            return Some(self.slots.len() - 1);
        }
        for _ in 0..2 * self.slots.len() {
            let at = self.hand;
            self.hand = (at + 1) % self.slots.len();
            let slot = &mut self.slots[at];
            match slot.key {
                Some(key) if !slot.is_reused => return self.index.remove(&key),
                Some(_) if self.reused_count > capacity / 2 => {
                    slot.is_reused = false;
                    self.reused_count -= 1;
                }
                _ => {}
            }
        }
        None
    }
}
