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

/// A file, or the directory of a block.
#[derive(Debug)]
pub(super) struct Input {
    pub(super) path: PathBuf,
    pub(super) kind: Kind,
    pub(super) bytes: u64,
    modified: Option<SystemTime>,
}

impl Input {
    /// A file, or a block if `path` is a directory.
    pub(super) fn open(path: &Path) -> Result<Self, Error> {
        let about = path.metadata().map_err(io(format!("read {}", name(path))))?;
        let (kind, bytes) = match () {
            () if about.is_file() => (kind::of_file(path, &name(path))?, about.len()),
            () if about.is_dir() => (Kind::Block, bytes_in(path) + bytes_in(&path.join("chunks"))),
            () => {
                return Err(Error::Import(format!(
                    "{} is no regular file, so it cannot be read twice; save it as one",
                    name(path)
                )));
            }
        };
        Ok(Self { path: path.to_owned(), kind, bytes, modified: about.modified().ok() })
    }

    /// The path as a terminal may show it.
    pub(super) fn name(&self) -> String {
        name(&self.path)
    }
}

/// Finds all inputs. Fails if a file has an unknown kind, or if there is none.
pub(super) fn find(paths: &[PathBuf]) -> Result<Vec<Input>, Error> {
    let mut inputs = Vec::new();
    for path in paths {
        let before = inputs.len();
        add(path, 0, &mut inputs)?;
        if inputs.len() == before {
            out::note(format!("{}: no files to import", name(path)))?;
        }
    }
    if inputs.is_empty() {
        return Err(Error::Import(format!("there is nothing to import; {}", kind::KINDS)));
    }
    Ok(inputs)
}

/// Facts that change when an input does, so that an old position is not used for new contents.
pub(super) fn identities(inputs: &[Input]) -> Vec<(Option<PathBuf>, u64, Option<SystemTime>)> {
    inputs.iter().map(|input| (input.path.canonicalize().ok(), input.bytes, input.modified)).collect()
}

fn add(path: &Path, depth: usize, inputs: &mut Vec<Input>) -> Result<(), Error> {
    if !path.is_dir() || is_block(path) {
        inputs.push(Input::open(path)?);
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
    entries.iter().try_for_each(|entry| add(entry, depth + 1, inputs))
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

fn bytes_in(dir: &Path) -> u64 {
    let files = dir.read_dir().into_iter().flatten().flatten().filter_map(|entry| entry.path().metadata().ok());
    files.filter(std::fs::Metadata::is_file).map(|file| file.len()).sum()
}

fn name(path: &Path) -> String {
    printable(&path.display().to_string())
}
