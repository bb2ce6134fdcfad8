//! Errors of a listener that cannot start.
use std::io;

/// A listener that cannot start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot listen on {address}: {source}")]
    Listen { address: String, source: io::Error },
    #[error("cannot read {path}: {source}")]
    File { path: String, source: io::Error },
    #[error("{what} of a listener is not PEM: {source}")]
    Pem { what: &'static str, source: rustls::pki_types::pem::Error },
    #[error("the TLS settings of a listener cannot be used: {0}")]
    Tls(#[from] rustls::Error),
    #[error("the authority for the certificates of clients cannot be used: {0}")]
    Authority(#[from] rustls::server::VerifierBuilderError),
}
