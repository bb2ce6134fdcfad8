//! Files on a mounted file system: durable writes, and listings.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use trine_bucket::Entry;

use super::error::BackupError;

/// Begins the names of files that are being written.
pub(super) const TEMPORARY: &str = ".new-";

/// Writes a whole file under a temporary name, and renames it. Durable on return.
pub(super) fn write(
    path: &Path,
    fill: impl FnOnce(&mut dyn Write) -> Result<(), BackupError>,
) -> Result<(), BackupError> {
    let dir = path.parent().unwrap_or(Path::new("/"));
    create_dir(dir)?;
    let temporary = dir.join(format!("{TEMPORARY}{:016x}", rand::random::<u64>()));
    let written = File::create(&temporary).map_err(BackupError::io("create a file in", dir)).and_then(|mut file| {
        fill(&mut file)?;
        file.sync_all().and_then(|()| fs::rename(&temporary, path)).map_err(BackupError::io("write", path))
    });
    // The error of the write says more. A file that stays goes with the next expiry.
    written.inspect_err(|_| drop(fs::remove_file(&temporary)))?;
    sync(dir)
}

fn create_dir(dir: &Path) -> Result<(), BackupError> {
    let Some(parent) = dir.parent().filter(|_| !dir.is_dir()) else { return Ok(()) };
    create_dir(parent)?;
    match fs::create_dir(dir) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(BackupError::io("create", dir)(error)),
        _ => sync(parent),
    }
}

pub(super) fn sync(dir: &Path) -> Result<(), BackupError> {
    File::open(dir).and_then(|dir| dir.sync_all()).map_err(BackupError::io("sync", dir))
}

/// Names in a directory, sorted; none if it does not exist.
pub(super) fn names(dir: &Path) -> Result<Vec<String>, BackupError> {
    let Some(listing) = if_present(fs::read_dir(dir), "list", dir)? else { return Ok(Vec::new()) };
    let names = listing.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    let mut names: Vec<String> = names.collect::<io::Result<_>>().map_err(BackupError::io("list", dir))?;
    names.sort_unstable();
    Ok(names)
}

/// Leaves out a file that goes during the listing, or whose attributes cannot be read.
pub(super) fn entries(dir: &Path) -> Result<Vec<Entry>, BackupError> {
    let entry = |name: String| {
        let file = fs::metadata(dir.join(&name)).ok()?;
        Some(Entry { name, bytes: file.len(), modified: file.modified().ok() })
    };
    Ok(names(dir)?.into_iter().filter_map(entry).collect())
}

/// Also returns the length.
pub(super) fn open(path: &Path) -> Result<Option<(File, u64)>, BackupError> {
    if_present(File::open(path).and_then(|file| file.metadata().map(|found| (file, found.len()))), "open", path)
}

/// Removes a file, or a folder with its content.
pub(super) fn remove(path: &Path) -> Result<(), BackupError> {
    if_present(if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }, "remove", path).map(drop)
}

fn if_present<T>(outcome: io::Result<T>, what: &'static str, path: &Path) -> Result<Option<T>, BackupError> {
    match outcome {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        outcome => outcome.map(Some).map_err(BackupError::io(what, path)),
    }
}
