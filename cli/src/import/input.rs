//! The files and blocks below the paths of the command line, in a fixed order.
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use trine_protocol::text::columns::printable;

use super::kind::{self, Kind};
use crate::error::{Error, io};
use crate::export::MARKER;
use crate::out;

/// Deepest directory below a path. It also ends a circle of links.
const DEPTH_MAX: usize = 16;
/// The entries of a block's directory. A damaged block may lack one.
const BLOCK_PARTS: [&str; 3] = ["index", "chunks", "meta.json"];
/// Entries with which Mimir, Cortex and Thanos manage the blocks beside them.
const BOOKKEEPING: [&str; 6] =
    ["bucket-index.json", "bucket-index.json.gz", "markers", "debug", "__mimir_cluster", "thanos.shipper.json"];
/// Length of a block's id.
const ULID_CHARS: usize = 26;

#[derive(Default)]
pub(super) struct Found {
    pub(super) files: Vec<Input>,
    /// The directory of each block.
    pub(super) blocks: Vec<PathBuf>,
}

/// A file.
#[derive(Debug)]
pub(super) struct Input {
    pub(super) path: PathBuf,
    pub(super) kind: Kind,
    pub(super) bytes: u64,
    modified: Option<SystemTime>,
}

impl Input {
    pub(super) fn open(path: &Path) -> Result<Self, Error> {
        let about = path.metadata().map_err(io(format!("read {}", name(path))))?;
        if !about.is_file() {
            let advice = "so it cannot be read twice; save it as one";
            return Err(Error::Import(format!("{} is no regular file, {advice}", name(path))));
        }
        let kind = kind::of_file(path, &name(path))?;
        Ok(Self { path: path.to_owned(), kind, bytes: about.len(), modified: about.modified().ok() })
    }

    /// The path as a terminal may show it.
    pub(super) fn name(&self) -> String {
        name(&self.path)
    }
}

/// Finds all inputs. Fails if a file has an unknown kind, or if there is none.
pub(super) fn find(paths: &[PathBuf]) -> Result<Found, Error> {
    let mut found = Found::default();
    let count = |found: &Found| found.files.len() + found.blocks.len();
    for path in paths {
        let before = count(&found);
        add(path, 0, &mut found)?;
        if count(&found) == before {
            out::note(format!("{}: no files to import", name(path)))?;
        }
    }
    if count(&found) == 0 {
        return Err(Error::Import(format!("there is nothing to import; {}", kind::KINDS)));
    }
    Ok(found)
}

/// The path of a `file://` URL. Any other path stays as it is.
pub(super) fn local(path: &Path) -> PathBuf {
    let url = path.to_str().filter(|_| !path.exists());
    let Some((url, rest)) = url.and_then(|url| Some((url, url.strip_prefix("file://")?))) else {
        return path.to_owned();
    };
    // A relative path has no URL, but `file://copy` can mean nothing else.
    reqwest::Url::parse(url).ok().and_then(|url| url.to_file_path().ok()).unwrap_or_else(|| rest.into())
}

/// Facts that change when an input does, so that an old position is not used for new contents.
pub(super) fn identities(inputs: &[Input]) -> Vec<(Option<PathBuf>, u64, Option<SystemTime>)> {
    inputs.iter().map(|input| (input.path.canonicalize().ok(), input.bytes, input.modified)).collect()
}

fn add(path: &Path, depth: usize, found: &mut Found) -> Result<(), Error> {
    if !path.is_dir() {
        found.files.push(Input::open(path)?);
        return Ok(());
    }
    if is_block(path) {
        found.blocks.push(path.to_owned());
        return Ok(());
    }
    if depth > DEPTH_MAX {
        return Err(Error::Import(format!(
            "{} lies more than {DEPTH_MAX} directories deep; name it directly",
            name(path)
        )));
    }
    if path.join(MARKER).exists() {
        let advice = format!("repeat the export to complete it, or remove its file {MARKER}");
        return Err(Error::Import(format!("{} is an unfinished export; {advice}", name(path))));
    }
    let mut entries = entries(path).map_err(io(format!("list {}", name(path))))?;
    // Prometheus keeps other files beside its blocks, and copies of them below `snapshots`.
    if path.join("wal").is_dir() {
        entries.retain(|entry| is_block(entry) && entry.extension().is_none());
        let advice = "import a snapshot from POST /api/v1/admin/tsdb/snapshot to get them";
        out::note(format!("warning: {}: only blocks are read, and they lack the newest hours; {advice}", name(path)))?;
    }
    if entries.iter().any(|entry| is_block(entry)) {
        return entries.iter().try_for_each(|entry| add_beside_blocks(entry, depth + 1, found));
    }
    entries.iter().try_for_each(|entry| add(entry, depth + 1, found))
}

/// The copy of a bucket has further files, which the import of the bucket never sees.
fn add_beside_blocks(path: &Path, depth: usize, found: &mut Found) -> Result<(), Error> {
    let own_name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    if BOOKKEEPING.contains(&own_name) {
        return Ok(());
    }
    // An upload that broke off may have left any part of a block.
    if path.is_dir() && is_ulid(own_name) {
        found.blocks.push(path.to_owned());
        return Ok(());
    }
    match add(path, depth, found) {
        Err(Error::Import(_)) if path.is_file() => {
            out::note(format!("skipping {}, which lies beside blocks and is of an unknown kind", name(path)))
        }
        added => added,
    }
}

/// The entries of a directory by name, without hidden ones. The names of blocks sort by the time at which they were written.
fn entries(dir: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut entries = dir.read_dir()?.collect::<Result<Vec<_>, _>>()?;
    entries.retain(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    entries.sort_by_key(std::fs::DirEntry::file_name);
    Ok(entries.iter().map(std::fs::DirEntry::path).collect())
}

fn is_block(dir: &Path) -> bool {
    BLOCK_PARTS.iter().filter(|part| dir.join(part).exists()).count() >= 2
}

pub(super) fn is_ulid(name: &str) -> bool {
    name.len() == ULID_CHARS && name.chars().all(|c| c.is_ascii_digit() || c.is_ascii_uppercase())
}

/// A path as a terminal may show it.
pub(super) fn name(path: &Path) -> String {
    printable(&path.display().to_string())
}
