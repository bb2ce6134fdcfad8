//! The folder of the agent's state.
//!
//! ```text
//! clients/NAME   outbox and positions of a client of the configuration
//! former/NAME    those of a client that was removed; they come back with it
//! ```
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use rustix::process::geteuid;
use tracing::info;

use crate::error::Error;

/// Mode of a folder that all users share: sticky, and writable by others.
const SHARED: u32 = 0o1002;

/// The folder, locked until this is dropped or the process ends.
#[derive(Debug)]
pub(super) struct StateDir {
    path: PathBuf,
    _lock: File,
}

impl StateDir {
    pub(super) fn lock(path: &Path) -> Result<Self, Error> {
        let failed = |source| Error::StateDir { dir: path.to_owned(), source };
        make(path).map_err(failed)?;
        if is_planted(path, geteuid().as_raw()).map_err(failed)? {
            return Err(Error::StateForeign { dir: path.to_owned() });
        }
        let lock = make(&path.join("clients")).and_then(|()| File::open(path)).map_err(failed)?;
        // The outboxes sync their own folders, which a power cut must not take away as a whole.
        for dir in std::path::absolute(path).map_err(failed)?.ancestors().take(2) {
            // The agent may lack the right to read the folder above its own. It has not made its own then.
            File::open(dir).map_or(Ok(()), |dir| dir.sync_all()).map_err(failed)?;
        }
        match lock.try_lock() {
            Ok(()) => Ok(Self { path: path.to_owned(), _lock: lock }),
            Err(TryLockError::WouldBlock) => Err(Error::StateInUse { dir: path.to_owned() }),
            Err(TryLockError::Error(source)) => Err(failed(source)),
        }
    }

    pub(super) fn client(&self, name: &str) -> PathBuf {
        self.path.join("clients").join(name)
    }

    /// Moves the folders so that they fit these clients, and returns those of former clients.
    ///
    /// A single new client takes the folder of a single removed one over. A corrected URL would otherwise leave the
    /// waiting lines behind, and read every file again.
    pub(super) fn arrange(&self, names: &[&str]) -> Result<Vec<PathBuf>, Error> {
        self.try_arrange(names).map_err(|source| Error::StateDir { dir: self.path.clone(), source })
    }

    fn try_arrange(&self, names: &[&str]) -> io::Result<Vec<PathBuf>> {
        let former = self.path.join("former");
        let mut removed = folders(&self.path.join("clients"))?;
        removed.retain(|folder| !names.iter().any(|name| folder.ends_with(name)));
        let mut new = Vec::new();
        for name in names.iter().filter(|name| !self.client(name).exists()) {
            if former.join(name).exists() { fs::rename(former.join(name), self.client(name))? } else { new.push(name) }
        }
        if let ([folder], [name]) = (removed.as_slice(), new.as_slice()) {
            info!(from = %folder.display(), client = name, "a new client takes the outbox of the removed one over");
            fs::rename(folder, self.client(name))?;
        } else {
            for folder in removed {
                make(&former)?;
                fs::rename(&folder, former.join(folder.file_name().unwrap_or_default()))?;
            }
        }
        if former.exists() { folders(&former) } else { Ok(Vec::new()) }
    }
}

/// Whether another user has made the path in a folder that all may write, such as `/tmp`.
///
/// That user could read the outbox, and lead the agent's writes to any file by links.
fn is_planted(path: &Path, user: u32) -> io::Result<bool> {
    let path: PathBuf = std::path::absolute(path)?.components().collect();
    let above = fs::metadata(path.parent().unwrap_or(&path))?;
    Ok(above.mode() & SHARED == SHARED && ![0, user].contains(&fs::symlink_metadata(&path)?.uid()))
}

/// Makes a folder that only its owner can read, because an outbox holds log lines.
fn make(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

fn folders(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    paths.retain(|path| path.is_dir());
    paths.sort();
    Ok(paths)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_follows_its_client_and_goes_to_another_only_in_an_exchange() {
        let dir = tempfile::tempdir().unwrap();
        let state = StateDir::lock(dir.path()).unwrap();
        // Each folder notes the client that has made it.
        let check = |names: &[&str], makers: &[&str], former: &[&str]| {
            let left = state.arrange(names).unwrap();
            assert_eq!(left, former.iter().map(|name| dir.path().join("former").join(name)).collect::<Vec<_>>());
            for (name, maker) in names.iter().zip(makers) {
                if fs::create_dir(state.client(name)).is_ok() {
                    fs::write(state.client(name).join("maker"), name).unwrap();
                }
                assert_eq!(fs::read_to_string(state.client(name).join("maker")).unwrap(), *maker);
            }
        };
        check(&["typo"], &["typo"], &[]);
        check(&["loki"], &["typo"], &[]);
        check(&["trine", "loki"], &["trine", "typo"], &[]);
        check(&["trine"], &["trine"], &["loki"]);
        check(&["trine", "other"], &["trine", "other"], &["loki"]);
        check(&["loki", "trine"], &["typo", "trine"], &["other"]);
        check(&["a", "b"], &["a", "b"], &["loki", "other", "trine"]);
    }

    #[test]
    fn a_folder_of_another_user_counts_as_planted_only_in_a_shared_one() {
        let dir = tempfile::tempdir().unwrap();
        let state = dir.path().join("state");
        fs::create_dir(&state).unwrap();
        if geteuid().is_root() {
            std::os::unix::fs::chown(&state, Some(1000), None).unwrap();
        }
        let owner = fs::metadata(&state).unwrap().uid();
        assert!(!is_planted(&state, owner + 1).unwrap());
        fs::set_permissions(dir.path(), std::os::unix::fs::PermissionsExt::from_mode(0o1777)).unwrap();
        assert!(is_planted(&state, owner + 1).unwrap() && !is_planted(&state, owner).unwrap());
    }

    #[test]
    fn a_second_agent_and_a_file_in_the_way_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let _first = StateDir::lock(dir.path()).unwrap();
        assert!(matches!(StateDir::lock(dir.path()), Err(Error::StateInUse { .. })));
        fs::write(dir.path().join("file"), "").unwrap();
        assert!(matches!(StateDir::lock(&dir.path().join("file")), Err(Error::StateDir { .. })));
    }
}
