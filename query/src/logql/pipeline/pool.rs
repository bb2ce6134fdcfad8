//! A list of labels that is filled anew for each line, and searched by name.
use std::hash::BuildHasher;

use hashbrown::{DefaultHashBuilder, HashTable};

use crate::memory::{Account, Charge, Exceeded};

/// Up to this many names are compared faster than they are hashed.
const UNINDEXED_MAX: usize = 32;
/// Bytes of a slot besides its texts, with its place in the index.
const SLOT_BYTES: usize = size_of::<Slot>() + 2 * size_of::<usize>();

/// Slots in no order, whose strings outlive [`Pool::clear`].
#[derive(Debug)]
pub(super) struct Pool {
    slots: Vec<Slot>,
    len: usize,
    /// The positions of all slots in use, or of none.
    index: HashTable<usize>,
    hasher: DefaultHashBuilder,
    /// For the slots and the capacity of their strings.
    held: Charge,
    /// A label that the account had no room for; the entry lacks it.
    pub(super) refused: Option<Exceeded>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Slot {
    pub(super) name: String,
    pub(super) value: String,
    /// Found by a parser under this very name.
    pub(super) by_parser: bool,
}

impl Pool {
    pub(super) fn new(memory: &Account) -> Self {
        let (index, hasher) = (HashTable::new(), DefaultHashBuilder::default());
        Self { slots: Vec::new(), len: 0, index, hasher, held: memory.open(), refused: None }
    }

    #[inline]
    pub(super) fn clear(&mut self) {
        self.len = 0;
        if !self.index.is_empty() {
            self.index.clear();
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Slot> {
        self.slots[..self.len].iter()
    }

    #[inline]
    pub(super) fn find(&self, name: &str) -> Option<usize> {
        if self.index.is_empty() { self.iter().position(|slot| slot.name == name) } else { self.look_up(name) }
    }

    fn look_up(&self, name: &str) -> Option<usize> {
        self.index.find(self.hasher.hash_one(name), |at| self.slots[*at].name == name).copied()
    }

    #[inline]
    pub(super) fn get(&self, name: &str) -> Option<&Slot> {
        self.find(name).map(|at| &self.slots[at])
    }

    pub(super) fn push(&mut self, name: &str, value: &str, by_parser: bool) {
        let (room, new) = match self.slots.get(self.len) {
            Some(slot) => ((slot.name.capacity(), slot.value.capacity()), 0),
            None => ((0, 0), SLOT_BYTES),
        };
        let grows = name.len().saturating_sub(room.0) + value.len().saturating_sub(room.1) + new;
        if grows > 0
            && let Err(exceeded) = self.held.add(grows as u64)
        {
            self.refused = Some(exceeded);
            return;
        }
        if self.len == self.slots.len() {
            self.slots.push(Slot::default());
        }
        let slot = &mut self.slots[self.len];
        slot.name.clear();
        slot.name.push_str(name);
        slot.value.clear();
        slot.value.push_str(value);
        slot.by_parser = by_parser;
        self.len += 1;
        if self.len > UNINDEXED_MAX || !self.index.is_empty() {
            self.complete_index();
        }
    }

    fn complete_index(&mut self) {
        let Self { slots, len, index, hasher, .. } = self;
        let hash = |at: &usize| hasher.hash_one(slots[*at].name.as_str());
        for at in index.len()..*len {
            index.insert_unique(hash(&at), at, hash);
        }
    }

    /// Removes a slot. The last one takes its position.
    pub(super) fn remove(&mut self, at: usize) {
        let last = self.len - 1;
        if !self.index.is_empty() {
            let [removed, moved] = [at, last].map(|at| self.hasher.hash_one(self.slots[at].name.as_str()));
            if let Ok(entry) = self.index.find_entry(removed, |known| *known == at) {
                entry.remove();
            }
            if let Some(known) = self.index.find_mut(moved, |known| *known == last) {
                *known = at;
            }
            debug_assert_eq!(self.index.len(), last);
        }
        self.slots.swap(at, last);
        self.len = last;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_names_of_wide_lines_are_indexed() {
        let mut pool = Pool::new(&Account::unbounded());
        for (count, indexed) in [(10_000, 10_000), (32, 0), (33, 33)] {
            pool.clear();
            let names: Vec<String> = (0..count).map(|n| format!("k{n}")).collect();
            names.iter().for_each(|name| pool.push(name, name, true));
            assert_eq!(pool.index.len(), indexed);
            for name in names.iter().step_by(2) {
                pool.remove(pool.find(name).unwrap());
            }
            pool.push("late", "", true);
            assert_eq!(pool.find("late"), Some(count / 2));
            for (n, name) in names.iter().enumerate() {
                assert_eq!(pool.get(name).map(|slot| &slot.value), (n % 2 == 1).then_some(name), "of {count}");
            }
        }
    }
}
