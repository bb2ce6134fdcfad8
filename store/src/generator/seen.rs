//! Ids of the spans that were counted, by the second in which they end.
//!
//! A second is forgotten as a whole, and spans that end in it never count afterwards. So no span counts twice.
use std::collections::BTreeMap;
use std::sync::Arc;

use hashbrown::HashSet;

use super::numbers::{put_times, times};
use crate::codec::{Error, Reader, put_uvarint};

/// Memory of an id: its place in a table that is half full, and its copy in the manifest.
const ID_BYTES: u64 = 24;
const SECOND_BYTES: u64 = 128;

/// Hashes of one tenant's spans. A seal shares the sets, and only those that change meanwhile are copied.
#[derive(Clone, Debug, Default)]
pub(super) struct Seen {
    /// Ids of spans that end before this Unix second are forgotten.
    pub(super) floor_s: i64,
    seconds: BTreeMap<i64, Arc<HashSet<u64>>>,
    ids_count: u64,
}

impl Seen {
    pub(super) fn new(floor_s: i64) -> Self {
        Self { floor_s, ..Self::default() }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.ids_count * ID_BYTES + self.seconds.len() as u64 * SECOND_BYTES
    }

    /// Remembers a span, and returns whether it is new.
    pub(super) fn insert(&mut self, end_s: i64, id: u64) -> bool {
        let is_new = Arc::make_mut(self.seconds.entry(end_s).or_default()).insert(id);
        self.ids_count += u64::from(is_new);
        is_new
    }

    /// Forgets the seconds before `first_s`, and further old ones until the rest fits into `bytes_max`.
    pub(super) fn forget(&mut self, first_s: i64, bytes_max: u64) {
        while let Some((&second, ids)) = self.seconds.first_key_value()
            && (second < first_s || self.bytes() > bytes_max)
        {
            self.ids_count -= ids.len() as u64;
            self.floor_s = second + 1;
            self.seconds.pop_first();
        }
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_times(out, [self.floor_s]);
        put_uvarint(out, self.seconds.len() as u64);
        for (second, ids) in &self.seconds {
            let mut ids: Vec<u64> = ids.iter().copied().collect();
            ids.sort_unstable();
            put_times(out, [*second]);
            put_uvarint(out, ids.len() as u64);
            ids.iter().for_each(|id| out.extend_from_slice(&id.to_le_bytes()));
        }
    }

    pub(super) fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let [floor_s] = times(r)?;
        let mut seen = Self::new(floor_s);
        for _ in 0..r.count(2, "seconds count")? {
            let [second] = times(r)?;
            for _ in 0..r.count(8, "span ids count")? {
                seen.insert(second, r.u64("span id")?);
            }
        }
        Ok(seen)
    }
}
