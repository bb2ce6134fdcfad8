//! Tests of what an operator meets in a bad hour.
mod access;
mod backups;
mod client;
pub(crate) mod deadlines;
mod expiry;
mod panics;
mod recovery;
mod settings;
mod stops;
mod windows;
pub(crate) mod zones;
