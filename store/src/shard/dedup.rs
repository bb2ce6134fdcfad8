//! The window of parts that were applied lately, so that a retry is recognised (P3).
use std::collections::{BTreeMap, VecDeque};
use std::hash::BuildHasher;

use hashbrown::{DefaultHashBuilder, HashTable};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::codec::{Error, Reader, put_uvarint};
use crate::entry::EntryPart;
use crate::level::Level;
use crate::model::Signal;
use crate::shard::PartOutcome;

/// Counts of a remembered part; which conflicts there were is not remembered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Remembered {
    digest: u128,
    /// Log index of the entry with the part.
    index: u64,
    /// Time of its rows that came without one; 0 if there are none, or if it is not known.
    assigned_ns: i64,
    accepted: u32,
    repeated: u32,
    conflicts_count: u32,
}

/// Digests of the parts of the last entries, with their outcome. Bounded in entries and in parts, never in time, so that
/// it is the same on every replica.
#[derive(Clone, Debug, Default)]
pub struct DedupWindow {
    /// The parts in the order of their entries.
    order: VecDeque<Remembered>,
    /// The number of the first part in `order`. Numbers wrap around.
    first: u32,
    /// The number of each digest's newest part. Removals leave such a table up to four times as large as its content, and
    /// manifests copy it, so it holds only numbers.
    newest: HashTable<u32>,
    hasher: DefaultHashBuilder,
    /// Log index of the last removal of data, by [`removal_key`]. From level 4 on.
    removals: BTreeMap<u64, u64>,
}

/// Two tenants with one key only cost a second write, which natural keys fold. `None` stands for all tenants.
fn removal_key(signal: Signal, tenant: Option<&str>) -> u64 {
    xxh3_64_with_seed(tenant.unwrap_or_default().as_bytes(), signal as u64)
}

impl DedupWindow {
    /// Entries that the window reaches back.
    pub const ENTRIES_MAX: u64 = 4096;
    /// Parts that the window holds at most.
    pub const PARTS_MAX: usize = 16_384;

    /// Time for which a part whose rows have no time of their own is a repetition, from level 2 on.
    const REPEATED_NS: u64 = 5 * 60 * 1_000_000_000;

    /// The outcome of a part that was applied before the one of the entry at `index`. `assigned_ns` is the time of its rows that came
    /// without one; 0 if there are none, and at level 1.
    pub fn get(&self, index: u64, digest: u128, assigned_ns: i64) -> Option<PartOutcome> {
        // A message such as "backup finished" comes again each night.
        let is_again = |r: &&Remembered| {
            let is_timed = assigned_ns != 0 && r.assigned_ns != 0;
            // The window has an entry's part once.
            r.index == index || !is_timed || assigned_ns.abs_diff(r.assigned_ns) <= Self::REPEATED_NS
        };
        self.find(digest).filter(is_again).map(|r| PartOutcome {
            over_limit: None,
            expired: None,
            accepted: r.accepted,
            repeated: r.repeated,
            conflicts_count: r.conflicts_count,
            conflicts: Vec::new(),
        })
    }

    /// Notes that the entry at `index` removes data of a tenant, or of any. Their earlier parts may lack facts from now on.
    pub(super) fn note_removal(&mut self, index: u64, signal: Signal, tenant: Option<&str>) {
        self.forget_old(index);
        let oldest = self.order.front().map_or(index, |oldest| oldest.index);
        self.removals.retain(|_, removed_at| *removed_at > oldest);
        self.removals.insert(removal_key(signal, tenant), index);
    }

    /// Returns the assigned time with which a known part is applied again, if a removal has come after it.
    ///
    /// That is the time of its first coming, so the rows that are still there keep their natural keys (P3).
    pub(super) fn time_to_restore(&self, part: &EntryPart<'_>) -> Option<i64> {
        let known = self.find(part.digest)?;
        let removed_at = |tenant| self.removals.get(&removal_key(part.signal, tenant));
        let is_removed = *removed_at(Some(part.tenant)).max(removed_at(None))? > known.index;
        // Level 1 has not kept the time.
        let has_time = known.assigned_ns != 0 || part.assigned_ns == 0;
        (is_removed && has_time).then_some(known.assigned_ns)
    }

    /// Remembers a part of the entry at `index` and forgets what falls out of the window.
    pub fn insert(&mut self, index: u64, digest: u128, assigned_ns: i64, outcome: &PartOutcome) {
        let PartOutcome { accepted, repeated, conflicts_count, .. } = *outcome;
        self.push(Remembered { digest, index, assigned_ns, accepted, repeated, conflicts_count });
        self.forget_old(index);
    }

    fn find(&self, digest: u128) -> Option<&Remembered> {
        let part = |number: &u32| &self.order[number.wrapping_sub(self.first) as usize];
        self.newest.find(self.hasher.hash_one(digest), |number| part(number).digest == digest).map(part)
    }

    fn push(&mut self, part: Remembered) {
        let number = self.first.wrapping_add(self.order.len() as u32);
        self.order.push_back(part);
        let digest = |number: &u32| self.order[number.wrapping_sub(self.first) as usize].digest;
        let hash = |digest: u128| self.hasher.hash_one(digest);
        self.newest.entry(hash(part.digest), |n| digest(n) == part.digest, |n| hash(digest(n))).insert(number);
    }

    fn forget_old(&mut self, index: u64) {
        while let Some(oldest) = self.order.front() {
            if self.order.len() <= Self::PARTS_MAX && oldest.index.saturating_add(Self::ENTRIES_MAX) > index {
                break;
            }
            // The part may have come again as a new one.
            if let Ok(entry) = self.newest.find_entry(self.hasher.hash_one(oldest.digest), |n| *n == self.first) {
                entry.remove();
            }
            self.order.pop_front();
            self.first = self.first.wrapping_add(1);
        }
    }

    pub fn len(&self) -> usize {
        self.order.len()
    }

    pub fn is_empty(&self) -> bool {
        self.order.is_empty()
    }

    /// `count (index digest(u128) accepted repeated conflicts)*`, in order. From level 2 on, each has its assigned time (i64)
    /// at the end. From level 4 on, the removals follow: `count (key(u64) index)*`.
    pub fn encode(&self, level: Level, out: &mut Vec<u8>) {
        put_uvarint(out, self.order.len() as u64);
        for part in &self.order {
            let r = self.find(part.digest).unwrap_or(part);
            put_uvarint(out, part.index);
            out.extend_from_slice(&part.digest.to_le_bytes());
            for v in [r.accepted, r.repeated, r.conflicts_count] {
                put_uvarint(out, u64::from(v));
            }
            if level >= Level::SECOND {
                out.extend_from_slice(&r.assigned_ns.to_le_bytes());
            }
        }
        if level >= Level::FOURTH {
            put_uvarint(out, self.removals.len() as u64);
            for (key, index) in &self.removals {
                out.extend_from_slice(&key.to_le_bytes());
                put_uvarint(out, *index);
            }
        }
    }

    pub fn decode(level: Level, r: &mut Reader<'_>) -> Result<Self, Error> {
        let n = r.count(20, "window count")?;
        let mut window = Self::default();
        for _ in 0..n {
            let index = r.uvarint("entry index")?;
            let digest = r.u128("digest")?;
            let mut counts = [0; 3];
            for count in &mut counts {
                let at = r.position();
                *count =
                    u32::try_from(r.uvarint("count")?).map_err(|_| Error::Invalid { what: "outcome count", at })?;
            }
            let [accepted, repeated, conflicts_count] = counts;
            let assigned_ns = if level >= Level::SECOND { r.u64("assigned time")? as i64 } else { 0 };
            window.push(Remembered { digest, index, assigned_ns, accepted, repeated, conflicts_count });
        }
        if level >= Level::FOURTH {
            for _ in 0..r.count(9, "removals count")? {
                window.removals.insert(r.u64("key of a removal")?, r.uvarint("index of a removal")?);
            }
        }
        Ok(window)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remembers_within_the_window_only_and_comes_back() {
        let mut w = DedupWindow::default();
        let outcome = PartOutcome { accepted: 5, ..PartOutcome::default() };
        let get = |w: &DedupWindow, digest| w.get(u64::MAX, digest, 0);
        w.insert(1, 11, 0, &outcome);
        w.insert(2, 22, 9, &outcome);
        assert_eq!(get(&w, 11).unwrap().accepted, 5);
        for level in [Level::FIRST, Level::SECOND] {
            let mut bytes = Vec::new();
            w.encode(level, &mut bytes);
            let back = DedupWindow::decode(level, &mut Reader::new(&bytes)).unwrap();
            assert_eq!(get(&back, 22), get(&w, 22));
        }
        w.insert(1 + DedupWindow::ENTRIES_MAX, 33, 0, &outcome);
        assert!(get(&w, 11).is_none() && get(&w, 22).is_some());
    }

    #[test]
    fn rows_without_a_time_repeat_each_other_for_some_minutes() {
        const MINUTE_NS: i64 = 60_000_000_000;
        let mut w = DedupWindow::default();
        let outcome = PartOutcome { accepted: 1, ..PartOutcome::default() };
        w.insert(1, 11, MINUTE_NS, &outcome);
        for (index, assigned_ns, is_known) in
            [(2, 2 * MINUTE_NS, true), (2, 7 * MINUTE_NS, false), (1, 7 * MINUTE_NS, true), (2, 0, true)]
        {
            assert_eq!(w.get(index, 11, assigned_ns).is_some(), is_known, "{index} {assigned_ns}");
        }
        // As a new one it is remembered longer than its first coming.
        w.insert(3000, 11, 7 * MINUTE_NS, &outcome);
        w.insert(2 + DedupWindow::ENTRIES_MAX, 12, 0, &outcome);
        assert!(w.get(9000, 11, 8 * MINUTE_NS).is_some());
    }

    #[test]
    fn bounded_in_parts_and_bytes_while_the_numbers_wrap() {
        const PARTS: u128 = DedupWindow::PARTS_MAX as u128;
        let mut w = DedupWindow { first: u32::MAX - 19 * PARTS as u32 - 100, ..DedupWindow::default() };
        for digest in 0..20 * PARTS {
            w.insert(1, digest, 0, &PartOutcome::default());
        }
        assert_eq!(w.len(), DedupWindow::PARTS_MAX);
        assert!((18 * PARTS..20 * PARTS).all(|digest| w.get(2, digest, 0).is_some() == (digest >= 19 * PARTS)));
        let bytes = w.order.capacity() * size_of::<Remembered>() + w.newest.allocation_size();
        assert!(bytes < 2 << 20, "{bytes}");
    }
}
