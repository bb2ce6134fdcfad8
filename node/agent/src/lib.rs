//! `trine agent`: collects the logs, metrics and traces of one host, and sends them exactly once.
//!
//! The agent starts nothing of a cluster. Each floor uses only the floors below it:
//!
//! ```text
//! command run                                   flags, start, reload, stop
//! config server                                 Promtail's file; /ready, /metrics and /status
//! files journal syslog push_api otlp scrape     sources
//! intake                                        parts that the journal and the listeners share
//! targets stage outbox                          paths with labels, pipelines, the way to a receiver
//! line board                                    a finished line; the state of every part
//! ```
pub mod board;
pub mod files;
pub mod intake;
pub mod journal;
pub mod line;
pub mod otlp;
pub mod outbox;
pub mod push_api;
pub mod scrape;
pub mod stage;
pub mod syslog;
pub mod targets;
