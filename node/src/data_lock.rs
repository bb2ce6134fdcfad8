//! One process for each data directory.
use std::fs::{File, TryLockError};
use std::path::Path;

use crate::error::Error;

/// Locks a data directory until the result is dropped or the process ends.
///
/// `None` if the directory cannot be made or locked, as on some network file systems. The start then fails with a better
/// message, or the lock of the metadata's store protects it.
pub(crate) fn take(dir: &Path) -> Result<Option<File>, Error> {
    let Ok(lock) = std::fs::create_dir_all(dir).and_then(|()| File::open(dir)) else { return Ok(None) };
    match lock.try_lock() {
        Ok(()) => Ok(Some(lock)),
        Err(TryLockError::WouldBlock) => Err(Error::DataInUse { dir: dir.to_owned() }),
        Err(TryLockError::Error(_)) => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_node_is_refused_while_the_first_one_runs() {
        let dir = tempfile::tempdir().unwrap();
        let first = take(dir.path()).unwrap();
        assert!(first.is_some());
        assert!(matches!(take(dir.path()), Err(Error::DataInUse { .. })));
    }
}
