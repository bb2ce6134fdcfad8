//! One file among those that are merged, and the place of its next entry.
use std::fs::File;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};

use super::cursor::Cursor;
use super::entry::Entry;
use super::error::Fault;
use super::file::{Chain, FieldCache, Header, Objects};
use super::listing::is_final;

/// A file that is known. It stays open while it may grow, and while it is read.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) path: PathBuf,
    pub(super) header: Header,
    /// Cleared when the file has left its folder.
    pub(super) is_listed: bool,
    file: Option<File>,
    chain: Chain,
    /// Index of the next entry. `None` until the start is found.
    index: Option<u64>,
    /// Cursor and offset of the next entry.
    head: Option<(Cursor, u64)>,
}

/// The first entry of a series that is new.
#[derive(Clone, Copy, Debug)]
pub(super) enum Start {
    BehindNumber(u64),
    SinceUs(u64),
}

impl Start {
    fn is_old(self, number: u64, time_us: u64) -> bool {
        match self {
            Self::BehindNumber(last) => number <= last,
            Self::SinceUs(since_us) => time_us < since_us,
        }
    }
}

impl Member {
    /// `None` for an empty file, which journald has only just created.
    pub(super) fn open(path: &Path) -> Result<Option<Self>, Fault> {
        // A pipe under the name of a journal must not block the reader.
        let opened = rustix::fs::open(path, OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty());
        let file = File::from(opened.map_err(std::io::Error::from)?);
        match file.metadata()? {
            metadata if !metadata.is_file() => return Err(Fault::NoJournal),
            metadata if metadata.len() == 0 => return Ok(None),
            _ => {}
        }
        let header = Header::read(&file)?;
        let path = path.to_owned();
        Ok(Some(Self {
            path,
            header,
            is_listed: true,
            file: Some(file),
            chain: Chain::default(),
            index: None,
            head: None,
        }))
    }

    /// Takes name and header of the same file, opened anew. An older copy of the file changes nothing.
    pub(super) fn update(&mut self, again: Self) {
        if again.header.entries >= self.header.entries {
            (self.path, self.header, self.file, self.is_listed) = (again.path, again.header, again.file, true);
        }
    }

    /// Reads the header of an open file that has no name any more.
    pub(super) fn update_unlisted(&mut self) -> Result<(), Fault> {
        if let Some(file) = &self.file {
            self.header = Header::read(file)?;
        }
        Ok(())
    }

    /// Closes a file that can be opened again. A deleted file frees its space only then.
    pub(super) fn rest(&mut self) {
        if self.is_listed && is_final(&self.path) {
            self.file = None;
        }
    }

    pub(super) fn is_open(&self) -> bool {
        self.file.is_some()
    }

    pub(super) fn unread(&self) -> u64 {
        self.header.entries.saturating_sub(self.index.unwrap_or(0))
    }

    pub(super) fn head(&self) -> Option<&Cursor> {
        self.head.as_ref().map(|(cursor, _)| cursor)
    }

    /// Opens the file if it is closed.
    pub(super) fn wake(&mut self) -> Result<(), Fault> {
        if self.file.is_none() {
            let again = Self::open(&self.path)?.filter(|again| again.header.file == self.header.file);
            self.file = again.ok_or(Fault::NoJournal)?.file;
        }
        Ok(())
    }

    /// The cursor of the entry with a number, if this file has it.
    pub(super) fn find(&mut self, number: u64) -> Result<Option<Cursor>, Fault> {
        if self.header.entries == 0 || !(self.header.first_number..=self.header.last_number).contains(&number) {
            return Ok(None);
        }
        self.wake()?;
        let Some(file) = &self.file else { return Ok(None) };
        let objects = Objects { storage: file, header: &self.header };
        let index = objects.first_new(&mut self.chain, |cursor| cursor.number < number);
        let found = (index < self.header.entries).then(|| objects.entry(&mut self.chain, index)).transpose()?;
        Ok(found.map(|(cursor, _)| cursor).filter(|cursor| cursor.number == number))
    }

    /// Finds the next entry that can be read. `skipped` gets the fault of each entry before it.
    pub(super) fn look(&mut self, start: Start, skipped: &mut dyn FnMut(&Path, Fault)) -> Result<(), Fault> {
        if self.index.is_none() && start.is_old(self.header.last_number, self.header.last_time_us) {
            self.index = Some(self.header.entries);
        }
        if self.head.is_some() || (self.index.is_some() && self.unread() == 0) {
            return Ok(());
        }
        self.wake()?;
        let Some(file) = &self.file else { return Ok(()) };
        let objects = Objects { storage: file, header: &self.header };
        let is_old = |cursor: &Cursor| start.is_old(cursor.number, cursor.time_us);
        let index = self.index.get_or_insert_with(|| objects.first_new(&mut self.chain, is_old));
        while *index < self.header.entries {
            match objects.entry(&mut self.chain, *index) {
                Ok(head) => {
                    self.head = Some(head);
                    break;
                }
                Err(fault) => skipped(&self.path, fault),
            }
            *index += 1;
        }
        Ok(())
    }

    /// Reads the fields of the head of an open file. The error is that of a field that the entry lacks.
    pub(super) fn read(&self, cache: &mut FieldCache, entry: &mut Entry) -> Result<(), Fault> {
        let (Some(file), Some((cursor, offset))) = (&self.file, self.head) else { return Ok(()) };
        entry.reset(cursor);
        let read = Objects { storage: file, header: &self.header }.fields(offset, cache, entry);
        read.inspect_err(|_| entry.is_damaged = true)
    }

    /// Leaves the head behind.
    pub(super) fn pass(&mut self) {
        self.head = None;
        self.index = self.index.map(|index| index + 1);
    }

    /// Leaves all known entries behind, and returns their number.
    pub(super) fn give_up(&mut self) -> u64 {
        let unread = self.unread();
        (self.head, self.index) = (None, Some(self.header.entries));
        unread
    }
}
