//! Feature levels of nodes and clusters. `docs/formats/README.md` tells what each one adds.
use std::fs::{self, File};
use std::io;
use std::path::Path;

pub use trine_store::level::{Level, announced, as_absent, is_first_release, number_of, release_of};

use super::identity::Identity;

/// File that the first release creates when it starts. It ends if it cannot.
const PROBE_OF_FIRST_RELEASE: &str = "write.probe";

/// Whether a node that announces this version knows encryption between nodes.
pub(crate) fn speaks_tls(version: &str) -> bool {
    number_of(version) > Level::FIRST.number()
}

/// Makes the releases below a level refuse a data directory. They would take newer files for damage.
///
/// No mark makes 0.2.0 refuse a directory that 0.3.0 opens.
pub(crate) fn shut_older_releases_out(data_dir: &Path, level: u32) -> io::Result<()> {
    if level > Level::FIRST.number() {
        shut_first_release_out(data_dir)?;
    }
    if level >= Level::FOURTH.number() {
        Identity::set_closed(data_dir, true).map_err(io::Error::other)?;
    }
    Ok(())
}

/// Undoes the preparation for a level above the one that the cluster has.
pub(crate) fn let_older_releases_in(data_dir: &Path, level: Level) -> io::Result<()> {
    if level < Level::FOURTH {
        Identity::set_closed(data_dir, false).map_err(io::Error::other)?;
    }
    if level == Level::FIRST { let_first_release_in(data_dir) } else { Ok(()) }
}

/// Keeps the first release from opening a data directory: it would take newer files for damage and put all data away.
fn shut_first_release_out(data_dir: &Path) -> io::Result<()> {
    let path = data_dir.join(PROBE_OF_FIRST_RELEASE);
    match fs::create_dir(&path) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        Err(_) if !path.is_dir() => {
            // A file that a killed node has left.
            fs::remove_file(&path)?;
            fs::create_dir(&path)?;
        }
        _ => {}
    }
    File::open(data_dir)?.sync_all()
}

/// Lets the first release open a data directory again, which has nothing that it does not know.
fn let_first_release_in(data_dir: &Path) -> io::Result<()> {
    match fs::remove_dir(data_dir.join(PROBE_OF_FIRST_RELEASE)) {
        Err(error) if !matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Err(error),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_release_cannot_create_its_probe() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(PROBE_OF_FIRST_RELEASE), "").unwrap();
        for _ in 0..2 {
            shut_first_release_out(dir.path()).unwrap();
            assert!(File::create(dir.path().join(PROBE_OF_FIRST_RELEASE)).is_err());
        }
        for _ in 0..2 {
            let_first_release_in(dir.path()).unwrap();
        }
        File::create(dir.path().join(PROBE_OF_FIRST_RELEASE)).unwrap();
        let_first_release_in(dir.path()).unwrap();
    }
}
