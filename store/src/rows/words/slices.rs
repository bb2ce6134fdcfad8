//! The bits of one granule's word filter. All constants but the bits for each probe are on disk.
use super::keys::{ESCAPE_KEY, Keys, has_rare_escape, is_word};
use crate::rows::column::Blobs;

/// Slices of a filter. They have equal lengths.
pub(super) const SLICES: usize = 64;
/// About 1 % of absent keys pass with these probes, and 0.01 % of absent words.
const PROBES: usize = 6;
const WORD_PROBES: usize = 12;
/// Bits of a filter for three probes. Less than half of the bits are then set.
const BITS_PER_THREE_PROBES: usize = 5;

/// Collects the keys of a granule's lines.
#[derive(Debug, Default)]
pub(crate) struct WordKeys(Keys);

impl WordKeys {
    /// Adds a line, or a part of it that cuts no token.
    pub(crate) fn add_text(&mut self, text: &[u8]) {
        self.0.add_text(text);
    }

    pub(crate) fn add_escapes(&mut self, lines: &Blobs) {
        if lines.bytes.contains(&b'\\') && lines.iter().any(has_rare_escape) {
            self.0.add(ESCAPE_KEY);
        }
    }

    /// The slices of the filter, one after the other. No key is left afterwards.
    pub(crate) fn take_slices(&mut self) -> Vec<u8> {
        let bits = self.0.iter().map(probe_count).sum::<usize>() * BITS_PER_THREE_PROBES / 3;
        let width = bits.div_ceil(8 * SLICES).max(1);
        let mut slices = vec![0; width * SLICES];
        for key in self.0.iter() {
            let slice = &mut slices[slice_of(key) * width..][..width];
            probes(key, width).for_each(|bit| slice[bit / 8] |= 1 << (bit % 8));
        }
        self.0.clear();
        slices
    }
}

/// The number of the slice with the bits of a key.
pub(super) fn slice_of(key: u64) -> usize {
    (key >> (u64::BITS - SLICES.ilog2())) as usize
}

/// Whether the key's slice may contain it. A slice is never empty.
pub(super) fn may_contain(slice: &[u8], key: u64) -> bool {
    probes(key, slice.len()).all(|bit| slice[bit / 8] & (1 << (bit % 8)) != 0)
}

/// The same for all slices of a filter.
pub(crate) fn may_be_in_slices(slices: &[u8], key: u64) -> bool {
    let width = slices.len() / SLICES;
    may_contain(&slices[slice_of(key) * width..][..width], key)
}

fn probe_count(key: u64) -> usize {
    if is_word(key) { WORD_PROBES } else { PROBES }
}

fn probes(key: u64, width: usize) -> impl Iterator<Item = usize> {
    let mut state = key;
    (0..probe_count(key)).map(move |_| {
        state = (state ^ (state >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        ((u128::from(state) * (8 * width) as u128) >> 64) as usize
    })
}

#[cfg(test)]
mod tests {
    use super::super::literal_keys;
    use super::*;

    #[test]
    fn absent_words_pass_far_less_often_than_absent_numbers() {
        let mut keys = WordKeys::default();
        (0..5000).for_each(|n| keys.add_text(format!("order {n} placed").as_bytes()));
        let slices = keys.take_slices();
        let passes = |token: &String| {
            let keys = literal_keys(format!(" {token} ").as_bytes());
            keys.into_iter().all(|key| may_be_in_slices(&slices, key))
        };
        assert!((0..5000).map(|n| n.to_string()).all(|token| passes(&token)));
        let numbers: Vec<String> = (5000..10_000).map(|n| n.to_string()).collect();
        let words = numbers.iter().map(|number| number.bytes().map(|digit| char::from(digit - b'0' + b'a')).collect());
        assert!(numbers.iter().filter(|token| passes(token)).count() < 75);
        assert!(words.filter(passes).count() < 5);
    }
}
