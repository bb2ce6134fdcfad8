//! The metadata as a checksummed file: the snapshot of its group, and what an operator keeps as a backup.
//!
//! Its group's log is purged behind it, so a node keeps it twice: one damaged file costs nothing.
//!
//! ```text
//! meta.state, versions 6 to 8                            docs/formats/manifest.md
//!   0   4  magic "TRNX"
//!   4   1  version      6 at level 1, 7 at levels 2 and 3, 8 at level 4; any other is refused
//!   5   .. state        bincode 2, standard configuration, of Export
//!   ..  .. level        from version 7 on, followed by the sections
//! -32  32  hash         BLAKE3 of everything from the version on
//! ```
mod sections;

use std::fs;
use std::io::{self, Write};
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::envelope::{append, take};
use super::state::MetaState;
use crate::host::level::{Level, shut_older_releases_out};

/// Name of the file in the metadata's directory.
pub(crate) const FILE: &str = "meta.state";
/// The second copy, written after the first and before the log is purged.
const COPY: &str = "meta.state.copy";
/// A recent export outside of the metadata's directory. Only a repair or a recovery reads it.
pub(crate) const SPARE_FILE: &str = "metadata.spare";
const MAGIC: &[u8; 4] = b"TRNX";
/// The version without a level and sections.
const FIRST_VERSION: u8 = 6;
const NEWEST_VERSION: u8 = 8;

/// Releases up to 0.3.0 take unknown fields for damage, but refuse an unknown version.
fn version_at(level: Level) -> u8 {
    match level {
        Level::FIRST => FIRST_VERSION,
        Level::SECOND | Level::THIRD => 7,
        _ => NEWEST_VERSION,
    }
}

/// Content of the file besides magic, version and checksum.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Export {
    /// Term, leader, index of the last applied entry.
    pub(crate) position: Option<(u64, u64, u64)>,
    /// Position and encoding of the group's newest membership.
    pub(crate) membership: Option<((u64, u64, u64), Vec<u8>)>,
    pub(crate) state: MetaState,
}

fn corrupt(reason: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("metadata export: {reason}"))
}

fn of_another_release(reason: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, format!("metadata export: {reason}"))
}

/// Inverse of [`encode_export`]. Errors: `Unsupported` for a file of another release, `InvalidData` for damage.
pub(crate) fn decode_export(bytes: &[u8]) -> io::Result<Export> {
    let body = bytes.strip_prefix(MAGIC).ok_or_else(|| corrupt("no magic"))?;
    let (body, hash) = body.split_at_checked(body.len().saturating_sub(32)).ok_or_else(|| corrupt("too short"))?;
    if blake3::hash(body).as_bytes() != hash {
        return Err(corrupt("checksum mismatch"));
    }
    let (&version, mut rest) = body.split_first().ok_or_else(|| corrupt("no version"))?;
    if !(FIRST_VERSION..=NEWEST_VERSION).contains(&version) {
        return Err(of_another_release(format!(
            "version {version} is not known; this release reads versions {FIRST_VERSION} to {NEWEST_VERSION}"
        )));
    }
    // The checksum is right, so bytes that do not decode are no damage.
    let unknown = |reason: String| of_another_release(format!("a later release has written it ({reason})"));
    let mut export: Export = take("export", &mut rest).map_err(|error| unknown(error.reason))?;
    if version > FIRST_VERSION {
        let level = take("export", &mut rest).map_err(|error| unknown(error.reason))?;
        export.state.level = Level::new(level).ok_or_else(|| {
            let newest = Level::NEWEST.number();
            of_another_release(format!("feature level {level} is not known; this release knows levels up to {newest}"))
        })?;
        sections::read(&mut export.state, &mut rest).map_err(|error| unknown(error.reason))?;
    }
    if rest.is_empty() { Ok(export) } else { Err(unknown(format!("{} bytes too many", rest.len()))) }
}

pub(crate) fn encode_export(export: &Export) -> Vec<u8> {
    let level = export.state.level;
    let mut body = vec![version_at(level)];
    append(export, &mut body);
    if level > Level::FIRST {
        append(&level.number(), &mut body);
        sections::write(export.state.clone(), &mut body);
    }
    let hash = blake3::hash(&body);
    [MAGIC.as_slice(), &body, hash.as_bytes()].concat()
}

/// The export of a metadata directory, of whichever copy is whole; `None` when there is none yet.
pub(crate) fn read_export(dir: &Path) -> io::Result<Option<Export>> {
    match (read_copy(dir, FILE), read_copy(dir, COPY)) {
        // Only a copy that is missing or damaged gives way to the other. A later release may have written this one.
        (Err(error), _) | (_, Err(error)) if error.kind() != io::ErrorKind::InvalidData => Err(error),
        (Ok(Some(export)), _) | (Ok(None) | Err(_), Ok(Some(export))) => Ok(Some(export)),
        (first, _) => first,
    }
}

fn read_copy(dir: &Path, name: &str) -> io::Result<Option<Export>> {
    match fs::read(dir.join(name)) {
        Ok(bytes) => decode_export(&bytes).map(Some),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(e) => Err(e),
    }
}

/// Makes both copies the same again, from the first if it is whole. Returns what was wrong with one that did not
/// decode.
pub(crate) fn mend_export(dir: &Path) -> io::Result<Option<String>> {
    let (first, second) = (read_copy(dir, FILE), read_copy(dir, COPY));
    let (sound, damage) = match (first, second) {
        (Ok(Some(a)), Ok(Some(b))) if a == b => return Ok(None),
        (Ok(Some(a)), Ok(_)) => (a, None),
        (Ok(Some(a)), Err(e)) => (a, Some(format!("{COPY}: {e}"))),
        (Err(e), Ok(Some(b))) => (b, Some(format!("{FILE}: {e}"))),
        (Ok(None), Ok(Some(b))) => (b, Some(format!("{FILE} is missing"))),
        (Ok(None), Ok(None)) => return Ok(None),
        (Ok(None), Err(e)) | (Err(e), _) => return Err(e),
    };
    write_export(dir, &sound)?;
    Ok(damage)
}

/// Replaces the export of a metadata directory, each copy atomically and durably.
pub(crate) fn write_export(dir: &Path, export: &Export) -> io::Result<()> {
    if let Some(data_dir) = dir.parent() {
        shut_older_releases_out(data_dir, export.state.level.number())?;
    }
    let bytes = encode_export(export);
    [FILE, COPY].into_iter().try_for_each(|name| write_copy(dir, name, &bytes))
}

/// The spare export of a data directory; `None` when there is none.
pub(crate) fn read_spare(data_dir: &Path) -> io::Result<Option<Export>> {
    read_copy(data_dir, SPARE_FILE)
}

/// Replaces the spare export by an encoded one of level 4 or later.
pub(crate) fn write_spare(data_dir: &Path, bytes: &[u8]) -> io::Result<()> {
    shut_older_releases_out(data_dir, Level::FOURTH.number())?;
    write_copy(data_dir, SPARE_FILE, bytes)
}

fn write_copy(dir: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let temporary = dir.join("meta.state.new");
    let mut file = fs::File::create(&temporary)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&temporary, dir.join(name))?;
    fs::File::open(dir)?.sync_all()
}

#[cfg(test)]
mod tests;
