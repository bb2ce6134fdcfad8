//! `trine agent`: collects the logs, metrics and traces of one host, and sends them exactly once.
//!
//! The agent starts nothing of a cluster. Each floor uses only the floors below it:
//!
//! ```text
//! command run                                   flags, start, reload, stop
//! error                                         errors that end the command
//! config server                                 Promtail's file; /ready, /metrics and /status
//! docker                                        the source that asks Docker's API
//! files journal syslog push_api otlp scrape     sources
//! intake                                        parts that the journal and the listeners share
//! targets stage outbox                          paths with labels, pipelines, the way to a receiver
//! line status period                            a finished line; the state of every part; durations in the file
//! memory                                        the cgroup's limit, for the node, too
//! ```
mod command;
pub mod config;
pub mod docker;
mod error;
pub mod files;
pub mod intake;
pub mod journal;
pub mod line;
pub mod memory;
pub mod otlp;
pub mod outbox;
mod period;
pub mod push_api;
pub mod run;
pub mod scrape;
pub mod server;
pub mod stage;
pub mod status;
pub mod syslog;
pub mod targets;

pub use self::command::{Flags, arguments, main};
pub use self::error::Error;
