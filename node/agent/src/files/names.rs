//! Names of rotated files, listings of folders, and the targets of symbolic links.
use std::cmp::Reverse;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::DirEntryExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::io::Errno;

/// Rotated files of one log that are looked at. The newest count.
const ROTATED_MAX: usize = 256;
/// Names in a listing. As many more are kept if they look like those of rotated files.
const ENTRIES_MAX: usize = 131_072;
/// Links in a row that Linux follows.
const LINKS_MAX: usize = 40;
/// A longer number is a date.
const NUMBER_DIGITS_MAX: usize = 5;

/// The end of a rotated file's name, without `.gz`. Older files sort first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Suffix {
    /// `.1`, `.2` …: each rotation renames all of these files.
    Number(Reverse<u32>),
    /// `-20260102`, `.2026-01-02_15` …: such a file keeps its name.
    Date(Vec<u8>),
    /// The digits of `.20260102-150405`.
    Kubelet(u64),
}

/// A rotated file in a listing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rotated {
    pub(super) suffix: Suffix,
    pub(super) is_packed: bool,
    pub(super) name: OsString,
}

impl Rotated {
    /// Reads `name` as the name of a rotated file of the log `base`.
    pub(super) fn parse(base: &OsStr, name: &OsStr) -> Option<Self> {
        let rest = name.as_bytes().strip_prefix(base.as_bytes())?;
        let plain = rest.strip_suffix(b".gz");
        let [separator @ (b'.' | b'-' | b'_'), text @ ..] = plain.unwrap_or(rest) else { return None };
        let digits = || text.iter().filter(|byte| byte.is_ascii_digit()).map(|byte| byte - b'0');
        let count = digits().count();
        let suffix = if *separator == b'.' && count == text.len() && (1..=NUMBER_DIGITS_MAX).contains(&count) {
            Suffix::Number(Reverse(digits().fold(0, |sum, digit| sum * 10 + u32::from(digit))))
        } else if *separator == b'.' && count == 14 && text.len() == 15 && text[8] == b'-' {
            Suffix::Kubelet(digits().fold(0, |sum, digit| sum * 10 + u64::from(digit)))
        } else if count > NUMBER_DIGITS_MAX && text.iter().all(|byte| b"0123456789-_.:T".contains(byte)) {
            Suffix::Date(text.to_vec())
        } else {
            return None;
        };
        Some(Self { suffix, is_packed: plain.is_some(), name: name.to_owned() })
    }
}

/// The names of all logs that `name` may be a rotated file of.
pub(super) fn bases(name: &OsStr) -> impl Iterator<Item = &OsStr> {
    let bytes = name.as_bytes();
    let prefixes = memchr::memchr3_iter(b'.', b'-', b'_', bytes).map(|index| OsStr::from_bytes(&bytes[..index]));
    prefixes.filter(move |base| !base.is_empty() && Rotated::parse(base, name).is_some())
}

/// The names and inodes in the folder that was asked for last. All logs of a folder share one listing.
#[derive(Debug, Default)]
pub(super) struct Listing {
    folder: Option<PathBuf>,
    entries: Vec<(Box<OsStr>, u64)>,
}

impl Listing {
    /// Lists a folder, unless it is the one that is listed. A missing folder is empty.
    pub(super) fn load(&mut self, folder: &Path) -> io::Result<()> {
        if self.folder.as_deref() == Some(folder) {
            return Ok(());
        }
        self.folder = None;
        self.entries.clear();
        match fs::read_dir(folder) {
            Ok(entries) => {
                for entry in entries {
                    let entry = entry?;
                    let name = entry.file_name();
                    if self.entries.len() < ENTRIES_MAX
                        || self.entries.len() < 2 * ENTRIES_MAX && bases(&name).next().is_some()
                    {
                        self.entries.push((name.into(), entry.ino()));
                    }
                }
            }
            // A folder that may only be passed through has readable files, but no rotated ones that can be found.
            Err(error) if is_missing(&error) || error.kind() == io::ErrorKind::PermissionDenied => {}
            Err(error) => return Err(error),
        }
        self.entries.sort_unstable();
        self.folder = Some(folder.to_owned());
        Ok(())
    }

    /// The rotated files of a log, oldest first. A plain file hides its `.gz`, which may be unfinished.
    pub(super) fn rotated(&self, base: &OsStr) -> Vec<Rotated> {
        let first = self.entries.partition_point(|(name, _)| **name < *base);
        let names = self.entries[first..].iter().map(|(name, _)| name);
        let names = names.take_while(|name| name.as_bytes().starts_with(base.as_bytes()));
        let mut rotated: Vec<Rotated> = names.filter_map(|name| Rotated::parse(base, name)).collect();
        rotated.sort_unstable();
        rotated.dedup_by(|later, earlier| later.suffix == earlier.suffix);
        rotated.drain(..rotated.len().saturating_sub(ROTATED_MAX));
        rotated
    }

    pub(super) fn name_of_inode(&self, inode: u64) -> Option<&OsStr> {
        self.entries.iter().find(|entry| entry.1 == inode).map(|(name, _)| &**name)
    }
}

pub(super) fn is_missing(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

/// The path without links. The file itself may be missing, as it is in the middle of a rotation.
pub(super) fn resolve(path: &Path) -> io::Result<PathBuf> {
    let mut path = path.to_owned();
    for _ in 0..LINKS_MAX {
        match fs::read_link(&path) {
            Ok(target) => path = folder_of(&path).join(target),
            Err(error) if is_missing(&error) || error.kind() == io::ErrorKind::InvalidInput => {
                let Some(name) = path.file_name() else { return fs::canonicalize(&path) };
                return Ok(fs::canonicalize(folder_of(&path))?.join(name));
            }
            Err(error) => return Err(error),
        }
    }
    Err(Errno::LOOP.into())
}

pub(super) fn folder_of(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

pub(super) fn name_of(path: &Path) -> &OsStr {
    path.file_name().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rotated_files_are_listed_oldest_first() {
        let check = |present: &str, expected: &str| {
            let mut entries: Vec<_> = present.split(' ').map(|name| (OsStr::new(name).into(), 0)).collect();
            entries.sort();
            let rotated = Listing { folder: None, entries }.rotated(OsStr::new("a"));
            let names: Vec<_> = rotated.iter().map(|file| file.name.to_str().unwrap()).collect();
            assert_eq!(names.join(" "), expected);
        };
        check("a a.1 a.10.gz a.2.gz a.2 a.bak a-1 ab.1 a.gz a.", "a.10.gz a.2 a.1");
        check("a-20260102 a-20260101.gz a-20251231.xz", "a-20260101.gz a-20260102");
        check(
            "a.20260102-150405.tmp a.20260102-150405 a.20260102-150404.gz a.20260102-150405.gz",
            "a.20260102-150404.gz a.20260102-150405",
        );
        assert_eq!(bases(OsStr::new("0.log.1.gz")).collect::<Vec<_>>(), ["0.log"]);
    }
}
