//! Label sets as lists of numbers, with each pair of name and value stored once.
//!
//! The series of one target share nearly all their labels, so a set takes about two bytes a label.
use hashbrown::HashMap;

use crate::codec::{Reader, put_uvarint};
use crate::model::Labels;

/// Label sets by their position.
#[derive(Clone, Debug, Default)]
pub(super) struct PackedLabels {
    /// Distinct pairs, each as the canonical encoding has it.
    pairs: Slices,
    /// For each set, the positions of its pairs as varints.
    sets: Slices,
}

impl PackedLabels {
    pub(super) fn len(&self) -> usize {
        self.sets.len()
    }

    /// Appends the canonical encoding of a set.
    pub(super) fn unpack(&self, position: usize, out: &mut Vec<u8>) {
        numbers(self.sets.get(position)).for_each(|pair| out.extend_from_slice(self.pairs.get(pair)));
    }

    /// The value of a label in a set; empty without the label.
    pub(super) fn value(&self, position: usize, name: &str) -> &str {
        let value = numbers(self.sets.get(position)).find_map(|pair| {
            let mut reader = Reader::new(self.pairs.get(pair));
            if reader.bytes("label name").ok()? == name.as_bytes() { reader.str("label value").ok() } else { None }
        });
        value.unwrap_or_default()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.pairs.memory_bytes() + self.sets.memory_bytes()
    }
}

/// Builds [`PackedLabels`] in the order of the sets.
#[derive(Debug, Default)]
pub(super) struct Packer<'a> {
    packed: PackedLabels,
    positions: HashMap<&'a [u8], u64>,
}

impl<'a> Packer<'a> {
    pub(super) fn push(&mut self, labels: &'a Labels) {
        let bytes = labels.as_bytes();
        let mut reader = Reader::new(bytes);
        let mut start = 0;
        while reader.bytes("label name").and_then(|_| reader.bytes("label value")).is_ok() {
            let position = self.position_of(&bytes[start..reader.position()]);
            put_uvarint(&mut self.packed.sets.bytes, position);
            start = reader.position();
        }
        self.packed.sets.end_slice();
    }

    /// Adds all sets of `other`, and looks each of its pairs up once.
    pub(super) fn extend(&mut self, other: &'a PackedLabels) {
        let positions: Vec<u64> = (0..other.pairs.len()).map(|pair| self.position_of(other.pairs.get(pair))).collect();
        let sets = &mut self.packed.sets;
        for set in 0..other.len() {
            numbers(other.sets.get(set)).for_each(|pair| put_uvarint(&mut sets.bytes, positions[pair]));
            sets.end_slice();
        }
    }

    pub(super) fn finish(mut self) -> PackedLabels {
        self.packed.pairs.shrink_to_fit();
        self.packed.sets.shrink_to_fit();
        self.packed
    }

    fn position_of(&mut self, pair: &'a [u8]) -> u64 {
        let pairs = &mut self.packed.pairs;
        *self.positions.entry(pair).or_insert_with(|| {
            pairs.bytes.extend_from_slice(pair);
            pairs.end_slice();
            pairs.len() as u64 - 1
        })
    }
}

fn numbers(varints: &[u8]) -> impl Iterator<Item = usize> {
    let mut reader = Reader::new(varints);
    std::iter::from_fn(move || Some(reader.uvarint("position of a pair").ok()? as usize))
}

/// Byte strings in one allocation.
#[derive(Clone, Debug, Default)]
struct Slices {
    bytes: Vec<u8>,
    ends: Vec<usize>,
}

impl Slices {
    fn len(&self) -> usize {
        self.ends.len()
    }

    fn get(&self, position: usize) -> &[u8] {
        let start = position.checked_sub(1).map_or(0, |before| self.ends[before]);
        &self.bytes[start..self.ends[position]]
    }

    /// Makes the bytes behind the last slice a new one.
    fn end_slice(&mut self) {
        self.ends.push(self.bytes.len());
    }

    fn shrink_to_fit(&mut self) {
        self.bytes.shrink_to_fit();
        self.ends.shrink_to_fit();
    }

    fn memory_bytes(&self) -> usize {
        self.bytes.len() + size_of_val(&self.ends[..])
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn sets_come_back_after_a_merge(
            sets in vec(btree_map("[a-d]{0,2}", "[xyé]{0,5}|x{130}", 0..8), 0..100),
            cut: prop::sample::Index,
        ) {
            let sets: Vec<Labels> = sets.into_iter().map(|pairs| Labels::from_pairs(pairs).unwrap()).collect();
            let (older, newer) = sets.split_at(cut.index(sets.len() + 1));
            let mut packer = Packer::default();
            newer.iter().for_each(|labels| packer.push(labels));
            let newer = packer.finish();
            let mut packer = Packer::default();
            older.iter().for_each(|labels| packer.push(labels));
            packer.extend(&newer);
            let all = packer.finish();
            prop_assert_eq!(all.len(), sets.len());
            for (position, labels) in sets.iter().enumerate() {
                let mut unpacked = Vec::new();
                all.unpack(position, &mut unpacked);
                prop_assert_eq!(&unpacked[..], labels.as_bytes());
                prop_assert_eq!(all.value(position, "b"), labels.get("b").unwrap_or_default());
            }
        }
    }
}
