//! The folder of the agent's state.
//!
//! ```text
//! clients/NAME   outbox and positions of a client of the configuration
//! former/NAME    those of a client that was removed; they come back with it
//! ```
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use tracing::info;

use crate::error::Error;

/// The folder, locked until this is dropped or the process ends.
#[derive(Debug)]
pub(super) struct StateDir {
    path: PathBuf,
    _lock: File,
}

impl StateDir {
    pub(super) fn lock(path: &Path) -> Result<Self, Error> {
        let failed = |source| Error::StateDir { dir: path.to_owned(), source };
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
    fn a_second_agent_and_a_file_in_the_way_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let _first = StateDir::lock(dir.path()).unwrap();
        assert!(matches!(StateDir::lock(dir.path()), Err(Error::StateInUse { .. })));
        fs::write(dir.path().join("file"), "").unwrap();
        assert!(matches!(StateDir::lock(&dir.path().join("file")), Err(Error::StateDir { .. })));
    }
}
