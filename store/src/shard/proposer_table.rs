//! The leader's copy of a shard's reference table.
use hashbrown::HashTable;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::codec;
use crate::entry::WriteEntryBuilder;
use crate::model::{Attrs, Labels, Signal};
use crate::part::{DefRef, PartRef};

/// Which definitions the shard's log already knows.
///
/// Definitions are known by 128 bits: the hash that they come with, and another of their key under a seed of table, signal and tenant,
/// which no client can guess. The key itself is in the log, and in the head of every replica.
#[derive(Debug)]
pub struct ProposerTable {
    id: u64,
    /// References so far, forgotten ones included.
    len: u32,
    /// By signal.
    refs: [Refs; Signal::ALL.len()],
}

/// The definitions of one signal.
#[derive(Debug, Default)]
struct Refs {
    /// In the order of their references.
    known: Vec<Known>,
    /// Positions in `known`.
    positions: HashTable<u32>,
    /// Position behind the definition that was found last.
    next: usize,
}

impl Refs {
    fn find(&mut self, digest: Digest) -> Option<u32> {
        // Each scrape brings its series in the same order, and a lookup among millions would miss the CPU's caches.
        if self.known.get(self.next).is_none_or(|next| next.digest != digest) {
            self.next = *self.positions.find(digest.0, |at| self.known[*at as usize].digest == digest)? as usize;
        }
        self.next += 1;
        Some(self.known[self.next - 1].reference)
    }

    fn push(&mut self, new: Known) {
        let Self { known, positions, .. } = self;
        positions.insert_unique(new.digest.0, known.len() as u32, |at| known[*at as usize].digest.0);
        known.push(new);
    }
}

/// A definition that is in the log.
#[derive(Debug)]
struct Known {
    digest: Digest,
    reference: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Digest(u64, u64);

impl Digest {
    fn of(def: &DefRef<'_>, seed: u64) -> Self {
        Self(xxh3_64_with_seed(def.key, seed), def.hash)
    }
}

impl ProposerTable {
    /// `id` must be new, since it names this table in the log, and nothing that a client can guess.
    pub fn new(id: u64) -> Self {
        Self { id, len: 0, refs: Default::default() }
    }

    pub fn id(&self) -> u64 {
        self.id
    }

    /// Number of references.
    pub fn len(&self) -> u32 {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Forgets the definitions of a signal that is sealed by itself.
    pub fn forget(&mut self, signal: Signal) {
        self.refs[signal as usize - 1] = Refs::default();
    }

    /// Adds a part to an entry: known definitions become references, new ones are checked and defined in the entry. An
    /// error is a key that no replica could apply; nothing was added then.
    pub fn add(&mut self, entry: &mut WriteEntryBuilder, part: &PartRef<'_>) -> Result<(), codec::Error> {
        let seed = xxh3_64_with_seed(part.tenant.as_bytes(), self.id.wrapping_add(part.signal as u64));
        let mut refs = Vec::with_capacity(part.defs.len());
        let mut unknown = Vec::new();
        for (position, def) in part.defs.iter().enumerate() {
            let digest = Digest::of(def, seed);
            let known = self.find(part.signal, digest);
            if known.is_none() {
                check_key(part.signal, def.key)?;
                unknown.push((position, digest));
            }
            refs.push(known.unwrap_or_default());
        }
        for (position, digest) in unknown {
            // A part may define a key twice.
            refs[position] = self.find(part.signal, digest).unwrap_or_else(|| {
                let def = &part.defs[position];
                entry.define(part.signal, part.tenant, def.hash, def.key);
                self.define(part.signal, digest)
            });
        }
        entry.part(part, &refs);
        Ok(())
    }

    fn find(&mut self, signal: Signal, digest: Digest) -> Option<u32> {
        self.refs[signal as usize - 1].find(digest)
    }

    fn define(&mut self, signal: Signal, digest: Digest) -> u32 {
        let reference = self.len;
        self.len += 1;
        self.refs[signal as usize - 1].push(Known { digest, reference });
        reference
    }
}

/// Whether heads take a key.
fn check_key(signal: Signal, key: &[u8]) -> Result<(), codec::Error> {
    match signal {
        Signal::Metrics | Signal::Logs => Labels::decode(key).map(drop),
        Signal::Traces => Attrs::decode(key).map(drop),
    }
}
