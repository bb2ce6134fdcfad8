//! Drops the copies of lines that the tenant's own answer has.
use bytes::Bytes;
use hashbrown::HashMap;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::error::Result;
use crate::logql::fragment::{Entries, Reply, decode_frame, encode_frame};
use crate::memory::{self, Account, Charge};

/// Weight of a line in the table, with the room for its growth.
const LINE_BYTES: u64 = 64;

/// The lines of an answer, by their time and the hash of their labels and text. A pipeline can make different lines equal,
/// so each line cancels only one copy.
pub(super) struct SeenLines {
    counts: HashMap<(i64, u64), u32>,
    held: Charge,
}

impl SeenLines {
    pub(super) fn new(memory: &Account) -> Self {
        Self { counts: HashMap::new(), held: memory.open() }
    }

    /// Notes the lines in a frame of the tenant.
    pub(super) fn note(&mut self, frame: &Bytes) -> Result<()> {
        let _decoding = memory::decoding(self.held.account(), frame.len())?;
        if let Reply::Entries(found) = decode_frame(frame.clone())? {
            self.held.add(found.entries.len() as u64 * LINE_BYTES)?;
            keys(&found).into_iter().for_each(|key| *self.counts.entry(key).or_default() += 1);
        }
        Ok(())
    }

    /// Returns a frame of the companion without the noted lines.
    pub(super) fn drop_from(&mut self, frame: Bytes) -> Result<Bytes> {
        let _decoding = memory::decoding(self.held.account(), frame.len())?;
        let Reply::Entries(mut found) = decode_frame(frame.clone())? else { return Ok(frame) };
        let mut keys = keys(&found).into_iter();
        found.entries.retain(|_| keys.next().is_some_and(|key| !self.take(key)));
        Ok(memory::hold(self.held.account(), encode_frame(Reply::Entries(found)))?)
    }

    fn take(&mut self, key: (i64, u64)) -> bool {
        let Some(count) = self.counts.get_mut(&key).filter(|count| **count > 0) else { return false };
        *count -= 1;
        true
    }
}

fn keys(found: &Entries) -> Vec<(i64, u64)> {
    let streams: Vec<u64> = found.streams.iter().map(|labels| xxh3_64(labels)).collect();
    let seed = |stream: u32| streams.get(stream as usize).copied().unwrap_or_default();
    found
        .entries
        .iter()
        .map(|entry| (entry.time_ns, xxh3_64_with_seed(entry.line.as_bytes(), seed(entry.stream))))
        .collect()
}
