//! Client for the servers that a configuration names: targets, Alertmanagers, sources of discovery.
//!
//! A request goes to the address of its URL, to the configured proxy or to the configured token server, and nowhere
//! else.
mod connect;
mod credentials;
mod file;
mod oauth2;
mod resolve;
mod tls;
mod transport;

use std::io;
use std::time::Duration;

use bytes::Bytes;
use http::header::{LOCATION, USER_AGENT};
use http::uri::Scheme;
use http::{HeaderValue, Method, Request, Response, StatusCode, Uri};
use hyper::body::Incoming;

use super::config::HttpClientConfig;
use credentials::Credentials;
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
    #[error("the highest version of TLS is 1.2 or higher, and not below the lowest one")]
    TlsVersions,
    #[error("the TLS server name {0:?} is not valid")]
    ServerName(String),
    #[error("the proxy is not a URL with the scheme http, https or socks5")]
    Proxy,
    #[error("token_url is not a URL")]
    TokenUrl,
    #[error("the header {0:?} has a name or a value that HTTP does not allow")]
    Header(String),
    #[error("send the request")]
    Request(#[from] hyper_util::client::legacy::Error),
    #[error("read the answer, of at most {bytes_max} bytes")]
    Answer { bytes_max: usize, source: Box<dyn std::error::Error + Send + Sync> },
    #[error("no complete answer within {0:?}")]
    Timeout(Duration),
    #[error("stopped after {REDIRECTS_MAX} redirects")]
    Redirects,
    #[error("the token server answered {0}")]
    TokenRefused(StatusCode),
    #[error("the answer of the token server has no token")]
    Token(#[source] serde_json::Error),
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
/// Files are read for each request, so a new token or certificate counts at once. The client speaks HTTP/1.1, which
/// `enable_http2` allows, too.
pub struct HttpClient {
    transport: Transport,
    credentials: Credentials,
    follow_redirects: bool,
}

impl HttpClient {
    /// Checks the settings, but reads no file.
    pub fn new(config: &HttpClientConfig) -> Result<Self, HttpError> {
        Ok(Self {
            transport: Transport::new(config.tls_config.as_ref(), &config.proxy)?,
            credentials: Credentials::new(config)?,
            follow_redirects: config.follow_redirects,
        })
    }

    /// Sends a request and reads the whole answer, whatever its status.
    ///
    /// Redirects are followed within the host of the URL, unless they lead from `https` to `http`, or would turn a
    /// request with a body into one without. The answer to any other request is the redirect itself.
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
        for _ in 0..=REDIRECTS_MAX {
            let answer = self.transport.open(request.clone()).await?;
            if answer.status() == StatusCode::UNAUTHORIZED {
                self.credentials.forget_token().await;
            }
            let is_followed = self.follow_redirects && keeps_request(answer.status(), request.method());
            match answer.headers().get(LOCATION).and_then(|to| redirected(request.uri(), to)).filter(|_| is_followed) {
                Some(uri) => *request.uri_mut() = uri,
                None => return Ok(answer),
            }
        }
        Err(HttpError::Redirects)
    }
}

/// Whether the redirect asks for the same request at another place.
fn keeps_request(status: StatusCode, method: &Method) -> bool {
    match status {
        StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT => true,
        StatusCode::MOVED_PERMANENTLY | StatusCode::FOUND | StatusCode::SEE_OTHER => {
            matches!(*method, Method::GET | Method::HEAD)
        }
        _ => false,
    }
}

/// Place that a redirect from `uri` leads to. `None` if it is on another host, which the configuration does not name.
fn redirected(uri: &Uri, location: &HeaderValue) -> Option<Uri> {
    let location = location.to_str().ok()?.split('#').next()?;
    let absolute = match location {
        _ if location.starts_with("//") => format!("{}:{location}", uri.scheme_str()?),
        _ if location.starts_with('/') => format!("{}://{}{location}", uri.scheme_str()?, uri.authority()?),
        _ if location.contains("://") => location.to_owned(),
        _ => {
            let folder = uri.path().rsplit_once('/').map_or("", |(folder, _)| folder);
            format!("{}://{}{folder}/{location}", uri.scheme_str()?, uri.authority()?)
        }
    };
    let to: Uri = absolute.parse().ok()?;
    let is_same_host = to.host()?.eq_ignore_ascii_case(uri.host()?);
    let is_as_safe = uri.scheme() != Some(&Scheme::HTTPS) || to.scheme() == Some(&Scheme::HTTPS);
    (is_same_host && is_as_safe).then_some(to)
}

#[cfg(test)]
pub(crate) mod mock;
#[cfg(test)]
mod tests;
