//! The way of every request to a store or an identity service: its bounds, its counts, and the form of its failure.
use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::RANGE;
use http::{Method, Request, Response, Uri};
use http_body_util::BodyExt;
use object_store::client::{self, HttpConnector, HttpErrorKind, HttpRequest, HttpResponse, HttpService};

use trine_collect::config::HttpClientConfig;
use trine_collect::config::http::TlsConfig;
use trine_collect::http::{HandshakeError, HttpClient, HttpError, HttpLimits};

use crate::error::{Error, causes};
use crate::refusal::Refusal;
use crate::throttle::{OPEN_MAX, Throttle};

/// Largest answer: a range, or a page of a listing.
pub const ANSWER_BYTES_MAX: usize = 4 << 20;
const TIME_PER_MIB: Duration = Duration::from_secs(2);
/// Added time for the request that joins the parts of an upload, or copies an object.
const JOIN_TIME: Duration = Duration::from_secs(120);

/// The kinds of requests, which stores bill differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Read,
    Write,
    List,
    Delete,
    /// A request to an identity service.
    Identity,
}

impl Operation {
    pub const ALL: [Self; 5] = [Self::Read, Self::Write, Self::List, Self::Delete, Self::Identity];

    pub fn as_str(self) -> &'static str {
        ["read", "write", "list", "delete", "identity"][self as usize]
    }
}

/// Requests of one kind since the start. Each retry is a request.
#[derive(Clone, Copy, Debug, Default)]
pub struct Count {
    pub requests: u64,
    /// An absent object is no failure.
    pub failures: u64,
    /// Bodies of the successful requests and of their answers.
    pub bytes: u64,
}

/// Sends a request, and reads the whole answer.
pub(crate) type Exchange =
    Box<dyn Fn(Request<Bytes>, HttpLimits) -> BoxFuture<'static, Result<Response<Bytes>, HttpError>> + Send + Sync>;

/// Returns the exchange over the network. It follows no redirect, so requests stay at the configured servers.
pub(crate) fn network(ca_file: &str) -> Result<Exchange, HttpError> {
    let tls_config = Some(TlsConfig { ca_file: ca_file.to_owned(), ..TlsConfig::default() });
    let mut config =
        HttpClientConfig { tls_config, follow_redirects: false, enable_http2: false, ..HttpClientConfig::default() };
    let direct = Arc::new(HttpClient::new(&config)?);
    config.proxy.proxy_from_environment = true;
    let mut client = HttpClient::new(&config)?;
    client.keep_idle(OPEN_MAX);
    let client = Arc::new(client);
    Ok(Box::new(move |request, limits| {
        let client = if request.uri().host().is_some_and(is_link_local) { &direct } else { &client }.clone();
        Box::pin(async move { client.send(request, limits).await })
    }))
}

/// The state that all requests of a node share.
pub(crate) struct Transport {
    exchange: Exchange,
    timeout: Duration,
    pub(crate) open: Throttle,
    counts: Mutex<[Count; Operation::ALL.len()]>,
    /// The buckets that have shown that they keep deleted objects. Only a successful write or deletion adds one.
    keeping: Mutex<BTreeSet<String>>,
}

impl Transport {
    pub(crate) fn new(exchange: Exchange, timeout: Duration) -> Self {
        Self { exchange, timeout, open: Throttle::default(), counts: Mutex::default(), keeping: Mutex::default() }
    }

    pub(crate) fn count(&self, operation: Operation) -> Count {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)[operation as usize]
    }

    pub(crate) fn keeps_deleted(&self, bucket: &str) -> bool {
        self.keeping.lock().unwrap_or_else(PoisonError::into_inner).contains(bucket)
    }

    pub(crate) async fn send_to_bucket(&self, bucket: &str, request: Request<Bytes>) -> Result<Response<Bytes>, Error> {
        let operation = match *request.method() {
            Method::GET if request.headers().contains_key(RANGE) => Operation::Read,
            Method::GET => Operation::List,
            Method::DELETE => Operation::Delete,
            _ if has_parameter(&request, "comp=batch") => Operation::Delete,
            _ => Operation::Write,
        };
        let answer = self.send(request, operation).await?;
        if matches!(operation, Operation::Write | Operation::Delete) && shows_keeping(&answer) {
            self.keeping.lock().unwrap_or_else(PoisonError::into_inner).insert(bucket.to_owned());
        }
        Ok(answer)
    }

    pub(crate) async fn send(&self, request: Request<Bytes>, operation: Operation) -> Result<Response<Bytes>, Error> {
        let server = server_of(request.uri());
        let is_store = operation != Operation::Identity;
        let sent_bytes = request.body().len();
        let limits = HttpLimits { timeout: self.timeout + added_time(&request), answer_bytes_max: ANSWER_BYTES_MAX };
        let _open = self.open.enter().await;
        let outcome = match (self.exchange)(request, limits).await {
            Ok(answer) if is_success(operation, &answer) => Ok(answer),
            Ok(answer) => Err(Error::Refused(Refusal::new(server, is_store, &answer))),
            Err(error) => Err(failure(server, is_store, &error)),
        };
        match &outcome {
            Ok(_) => self.open.grow(),
            Err(Error::Refused(refusal)) if matches!(refusal.status.as_u16(), 429 | 503) => self.open.halve(),
            Err(_) => {}
        }
        let count = &mut self.counts.lock().unwrap_or_else(PoisonError::into_inner)[operation as usize];
        count.requests += 1;
        match &outcome {
            Ok(answer) => count.bytes += (sent_bytes + answer.body().len()) as u64,
            Err(error) => count.failures += u64::from(!error.is_absent()),
        }
        outcome
    }
}

/// The steps between a request of `object_store` and the transport.
#[async_trait]
pub(crate) trait Route: Send + Sync {
    async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, Error>;
}

/// Passes the requests for one bucket on unchanged.
pub(crate) struct PlainRoute {
    transport: Arc<Transport>,
    bucket: String,
    /// Host and port of the store. Any other server is an identity service.
    store: String,
}

impl PlainRoute {
    pub(crate) fn new(transport: Arc<Transport>, bucket: &str, endpoint: &str) -> Result<Self, Error> {
        let store = server_of(&endpoint.parse().map_err(Error::unexpected)?);
        Ok(Self { transport, bucket: bucket.to_owned(), store })
    }
}

#[async_trait]
impl Route for PlainRoute {
    async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, Error> {
        if server_of(request.uri()) == self.store {
            self.transport.send_to_bucket(&self.bucket, request).await
        } else {
            self.transport.send(request, Operation::Identity).await
        }
    }
}

/// A route as `object_store` sees it.
#[derive(Clone)]
pub(crate) struct Link(Arc<dyn Route>);

impl Link {
    pub(crate) fn new(route: impl Route + 'static) -> Self {
        Self(Arc::new(route))
    }
}

impl fmt::Debug for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Link")
    }
}

impl HttpConnector for Link {
    fn connect(&self, _options: &object_store::ClientOptions) -> object_store::Result<client::HttpClient> {
        Ok(client::HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Link {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, client::HttpError> {
        let (head, body) = request.into_parts();
        let request = Request::from_parts(head, body.collect().await?.to_bytes());
        // `object_store` retries only the first kind. All our requests are safe to retry, because none has a condition.
        match self.0.send(request).await {
            Ok(answer) => Ok(answer.map(Into::into)),
            Err(error) if error.is_transient() => Err(client::HttpError::new(HttpErrorKind::Request, error)),
            Err(error) => Err(client::HttpError::new(HttpErrorKind::Unknown, error)),
        }
    }
}

/// Whether the answer to a write or a deletion shows versions or soft deletion.
fn shows_keeping(answer: &Response<Bytes>) -> bool {
    let header = |name: &str| answer.headers().get(name).and_then(|value| value.to_str().ok());
    // Azure deletes in batches, whose answers have the headers of each object in their body.
    let soft = b"x-ms-delete-type-permanent: false";
    header("x-amz-version-id").is_some_and(|id| !matches!(id, "" | "null"))
        || header("x-amz-delete-marker") == Some("true")
        || header("x-ms-version-id").is_some()
        || answer.body().windows(soft.len()).any(|window| window.eq_ignore_ascii_case(soft))
}

fn server_of(uri: &Uri) -> String {
    let port = uri.port_u16().unwrap_or(if uri.scheme_str() == Some("http") { 80 } else { 443 });
    format!("{}:{port}", uri.host().unwrap_or_default().to_ascii_lowercase())
}

fn has_parameter(request: &Request<Bytes>, start: &str) -> bool {
    request.uri().query().unwrap_or_default().split('&').any(|parameter| parameter.starts_with(start))
}

fn added_time(request: &Request<Bytes>) -> Duration {
    if (request.method() == Method::POST && has_parameter(request, "uploadId="))
        || has_parameter(request, "comp=blocklist")
        || request.headers().keys().any(|name| name.as_str().ends_with("-copy-source"))
    {
        return JOIN_TIME;
    }
    let range_bytes = request.headers().get(RANGE).and_then(|range| {
        let (first, last) = range.to_str().ok()?.strip_prefix("bytes=")?.split_once('-')?;
        (last.parse::<usize>().ok()? + 1).checked_sub(first.parse().ok()?)
    });
    TIME_PER_MIB * (range_bytes.unwrap_or(request.body().len()) >> 20) as u32
}

/// A status of 200 is not enough. Any web page would pass as an empty listing, and S3 ends a failed upload with that status.
fn is_success(operation: Operation, answer: &Response<Bytes>) -> bool {
    let start = &answer.body()[..answer.body().len().min(4096)];
    let has = |tag: &[u8]| start.windows(tag.len()).any(|window| window == tag);
    answer.status().is_success()
        && match operation {
            Operation::List => has(b"<ListBucketResult") || has(b"<EnumerationResults"),
            Operation::Read => answer.status() == 206 || start.is_empty(),
            Operation::Write => !has(b"<Error>"),
            Operation::Delete | Operation::Identity => true,
        }
}

/// Whether a host is the identity service of this machine. Its tokens must not reach a proxy.
fn is_link_local(host: &str) -> bool {
    host == "metadata.google.internal"
        || host.starts_with("[fd00:ec2:")
        || host.parse().is_ok_and(|address: std::net::Ipv4Addr| address.is_link_local())
}

fn failure(server: String, is_store: bool, error: &HttpError) -> Error {
    let reason = causes(error).last().map(ToString::to_string).unwrap_or_default();
    match error {
        HttpError::Handshake(error) => {
            // The remedies of these two name keys of Prometheus' configuration.
            let reason = match &**error {
                HandshakeError::UnknownAuthority { issuer } => {
                    format!("its certificate is signed by the unknown authority {issuer:?}; set object_store.ca_file")
                }
                HandshakeError::Name { names, .. } => {
                    format!("its certificate is for {names:?}; check object_store.endpoint")
                }
                other => other.to_string(),
            };
            Error::Tls { server, reason }
        }
        HttpError::File { .. } | HttpError::Pem { .. } => Error::KeyFile { key: "ca_file", reason },
        _ if is_store => Error::Unreachable { server, reason },
        _ => Error::IdentityUnreachable { server, reason },
    }
}
