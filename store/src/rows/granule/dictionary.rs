//! Numbers the values of a column as they come, so that a repeated value is never copied.
use std::hash::BuildHasher;

use hashbrown::{DefaultHashBuilder, HashTable};

use crate::rows::column::{Blobs, encode_numbered};

/// A value of up to this length is known by its [`Key`] alone.
const SHORT_BYTES: usize = 16;

/// A column of strings or other bytes that is being built.
#[derive(Debug, Default)]
pub(super) struct Dictionary {
    /// The distinct values, in the order of their first use.
    pub(super) distinct: Blobs,
    /// The position of each value in `distinct`.
    pub(super) numbers: Vec<u32>,
    table: HashTable<(Key, u32)>,
    hasher: DefaultHashBuilder,
}

/// The first and last bytes of a short value, or the hash of a long one; and the length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Key(u64, u64, u32);

impl Dictionary {
    #[inline(always)]
    pub(super) fn push(&mut self, value: &[u8]) {
        let key = Key::new(value, &self.hasher);
        let is_it = |(known, number): &(Key, u32)| {
            *known == key && (value.len() <= SHORT_BYTES || self.distinct.get(*number as usize) == Some(value))
        };
        let number = match self.table.find(key.spread(&self.hasher), is_it) {
            Some(&(_, number)) => number,
            None => self.add(key, value),
        };
        self.numbers.push(number);
    }

    #[inline(never)]
    fn add(&mut self, key: Key, value: &[u8]) -> u32 {
        let number = self.distinct.len() as u32;
        let hasher = &self.hasher;
        self.distinct.push(value);
        self.table.insert_unique(key.spread(hasher), (key, number), |(known, _)| known.spread(hasher));
        number
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        encode_numbered(&self.distinct, &self.numbers, out);
    }
}

impl Key {
    #[inline(always)]
    fn new(value: &[u8], hasher: &DefaultHashBuilder) -> Self {
        let len = value.len() as u32;
        if value.len() > SHORT_BYTES {
            Self(hasher.hash_one(value), 0, len)
        } else if let (Some(first), Some(last)) = (value.first_chunk::<8>(), value.last_chunk::<8>()) {
            Self(u64::from_le_bytes(*first), u64::from_le_bytes(*last), len)
        } else if let (Some(first), Some(last)) = (value.first_chunk::<4>(), value.last_chunk::<4>()) {
            Self(u64::from(u32::from_le_bytes(*first)), u64::from(u32::from_le_bytes(*last)), len)
        } else {
            Self(value.iter().fold(0u64, |all, byte| all << 8 | u64::from(*byte)), 0, len)
        }
    }

    #[inline(always)]
    fn spread(self, hasher: &DefaultHashBuilder) -> u64 {
        hasher.hash_one((self.0, self.1))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::rows::column::encode_blobs;

    proptest! {
        #[test]
        fn a_column_has_the_bytes_of_one_that_is_numbered_at_its_end(
            values in prop::collection::vec("a{0,9}[ab]?a{0,9}", 0..80),
        ) {
            let mut dictionary = Dictionary::default();
            let mut all = Blobs::default();
            for value in &values {
                dictionary.push(value.as_bytes());
                all.push(value.as_bytes());
            }
            let (mut found, mut expected) = (Vec::new(), Vec::new());
            dictionary.encode(&mut found);
            let distinct = encode_blobs(&all, &mut expected);
            prop_assert_eq!(found, expected);
            prop_assert_eq!(dictionary.distinct.bytes, distinct.bytes);
        }
    }
}
