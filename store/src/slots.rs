//! The slots of a shard that was split, and the facts in its older blocks that belong to other shards now.
//!
//! Both halves of a split keep the same blocks. Each fact of them belongs to exactly one half, and the other one hides it
//! until a compaction leaves it out. Bytes: `docs/formats/manifest.md`.

use std::fmt;

use crate::codec::{Error, Reader, put_uvarint};
use crate::model::{SLOTS, Slot, Spreads, slot_of_hash};

/// The slots `first..end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SlotRange {
    pub first: u16,
    pub end: u16,
}

impl SlotRange {
    pub fn contains(self, slot: Slot) -> bool {
        (self.first..self.end).contains(&slot.0)
    }

    pub fn count(self) -> u16 {
        self.end.saturating_sub(self.first)
    }

    fn encode(self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.first.to_le_bytes());
        out.extend_from_slice(&self.end.to_le_bytes());
    }

    fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let at = r.position();
        let range = Self { first: r.u16("first slot")?, end: r.u16("end of slots")? };
        if range.first < range.end && range.end <= SLOTS {
            Ok(range)
        } else {
            Err(Error::Invalid { what: "slots", at })
        }
    }
}

impl fmt::Display for SlotRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.first, self.end.saturating_sub(1))
    }
}

/// A new shard takes the upper slots of an old one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Split {
    /// Number of the new shard.
    pub child: u32,
    /// Slots of the old shard before the split.
    pub before: SlotRange,
    /// First slot of the new shard.
    pub at: u16,
}

impl Split {
    /// Slots that stay with the old shard.
    pub fn kept(self) -> SlotRange {
        SlotRange { end: self.at, ..self.before }
    }

    /// Slots of the new shard.
    pub fn moved(self) -> SlotRange {
        SlotRange { first: self.at, ..self.before }
    }

    /// `child first(u16) end(u16) at(u16)`.
    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        put_uvarint(out, u64::from(self.child));
        self.before.encode(out);
        out.extend_from_slice(&self.at.to_le_bytes());
    }

    pub(crate) fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let position = r.position();
        let invalid = Error::Invalid { what: "split", at: position };
        let Ok(child) = u32::try_from(r.uvarint("new shard")?) else { return Err(invalid) };
        let (before, at) = (SlotRange::decode(r)?, r.u16("first slot of the new shard")?);
        if before.first < at && at < before.end { Ok(Self { child, before, at }) } else { Err(invalid) }
    }
}

/// A split in the past of a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PastSplit {
    pub split: Split,
    /// Log index of its entry.
    pub index: u64,
    /// Time of its entry, Unix ms.
    pub time_ms: u64,
    /// Whether the shard descends from the new half.
    pub is_child: bool,
}

/// The splits that have left a shard with its slots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Share {
    /// Oldest first, and never empty.
    splits: Vec<PastSplit>,
    /// Places of the log entries that were written before the last split.
    spreads: Spreads,
}

impl Share {
    /// The share after one more split.
    pub(crate) fn after(before: Option<&Self>, split: PastSplit, spreads: Spreads) -> Self {
        let earlier = before.into_iter().flat_map(|share| share.splits.iter().copied());
        Self { splits: earlier.chain([split]).collect(), spreads }
    }

    /// The share of the new shard of the last split.
    pub(crate) fn of_child(&self) -> Self {
        let mut share = self.clone();
        share.splits.last_mut().into_iter().for_each(|last| last.is_child = true);
        share
    }

    pub fn splits(&self) -> &[PastSplit] {
        &self.splits
    }

    fn last(&self) -> &PastSplit {
        self.splits.last().expect("a share is made by a split")
    }

    /// The shard's slots now.
    pub fn slots(&self) -> SlotRange {
        let PastSplit { split, is_child, .. } = *self.last();
        if is_child { split.moved() } else { split.kept() }
    }

    /// Log index at which the shard began, if a split has made it.
    pub fn born_at(&self) -> Option<u64> {
        self.splits.iter().rfind(|past| past.is_child).map(|past| past.index)
    }

    /// Whether a head or block that was closed at this log index may have facts of other shards.
    pub fn concerns(&self, made_at: u64) -> bool {
        made_at <= self.last().index
    }

    /// Whether a series or trace in a block that was made at this log index belongs to the shard.
    pub fn keeps(&self, made_at: u64, slot: Slot) -> bool {
        self.keeps_either(made_at, slot, slot)
    }

    /// Whether the lines of a stream may belong to several shards.
    pub fn is_spread(&self, hash: u64) -> bool {
        self.spreads.has(hash)
    }

    /// The same as [`Self::keeps`] for a line of the stream with this hash.
    pub fn keeps_line(&self, made_at: u64, hash: u64, time_ns: i64) -> bool {
        // A line that came without a time is in the stream's own slot, whatever time it was given.
        let own = slot_of_hash(hash);
        self.keeps_either(made_at, self.spreads.place(hash, time_ns).unwrap_or(own), own)
    }

    /// Each split decides by `slot`, or by `other` if the shard did not have that one. A fact of neither stays with the old
    /// half, so that one half always has it.
    fn keeps_either(&self, made_at: u64, slot: Slot, other: Slot) -> bool {
        let mut later = self.splits.iter().filter(|past| past.index >= made_at);
        later.all(|PastSplit { split, is_child, .. }| {
            let slot = if split.before.contains(slot) { slot } else { other };
            split.moved().contains(slot) == *is_child
        })
    }

    /// `count (split index time_ms is_child(u8))* spreads`; only a count of 0 without a share.
    pub(crate) fn encode(share: Option<&Self>, out: &mut Vec<u8>) {
        let Some(Self { splits, spreads }) = share else { return out.push(0) };
        put_uvarint(out, splits.len() as u64);
        for PastSplit { split, index, time_ms, is_child } in splits {
            split.encode(out);
            put_uvarint(out, *index);
            put_uvarint(out, *time_ms);
            out.push(u8::from(*is_child));
        }
        spreads.encode(out);
    }

    pub(crate) fn decode(r: &mut Reader<'_>) -> Result<Option<Self>, Error> {
        let mut splits = Vec::new();
        for _ in 0..r.count(10, "splits count")? {
            let split = Split::decode(r)?;
            let (index, time_ms) = (r.uvarint("split index")?, r.uvarint("split time")?);
            splits.push(PastSplit { split, index, time_ms, is_child: r.u8("half of a split")? != 0 });
        }
        if splits.is_empty() {
            return Ok(None);
        }
        Ok(Some(Self { splits, spreads: Spreads::decode(r)? }))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::model::Spread;

    proptest! {
        /// The slots may lie outside of the first shard, as that of a spread line without a time of its own does.
        #[test]
        fn exactly_one_descendant_keeps_each_line(hash: u64, time_ns: i64, cuts in prop::collection::vec(any::<(u8, u16)>(), 1..8)) {
            let spreads = Spreads::new(vec![Spread { hash, from_ns: 0, slots: 16 }], i64::MAX);
            let mut shards: Vec<Option<Share>> = vec![None];
            for ((chosen, at), index) in cuts.into_iter().zip(10..) {
                let chosen = usize::from(chosen) % shards.len();
                let before = shards[chosen].as_ref().map_or(SlotRange { first: 1024, end: 3072 }, Share::slots);
                prop_assume!(before.count() > 1);
                let split = Split { child: 1, before, at: before.first + 1 + at % (before.count() - 1) };
                let past = PastSplit { split, index, time_ms: 5, is_child: false };
                let share = Share::after(shards[chosen].as_ref(), past, spreads.clone());
                let mut bytes = Vec::new();
                Share::encode(Some(&share), &mut bytes);
                prop_assert_eq!(Share::decode(&mut Reader::new(&bytes)).unwrap(), Some(share.clone()));
                shards.push(Some(share.of_child()));
                shards[chosen] = Some(share);
            }
            prop_assert_eq!(shards.iter().flatten().filter(|share| share.keeps_line(3, hash, time_ns)).count(), 1);
            prop_assert_eq!(shards.iter().flatten().filter(|share| share.keeps(3, slot_of_hash(hash))).count(), 1);
        }
    }
}
