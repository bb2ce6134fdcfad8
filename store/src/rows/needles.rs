//! The literals that a scan looks for, as keys of the filters of both versions.
use super::error::Result;
use super::filter::{may_contain, needle_keys};
use super::words::{ESCAPE_KEY, is_never_escaped, literal_keys};

/// The keys of each literal of a set.
type Set = Vec<Vec<u64>>;

/// Sets of literals. A wanted line contains a literal of each set.
#[derive(Clone, Debug, Default)]
pub struct Needles {
    /// Keys for the token filters of version 1.
    tokens: Vec<Set>,
    /// Keys for the word filter of version 2.
    words: Vec<Set>,
}

impl Needles {
    /// Adds a set.
    pub fn require_any<'l>(&mut self, literals: impl IntoIterator<Item = &'l [u8]>) {
        let (tokens, words) = literals.into_iter().map(|literal| (needle_keys(literal), literal_keys(literal))).unzip();
        push(&mut self.tokens, tokens);
        push(&mut self.words, words);
    }

    /// Adds a set of texts that a line may also spell with the escapes of JSON or Go. Only version 2 can rule them out.
    pub fn require_any_unescaped<'l>(&mut self, texts: impl IntoIterator<Item = &'l [u8]>) {
        let keys = |text| if is_never_escaped(text) { literal_keys(text) } else { Vec::new() };
        push(&mut self.words, texts.into_iter().map(keys).chain([vec![ESCAPE_KEY]]).collect());
    }

    /// Whether a token filter may rule out a granule.
    pub(crate) fn has_tokens(&self) -> bool {
        !self.tokens.is_empty()
    }

    pub(crate) fn may_be_in_tokens(&self, filter: &[u8]) -> bool {
        self.tokens.iter().all(|set| set.iter().any(|keys| keys.iter().all(|key| may_contain(filter, *key))))
    }

    /// Whether a word filter may rule out a granule.
    pub(crate) fn has_words(&self) -> bool {
        !self.words.is_empty()
    }

    /// All keys that a word filter may be asked for.
    pub(crate) fn word_keys(&self) -> impl Iterator<Item = u64> {
        self.words.iter().flatten().flatten().copied()
    }

    /// Asks a word filter only for the keys that the answer needs.
    pub(crate) fn may_be_in_words(&self, has_key: &dyn Fn(u64) -> Result<bool>) -> Result<bool> {
        let may_have = |keys: &Vec<u64>| all(keys, |key| has_key(*key));
        all(&self.words, |set| Ok(!all(set, |keys| Ok(!may_have(keys)?))?))
    }
}

fn push(sets: &mut Vec<Set>, set: Set) {
    // A literal without keys may be anywhere.
    if set.iter().all(|keys| !keys.is_empty()) {
        sets.push(set);
    }
}

/// Whether all items pass a test that may fail.
fn all<T>(items: &[T], passes: impl Fn(&T) -> Result<bool>) -> Result<bool> {
    for item in items {
        if !passes(item)? {
            return Ok(false);
        }
    }
    Ok(true)
}
