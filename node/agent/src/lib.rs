//! `trine agent`: collects the logs, metrics and traces of one host, and sends them exactly once.
//!
//! The agent starts nothing of a cluster. Each floor uses only the floors below it:
//!
//! ```text
//! command run                                   flags, start, reload, stop
//! config server                                 Promtail's file; /ready, /metrics and /status
//! files journal syslog push_api otlp scrape     sources
//! targets stage outbox                          paths with labels, pipelines, the way to a receiver
//! line board                                    a finished line; the state of every part
//! ```
pub mod board;
pub mod line;
pub mod outbox;
pub mod stage;
pub mod targets;
