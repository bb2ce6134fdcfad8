//! Reasons why an outbox cannot be opened or takes no more.
use std::io;
use std::path::PathBuf;

use trine_collect::config::Invalid;
use trine_collect::http::HttpError;

/// A failure of an outbox as a whole.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error("{action} {}", path.display())]
    File { action: &'static str, path: PathBuf, source: io::Error },
    #[error("another agent uses {}: stop it, or give this one its own --state-dir", path.display())]
    Locked { path: PathBuf },
    #[error(
        "{} has version {version}, which a later release wrote: run that release until its outbox is empty, then \
         remove the folder",
        path.display()
    )]
    Version { path: PathBuf, version: u8 },
    #[error("start the thread of the outbox")]
    Thread(#[source] io::Error),
    #[error("the outbox stopped before the batch was on disk")]
    Stopped,
}

/// A client that cannot work. `ClientConfig::place` has its line.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error("the client has no url: write one such as http://trine:3100/loki/api/v1/push")]
    NoUrl,
    /// The URL is without its credentials.
    #[error("{url:?} is not a URL that begins with http:// or https://")]
    Url { url: String },
    #[error(
        "the URL has an @ behind a /, ? or #: write these signs in a password as %2F, %3F and %23, or use basic_auth"
    )]
    Credentials,
    #[error("the header {name:?} has a name or a value that HTTP does not allow")]
    Header { name: String },
    #[error("the tenant {tenant:?} cannot be sent in a header")]
    Tenant { tenant: String },
    #[error(transparent)]
    Settings(#[from] Invalid),
    #[error(transparent)]
    Http(#[from] HttpError),
}

/// The outbox takes no batch now: it is at a bound, its disk refuses writes, or it has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the outbox is full")]
pub struct Full;

impl Error {
    /// Makes the error of a file out of that of the system.
    pub(super) fn file(action: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::File { action, path: path.into(), source }
    }
}
