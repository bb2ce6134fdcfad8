//! All files of some folders as one stream of entries. It reads no clock, and never waits.
//!
//! Entries of one series come strictly by number, so that one cursor for each series says what is read.
use std::collections::{HashMap, HashSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use super::cursor::{Cursor, Id};
use super::entry::Entry;
use super::error::Fault;
use super::file::FieldCache;
use super::listing::{Listing, is_final};
use super::member::{Member, Start};
use super::position::Position;

/// A fact that people should know.
#[derive(Debug)]
pub(super) enum Trouble<'a> {
    /// A file, a folder or a field cannot be read.
    Unreadable { path: &'a Path, fault: Fault },
    /// Entries are lost to damage.
    Skipped { path: &'a Path, entries: u64, fault: Fault },
    /// A file was removed before its last entries were read.
    Vanished { path: &'a Path, entries: u64 },
    /// The files of a series begin behind the saved cursor.
    Gap { cursor: &'a Cursor },
}

/// Receiver of troubles.
pub(super) type Tell<'t> = &'t mut dyn FnMut(Trouble<'_>);

/// The reader of one job.
#[derive(Debug)]
pub(super) struct Merge {
    roots: Vec<PathBuf>,
    folders: Vec<PathBuf>,
    members: Vec<Member>,
    position: Position,
    /// Highest number of each series below which all entries are known.
    horizon: HashMap<Id, u64>,
    /// Series whose cursor has been compared with the files, and `true` if its number means nothing any more.
    checked: HashMap<Id, bool>,
    cache: FieldCache,
    entry: Entry,
}

impl Merge {
    pub(super) fn new(roots: Vec<PathBuf>, position: Position) -> Self {
        Self {
            roots,
            folders: Vec::new(),
            members: Vec::new(),
            position,
            horizon: HashMap::new(),
            checked: HashMap::new(),
            cache: FieldCache::default(),
            entry: Entry::default(),
        }
    }

    pub(super) fn position(&self) -> &Position {
        &self.position
    }

    /// The folders that existed at the last refresh.
    pub(super) fn folders(&self) -> &[PathBuf] {
        &self.folders
    }

    pub(super) fn has_files(&self) -> bool {
        !self.members.is_empty()
    }

    /// Unix time of the oldest entry that waits.
    pub(super) fn waiting_since_us(&self) -> Option<u64> {
        self.members.iter().filter_map(Member::head).map(|cursor| cursor.time_us).min()
    }

    /// Looks for new files and entries.
    pub(super) fn refresh(&mut self, tell: Tell<'_>) {
        self.scan(tell);
        // Headers are read one after the other, so the first file may lack an entry below one of the last file. A second
        // scan sees all entries up to the highest number of the first.
        let mut horizon = HashMap::new();
        for header in self.members.iter().map(|member| &member.header) {
            let last = horizon.entry(header.series).or_insert(0);
            *last = header.last_number.max(*last);
        }
        if horizon != self.horizon {
            self.horizon = horizon;
            self.scan(tell);
        }
        self.position.forget_absent(|series| self.members.iter().any(|member| member.header.series == *series));
        self.check_cursors(tell);
        for index in 0..self.members.len() {
            self.look(index, tell);
            self.members[index].rest();
        }
        self.members.retain(|member| member.is_listed || member.unread() > 0);
    }

    /// The next entry of those that the last refresh found.
    pub(super) fn next(&mut self, tell: Tell<'_>) -> Option<&Entry> {
        loop {
            let (index, cursor) = self.earliest()?;
            // A copy of a file repeats numbers.
            let is_new = !matches!(self.start(&cursor.series), Start::BehindNumber(last) if cursor.number <= last);
            let member = &mut self.members[index];
            if let Err(fault) = member.wake() {
                if !give_up(member, fault, tell) {
                    return None;
                }
                continue;
            }
            if is_new {
                if let Err(fault) = member.read(&mut self.cache, &mut self.entry) {
                    tell(Trouble::Unreadable { path: &member.path, fault });
                }
                self.position.advance(cursor);
                self.checked.insert(cursor.series, false);
            }
            member.pass();
            self.look(index, tell);
            if self.members[index].unread() == 0 {
                self.members[index].rest();
            }
            if is_new {
                return Some(&self.entry);
            }
        }
    }

    /// The file whose entry comes next, and the cursor of that entry.
    fn earliest(&self) -> Option<(usize, Cursor)> {
        let is_settled = |cursor: &Cursor| self.horizon.get(&cursor.series).is_some_and(|last| cursor.number <= *last);
        let heads = || {
            let heads = self.members.iter().enumerate().filter_map(|(index, member)| Some((index, *member.head()?)));
            heads.filter(|(_, cursor)| is_settled(cursor))
        };
        let (_, first) = heads().reduce(|first, other| if other.1.is_earlier(&first.1) { other } else { first })?;
        heads().filter(|(_, cursor)| cursor.series == first.series).min_by_key(|(_, cursor)| cursor.number)
    }

    fn start(&self, series: &Id) -> Start {
        match self.position.cursor(series) {
            Some(cursor) if self.checked.get(series) == Some(&true) => Start::SinceUs(cursor.time_us.saturating_add(1)),
            Some(cursor) => Start::BehindNumber(cursor.number),
            None => Start::SinceUs(self.position.since_us),
        }
    }

    fn look(&mut self, index: usize, tell: Tell<'_>) {
        let start = self.start(&self.members[index].header.series);
        let member = &mut self.members[index];
        let looked = member.look(start, &mut |path, fault| tell(Trouble::Skipped { path, entries: 1, fault }));
        if let Err(fault) = looked
            && !give_up(member, fault, tell)
        {
            // Later entries of the series wait for this file until the next refresh.
            self.horizon.remove(&member.header.series);
        }
    }

    /// Reads the folders, and the header of each file that may have changed.
    fn scan(&mut self, tell: Tell<'_>) {
        let Listing { files, folders, failures } = Listing::read(&self.roots);
        let mut unknown: HashSet<PathBuf> = files.into_iter().collect();
        for member in &mut self.members {
            let is_hidden = failures.iter().any(|(folder, _)| member.path.starts_with(folder));
            member.is_listed = is_final(&member.path) && (unknown.remove(&member.path) || is_hidden);
        }
        for (path, error) in failures {
            tell(Trouble::Unreadable { path: &path, fault: error.into() });
        }
        for path in unknown {
            match Member::open(&path) {
                Ok(Some(opened)) => self.add(opened),
                Ok(None) => {}
                // The file has just got another name, which the next scan lists.
                Err(Fault::Io(error)) if error.kind() == ErrorKind::NotFound => {}
                Err(fault) => tell(Trouble::Unreadable { path: &path, fault }),
            }
        }
        for member in self.members.iter_mut().filter(|member| !member.is_listed) {
            if let Err(fault) = member.update_unlisted() {
                tell(Trouble::Unreadable { path: &member.path, fault });
            }
            if !member.is_open() && member.unread() > 0 {
                let entries = member.give_up();
                tell(Trouble::Vanished { path: &member.path, entries });
            }
        }
        self.folders = folders;
    }

    fn add(&mut self, mut opened: Member) {
        opened.rest();
        match self.members.iter_mut().find(|member| member.header.file == opened.header.file) {
            Some(member) => member.update(opened),
            None => self.members.push(opened),
        }
    }

    /// Compares each saved cursor with the first files of its series that appear.
    ///
    /// A power cut takes entries away that were read but not yet on disk, and journald may give their numbers to new
    /// entries. Only the time then tells old from new.
    fn check_cursors(&mut self, tell: Tell<'_>) {
        for cursor in &self.position.cursors {
            let Some(last) = self.horizon.get(&cursor.series) else { continue };
            if self.checked.contains_key(&cursor.series) {
                continue;
            }
            let mut is_void = *last < cursor.number;
            let mut first = u64::MAX;
            for member in self.members.iter_mut().filter(|member| member.header.series == cursor.series) {
                match member.find(cursor.number) {
                    Ok(found) => is_void |= found.is_some_and(|found| found != *cursor),
                    Err(fault) => tell(Trouble::Unreadable { path: &member.path, fault }),
                }
                if member.header.entries > 0 {
                    first = first.min(member.header.first_number);
                }
            }
            if first != u64::MAX && first > cursor.number.saturating_add(1) {
                tell(Trouble::Gap { cursor });
            }
            self.checked.insert(cursor.series, is_void);
        }
        self.checked.retain(|series, _| self.position.cursor(series).is_some());
    }
}

/// Handles a file that cannot be opened again. Returns `false` if the reason may pass, so that its entries wait.
fn give_up(member: &mut Member, fault: Fault, tell: Tell<'_>) -> bool {
    let is_gone = matches!(&fault, Fault::Io(error) if error.kind() == ErrorKind::NotFound);
    if matches!(fault, Fault::Io(_)) && !is_gone {
        tell(Trouble::Unreadable { path: &member.path, fault });
        return false;
    }
    let entries = member.give_up();
    let path = &member.path;
    tell(if is_gone { Trouble::Vanished { path, entries } } else { Trouble::Skipped { path, entries, fault } });
    true
}
