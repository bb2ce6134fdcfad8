//! The names and inodes in one folder. All logs of a folder share one listing.
use std::cell::OnceCell;
use std::cmp::Reverse;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirEntryExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, io};

use super::names::{self, Rotated, SEPARATORS};

/// Rotated files of one log that are looked at. The newest count.
const ROTATED_MAX: usize = 256;
/// Names in a listing. As many more are kept if they look like those of rotated files.
const ENTRIES_MAX: usize = 131_072;
/// Folders inside the folder that are known, and the newest of them that are searched for a missing file.
const FOLDERS_MAX: usize = 4096;
const SEARCHED_MAX: usize = 64;
/// A smaller folder is listed for each look.
const LASTING_ENTRIES_MIN: usize = 1024;
/// The longest tick of a file system's clock. Two changes within one tick leave the same time on a folder.
const TICK: Duration = Duration::from_secs(2);

/// The folder that was asked for last.
#[derive(Debug, Default)]
pub(super) struct Listing {
    folder: PathBuf,
    /// By name.
    entries: Vec<(Box<OsStr>, u64)>,
    /// Indexes of the entries, by inode.
    by_inode: OnceCell<Vec<u32>>,
    folders: Vec<PathBuf>,
    below: OnceCell<Vec<Listing>>,
    /// The folder's inode and time of change, and the moment at which a listing first met them.
    stamp: Option<((u64, i64, i64), Instant)>,
    /// Whether the entries are right for as long as the folder keeps its stamp.
    is_lasting: bool,
    is_current: bool,
}

impl Listing {
    /// Makes the next load see all changes up to now.
    pub(super) fn expire(&mut self) {
        self.is_current = false;
        self.below.take();
    }

    /// Lists a folder, unless it is the one that is listed. A missing folder is empty.
    pub(super) fn load(&mut self, folder: &Path) -> io::Result<()> {
        if self.is_current && self.folder == folder {
            return Ok(());
        }
        let found = fs::metadata(folder).ok().map(|found| (found.ino(), found.ctime(), found.ctime_nsec()));
        let known = self.stamp.filter(|(stamp, _)| self.folder == folder && Some(*stamp) == found);
        if known.is_none() || !self.is_lasting {
            let is_old = known.is_some_and(|(_, since)| since.elapsed() >= TICK);
            let stamp = known.or(found.map(|found| (found, Instant::now())));
            *self = Self { folder: folder.to_owned(), stamp, ..Self::default() };
            self.read()?;
            self.is_lasting = is_old && self.entries.len() >= LASTING_ENTRIES_MIN;
        }
        self.is_current = true;
        Ok(())
    }

    fn read(&mut self) -> io::Result<()> {
        let entries = match fs::read_dir(&self.folder) {
            // A folder that may only be passed through has readable files, but no rotated ones that can be found.
            Err(error) if names::is_missing(&error) || error.kind() == io::ErrorKind::PermissionDenied => return Ok(()),
            entries => entries?,
        };
        for entry in entries {
            let entry = entry?;
            if self.folders.len() < FOLDERS_MAX && entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                self.folders.push(entry.path());
            }
            let name = entry.file_name();
            if self.entries.len() < ENTRIES_MAX
                || self.entries.len() < 2 * ENTRIES_MAX && names::bases(&name).next().is_some()
            {
                self.entries.push((name.into(), entry.ino()));
            }
        }
        self.entries.sort_unstable();
        Ok(())
    }

    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    /// The listings of the folders inside this one, such as `archive`. Those that were changed last come first.
    pub(super) fn below(&self) -> &[Self] {
        self.below.get_or_init(|| {
            let mut folders: Vec<&PathBuf> = self.folders.iter().collect();
            folders.sort_by_cached_key(|folder| Reverse(fs::metadata(folder).and_then(|found| found.modified()).ok()));
            let mut listings: Vec<Self> = Vec::new();
            for folder in folders.into_iter().take(SEARCHED_MAX) {
                if listings.iter().map(|listing| listing.entries.len()).sum::<usize>() >= ENTRIES_MAX {
                    break;
                }
                // A file in a folder that cannot be listed stays missing, and the list of losses names it.
                let mut listing = Self::default();
                listings.extend(listing.load(folder).is_ok().then_some(listing));
            }
            listings
        })
    }

    /// The names that begin with these bytes, in their order.
    pub(super) fn with_prefix<'a>(&'a self, prefix: &[u8]) -> impl DoubleEndedIterator<Item = &'a OsStr> + use<'a> {
        let rest = &self.entries[self.entries.partition_point(|(name, _)| name.as_bytes() < prefix)..];
        rest[..rest.partition_point(|(name, _)| name.as_bytes().starts_with(prefix))].iter().map(|(name, _)| &**name)
    }

    /// The rotated files of a log, oldest first. A plain file hides its `.gz`, which may be unfinished.
    pub(super) fn rotated(&self, base: &OsStr) -> Vec<Rotated> {
        let names = self.with_prefix(base.as_bytes());
        let mut rotated: Vec<Rotated> = names.filter_map(|name| Rotated::parse(base, name)).collect();
        rotated.sort_unstable();
        rotated.dedup_by(|later, earlier| later.suffix == earlier.suffix);
        rotated.drain(..rotated.len().saturating_sub(ROTATED_MAX));
        rotated
    }

    /// The last names that begin like that of a log, such as `app-1.log.gz` and `app.log.old` for `app.log`.
    ///
    /// A name without a number, such as `app-error.log`, is that of another log.
    pub(super) fn namesakes(&self, base: &OsStr) -> Vec<&OsStr> {
        let stem = names::stem(base);
        let prefixes = SEPARATORS.map(|separator| [stem, &[separator]].concat());
        let last = prefixes.iter().flat_map(|prefix| self.with_prefix(prefix).rev().take(ROTATED_MAX));
        let has_number = |name: &OsStr| names::unpacked(name).1.iter().skip(stem.len()).any(u8::is_ascii_digit);
        last.filter(|name| name.as_bytes().starts_with(base.as_bytes()) || has_number(name)).collect()
    }

    pub(super) fn name_of_inode(&self, inode: u64) -> Option<&OsStr> {
        let entry = |index: &u32| &self.entries[*index as usize];
        let indexes = self.by_inode.get_or_init(|| {
            let mut indexes: Vec<u32> = (0..self.entries.len() as u32).collect();
            indexes.sort_by_key(|index| entry(index).1);
            indexes
        });
        let first = indexes.get(indexes.partition_point(|index| entry(index).1 < inode));
        first.map(entry).filter(|entry| entry.1 == inode).map(|(name, _)| &**name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rotated_files_are_listed_oldest_first() {
        let check = |present: &str, expected: &str| {
            let mut entries: Vec<_> = present.split(' ').map(|name| (OsStr::new(name).into(), 0)).collect();
            entries.sort();
            let rotated = Listing { entries, ..Listing::default() }.rotated(OsStr::new("a"));
            let names: Vec<_> = rotated.iter().map(|file| file.name.to_str().unwrap()).collect();
            assert_eq!(names.join(" "), expected);
        };
        check("a a.1 a.10.gz a.2.gz a.2 a.bak a-1 ab.1 a.gz a.", "a.10.gz a.2 a.1");
        check("a-20260102 a-20260101.gz a-20251231.xz", "a-20260101.gz a-20260102");
        check(
            "a.20260102-150405.tmp a.20260102-150405 a.20260102-150404.gz a.20260102-150405.gz",
            "a.20260102-150404.gz a.20260102-150405",
        );
    }

    #[test]
    fn a_large_folder_is_listed_again_only_after_a_change() {
        let dir = tempfile::tempdir().unwrap();
        (0..LASTING_ENTRIES_MIN).for_each(|number| fs::write(dir.path().join(number.to_string()), "").unwrap());
        let mut listing = Listing::default();
        let load = |listing: &mut Listing| {
            listing.expire();
            listing.load(dir.path()).unwrap();
            listing.entries.len()
        };
        load(&mut listing);
        listing.stamp.iter_mut().for_each(|(_, since)| *since -= TICK);
        load(&mut listing);
        listing.entries.clear();
        assert_eq!(load(&mut listing), 0);
        // The folder's time has only seemed old, so the change may fall into its last tick.
        trine_test_kit::until_blocking("a new listing", 30 * TICK, || {
            fs::remove_file(dir.path().join("0")).and_then(|()| fs::write(dir.path().join("0"), "")).unwrap();
            (load(&mut listing) == LASTING_ENTRIES_MIN).then_some(()).ok_or_else(String::new)
        });
    }
}
