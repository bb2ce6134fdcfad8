//! Errors that end the command or refuse a reload, worded for the person at the terminal.
use std::io;
use std::path::PathBuf;

use trine_collect::http::HttpError;

use crate::config;

/// The error of any part.
type Cause = Box<dyn std::error::Error + Send + Sync>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Config(#[from] config::Error),
    #[error("cannot {action}")]
    Io { action: &'static str, source: io::Error },
    #[error("cannot use {} for outboxes and positions; set --state-dir to a folder that the agent may write", dir.display())]
    StateDir { dir: PathBuf, source: io::Error },
    #[error("{} belongs to another user, who could read and change the outbox; set --state-dir", dir.display())]
    StateForeign { dir: PathBuf },
    #[error("another agent uses {}; stop it, or give this one another --state-dir", dir.display())]
    StateInUse { dir: PathBuf },
    #[error("cannot serve /ready and /metrics; set --listen to a free address, or to off")]
    Listen(#[source] crate::intake::Error),
    #[error("cannot open the outbox of the client {client}")]
    Outbox { client: String, source: Cause },
    #[error("cannot start {part}")]
    Source { part: String, source: Cause },
    #[error("no answer from {address}; start the agent, or name the address of its --listen with --address")]
    Unreachable { address: String, source: Box<HttpError> },
    #[error("{address:?} is not the address of an agent; name that of its --listen, such as http://127.0.0.1:9080")]
    NoAgent { address: String },
    #[error("stopped before all lines of the standard input were acknowledged")]
    Unacknowledged,
    #[error("the receiver refused {lines} lines of the standard input, and the others are stored: {detail}")]
    Refused { lines: u64, detail: String },
    /// The reader of the output has closed it. Never printed.
    #[error("the reader closed the output")]
    ReaderGone,
}

impl Error {
    pub(crate) fn io(action: &'static str) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { action, source }
    }

    pub(crate) fn part<E: Into<Cause>>(part: impl Into<String>) -> impl FnOnce(E) -> Self {
        move |source| Self::Source { part: part.into(), source: source.into() }
    }
}
