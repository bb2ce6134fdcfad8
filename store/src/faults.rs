//! Hooks by which tests make file operations fail. Only debug builds have them, and they do nothing without their
//! variables.
use std::io;

#[cfg(debug_assertions)]
mod injected;

/// What is about to be done to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Read,
    Write,
    Sync,
}

/// `Err` if this operation is to fail.
#[cfg_attr(not(debug_assertions), expect(clippy::unnecessary_wraps, reason = "fails in debug builds"))]
#[inline]
pub(crate) fn check(operation: Operation) -> io::Result<()> {
    #[cfg(debug_assertions)]
    injected::check(operation)?;
    #[cfg(not(debug_assertions))]
    let (Operation::Read | Operation::Write | Operation::Sync) = operation;
    Ok(())
}

/// Whether [`check`] may fail or wait now.
#[inline]
pub(crate) fn are_on() -> bool {
    #[cfg(debug_assertions)]
    return injected::rule().is_some_and(|rule| !rule.trim().is_empty());
    #[cfg(not(debug_assertions))]
    false
}

/// How many bytes of a write of `bytes` reach the file before it fails, if it is to stop short.
#[inline]
pub(crate) fn torn(bytes: usize) -> Option<usize> {
    #[cfg(debug_assertions)]
    return injected::torn(bytes);
    #[cfg(not(debug_assertions))]
    {
        let _whole = bytes;
        None
    }
}

/// Whether a known bug is put back, to test the tests: `TRINE_TEST_BUG` names it.
#[inline]
pub(crate) fn has_bug(name: &str) -> bool {
    #[cfg(debug_assertions)]
    return injected::has_bug(name);
    #[cfg(not(debug_assertions))]
    {
        let _name = name;
        false
    }
}
