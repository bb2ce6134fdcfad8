//! Finds the selectors that match a label set, with one lookup for each label that matters.
//!
//! Verdicts are remembered by label value, because a million series share a few thousand names.
use std::cmp::Ordering;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Mutex, PoisonError};

use hashbrown::HashTable;
use trine_store::codec::Reader;
use trine_store::index::Matcher;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// One bit for each selector of a group.
type Bits = u128;
const GROUP_LEN: usize = Bits::BITS as usize;
/// Most verdicts of a table, which then has 4 MiB.
const VERDICTS_MAX: usize = 114_000;
const IDLE_TABLES_MAX: usize = 8;

/// Tables that no request holds. All tenants share them.
static IDLE: Mutex<Vec<HashTable<(u64, Bits)>>> = Mutex::new(Vec::new());

/// A table that one request holds: the selectors that a label value fails, by its hash.
#[derive(Debug)]
pub(super) struct Verdicts(HashTable<(u64, Bits)>);

impl Verdicts {
    pub(super) fn take() -> Self {
        Self(IDLE.lock().unwrap_or_else(PoisonError::into_inner).pop().unwrap_or_default())
    }

    #[inline]
    fn failed(&mut self, label: &Label, value: &[u8]) -> Bits {
        let hash = xxh3_64_with_seed(value, label.seed);
        match self.0.find(hash, |known| known.0 == hash) {
            Some(known) => known.1,
            None => self.learn(label, value, hash),
        }
    }

    #[cold]
    fn learn(&mut self, label: &Label, value: &[u8], hash: u64) -> Bits {
        let value = String::from_utf8_lossy(value);
        let failing = label.matchers.iter().filter(|(_, matcher)| !matcher.matches(&value));
        let failed: Bits = failing.fold(0, |all, (bit, _)| all | *bit);
        if self.0.len() >= VERDICTS_MAX {
            self.0.clear();
        }
        self.0.insert_unique(hash, (hash, failed), |known| known.0);
        failed
    }
}

impl Drop for Verdicts {
    fn drop(&mut self) {
        let mut idle = IDLE.lock().unwrap_or_else(PoisonError::into_inner);
        if idle.len() < IDLE_TABLES_MAX {
            idle.push(std::mem::take(&mut self.0));
        }
    }
}

/// A group's matchers of one name.
#[derive(Debug)]
struct Label {
    name: String,
    /// Keeps its verdicts apart from those of other labels, tenants and versions of the rules.
    seed: u64,
    selectors: Bits,
    matchers: Vec<(Bits, Matcher)>,
}

#[derive(Debug, Default)]
struct Group {
    selectors: Bits,
    /// Sorted as the labels of a key are, so that one pass finds all values.
    labels: Vec<Label>,
}

/// Selectors, numbered in the order of their arrival. All must be added before the first search.
#[derive(Debug, Default)]
pub(super) struct Index {
    groups: Vec<Group>,
    len: usize,
}

impl Index {
    pub(super) fn push(&mut self, selector: &[Matcher]) {
        self.groups.resize_with(self.len / GROUP_LEN + 1, Group::default);
        let group = &mut self.groups[self.len / GROUP_LEN];
        let bit: Bits = 1 << (self.len % GROUP_LEN);
        self.len += 1;
        group.selectors |= bit;
        for matcher in selector {
            let at = group.labels.partition_point(|label| label.name < matcher.name);
            if group.labels.get(at).is_none_or(|label| label.name != matcher.name) {
                let (name, seed) = (matcher.name.clone(), RandomState::new().hash_one(at));
                group.labels.insert(at, Label { name, seed, selectors: 0, matchers: Vec::new() });
            }
            group.labels[at].selectors |= bit;
            group.labels[at].matchers.push((bit, matcher.clone()));
        }
    }

    /// Replaces `found` by the numbers of the selectors that match the canonical labels `key`.
    #[inline]
    pub(super) fn find(&self, key: &[u8], verdicts: &mut Verdicts, found: &mut Vec<usize>) {
        found.clear();
        for (number, group) in self.groups.iter().enumerate() {
            let (mut left, mut rest) = (group.selectors, key);
            for label in &group.labels {
                if left & label.selectors != 0 {
                    left &= !verdicts.failed(label, seek(&mut rest, label.name.as_bytes()).unwrap_or_default());
                }
            }
            while left != 0 {
                found.push(number * GROUP_LEN + left.trailing_zeros() as usize);
                left &= left - 1;
            }
        }
    }
}

/// Returns the value of a label, and leaves the labels with greater names in `rest`.
#[inline]
fn seek<'k>(rest: &mut &'k [u8], wanted: &[u8]) -> Option<&'k [u8]> {
    loop {
        let (name, behind) = field(rest)?;
        // Most names differ in their first byte, so a call of `memcmp` is slower.
        let order = name.iter().cmp(wanted);
        if order == Ordering::Greater {
            return None;
        }
        let (value, behind) = field(behind)?;
        *rest = behind;
        if order == Ordering::Equal {
            return Some(value);
        }
    }
}

/// Splits off a name or a value.
#[inline]
fn field(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    match bytes.split_first()? {
        (len @ 0..0x80, rest) => rest.split_at_checked(usize::from(*len)),
        _ => long_field(bytes),
    }
}

#[cold]
fn long_field(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut reader = Reader::new(bytes);
    Some((reader.bytes("label").ok()?, &bytes[reader.position()..]))
}

#[cfg(test)]
mod tests {
    use trine_store::codec::put_bytes;

    use super::*;

    #[test]
    fn one_pass_finds_values_behind_long_and_missing_labels() {
        let (long, mut key) = ([b'x'; 300], Vec::new());
        for text in [&b"A"[..], b"1", b"b", &long, b"bb", b"2", &long, b"3"] {
            put_bytes(&mut key, text);
        }
        let mut rest = &key[..];
        let found = [&b"a"[..], b"b", b"ba", b"bb", &long, b"z"].map(|name| seek(&mut rest, name));
        assert_eq!(found, [None, Some(&long[..]), None, Some(&b"2"[..]), Some(&b"3"[..]), None]);
    }
}
