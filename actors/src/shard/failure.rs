//! Failures that end a replica without anybody having asked for it.

/// Reason why a replica stopped by itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// Its log, its files or an entry: what that means for its data is found out when it is opened.
    Storage(String),
    /// Its raft core, its actor or a job of the actor panicked.
    Panic(String),
}
