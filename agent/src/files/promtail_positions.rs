//! Reads the positions files of Promtail and Alloy. The agent never writes them.
use std::collections::HashMap;
use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use serde::de::{Deserialize, Deserializer, IgnoredAny, MapAccess, Visitor};
use tracing::{info, warn};
use trine_query::go::yaml;

use super::handle::Stat;

/// A file of 10,000 pods has about 2 MiB.
const FILE_BYTES_MAX: u64 = 4 << 20;
/// Lines at the end of a torn file that are left out, one after the other, until the rest is valid.
const TORN_LINES_MAX: usize = 8;

/// The positions of the agent that ran before this one.
#[derive(Debug, Default)]
pub(crate) struct PromtailPositions {
    positions: HashMap<PathBuf, Position>,
    /// Whether a file is torn, so that a path without a position may have had one.
    pub(super) is_damaged: bool,
    pub(super) problems: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Position {
    /// Bytes of a plain file, or lines of a compressed one.
    pub(crate) offset: u64,
    /// Time at which the former agent wrote its file. The position belongs to the file that had the name then.
    pub(crate) saved_ns: i64,
}

impl PromtailPositions {
    /// Reads the files that exist.
    pub(crate) fn load(paths: &[PathBuf]) -> Self {
        let mut former = Self::default();
        for path in paths {
            let problem = match former.add(path) {
                Ok(true) => continue,
                Ok(false) => "it is torn or no positions file".to_owned(),
                Err(error) if super::names::is_missing(&error) => continue,
                Err(error) => error.to_string(),
            };
            let path = path.display();
            warn!(%path, problem, "cannot take over all positions, files without one are read from their end");
            former.problems.push(format!("cannot take over all positions from {path}: {problem}"));
            former.is_damaged = true;
        }
        former
    }

    /// Returns whether the file is whole.
    fn add(&mut self, path: &Path) -> io::Result<bool> {
        let file = File::open(path)?;
        let saved_ns = Stat::from(&file.metadata()?).modified_ns;
        let mut bytes = Vec::new();
        file.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
        let (entries, is_whole) = parse(&bytes);
        info!(path = %path.display(), positions = entries.len(), "read the positions of a former agent");
        for (path, offset) in entries {
            // Alloy keeps a position for each set of labels that a file has had. The largest is the newest.
            let position = self.positions.entry(path).or_insert(Position { offset, saved_ns });
            if (saved_ns, offset) > (position.saved_ns, position.offset) {
                *position = Position { offset, saved_ns };
            }
        }
        Ok(is_whole && (bytes.len() as u64) < FILE_BYTES_MAX)
    }

    pub(crate) fn get(&self, path: &Path) -> Option<Position> {
        self.positions.get(path).copied()
    }
}

/// The offsets by path, and whether the text is whole. Cursors of journals are left out.
pub(super) fn parse(bytes: &[u8]) -> (Vec<(PathBuf, u64)>, bool) {
    let end = memchr::memchr(0, bytes).unwrap_or(bytes.len());
    let text = String::from_utf8_lossy(&bytes[..end]);
    let shorter = text.rmatch_indices('\n').map(|(index, _)| index + 1).take(TORN_LINES_MAX);
    for length in std::iter::once(text.len()).chain(shorter) {
        if let Ok(Document { positions: Some(Entries(entries)) }) = yaml::read(&text[..length]) {
            return (entries, length == text.len() && end == bytes.len());
        }
    }
    (Vec::new(), false)
}

#[derive(serde::Deserialize)]
struct Document {
    positions: Option<Entries>,
}

struct Entries(Vec<(PathBuf, u64)>);

/// A path in Promtail's file, and a mapping of `path` and `labels` in Alloy's.
struct Key(String);

impl<'de> Deserialize<'de> for Entries {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Entries {
    type Value = Self;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("positions by path")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((Key(path), value)) = map.next_entry::<Key, String>()? {
            self.0.extend(value.parse().ok().map(|offset| (path.into(), offset)));
        }
        Ok(self)
    }
}

impl<'de> Deserialize<'de> for Key {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self(String::new()))
    }
}

impl<'de> Visitor<'de> for Key {
    type Value = Self;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a path")
    }

    fn visit_str<E>(self, path: &str) -> Result<Self, E> {
        Ok(Self(path.to_owned()))
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(name) = map.next_key::<String>()? {
            if name == "path" {
                self.0 = map.next_value()?;
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, expected: &[(&str, u64)], is_whole: bool) {
        let expected = expected.iter().map(|&(path, offset)| (path.into(), offset)).collect();
        assert_eq!(parse(text.as_bytes()), (expected, is_whole), "{text}");
    }

    #[test]
    fn both_formats_are_read() {
        check("positions: {}\n", &[], true);
        let promtail = "positions:\n  /a.log: \"12\"\n  ? /long.log\n  : \"7\"\n  cursor-journal: s=1;i=2\n";
        check(promtail, &[("/a.log", 12), ("/long.log", 7)], true);
        let alloy = "positions:\n  ? path: /a.log\n    labels: '{job=\"a\",\n      b=\"c\"}'\n  : \"12\"\n  \
                     ? path: /b.log\n    labels: \"\"\n  : \"3\"\n";
        check(alloy, &[("/a.log", 12), ("/b.log", 3)], true);
    }

    #[test]
    fn a_torn_file_gives_its_whole_entries() {
        check("positions:\n  /a.log: \"12\"\n  /b.log: \"3", &[("/a.log", 12)], false);
        check("positions:\n  /a.log: \"12\"\n\0\0\0", &[("/a.log", 12)], false);
        check("\0\0\0\0", &[], false);
        check("", &[], false);
    }
}
