//! A client as agents and Grafana are: writes and reads over HTTP, through whichever node it is told.
pub mod read;
pub mod write;

use std::net::SocketAddr;
use std::time::Duration;

pub use read::{Answer, ReadError};
pub(crate) use trine_store::error_chain as chain;
pub use write::Outcome;

/// What clients usually wait for.
pub const TIMEOUT: Duration = Duration::from_secs(10);

/// An HTTP client.
pub(crate) fn http() -> reqwest::Client {
    http_builder().build().expect("an HTTP client can be built")
}

pub(crate) fn http_builder() -> reqwest::ClientBuilder {
    // It needs one, even for plain HTTP. Another client may have been first.
    #[expect(deprecated, reason = "servers of every age must agree on an exchange of keys")]
    let provider = rustls::crypto::ring::default_provider();
    drop(provider.install_default());
    reqwest::Client::builder()
}

/// Connections to all nodes; cheap to clone.
#[derive(Clone, Debug)]
pub struct Client {
    http: reqwest::Client,
    /// URL that replaces the address of each node.
    base: Option<String>,
    /// Min time between two requests of a constant writer or reader.
    pub(crate) pace: Duration,
}

impl Default for Client {
    fn default() -> Self {
        Self::new()
    }
}

impl Client {
    pub fn new() -> Self {
        Self { http: http(), base: None, pace: Duration::ZERO }
    }

    /// A client that sends all requests to the URL of a load balancer.
    pub(crate) fn behind(base: &str, http: reqwest::Client, pace: Duration) -> Self {
        Self { http, base: Some(base.to_owned()), pace }
    }

    fn url(&self, at: SocketAddr, path: &str) -> String {
        self.base.as_ref().map_or_else(|| format!("http://{at}{path}"), |base| format!("{base}{path}"))
    }

    /// The connections, for requests that no agent would send.
    pub fn http(&self) -> &reqwest::Client {
        &self.http
    }
}
