//! The share of the node's memory for targets, pages and samples.
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// An account of bytes. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Memory {
    bytes_max: u64,
    /// Setting that gives the account more bytes.
    pub(super) setting: &'static str,
    held: Arc<AtomicU64>,
}

/// Bytes of the account, until this is dropped.
#[derive(Debug)]
pub struct Held {
    memory: Memory,
    bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the scrape does not fit into the {} MiB that this node has for scraping; raise `{}` or drop series",
    .bytes_max >> 20,
    .setting
)]
pub struct NoMemory {
    bytes_max: u64,
    setting: &'static str,
}

impl Memory {
    pub fn new(bytes_max: u64) -> Self {
        Self { bytes_max, setting: "node.memory_bytes", held: Arc::default() }
    }

    pub fn bytes_max(&self) -> u64 {
        self.bytes_max
    }

    pub fn hold(&self, bytes: u64) -> Result<Held, NoMemory> {
        let mut held = self.nothing();
        held.set(bytes).map(|()| held)
    }

    /// The same for bytes that can wait. They leave half of the account to the scrapes that run.
    pub fn hold_spare(&self, bytes: u64) -> Option<Held> {
        self.hold(bytes).ok().filter(|_| self.held_bytes() <= self.bytes_max / 2)
    }

    pub fn nothing(&self) -> Held {
        Held { memory: self.clone(), bytes: 0 }
    }

    pub fn held_bytes(&self) -> u64 {
        self.held.load(Ordering::Relaxed)
    }
}

impl Held {
    /// Changes the number of bytes. A holder leaves at least as much free as it has, so that a huge page never takes the
    /// room of small ones.
    pub fn set(&mut self, bytes: u64) -> Result<(), NoMemory> {
        let Memory { bytes_max, setting, held } = &self.memory;
        let fits = |all: &u64| bytes <= self.bytes || all.saturating_add(bytes) <= *bytes_max;
        let change = |all: u64| Some((all - self.bytes).saturating_add(bytes)).filter(fits);
        held.try_update(Ordering::Relaxed, Ordering::Relaxed, change)
            .map_err(|_| NoMemory { bytes_max: *bytes_max, setting })?;
        self.bytes = bytes;
        Ok(())
    }

    /// Holds more bytes of the same account, for a shorter time.
    pub fn beside(&self, bytes: u64) -> Result<Self, NoMemory> {
        self.memory.hold(bytes)
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.memory.held.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_holder_leaves_room_for_small_ones() {
        let memory = Memory::new(100);
        let mut large = memory.hold(50).unwrap();
        assert!(large.set(51).is_err());
        let small = memory.hold(25).unwrap();
        large.set(40).unwrap();
        assert_eq!(memory.held_bytes(), 65);
        assert!(memory.hold_spare(1).is_none());
        drop((large, small));
        assert_eq!(memory.held_bytes(), 0);
    }
}
