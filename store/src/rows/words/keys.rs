//! The keys that lines put into the word filter, and the keys that a literal asks for. The keys are on disk.
//!
//! Most searches are for words, and lines have few distinct ones. So words get more keys and more bits than ids do.
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::rows::filter::{GRAM_BYTES, GRAM_SEED, is_sampled, tokens};

const TOKEN_SEED: u64 = 0;
const PREFIX_SEED: u64 = 1 << 40;
const SUFFIX_SEED: u64 = 2 << 40;
/// The two lowest bits of a key tell its kind, so that no other key is taken for a token.
const WORD_BIT: u64 = 1;
const TOKEN_BIT: u64 = 2;
/// Longest prefix and suffix of a token that is a key.
const AFFIX_BYTES_MAX: usize = 3;
/// Places for the tokens that are remembered. A larger table would not fit into the processor's cache.
const RECENT_TOKENS: usize = 1 << 14;

/// The key of lines with an escape that may stand for any character.
pub(crate) const ESCAPE_KEY: u64 = 0x5c5c_5c5c_5c5c_5c5d;

/// Whether a key is that of a whole word.
pub(super) fn is_word(key: u64) -> bool {
    key & WORD_BIT != 0
}

/// The keys of some texts. They may repeat, because a set costs more than setting some bits of the filter twice.
#[derive(Debug, Default)]
pub(super) struct Keys {
    pub(super) all: Vec<u64>,
    /// Keys of tokens, each at a place that its bits tell. No token has the key 0.
    recent: Vec<u64>,
}

impl Keys {
    /// Adds the keys of the tokens of a text.
    pub(super) fn add_text(&mut self, text: &[u8]) {
        if self.recent.is_empty() {
            self.recent.resize(RECENT_TOKENS, 0);
        }
        for (_, token) in tokens(text) {
            let key = token_key(token);
            if std::mem::replace(&mut self.recent[(key >> 32) as usize % RECENT_TOKENS], key) != key {
                self.all.push(key);
                add_grams(&mut self.all, token);
                prefix_keys(token).for_each(|key| self.all.push(key));
                suffix_keys(token).for_each(|key| self.all.push(key));
            }
        }
    }

    pub(super) fn clear(&mut self) {
        self.all.clear();
        self.recent.clear();
    }
}

/// Whether a line needs [`ESCAPE_KEY`].
pub(super) fn has_rare_escape(line: &[u8]) -> bool {
    let is_rare = |next: &u8| !matches!(next, b'"' | b'\\' | b'n' | b't' | b'r');
    memchr::memchr_iter(b'\\', line).any(|at| line.get(at + 1).is_some_and(is_rare))
}

/// Keys that every line with the literal has. The literal may begin and end inside a token.
pub(crate) fn literal_keys(literal: &[u8]) -> Vec<u64> {
    let mut keys = Vec::new();
    for (start, token) in tokens(literal) {
        match (start > 0, start + token.len() < literal.len()) {
            (true, true) => keys.push(token_key(token)),
            (true, false) => keys.extend(prefix_keys(token).last()),
            (false, true) => keys.extend(suffix_keys(token).last()),
            (false, false) => {}
        }
        add_grams(&mut keys, token);
    }
    // Words come first, because their answers are seldom wrong.
    keys.sort_by_key(|key| !is_word(*key));
    keys
}

/// Whether a line without [`ESCAPE_KEY`] can spell the text only as it is.
pub(crate) fn is_never_escaped(text: &[u8]) -> bool {
    !text.iter().any(|byte| matches!(byte, b'"' | b'\\' | b'\n' | b'\t' | b'\r'))
}

fn token_key(token: &[u8]) -> u64 {
    let word_bit = if token.iter().all(u8::is_ascii_alphabetic) { WORD_BIT } else { 0 };
    plain_key(xxh3_64_with_seed(token, TOKEN_SEED)) | TOKEN_BIT | word_bit
}

fn plain_key(hash: u64) -> u64 {
    hash & !(WORD_BIT | TOKEN_BIT)
}

/// Adds the keys of all grams that look like a part of a word, and of a sample of the others.
fn add_grams(keys: &mut Vec<u64>, token: &[u8]) {
    if token.len() < GRAM_BYTES {
        return;
    }
    // One bit for each of the latest bytes that is a lower-case letter.
    let with = |bits: u32, byte: &u8| bits << 1 | u32::from(byte.is_ascii_lowercase());
    let mut lower = token[..GRAM_BYTES - 1].iter().fold(0, with);
    // The sample is random, so a branch on it would often be mispredicted. Each key is written, and some are kept.
    let (mut kept, mut len) = ([0u64; 16], 0);
    for gram in token.windows(GRAM_BYTES) {
        lower = with(lower, &gram[GRAM_BYTES - 1]);
        let is_of_word = gram[0].is_ascii_alphabetic() & (lower.trailing_ones() as usize >= GRAM_BYTES - 1);
        let hash = xxh3_64_with_seed(gram, GRAM_SEED);
        kept[len] = plain_key(hash);
        len += usize::from(is_sampled(hash) | is_of_word);
        if len == kept.len() {
            keys.extend(kept);
            len = 0;
        }
    }
    keys.extend_from_slice(&kept[..len]);
}

/// The keys of the letters with which a token begins, shortest first.
fn prefix_keys(token: &[u8]) -> impl Iterator<Item = u64> {
    let letters = token.iter().take(AFFIX_BYTES_MAX).take_while(|byte| byte.is_ascii_alphabetic()).count();
    (1..=letters).map(|len| plain_key(xxh3_64_with_seed(&token[..len], PREFIX_SEED)))
}

fn suffix_keys(token: &[u8]) -> impl Iterator<Item = u64> {
    let letters = token.iter().rev().take(AFFIX_BYTES_MAX).take_while(|byte| byte.is_ascii_alphabetic()).count();
    (1..=letters).map(|len| plain_key(xxh3_64_with_seed(&token[token.len() - len..], SUFFIX_SEED)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn keys_of(line: &[u8]) -> Vec<u64> {
        let mut keys = Keys::default();
        keys.add_text(line);
        keys.all
    }

    #[test]
    fn no_key_is_lost_beyond_a_full_table() {
        let numbers: String = (0..4 * RECENT_TOKENS).map(|n| format!("{n} ")).collect();
        let keys = keys_of(format!("{numbers}connection refused").as_bytes());
        assert!(literal_keys(b"9 connection ref").iter().all(|key| keys.contains(key)));
    }

    #[test]
    fn words_and_the_ends_of_tokens_have_keys() {
        let keys = keys_of(b"connection to stock.id=4711 failed");
        for absent in ["error", "Timeout", "id=4711 for", "s.id=4711"] {
            assert!(!literal_keys(absent.as_bytes()).iter().all(|key| keys.contains(key)), "{absent}");
        }
    }

    #[test]
    fn only_rare_escapes_are_noted() {
        for (line, expected) in [(r#"a \"b\" \n\\"#, false), (r"\u0041", true), (r"\\\x41", true), (r"a\/b", true)] {
            assert_eq!(has_rare_escape(line.as_bytes()), expected, "{line}");
        }
    }

    proptest! {
        #[test]
        fn grams_are_those_of_the_format(token in "[a-zA-B1é]{0,80}") {
            let expected = token.as_bytes().windows(5).filter_map(|gram| {
                let hash = xxh3_64_with_seed(gram, 0x6772_616d);
                let is_of_word = gram[0].is_ascii_alphabetic() && gram[1..].iter().all(u8::is_ascii_lowercase);
                (is_of_word || (hash >> 40).is_multiple_of(4)).then_some(hash & !3)
            });
            let mut keys: Vec<u64> = Vec::new();
            add_grams(&mut keys, token.as_bytes());
            prop_assert_eq!(keys, expected.collect::<Vec<_>>());
        }

        #[test]
        fn a_line_has_the_keys_of_all_its_parts(bytes: Vec<u8>, text in "[a-cA1é =]{0,60}", from in 0usize..60, len in 0usize..30) {
            for line in [bytes.as_slice(), text.as_bytes()] {
                let (keys, from) = (keys_of(line), from.min(line.len()));
                prop_assert!(literal_keys(&line[from..line.len().min(from + len)]).iter().all(|key| keys.contains(key)));
            }
        }
    }
}
