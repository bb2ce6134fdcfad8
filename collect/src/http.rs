//! Client for the servers that a configuration names: targets, Alertmanagers, sources of discovery.
//!
//! A request goes to the address of its URL, to the configured proxy, to the configured token server, or where a
//! redirect leads. Credentials never follow a redirect to another host.
mod cause;
mod connect;
mod credentials;
mod file;
mod lanes;
mod lenient;
mod oauth2;
mod redirect;
mod resolve;
mod tls;
mod transport;

use std::io;
use std::time::Duration;

use bytes::Bytes;
use http::header::USER_AGENT;
use http::{HeaderValue, Request, Response, StatusCode, Uri};
use hyper::body::Incoming;

use super::config::HttpClientConfig;
pub use cause::root_cause;
use credentials::{Credentials, move_user_to_header};
pub use tls::{HandshakeError, load_system_certificates};
use transport::Transport;

/// Redirects that a request follows, as in Prometheus.
const REDIRECTS_MAX: usize = 10;
const AGENT: HeaderValue = HeaderValue::from_static(concat!("trine/", env!("CARGO_PKG_VERSION")));

/// Reason why a request got no answer.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    #[error("read {path}")]
    File { path: String, source: io::Error },
    #[error("{what} is not valid")]
    Tls { what: &'static str, source: rustls::Error },
    #[error("{what} is not valid PEM")]
    Pem { what: &'static str, source: rustls::pki_types::pem::Error },
    #[error("Trine speaks only TLS 1.2 and 1.3; `min_version` and `max_version` must allow one of them")]
    TlsVersions,
    #[error(
        "Trine does not support the key of this client's certificate; use RSA with 2048 to 4096 bits, P-256, P-384 or \
         Ed25519"
    )]
    ClientKey,
    #[error("TLS")]
    Handshake(#[source] Box<HandshakeError>),
    #[error("the proxy is not a URL with the scheme http, https or socks5")]
    Proxy,
    #[error("token_url is not a URL")]
    TokenUrl,
    #[error("the header {0:?} has a name or a value that HTTP does not allow")]
    Header(String),
    #[error("{}", root_cause(.0))]
    Request(hyper_util::client::legacy::Error),
    #[error("read the answer, of at most {bytes_max} bytes")]
    Answer { bytes_max: usize, source: Box<dyn std::error::Error + Send + Sync> },
    #[error("no complete answer within {0:?}")]
    Timeout(Duration),
    #[error("stopped after {REDIRECTS_MAX} redirects")]
    Redirects,
    #[error(
        "a redirect led to {to}, which answered {status}. Credentials follow no redirect to another host or from \
         https to http; name that address in the configuration"
    )]
    Withheld { to: String, status: StatusCode },
    #[error("the token server answered {0}")]
    TokenRefused(StatusCode),
    #[error("the answer of the token server has no token")]
    Token(#[source] serde_json::Error),
    #[error("sign the request")]
    Sign(#[source] Box<dyn std::error::Error + Send + Sync>),
}

/// Limits of one request.
#[derive(Clone, Copy, Debug)]
pub struct HttpLimits {
    /// Time for the whole exchange, redirects and a new token included.
    pub timeout: Duration,
    /// Longest body of an answer.
    pub answer_bytes_max: usize,
}

/// Client with the credentials, certificates and proxy of one section of the configuration.
///
/// Files are read for each request, so a new token or certificate counts at once. With `enable_http2`, the client
/// speaks HTTP/2 to servers that offer it in their TLS handshake.
pub struct HttpClient {
    transport: Transport,
    credentials: Credentials,
    follow_redirects: bool,
}

impl HttpClient {
    /// Checks the settings, but reads no file.
    pub fn new(config: &HttpClientConfig) -> Result<Self, HttpError> {
        Ok(Self {
            transport: Transport::new(config.tls_config.as_ref(), &config.proxy, config.enable_http2)?,
            credentials: Credentials::new(config)?,
            follow_redirects: config.follow_redirects,
        })
    }

    /// Limits the read buffer of each answer, for a caller with many open ones. `bytes` is 8 KiB or more.
    pub(crate) fn limit_read_ahead(&mut self, bytes: u32) {
        self.transport.read_ahead_bytes = Some(bytes);
    }

    /// Keeps up to `count` unused connections to each server, for a caller with many requests at a time.
    pub fn keep_idle(&mut self, count: usize) {
        self.transport.idle_max = count;
    }

    /// Sends a request and reads the whole answer, whatever its status.
    ///
    /// Redirects are followed, unless they would turn a request with a body into one without. The answer to such a
    /// request is the redirect itself.
    pub async fn send(&self, request: Request<Bytes>, limits: HttpLimits) -> Result<Response<Bytes>, HttpError> {
        let exchange = async { transport::collect(self.follow(request).await?, limits.answer_bytes_max).await };
        tokio::time::timeout(limits.timeout, exchange).await.map_err(|_| HttpError::Timeout(limits.timeout))?
    }

    /// Sends a request like [`Self::send`], but returns as soon as the head of the answer is there.
    ///
    /// `timeout` ends with the head. The caller limits the length of the body and the time for it.
    pub async fn open(&self, request: Request<Bytes>, timeout: Duration) -> Result<Response<Incoming>, HttpError> {
        tokio::time::timeout(timeout, self.follow(request)).await.map_err(|_| HttpError::Timeout(timeout))?
    }

    /// Gives up the open connections. The next one goes to the next address of the server's name.
    pub async fn turn(&self) {
        self.transport.turn().await;
    }

    async fn follow(&self, mut request: Request<Bytes>) -> Result<Response<Incoming>, HttpError> {
        request.headers_mut().entry(USER_AGENT).or_insert(AGENT);
        self.credentials.add_to(request.headers_mut()).await?;
        move_user_to_header(&mut request)?;
        let first = request.uri().clone();
        let mut has_withheld = false;
        for _ in 0..=REDIRECTS_MAX {
            let answer = self.transport.open(request.clone()).await?;
            match answer.status() {
                status @ (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) if has_withheld => {
                    let [scheme, server] = [request.uri().scheme_str(), request.uri().authority().map(|a| a.as_str())];
                    let to = format!("{}://{:.200}", scheme.unwrap_or_default(), server.unwrap_or_default());
                    return Err(HttpError::Withheld { to, status });
                }
                StatusCode::UNAUTHORIZED => self.credentials.forget_token().await,
                _ => {}
            }
            let to = redirect::location(&answer, request.method(), request.uri());
            let Some(to) = to.filter(|_| self.follow_redirects) else { return Ok(answer) };
            // The secrets stay away even if a later redirect leads back, because another host has chosen that request.
            if !redirect::is_trusted(&first, &to) {
                has_withheld |= redirect::remove_secrets(request.headers_mut());
            }
            *request.uri_mut() = to;
            move_user_to_header(&mut request)?;
        }
        Err(HttpError::Redirects)
    }
}

/// Reads `bytes` as the start of an answer, as the place of a redirect and as a certificate. Panics only at a bug.
pub fn fuzz(bytes: &[u8]) {
    lenient::fuzz(bytes);
    if let Some(to) = redirect::resolve(&Uri::from_static("http://host/a/b?c"), bytes) {
        let mut request = Request::new(());
        *request.uri_mut() = to;
        let _outcome = move_user_to_header(&mut request);
    }
    tls::fuzz(bytes);
}

#[cfg(test)]
pub(crate) mod mock;
#[cfg(test)]
mod tests;
