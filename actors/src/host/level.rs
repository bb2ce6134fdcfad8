//! Feature levels of nodes and clusters. `docs/formats/README.md` tells what each one adds.
use std::fs::{self, File};
use std::io;
use std::path::Path;

pub use trine_store::level::Level;

/// Stands between a release and its level in the version that a node announces.
const MARK: &str = "+level.";
/// Follows the release of a node that the cluster has risen without.
const ABSENT: &str = "-absent";
/// File that the first release creates when it starts. It ends if it cannot.
const PROBE_OF_FIRST_RELEASE: &str = "write.probe";

/// The version that a node of this release announces, such as `0.3.0+level.3`.
pub fn announced(release: &str) -> String {
    format!("{release}{MARK}{}", Level::NEWEST.number())
}

/// The level that an announced version has. The first release names none.
pub fn number_of(version: &str) -> u32 {
    version.rsplit_once(MARK).and_then(|(_, number)| number.parse().ok()).unwrap_or(Level::FIRST.number())
}

/// The release in an announced version, such as `0.2.0`.
pub fn release_of(version: &str) -> &str {
    version.rsplit_once(MARK).map_or(version, |(release, _)| release).trim_end_matches(ABSENT)
}

/// The version in the record of a node that the cluster rises without. It has the level that the node needs to return.
pub(crate) fn as_absent(version: &str) -> String {
    announced(&format!("{}{ABSENT}", release_of(version)))
}

/// Whether a version is that of release 0.1.0.
pub fn is_first_release(version: &str) -> bool {
    version == "0.1.0"
}

/// Whether a node that announces this version knows encryption between nodes.
pub(crate) fn speaks_tls(version: &str) -> bool {
    number_of(version) > Level::FIRST.number()
}

/// Keeps the first release from opening a data directory: it would take newer files for damage and put all data away.
pub(crate) fn shut_first_release_out(data_dir: &Path) -> io::Result<()> {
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
pub(crate) fn let_first_release_in(data_dir: &Path) -> io::Result<()> {
    match fs::remove_dir(data_dir.join(PROBE_OF_FIRST_RELEASE)) {
        Err(error) if !matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Err(error),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_has_a_level() {
        let versions = [("0.1.0", 1), ("0.2.0+level.2", 2), ("0.3.0-rc.1+level.12", 12), ("", 1), ("x+level.y", 1)];
        versions.into_iter().for_each(|(version, level)| assert_eq!(number_of(version), level, "{version}"));
        assert_eq!(number_of(&announced("0.3.0")), Level::NEWEST.number());
        let absent = as_absent("0.2.0+level.2");
        assert_eq!((release_of(&absent), number_of(&absent)), ("0.2.0", Level::NEWEST.number()));
        assert_eq!(as_absent(&absent), absent);
    }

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
