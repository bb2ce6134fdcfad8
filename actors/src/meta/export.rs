//! The metadata as a checksummed file: the snapshot of its group, and what an operator keeps as a backup.
//!
//! Its group's log is purged behind it, so a node keeps it twice: one damaged file costs nothing.
//!
//! ```text
//! meta.state, version 6                                  docs/formats/manifest.md
//!   0   4  magic "TRNX"
//!   4   1  version      6; any other is refused
//!   5   .. state        bincode 2, standard configuration, of Export
//! -32  32  hash         BLAKE3 of version and state
//! ```
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::backups::Backups;
use super::envelope::{decode, encode};
use super::line_deletes::LineDeletes;
use super::operations::Balance;
use super::origins::{Aside, Origin};
use super::restore::Restored;
use super::rules::StoredGroups;
use super::settings::SettingsTable;
use super::splits::Splits;
use super::state::MetaState;
use super::stops::Stops;
use super::tier::Tier;
use super::tokens::Tokens;
use crate::host::level::{Level, shut_first_release_out};

/// Name of the file in the metadata's directory.
pub(crate) const FILE: &str = "meta.state";
/// The second copy, written after the first and before the log is purged.
const COPY: &str = "meta.state.copy";
const MAGIC: &[u8; 4] = b"TRNX";
/// Version at level 1.
const VERSION: u8 = 6;
/// Version from level 2 on: [`Later`] stands behind the export.
const LEVELLED_VERSION: u8 = 7;

/// Fields of the metadata that level 1 does not have.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Later {
    level: u32,
    settings: Option<SettingsTable>,
    maintenance: BTreeMap<u64, u64>,
    balance: Balance,
    rules: StoredGroups,
    tokens: Tokens,
    line_deletes: LineDeletes,
}

/// Fields that stand behind [`Later`], unless all of them are empty.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Last {
    backups: Backups,
    restored: Option<Restored>,
    splits: Splits,
    origins: BTreeMap<u64, Origin>,
    aside: BTreeMap<u64, Aside>,
}

/// Fields of level 3, which stand behind [`Last`] unless all of them are empty.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Third {
    stops: Stops,
    is_founding: bool,
    restore_allows_missing: bool,
}

/// Decodes the parts of version 7 before the saved views. The last three may be missing.
fn decode_parts(body: &[u8]) -> io::Result<((Export, Later, Last, Third), Tier)> {
    let without_tier = || {
        decode("export", body)
            .or_else(|_| decode("export", body).map(|(export, later, last)| (export, later, last, Third::default())))
            .or_else(|_| {
                decode("export", body).map(|(export, later)| (export, later, Last::default(), Third::default()))
            })
    };
    decode("export", body).or_else(|_| without_tier().map(|parts| (parts, Tier::default()))).map_err(corrupt)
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

/// Inverse of [`encode_export`]. Errors: `Unsupported` for another version, `InvalidData` for damage.
pub(crate) fn decode_export(bytes: &[u8]) -> io::Result<Export> {
    let body = bytes.strip_prefix(MAGIC).ok_or_else(|| corrupt("no magic"))?;
    let (body, hash) = body.split_at_checked(body.len().saturating_sub(32)).ok_or_else(|| corrupt("too short"))?;
    if blake3::hash(body).as_bytes() != hash {
        return Err(corrupt("checksum mismatch"));
    }
    match body.first() {
        Some(&VERSION) => decode("export", &enveloped(body)).map_err(corrupt),
        Some(&LEVELLED_VERSION) => {
            let body = enveloped(body);
            let without_views = |_| decode_parts(&body).map(|parts| (parts, Arc::default()));
            let upgraded = |_| decode("export", &body).or_else(without_views).map(|parts| (parts, false));
            let without_savings = |_| decode("export", &body).or_else(upgraded).map(|parts| (parts, Arc::default()));
            let (((((mut export, later, last, third), tier), views), is_new), savings) =
                decode("export", &body).or_else(without_savings)?;
            export.state.savings = savings;
            export.state.has_new_defaults = is_new;
            export.state.views = views;
            export.state.tier = tier;
            export.state.stops = third.stops;
            export.state.is_founding = third.is_founding;
            export.state.restore_allows_missing = third.restore_allows_missing;
            let Last { backups, restored, splits, origins, aside } = last;
            export.state = MetaState { backups, restored, splits, origins, aside, ..export.state };
            export.state.level = Level::new(later.level).ok_or_else(|| {
                let (level, newest) = (later.level, Level::NEWEST.number());
                let reason = format!(
                    "metadata export: feature level {level} is not known; this release knows levels up to {newest}"
                );
                io::Error::new(io::ErrorKind::Unsupported, reason)
            })?;
            export.state.settings = later.settings;
            export.state.maintenance = later.maintenance;
            export.state.balance = later.balance;
            export.state.rules = Arc::new(later.rules);
            export.state.tokens = Arc::new(later.tokens);
            export.state.line_deletes = Arc::new(later.line_deletes);
            Ok(export)
        }
        // Not damage: another release reads it.
        Some(version) => {
            let reason = format!(
                "metadata export: version {version} is not known; this release reads versions {VERSION} and {LEVELLED_VERSION}"
            );
            Err(io::Error::new(io::ErrorKind::Unsupported, reason))
        }
        None => Err(corrupt("no version")),
    }
}

/// The envelope of commands is version 1 whatever this file's version.
fn enveloped(body: &[u8]) -> Vec<u8> {
    [&[1], body.get(1..).unwrap_or_default()].concat()
}

pub(crate) fn encode_export(export: &Export) -> Vec<u8> {
    let mut body = encode(export);
    body[0] = VERSION;
    if export.state.level > Level::FIRST {
        let MetaState { level, settings, maintenance, balance, rules, tokens, line_deletes, .. } = &export.state;
        let later = Later {
            level: level.number(),
            settings: settings.clone(),
            maintenance: maintenance.clone(),
            balance: balance.clone(),
            rules: StoredGroups::clone(rules),
            tokens: Tokens::clone(tokens),
            line_deletes: LineDeletes::clone(line_deletes),
        };
        let MetaState { backups, restored, splits, origins, aside, .. } = export.state.clone();
        let last = Last { backups, restored, splits, origins, aside };
        let MetaState { is_founding, restore_allows_missing, .. } = export.state;
        let third = Third { stops: export.state.stops.clone(), is_founding, restore_allows_missing };
        body = if *level >= Level::THIRD && export.state.savings.changes > 0 {
            let MetaState { tier, views, has_new_defaults, savings, .. } = &export.state;
            encode(&(export, later, last, third, tier, views, has_new_defaults, savings))
        } else if *level >= Level::THIRD && export.state.has_new_defaults {
            encode(&(export, later, last, third, &export.state.tier, &export.state.views, true))
        } else if *level >= Level::THIRD && export.state.views.changes > 0 {
            encode(&(export, later, last, third, &export.state.tier, &export.state.views))
        } else if *level >= Level::THIRD && export.state.tier != Tier::default() {
            encode(&(export, later, last, third, &export.state.tier))
        } else if *level >= Level::THIRD && third != Third::default() {
            encode(&(export, later, last, third))
        } else if last != Last::default() {
            encode(&(export, later, last))
        } else {
            encode(&(export, later))
        };
        body[0] = LEVELLED_VERSION;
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
    if let Some(data_dir) = dir.parent().filter(|_| export.state.level > Level::FIRST) {
        shut_first_release_out(data_dir)?;
    }
    let bytes = encode_export(export);
    for name in [FILE, COPY] {
        let temporary = dir.join("meta.state.new");
        let mut file = fs::File::create(&temporary)?;
        file.write_all(&bytes)?;
        file.sync_all()?;
        fs::rename(&temporary, dir.join(name))?;
        // The second is begun once the first is there for good.
        fs::File::open(dir)?.sync_all()?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
