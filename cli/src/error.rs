//! Errors that end a command, worded for the person at the terminal.
pub(crate) use trine_collect::http::root_cause;
pub(crate) use trine_store::error_chain as chain;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{what}")]
    Io { what: String, source: std::io::Error },
    /// The command line is wrong. The exit status is 2.
    #[error("{0}")]
    Usage(String),
    /// An admin call did not work; the text says what to do next.
    #[error("{0}")]
    Admin(String),
    /// A node that runs as a child process has failed.
    #[error("{0}")]
    Peer(String),
    /// The reader of the output has closed it. Never printed.
    #[error("the reader closed the output")]
    ReaderGone,
    /// A query was not answered.
    #[error("{0}")]
    Query(String),
    /// Rules cannot be used, or their tests failed.
    #[error("{0}")]
    Rules(String),
    /// A block cannot be read; the text says where it is damaged.
    #[error("{0}")]
    Inspect(String),
    /// An export did not come about; the text says what to do next.
    #[error("{0}")]
    Export(String),
    /// An import was refused, was interrupted, or lacks some data; the text says what to do next.
    #[error("{0}")]
    Import(String),
    /// Grafana was not set up; the text says what to do next.
    #[error("{0}")]
    Grafana(String),
    /// A measurement did not come about or cannot be used.
    #[error("{0}")]
    Bench(String),
}

pub(crate) fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Error {
    let what = what.into();
    move |source| Error::Io { what, source }
}
