//! Reads the entries of `remote_write` one by one, so that an error in one does not stop the others.
//!
//! The parser cannot go on behind an error, and takes only a type. So each position in the list has a type, which skips
//! the other entries. Lines and anchors stay those of the whole file.
use std::fmt;

use serde::de::{self, IgnoredAny, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use trine_query::go::yaml;

use super::RemoteWriteConfig;

/// Each entry reads all samples again.
pub(super) const ENTRIES_MAX: usize = 16;

type Reader = fn(&str) -> Result<RemoteWriteConfig, yaml::Error>;

/// The reader of each position. It takes the text of a whole file.
pub(super) const READERS: [Reader; ENTRIES_MAX] = [
    read::<0>, read::<1>, read::<2>, read::<3>, read::<4>, read::<5>, read::<6>, read::<7>, read::<8>, read::<9>,
    read::<10>, read::<11>, read::<12>, read::<13>, read::<14>, read::<15>,
];

#[derive(Deserialize)]
struct File<T> {
    remote_write: T,
}

struct Entry<const POSITION: usize>(RemoteWriteConfig);

struct List<const POSITION: usize>;

/// The number of the entries, right or wrong.
pub(super) fn count(text: &str) -> Result<usize, yaml::Error> {
    Ok(yaml::read::<File<Option<Vec<IgnoredAny>>>>(text)?.remote_write.map_or(0, |entries| entries.len()))
}

/// Whether the section `remote_read` is a list with an entry.
pub(super) fn has_remote_read(text: &str) -> bool {
    #[derive(Deserialize)]
    struct Reads {
        remote_read: Vec<IgnoredAny>,
    }
    yaml::read::<Reads>(text).is_ok_and(|file| !file.remote_read.is_empty())
}

fn read<const POSITION: usize>(text: &str) -> Result<RemoteWriteConfig, yaml::Error> {
    Ok(yaml::read::<File<Entry<POSITION>>>(text)?.remote_write.0)
}

impl<'de, const POSITION: usize> Deserialize<'de> for Entry<POSITION> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(List::<POSITION>).map(Self)
    }
}

impl<'de, const POSITION: usize> Visitor<'de> for List<POSITION> {
    type Value = RemoteWriteConfig;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<RemoteWriteConfig, A::Error> {
        for _ in 0..POSITION {
            list.next_element::<IgnoredAny>()?;
        }
        let entry = list.next_element()?.ok_or_else(|| de::Error::invalid_length(POSITION, &self))?;
        while list.next_element::<IgnoredAny>()?.is_some() {}
        Ok(entry)
    }
}
