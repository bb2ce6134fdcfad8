//! Checks and limits of writes, the same for every protocol.
pub(crate) mod expired;
pub(crate) mod limits;
pub(crate) mod log_entries;
pub(crate) mod own_lines;
pub(crate) mod refusals;
pub(crate) mod write_limits;
