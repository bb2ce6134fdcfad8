//! The reader of journal files without its thread, so that the system tests can compare it with `journalctl`.
use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};

use super::cursor::Cursor;
use super::file::{Chain, Header, Objects};
use super::merge::{Merge, Trouble};
use super::position::Position;

/// Longest value of a field.
pub const VALUE_BYTES_MAX: usize = super::entry::VALUE_BYTES_MAX;

/// Cursor and fields of an entry.
pub type Found = (String, BTreeSet<(String, Vec<u8>)>);

/// A reader of one folder. It opens no file before [`Self::take`].
#[derive(Debug)]
pub struct Reading {
    folder: PathBuf,
    merge: Merge,
    /// The troubles that the reader has reported, in short.
    pub troubles: Vec<String>,
}

impl Reading {
    /// Reads the entries from a Unix time on.
    pub fn since(folder: &Path, since_us: u64) -> Self {
        Self::at(folder, Position { since_us, cursors: Vec::new() })
    }

    /// Reads the entries behind a cursor. Returns `None` if the text is no cursor.
    pub fn behind(folder: &Path, cursor: &str) -> Option<Self> {
        Some(Self::at(folder, Position::behind(Cursor::parse(cursor)?)))
    }

    /// Returns a new reader at this one's position, as after a restart.
    pub fn restarted(&self) -> Self {
        Self::at(&self.folder, self.merge.position().clone())
    }

    fn at(folder: &Path, position: Position) -> Self {
        Self { folder: folder.to_owned(), merge: Merge::new(vec![folder.to_owned()], position), troubles: Vec::new() }
    }

    /// Returns up to `count` of the entries that are new.
    pub fn take(&mut self, count: usize) -> Vec<Found> {
        let mut tell = |trouble: Trouble<'_>| {
            self.troubles.push(match trouble {
                Trouble::Unreadable { fault, .. } => format!("unreadable: {fault}"),
                Trouble::Skipped { entries, .. } => format!("skipped {entries}"),
                Trouble::Vanished { entries, .. } => format!("vanished {entries}"),
                Trouble::Gap { .. } => "gap".to_owned(),
            });
        };
        self.merge.refresh(&mut tell);
        let next = || {
            let entry = self.merge.next(&mut tell)?;
            let fields = entry.fields().map(|(name, value)| (name.to_owned(), value.to_vec()));
            Some((entry.cursor.to_string(), fields.collect()))
        };
        std::iter::from_fn(next).take(count).collect()
    }
}

/// Returns the offset of an entry in its file, or `None` if it cannot be read.
pub fn entry_offset(file: &Path, index: u64) -> Option<u64> {
    let file = File::open(file).ok()?;
    let header = Header::read(&file).ok()?;
    let (_, offset) = Objects { storage: &file, header: &header }.entry(&mut Chain::default(), index).ok()?;
    Some(offset)
}
