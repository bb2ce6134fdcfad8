//! Names of rotated files, and the targets of symbolic links.
use std::cmp::Reverse;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::io::Errno;

use super::format::Packing;

/// Bytes between the name of a log and the number or the date of a rotated file.
pub(super) const SEPARATORS: [u8; 3] = *b"-._";
/// Bytes of a date with a time.
const TIME_BYTES: &[u8] = b"0123456789-_.:T";
/// Links in a row that Linux follows.
const LINKS_MAX: usize = 40;
/// A longer number is a date.
const NUMBER_DIGITS_MAX: usize = 5;
const YEAR_DIGITS: usize = 4;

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
        } else if count > NUMBER_DIGITS_MAX && text.iter().all(|byte| TIME_BYTES.contains(byte)) {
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

/// The logs that a name such as `app-20260102.log` may be a copy of, here `app.log`. The flag says that it holds a date.
pub(super) fn originals(name: &OsStr) -> impl Iterator<Item = (OsString, bool)> {
    let stem = stem(name);
    let extension = &name.as_bytes()[stem.len()..];
    let start = stem.iter().rposition(|byte| !TIME_BYTES.contains(byte)).map_or(1, |last| last + 1);
    (start..stem.len()).filter(move |&index| SEPARATORS.contains(&stem[index])).filter_map(move |index| {
        let digits = stem[index..].iter().filter(|byte| byte.is_ascii_digit()).count();
        (digits > 0).then(|| (OsString::from_vec([&stem[..index], extension].concat()), digits > NUMBER_DIGITS_MAX))
    })
}

/// A name without its last extension.
pub(super) fn stem(name: &OsStr) -> &[u8] {
    Path::new(name).file_stem().unwrap_or(name).as_bytes()
}

/// The compression that a name stands for, and the name without it.
pub(super) fn unpacked(name: &OsStr) -> (Option<Packing>, &[u8]) {
    let name = name.as_bytes();
    let strip = |(extension, packing): (&str, _)| Some((Some(packing), name.strip_suffix(extension.as_bytes())?));
    [(".gz", Packing::Gzip), (".bz2", Packing::Bzip2)].into_iter().find_map(strip).unwrap_or((None, name))
}

/// A name without its compression, with 0 for each number, and with 1 for a date and the numbers right behind it. The files of
/// one series have one shape.
pub(super) fn shape(name: &OsStr) -> Vec<u8> {
    let mut shape = Vec::new();
    let mut rest = unpacked(name).1;
    for run in rest.chunk_by(|one, other| one.is_ascii_digit() == other.is_ascii_digit()) {
        if !run[0].is_ascii_digit() {
            shape.extend_from_slice(run);
        } else if matches!(shape[..], [.., b'1', separator] if SEPARATORS.contains(&separator)) {
            shape.pop();
        } else {
            let time = rest.iter().take_while(|byte| TIME_BYTES.contains(byte));
            let is_date =
                run.len() >= YEAR_DIGITS && time.filter(|byte| byte.is_ascii_digit()).count() > NUMBER_DIGITS_MAX;
            shape.push(if is_date { b'1' } else { b'0' });
        }
        rest = &rest[run.len()..];
    }
    shape
}

/// A key that orders the names of one shape by their numbers.
pub(super) fn rank(name: &OsStr) -> (usize, &[u8]) {
    let (_, name) = unpacked(name);
    (name.len(), name)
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
    fn a_name_leads_to_the_logs_that_it_may_come_from() {
        assert_eq!(bases(OsStr::new("0.log.1.gz")).collect::<Vec<_>>(), ["0.log"]);
        let found = |name| originals(OsStr::new(name)).collect::<Vec<_>>();
        assert_eq!(found("app-20260102.log"), [("app.log".into(), true)]);
        assert_eq!(found("app-1.20260102.log"), [("app.log".into(), true), ("app-1.log".into(), true)]);
        assert_eq!(found("app_2.log"), [("app.log".into(), false)]);
        assert!(["app-error.log", "20260102.log", ""].into_iter().all(|name| found(name).is_empty()));
    }

    #[test]
    fn the_names_of_a_series_have_one_shape() {
        let series = [
            &["app-2026-01-02-9.log.gz", "app-2026-01-03-10.log", "app-2026-01-04.log", "app-20260105.log"][..],
            &["app-1-2026-01-02.log", "app-10-2026-01-02.3.log"],
            &["app-9.log", "app-10.log", "app-9999.log", "app-10000.log"],
        ];
        let shapes = series.map(|names| names.iter().map(|name| shape(OsStr::new(name))).collect::<Vec<_>>());
        assert!(shapes.iter().all(|shapes| shapes.iter().all(|shape| *shape == shapes[0])), "{shapes:?}");
        assert!(shapes[0][0] != shapes[1][0] && shapes[0][0] != shapes[2][0], "{shapes:?}");
    }
}
