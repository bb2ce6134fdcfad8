//! Finds the rules whose literals a line may have, in one pass that skips most positions.
//!
//! A gram is four bytes without their case. If a line has a literal with n grams, a look at every n-th position meets one of them.
//! An automaton reads every byte, which alone exceeds the CPU time that drop rules may take (ADR 0056).
use std::collections::HashMap;

use trine_store::re2::has_rare_case;

/// A set of rules. Rules that are 128 apart share a bit, which only costs time.
pub(super) type RuleBits = u128;

const GRAM_BYTES: usize = 4;
const STRIDE_MAX: usize = 8;
const PIECE_BYTES_MAX: usize = STRIDE_MAX + GRAM_BYTES - 1;
/// A search with a stride of 1 costs about as much as so many line filters.
const SEARCH_COST: usize = 14;
const FILTER_WORDS: usize = 1024;
/// Most comparisons for a line. Beyond them, all rules run their own filters.
const COMPARISONS_MAX: usize = 1024;

#[inline]
pub(super) fn bit_of(rule: usize) -> RuleBits {
    1 << (rule % RuleBits::BITS as usize)
}

/// The longest stride that finds each of a rule's literals. `None` if it has none, or one is shorter than a gram.
pub(super) fn stride_of(literals: &[Vec<u8>]) -> Option<usize> {
    let shortest = literals.iter().map(Vec::len).min()?;
    Some(STRIDE_MAX.min(shortest.checked_sub(GRAM_BYTES)? + 1))
}

/// The cheapest stride for rules that allow these. Rules with a shorter one run their own filters, and with `None` all do.
pub(super) fn cheapest_stride(allowed: impl Iterator<Item = usize>) -> Option<usize> {
    let mut rules = [0; STRIDE_MAX + 1];
    allowed.for_each(|stride| rules[stride] += 1);
    let saved = |stride: &usize| rules[*stride..].iter().sum::<usize>().checked_sub(SEARCH_COST / stride);
    (1..=STRIDE_MAX).max_by_key(saved).filter(|stride| saved(stride).is_some())
}

/// The part of a literal that stands for it.
#[derive(Debug)]
struct Piece {
    bytes: Box<[u8]>,
    rule: usize,
}

/// The place of a gram in a piece.
#[derive(Debug)]
struct Place {
    gram: u32,
    piece: u32,
    offset: u8,
}

#[derive(Debug)]
pub(super) struct Needles {
    /// One bit for the hash of each gram.
    filter: Box<[u64; FILTER_WORDS]>,
    /// Sorted by gram.
    places: Vec<Place>,
    pieces: Vec<Piece>,
}

impl Needles {
    /// Takes literals with the numbers of their rules.
    pub(super) fn new(literals: &[(usize, Vec<u8>)]) -> Self {
        let mut counts = HashMap::<u32, usize>::new();
        for gram in literals.iter().flat_map(|(_, literal)| grams(literal)) {
            *counts.entry(gram).or_default() += 1;
        }
        let mut all = Self { filter: Box::new([0; FILTER_WORDS]), places: Vec::new(), pieces: Vec::new() };
        for (piece, (rule, literal)) in (0..).zip(literals) {
            // The rarest part tells apart literals that begin or end alike.
            let shared = |bytes: &&[u8]| grams(bytes).map(|gram| counts[&gram]).sum::<usize>();
            let bytes = literal.windows(PIECE_BYTES_MAX).min_by_key(shared).unwrap_or(literal);
            for (offset, gram) in (0..).zip(grams(bytes)) {
                let (word, bit) = slot_of(gram);
                all.filter[word] |= bit;
                all.places.push(Place { gram, piece, offset });
            }
            all.pieces.push(Piece { bytes: bytes.into(), rule: *rule });
        }
        all.places.sort_unstable_by_key(|place| place.gram);
        all
    }

    /// Returns at least those rules that have a literal in the line and allow this stride.
    pub(super) fn find(&self, line: &str, stride: usize) -> RuleBits {
        if has_rare_case(line) {
            return RuleBits::MAX;
        }
        let line = line.as_bytes();
        let (mut found, mut comparisons, mut from) = (0, 0, 0);
        while let Some((at, gram)) = self.next_known(line, from, stride) {
            let first = self.places.partition_point(|place| place.gram < gram);
            for place in self.places[first..].iter().take_while(|place| place.gram == gram) {
                let piece = &self.pieces[place.piece as usize];
                let text = at.checked_sub(place.offset.into()).and_then(|start| line[start..].get(..piece.bytes.len()));
                if text.is_some_and(|text| text.eq_ignore_ascii_case(&piece.bytes)) {
                    found |= bit_of(piece.rule);
                }
                comparisons += 1;
                if comparisons > COMPARISONS_MAX {
                    return RuleBits::MAX;
                }
            }
            from = at + stride;
        }
        found
    }

    /// Returns the next gram that passes the filter, with its position.
    #[inline]
    fn next_known(&self, line: &[u8], mut at: usize, stride: usize) -> Option<(usize, u32)> {
        loop {
            let gram = first_gram(line.get(at..)?)?;
            let (word, bit) = slot_of(gram);
            if self.filter[word] & bit != 0 {
                return Some((at, gram));
            }
            at += stride;
        }
    }
}

fn grams(bytes: &[u8]) -> impl Iterator<Item = u32> {
    bytes.windows(GRAM_BYTES).filter_map(first_gram)
}

#[inline]
fn first_gram(bytes: &[u8]) -> Option<u32> {
    Some(u32::from_le_bytes(*bytes.first_chunk()?) | 0x2020_2020)
}

/// The word and the bit of a gram in the filter.
#[inline]
fn slot_of(gram: u32) -> (usize, u64) {
    let hash = gram.wrapping_mul(0x9e37_79b1) >> 16;
    (hash as usize / 64, 1 << (hash % 64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_literal_of_any_length_is_found_at_any_position_and_in_any_case() {
        for len in GRAM_BYTES..20 {
            let literal = &"abcdefghijklmnopqrst"[..len];
            let needles = Needles::new(&[(130, literal.to_uppercase().into())]);
            for stride in 1..=stride_of(&[literal.into()]).unwrap() {
                for before in 0..20 {
                    let line = " ".repeat(before) + literal;
                    assert_eq!(needles.find(&line, stride), bit_of(2), "{len} bytes at {before}, stride {stride}");
                }
                assert_eq!(needles.find(&literal[1..], stride), 0);
            }
        }
        assert_eq!([stride_of(&[]), stride_of(&["long enough".into(), "GET".into()])], [None, None]);
    }

    #[test]
    fn only_many_short_literals_shorten_the_stride() {
        let stride = |(short, long)| cheapest_stride([vec![1; short], vec![8; long]].concat().into_iter());
        assert_eq!([(0, 0), (3, 0), (3, 90), (30, 60)].map(stride), [None, None, Some(8), Some(1)]);
    }

    #[test]
    fn literals_that_begin_alike_are_told_apart() {
        let literals = Vec::from_iter((0..100).map(|rule| (rule, format!("GET /api/v1/items/{rule:02}").into_bytes())));
        let found = ["GET /api/v1/items/42 200", "GET /api/v1/items/new"]
            .map(|line| Needles::new(&literals).find(line, STRIDE_MAX));
        assert_eq!(found, [bit_of(42), 0]);
    }

    #[test]
    fn a_line_with_too_many_known_grams_goes_to_all_rules() {
        let needles = Needles::new(&[(0, "aaaab".into())]);
        assert_eq!([100, 2 * COMPARISONS_MAX].map(|len| needles.find(&"a".repeat(len), 1)), [0, RuleBits::MAX]);
    }
}
