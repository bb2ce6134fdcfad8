//! The place at which a job starts: its checkpoint, or else the cursor of a former agent, or else `max_age`.
use std::collections::BTreeMap;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use serde::Deserialize;
use tracing::info;
use trine_query::go::yaml;

use super::config::JournalConfig;
use super::cursor::Cursor;
use super::position::Position;
use crate::intake::report::Report;
use crate::line::now_ns;
use crate::outbox::{History, Outbox};

/// Longest positions file of a former agent.
const FORMER_BYTES_MAX: u64 = 8 << 20;

/// The start of a job.
#[derive(Debug)]
pub(super) struct Resumed {
    /// Key of the job's checkpoint.
    pub(super) key: String,
    pub(super) position: Position,
    /// State of the stages.
    pub(super) held: Vec<u8>,
    /// Set if the outbox has this checkpoint already.
    pub(super) is_saved: bool,
}

pub(super) fn find(job: &str, config: &JournalConfig, former: &[PathBuf], outbox: &Outbox, report: &Report) -> Resumed {
    let key = format!("journal/{job}");
    let saved = outbox.checkpoints(&key).into_iter().find(|(other, _)| *other == key);
    if let Some((_, bytes)) = &saved {
        match Position::decode(bytes) {
            Some((position, held)) => return Resumed { key, position, held: held.to_vec(), is_saved: true },
            None => report.failed("checkpoint", "the checkpoint has an unknown format, so max_age sets the start"),
        }
    }
    // The cursor of a former agent is out of date once this agent has run.
    let has_run = saved.is_some() || matches!(outbox.history(), History::Damaged);
    let taken = former.iter().filter(|_| !has_run).find_map(|path| match former_cursor(path, job) {
        Ok(cursor) => {
            cursor.inspect(|cursor| info!(job, %cursor, file = %path.display(), "took over a journal cursor"))
        }
        Err(error) => {
            report.failed("former", format_args!("cannot take over the cursor in {}: {error}", path.display()));
            None
        }
    });
    let since_us = u64::try_from(now_ns() / 1000).unwrap_or(0).saturating_sub(config.max_age_us());
    let position = taken.map_or(Position { since_us, cursors: Vec::new() }, Position::behind);
    Resumed { key, position, held: Vec::new(), is_saved: false }
}

#[derive(Debug, thiserror::Error)]
enum FormerError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Yaml(#[from] yaml::Error),
    #[error("{0:?} is not a cursor")]
    NoCursor(String),
}

#[derive(Deserialize)]
struct FormerFile {
    #[serde(default)]
    positions: Option<BTreeMap<Key, String>>,
}

/// Promtail's key is a text, and Alloy's is a mapping.
#[derive(PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(untagged)]
enum Key {
    Path(String),
    WithLabels { path: String, labels: Option<String> },
}

/// Promtail names the cursor `journal-JOB` in early releases, and `cursor-JOB` in later ones.
fn former_cursor(path: &Path, job: &str) -> Result<Option<Cursor>, FormerError> {
    let mut text = String::new();
    match std::fs::File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened?.take(FORMER_BYTES_MAX).read_to_string(&mut text)?,
    };
    let positions = yaml::read::<FormerFile>(&text)?.positions.unwrap_or_default();
    let named = |prefix: &str| {
        positions.iter().find_map(|(Key::Path(key) | Key::WithLabels { path: key, .. }, value)| {
            (key.strip_prefix(prefix) == Some(job) && !value.is_empty()).then_some(value)
        })
    };
    let found = named("cursor-").or_else(|| named("journal-"));
    found.map(|text| Cursor::parse(text).ok_or_else(|| FormerError::NoCursor(text.clone()))).transpose()
}
