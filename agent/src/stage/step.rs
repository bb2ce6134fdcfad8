//! The contract of the stages that take one line and give it back or drop it.
use std::fmt::Debug;

use super::entry::{Entry, Scratch};
use super::memos::Memos;
use super::registry::Reporter;

/// A compiled stage that holds no line back. All sessions of a job share it.
pub(super) trait Stage: Debug + Send + Sync {
    fn apply(&self, entry: &mut Entry, context: &mut Context<'_>) -> Verdict;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Keep,
    Drop,
}

/// The parts of a session that a stage may use.
pub(super) struct Context<'c> {
    pub(super) now_ns: i64,
    /// Position of the stage in its pipeline.
    pub(super) step: usize,
    pub(super) scratch: &'c mut Scratch,
    pub(super) memos: &'c mut Memos,
    pub(super) pause_until_ns: &'c mut Option<i64>,
    pub(super) reporter: &'c Reporter,
}
