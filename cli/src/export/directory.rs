//! The directory of an export, which has a marker until the export is complete.
use std::fs::OpenOptions;
use std::path::Path;

use crate::error::{Error, io};
use crate::transfer::checkpoint::NEW;

/// Name of the marker. The file also has the position of the export, unless `--progress-file` names another one.
pub(crate) const MARKER: &str = "PARTIAL";

/// Takes a new or empty directory.
pub(super) fn claim(dir: &Path) -> Result<(), Error> {
    let name = dir.display();
    std::fs::create_dir_all(dir).map_err(io(format!("create {name}")))?;
    // An export that failed before its first file has left only the marker.
    let markers = [MARKER.to_owned(), format!("{MARKER}{NEW}")];
    let mut entries = dir.read_dir().map_err(io(format!("list {name}")))?.flatten();
    if entries.any(|entry| markers.iter().all(|marker| entry.file_name() != **marker)) {
        let other = if dir.join(MARKER).exists() { ", or repeat the unfinished export with its own flags" } else { "" };
        return Err(Error::Export(format!("--output {name} is not empty; name a new directory{other}")));
    }
    OpenOptions::new()
        .create(true)
        .append(true)
        .open(dir.join(MARKER))
        .map(drop)
        .map_err(io(format!("write to {name}")))
}

pub(super) fn complete(dir: &Path) -> Result<(), Error> {
    match std::fs::remove_file(dir.join(MARKER)) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(io(format!("complete {}", dir.display()))),
    }
}
