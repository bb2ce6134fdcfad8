//! Reads of blocks on a thread that must not wait, such as one that serves requests.
//!
//! This is a property of the thread, so the readers between a query and its files do not pass it along.
use std::cell::Cell;

thread_local! {
    static MAY_WAIT: Cell<bool> = const { Cell::new(true) };
}

/// Runs `read` with the indexes that are in the cache, and the pages that the kernel has in memory.
///
/// Anything else fails with a read error of the kind [`std::io::ErrorKind::WouldBlock`], which is no
/// damage. The caller then repeats its work on a thread that may wait.
/// Blocks of rows still read their disk, but never a bucket.
pub fn without_waiting<T>(read: impl FnOnce() -> T) -> T {
    let _restore = Restore(MAY_WAIT.replace(false));
    read()
}

pub(crate) fn may_wait() -> bool {
    MAY_WAIT.get()
}

/// Restores the state of the thread, also after a panic.
struct Restore(bool);

impl Drop for Restore {
    fn drop(&mut self) {
        MAY_WAIT.set(self.0);
    }
}
