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
/// Keys whose bits are computed before they are set. In one loop, each key would wait for the stores of the one before.
const KEYS_PER_STEP: usize = 64;

/// Collects the keys of a granule's lines.
#[derive(Debug, Default)]
pub(crate) struct WordKeys(Keys);

impl WordKeys {
    /// Adds a line, or a part of it that cuts no token.
    pub(crate) fn add_text(&mut self, text: &[u8]) {
        self.0.add_text(text);
    }

    pub(crate) fn add_escapes(&mut self, lines: &Blobs) {
        if memchr::memchr(b'\\', &lines.bytes).is_some() && lines.iter().any(has_rare_escape) {
            self.0.all.push(ESCAPE_KEY);
        }
    }

    /// The slices of the filter, one after the other. No key is left afterwards.
    pub(crate) fn take_slices(&mut self) -> Vec<u8> {
        let bits = distinct_probes(&self.0.all) * BITS_PER_THREE_PROBES / 3;
        let width = bits.div_ceil(8 * SLICES).max(1);
        let mut slices = vec![0u8; width * SLICES];
        let mut places = [0usize; KEYS_PER_STEP * WORD_PROBES];
        for keys in self.0.all.chunks(KEYS_PER_STEP) {
            let mut len = 0usize;
            for &key in keys {
                let first = slice_of(key) * width * 8;
                probes(key, width).zip(&mut places[len..]).for_each(|(bit, place)| *place = first + bit);
                len += probe_count(key);
            }
            places[..len].iter().for_each(|&bit| slices[bit / 8] |= 1 << (bit % 8));
        }
        self.0.clear();
        slices
    }
}

/// Estimate of the probes of the distinct keys. Each key marks one bit, and counts if it is the first there.
fn distinct_probes(keys: &[u64]) -> usize {
    let bits = (8 * keys.len()).next_power_of_two().max(1 << 16);
    let mut marks = vec![0u64; bits / 64];
    let (mut marked, mut count) = (0usize, 0usize);
    for &key in keys {
        let bit = (key >> 8) as usize & (bits - 1);
        let is_first = usize::from(marks[bit / 64] >> (bit % 64) & 1 == 0);
        marks[bit / 64] |= 1 << (bit % 64);
        marked += is_first;
        count += is_first * probe_count(key);
    }
    // A new key has met half of the marks on average, and was missed if it hit one.
    count + count * marked / (2 * bits)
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
    fn repeated_keys_do_not_count_for_the_size() {
        for (count, times) in [(1u64, 1usize), (8000, 1), (8000, 5), (130_000, 1)] {
            let keys: Vec<u64> = (0..count).map(|n| xxhash_rust::xxh3::xxh3_64(&n.to_le_bytes())).collect();
            let exact: usize = keys.iter().map(|key| probe_count(*key)).sum();
            assert!(distinct_probes(&keys.repeat(times)).abs_diff(exact) <= exact / 50, "{count}, {times}");
        }
    }

    #[test]
    fn the_next_filter_gets_the_same_tokens_again() {
        let mut keys = WordKeys::default();
        keys.add_text(b"order 7");
        let first = keys.take_slices();
        keys.add_text(b"order 7");
        assert_eq!(keys.take_slices(), first);
    }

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
