//! Numbers the distinct texts of a column, for dictionaries.
use hashbrown::HashTable;

use super::filter::value_hash;

/// A text of up to this length is its own key, so it needs no call to hash or compare it.
const SHORT_BYTES: usize = 8;
/// A column uses the table of the one before if that is at most so many times too large.
const SPARE_FACTOR_MAX: usize = 128;

/// The place of a text in a buffer.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Span {
    pub(super) start: u32,
    pub(super) len: u32,
}

impl Span {
    pub(super) fn new(start: usize, len: usize) -> Self {
        Self { start: start as u32, len: len as u32 }
    }

    #[inline]
    pub(super) fn of(self, buffer: &[u8]) -> &[u8] {
        &buffer[self.start as usize..][..self.len as usize]
    }

    #[inline]
    fn key(self, buffer: &[u8]) -> u64 {
        match buffer[self.start as usize..].first_chunk() {
            _ if self.len as usize > SHORT_BYTES => value_hash(self.of(buffer)),
            Some(bytes) => u64::from_le_bytes(*bytes) & !u64::MAX.unbounded_shl(8 * self.len),
            None => self.of(buffer).iter().rfold(0, |key, byte| key << 8 | u64::from(*byte)),
        }
    }
}

/// The dictionary of the latest column. The buffers serve column after column.
#[derive(Default)]
pub(super) struct Distinct {
    /// The distinct texts, in the order of their first use.
    pub(super) texts: Vec<Span>,
    /// The position of each value in `texts`.
    pub(super) numbers: Vec<u32>,
    keys: Vec<u64>,
    /// Each value with its key.
    keyed: Vec<(Span, u64)>,
    table: HashTable<u32>,
}

impl Distinct {
    pub(super) fn find(&mut self, buffer: &[u8], all: impl ExactSizeIterator<Item = Span>) {
        self.find_within(buffer, all, usize::MAX);
    }

    /// The same, but it gives up and returns `false` once the distinct texts have more than `bytes_max`.
    pub(super) fn find_within(
        &mut self,
        buffer: &[u8],
        all: impl ExactSizeIterator<Item = Span>,
        bytes_max: usize,
    ) -> bool {
        // A loop of its own, so that the processor waits for many values at once. Those of a column lie far apart.
        self.keyed.clear();
        self.keyed.extend(all.map(|span| (span, span.key(buffer))));
        self.number(buffer, bytes_max)
    }

    fn number(&mut self, buffer: &[u8], bytes_max: usize) -> bool {
        let Self { texts, numbers, keys, keyed: all, table } = self;
        texts.clear();
        numbers.clear();
        keys.clear();
        // Clearing a large table for each short column would take quadratic time.
        if (all.len()..=SPARE_FACTOR_MAX * all.len()).contains(&table.capacity()) {
            table.clear();
        } else {
            *table = HashTable::with_capacity(all.len());
        }
        numbers.resize(all.len(), 0);
        let mut bytes = 0usize;
        // Key, length and number of the value before. The parts of a time seldom change.
        let mut last = (0u64, u32::MAX, 0u32);
        for (&(span, key), out) in all.iter().zip(numbers.iter_mut()) {
            if (key, span.len) == (last.0, last.1) && span.len as usize <= SHORT_BYTES {
                *out = last.2;
                continue;
            }
            let is_it = |number: &u32| {
                let known = texts[*number as usize];
                (keys[*number as usize], known.len) == (key, span.len)
                    && (span.len as usize <= SHORT_BYTES || known.of(buffer) == span.of(buffer))
            };
            let number = table.find(spread(key), is_it).copied().unwrap_or(texts.len() as u32);
            if number as usize == texts.len() {
                bytes += span.len as usize;
                if bytes > bytes_max {
                    return false;
                }
                texts.push(span);
                keys.push(key);
                table.insert_unique(spread(key), number, |number| spread(keys[*number as usize]));
            }
            *out = number;
            last = (key, span.len, number);
        }
        true
    }
}

/// Lets all bits of a key decide its place in the table.
#[inline]
fn spread(key: u64) -> u64 {
    let product = u128::from(key) * 0x9e37_79b9_7f4a_7c15;
    product as u64 ^ (product >> 64) as u64
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use crate::rows::column::{Blobs, distinct};

    proptest! {
        #[test]
        fn only_equal_texts_share_a_number(texts in prop::collection::vec(r"(aaaaaa)?[a\x00]{0,4}", 0..60)) {
            let mut all = Blobs::default();
            texts.iter().for_each(|text| all.push(text.as_bytes()));
            let (found, numbers) = distinct(&all);
            prop_assert_eq!(found.len(), texts.iter().collect::<BTreeSet<_>>().len());
            prop_assert!(numbers.iter().map(|number| found.get(*number as usize).unwrap()).eq(all.iter()));
        }
    }
}
