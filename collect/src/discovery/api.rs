//! Requests to the JSON API of a daemon, over TCP or a Unix socket.
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use http::header::HOST;
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use serde::de::DeserializeOwned;
use tokio::net::UnixStream;
use tracing::debug;

use crate::config::HttpClientConfig;
use crate::config::discovery::ApiAddress;
use crate::http::{HttpClient, HttpError};

/// Time for an answer that the server does not hold back.
pub(super) const TIMEOUT: Duration = Duration::from_secs(30);
/// Memory for one decoded answer, and for the targets of one source.
pub(super) const MEMORY_BYTES_MAX: usize = 128 << 20;
const ANSWER_BYTES_MAX: usize = 32 << 20;
/// Read buffer of a connection to a socket or to Docker. The agent has one connection for each container.
const BUFFER_BYTES: u32 = 8 << 10;
/// Characters of a server's error that are shown.
const MESSAGE_CHARS_MAX: usize = 300;

/// Reason why a daemon has given no usable answer.
#[derive(Debug, thiserror::Error)]
pub enum ApiError {
    #[error("the address cannot be used")]
    Address,
    #[error("the request cannot be written")]
    Request(#[from] http::Error),
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error("connect to {}", path.display())]
    Socket { path: PathBuf, source: io::Error },
    #[error("the connection broke")]
    Connection(#[from] hyper::Error),
    #[error("no complete answer within {0:?}")]
    Timeout(Duration),
    #[error("read the answer, of at most {} MiB", ANSWER_BYTES_MAX >> 20)]
    Answer(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("the server answered {status}: {message:?}")]
    Status { status: StatusCode, message: String },
    #[error("read the answer as JSON")]
    Json(#[from] serde_json::Error),
    #[error("the targets need more than {} MiB of memory; set a filter", MEMORY_BYTES_MAX >> 20)]
    Memory,
    #[error("more than {max} services match; set `services`, `tags` or `filter`")]
    Services { max: usize },
    #[error("the process is stopping")]
    Stopping(#[from] tokio::task::JoinError),
}

impl ApiError {
    /// Status of the answer, if the server has refused the request.
    pub fn status(&self) -> Option<StatusCode> {
        if let Self::Status { status, .. } = self { Some(*status) } else { None }
    }
}

/// Client of one daemon.
pub(super) struct Api {
    address: ApiAddress,
    client: HttpClient,
    /// Headers of every request.
    pub(super) headers: HeaderMap,
}

impl Api {
    /// Opens no connection. `http` has no effect on a Unix socket, as in Prometheus.
    pub(super) fn new(address: Option<ApiAddress>, http: &HttpClientConfig) -> Result<Self, ApiError> {
        let address = address.ok_or(ApiError::Address)?;
        Ok(Self { address, client: HttpClient::new(http)?, headers: HeaderMap::new() })
    }

    /// Gives connections over TCP the small buffer of those to a socket.
    pub(super) fn with_small_buffers(mut self) -> Self {
        self.client.limit_read_ahead(BUFFER_BYTES);
        self
    }

    pub(super) fn address(&self) -> &ApiAddress {
        &self.address
    }

    /// Asks for `path`, and returns as soon as the head of a successful answer is there.
    pub(super) async fn open(&self, path: &str, timeout: Duration) -> Result<Response<Incoming>, ApiError> {
        let request = |uri: &str| {
            let mut request = Request::get(uri).body(Bytes::new())?;
            request.headers_mut().clone_from(&self.headers);
            Ok::<_, ApiError>(request)
        };
        let answer = match &self.address {
            ApiAddress::Url(url) => self.client.open(request(&format!("{url}{path}"))?, timeout).await?,
            ApiAddress::Socket(socket) => within(timeout, over_socket(socket, request(path)?)).await?,
        };
        let status = answer.status();
        if status.is_success() {
            return Ok(answer);
        }
        let body = collect(answer).await.unwrap_or_default();
        Err(ApiError::Status { status, message: message(&body) })
    }

    /// Asks for `path`, and decodes the answer.
    pub(super) async fn get<T: DeserializeOwned + Send + 'static>(&self, path: &str) -> Result<T, ApiError> {
        read(self.open(path, TIMEOUT).await?).await
    }
}

/// Reads and decodes the body of an answer.
pub(super) async fn read<T: DeserializeOwned + Send + 'static>(answer: Response<Incoming>) -> Result<T, ApiError> {
    let body = collect(answer).await?;
    tokio::task::spawn_blocking(move || decode(&body)).await?
}

pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ApiError> {
    // Short items take far more memory than text, so their number is checked before any of them is read.
    let cost = |byte: &u8| match byte {
        b'{' => 512,
        b',' | b'[' => 64,
        _ => 1,
    };
    if bytes.iter().map(cost).sum::<usize>() > MEMORY_BYTES_MAX {
        return Err(ApiError::Memory);
    }
    Ok(serde_json::from_slice(bytes)?)
}

async fn collect(answer: Response<Incoming>) -> Result<Bytes, ApiError> {
    let body = Limited::new(answer.into_body(), ANSWER_BYTES_MAX);
    within(TIMEOUT, async { Ok(body.collect().await.map_err(ApiError::Answer)?.to_bytes()) }).await
}

async fn within<T>(timeout: Duration, work: impl Future<Output = Result<T, ApiError>>) -> Result<T, ApiError> {
    tokio::time::timeout(timeout, work).await.map_err(|_| ApiError::Timeout(timeout))?
}

/// Sends a request on a new connection, which ends with the body of the answer.
async fn over_socket(path: &Path, mut request: Request<Bytes>) -> Result<Response<Incoming>, ApiError> {
    let stream = UnixStream::connect(path).await.map_err(|source| ApiError::Socket { path: path.into(), source })?;
    let (mut sender, connection) =
        http1::Builder::new().max_buf_size(BUFFER_BYTES as usize).handshake(TokioIo::new(stream)).await?;
    tokio::spawn(async move {
        if let Err(error) = connection.await {
            debug!(%error, "a connection to a Unix socket broke");
        }
    });
    request.headers_mut().insert(HOST, HeaderValue::from_static("localhost"));
    Ok(sender.send_request(request.map(Full::new)).await?)
}

/// Text of a refusal. Docker wraps it in JSON, and Consul does not.
fn message(body: &[u8]) -> String {
    #[derive(serde::Deserialize)]
    struct Refusal {
        message: String,
    }
    let text = serde_json::from_slice::<Refusal>(body)
        .map_or_else(|_| String::from_utf8_lossy(body).into_owned(), |refusal| refusal.message);
    text.trim().chars().take(MESSAGE_CHARS_MAX).collect()
}
