//! One bit for each row of a chunk.
use std::ops::Range;

/// A set of rows. Masks that are combined must belong to chunks of equal length.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mask {
    words: Vec<u64>,
}

impl Mask {
    /// No row of `rows`.
    pub fn none(rows: u32) -> Self {
        Self { words: vec![0; (rows as usize).div_ceil(64)] }
    }

    /// Every row of `rows`.
    pub fn all(rows: u32) -> Self {
        let mut words = vec![u64::MAX; (rows as usize).div_ceil(64)];
        if let Some(last) = words.last_mut() {
            *last >>= (64 - rows % 64) % 64;
        }
        Self { words }
    }

    pub fn is_empty(&self) -> bool {
        self.words.iter().all(|word| *word == 0)
    }

    /// Number of rows in the set.
    pub fn count(&self) -> u32 {
        self.words.iter().map(|word| word.count_ones()).sum()
    }

    #[inline]
    pub fn contains(&self, row: u32) -> bool {
        self.words[row as usize / 64] >> (row % 64) & 1 == 1
    }

    #[inline]
    pub fn insert(&mut self, row: u32) {
        self.words[row as usize / 64] |= 1 << (row % 64);
    }

    pub fn remove(&mut self, row: u32) {
        self.words[row as usize / 64] &= !(1 << (row % 64));
    }

    pub fn insert_range(&mut self, rows: Range<u32>) {
        words_of(rows).for_each(|(at, bits)| self.words[at] |= bits);
    }

    /// Number of rows of a range in the set.
    #[inline]
    pub fn count_in(&self, rows: Range<u32>) -> u32 {
        words_of(rows).map(|(at, bits)| (self.words[at] & bits).count_ones()).sum()
    }

    /// The rows of a range that are in the set, rising.
    #[inline]
    pub fn iter_in(&self, rows: Range<u32>) -> impl Iterator<Item = u32> + '_ {
        words_of(rows).flat_map(|(at, inside)| bits(self.words[at] & inside).map(move |bit| at as u32 * 64 + bit))
    }

    pub fn clear(&mut self) {
        self.words.fill(0);
    }

    /// Adds the rows of `other`.
    pub fn add(&mut self, other: &Self) {
        self.words.iter_mut().zip(&other.words).for_each(|(word, other)| *word |= other);
    }

    /// Removes the rows of `other`.
    pub fn subtract(&mut self, other: &Self) {
        self.words.iter_mut().zip(&other.words).for_each(|(word, other)| *word &= !other);
    }

    /// Keeps the rows that `other` has, too.
    pub fn intersect(&mut self, other: &Self) {
        self.words.iter_mut().zip(&other.words).for_each(|(word, other)| *word &= other);
    }

    /// The rows, rising.
    #[inline]
    pub fn iter(&self) -> impl Iterator<Item = u32> + '_ {
        self.words.iter().enumerate().flat_map(|(at, word)| bits(*word).map(move |bit| at as u32 * 64 + bit))
    }

    /// Keeps the rows that pass a test.
    #[inline]
    pub fn retain(&mut self, mut passes: impl FnMut(u32) -> bool) {
        for (at, word) in self.words.iter_mut().enumerate() {
            *word = bits(*word).fold(0, |kept, bit| kept | u64::from(passes(at as u32 * 64 + bit)) << bit);
        }
    }

    /// Keeps the rows whose id passes a test. `ids` has an id below `count` for each row. Each id is tested at most
    /// once, and only if a row of the set has it.
    pub fn retain_by_id(&mut self, ids: &[u32], count: u32, mut passes: impl FnMut(u32) -> bool) {
        let mut known: Vec<Option<bool>> = vec![None; count as usize];
        self.retain(|row| {
            let id = ids[row as usize];
            *known[id as usize].get_or_insert_with(|| passes(id))
        });
    }

    /// The set of the rows' ids. `ids` has an id below `count` for each row.
    pub fn ids(&self, ids: &[u32], count: u32) -> Self {
        let mut used = Self::none(count);
        self.iter().for_each(|row| used.insert(ids[row as usize]));
        used
    }

    /// Appends bytes that differ for different sets.
    pub fn push_key(&self, key: &mut Vec<u8>) {
        self.words.iter().for_each(|word| key.extend_from_slice(&word.to_le_bytes()));
    }
}

/// The words that a range of rows touches, each with the bits of these rows.
#[inline]
fn words_of(rows: Range<u32>) -> impl Iterator<Item = (usize, u64)> {
    let below = |row: u32, at: u32| 1u64.checked_shl(row.saturating_sub(at * 64)).map_or(u64::MAX, |bit| bit - 1);
    (rows.start / 64..rows.end.div_ceil(64)).map(move |at| (at as usize, below(rows.end, at) & !below(rows.start, at)))
}

/// Positions of the set bits, rising.
#[inline]
fn bits(mut word: u64) -> impl Iterator<Item = u32> {
    std::iter::from_fn(move || {
        let bit = (word != 0).then(|| word.trailing_zeros())?;
        word &= word - 1;
        Some(bit)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_mask_ends_with_its_rows() {
        for rows in [0, 1, 63, 64, 65, 128] {
            assert!(Mask::all(rows).iter().eq(0..rows), "{rows}");
        }
    }

    #[test]
    fn ranges_may_begin_and_end_anywhere() {
        for (start, end) in [(0, 0), (5, 5), (0, 64), (3, 9), (63, 65), (64, 128), (1, 200)] {
            let mut mask = Mask::none(200);
            mask.insert_range(start..end);
            assert!(mask.iter().eq(start..end) && Mask::all(200).iter_in(start..end).eq(start..end), "{start}..{end}");
            assert_eq!(Mask::all(200).count_in(start..end), end - start);
        }
    }

    #[test]
    fn each_id_is_tested_once() {
        let ids: Vec<u32> = (0..200).map(|row| row % 4).collect();
        let mut mask = Mask::all(200);
        mask.retain(|row| row % 4 != 3);
        let mut tested = Vec::new();
        mask.retain_by_id(&ids, 4, |id| {
            tested.push(id);
            id == 1
        });
        assert_eq!(tested, [0, 1, 2]);
        assert!(mask.iter().eq((1..200).step_by(4)));
    }
}
