//! Exchange of a request for an answer, over connections that stay open.
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use http::header::{HOST, PROXY_AUTHORIZATION};
use http::uri::Scheme;
use http::{Extensions, HeaderValue, Method, Request, Response, Uri};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper_rustls::{HttpsConnector, MaybeHttpsStream};
use hyper_util::client::legacy::connect::{Connection, HttpConnector};
use hyper_util::client::legacy::{self, Client};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::sync::Mutex;
use tower::util::MapResponse;

use super::HttpError;
use super::connect::{Proxies, Route, Stream};
use super::lanes::{Lanes, STREAMS_MAX, Seat};
use super::lenient::{Answered, Lenient};
use super::resolve::Resolver;
use super::tls::{HandshakeError, Material, server_name, versions};
use crate::config::http::{ProxyConfig, TlsConfig};

/// Time for which an unused connection stays open, as in Prometheus. Most scrape intervals are shorter.
const IDLE: Duration = Duration::from_mins(5);
/// Open connections to one server that nothing uses, by default.
const IDLE_MAX: usize = 4;
/// Headers of one answer, and their bytes. hyper has about the same bound in bytes for HTTP/1.
const HEADERS_MAX: usize = 2000;
const HEADERS_BYTES_MAX: u32 = 400 << 10;
/// Bytes of an answer that HTTP/2 receives ahead of its reader.
const WINDOW_BYTES: u32 = 512 << 10;
/// Silence after which an HTTP/2 connection in use gets a ping. A timeout ends only its request, so a dead connection
/// would otherwise stay in the pool.
const PING_AFTER: Duration = Duration::from_secs(30);
const PING_TIMEOUT: Duration = Duration::from_secs(15);

type Secured = MaybeHttpsStream<Stream>;
type Connections =
    Client<MapResponse<HttpsConnector<Route>, fn(Secured) -> TokioIo<Lenient<TokioIo<Secured>>>>, Full<Bytes>>;

/// Way to servers, without credentials of its own.
pub(super) struct Transport {
    tls: Arc<TlsConfig>,
    offers_http2: bool,
    /// Bytes of an answer that are received ahead of its reader, if they are fewer than usual.
    pub(super) read_ahead_bytes: Option<u32>,
    pub(super) idle_max: usize,
    proxies: Arc<Proxies>,
    resolver: Resolver,
    lanes: Lanes,
    /// Connections by lane, and the certificates that they were made with.
    current: Mutex<(Material, Vec<Connections>)>,
}

impl Transport {
    pub(super) fn new(tls: Option<&TlsConfig>, proxy: &ProxyConfig, offers_http2: bool) -> Result<Self, HttpError> {
        let tls = tls.cloned().unwrap_or_default();
        versions(&tls)?;
        Ok(Self {
            tls: Arc::new(tls),
            offers_http2,
            read_ahead_bytes: None,
            idle_max: IDLE_MAX,
            proxies: Arc::new(Proxies::new(proxy)?),
            resolver: Resolver::new(),
            lanes: Lanes::default(),
            current: Mutex::default(),
        })
    }

    /// Sends a request and reads the answer, whatever its status. The answer has at most `bytes_max` bytes.
    pub(super) async fn exchange(
        &self,
        request: Request<Bytes>,
        bytes_max: usize,
    ) -> Result<Response<Bytes>, HttpError> {
        collect(self.open(request).await?, bytes_max).await
    }

    /// Sends a request and waits for the head of the answer.
    pub(super) async fn open(&self, request: Request<Bytes>) -> Result<Response<Incoming>, HttpError> {
        let may_share = self.offers_http2 && request.uri().scheme() == Some(&Scheme::HTTPS);
        let seat = request.uri().authority().filter(|_| may_share).map(|server| self.lanes.enter(server.as_str()));
        let connections = self.connections(seat.as_ref().map_or(0, Seat::lane)).await?;
        let mut request = request.map(Full::new);
        if let Some(authorization) = self.proxies.authorization(request.uri()) {
            request.headers_mut().insert(PROXY_AUTHORIZATION, authorization);
        }
        if let Some(host) = without_zone(request.uri()) {
            request.headers_mut().insert(HOST, host);
        }
        let answer = match connections.request(request.clone()).await {
            // A server may close a used connection just as the next request arrives.
            Err(error) if request.method() == Method::GET && was_reused(&error) => connections.request(request).await,
            answer => answer,
        };
        let mut answer = answer.map_err(|error| match HandshakeError::find(&error) {
            Some(reason) => HttpError::Handshake(Box::new(reason)),
            None => HttpError::Request(error),
        })?;
        if let Some(answered) = answer.extensions_mut().remove::<Answered>() {
            answered.0.store(true, Relaxed);
        }
        // The seat stays taken while the caller keeps the head.
        answer.extensions_mut().insert(seat.map(Arc::new));
        Ok(answer)
    }

    /// Gives up the open connections, and puts the next address of each name first.
    pub(super) async fn turn(&self) {
        self.resolver.turn();
        self.current.lock().await.1.clear();
    }

    /// Connections with the certificates that the files have now.
    async fn connections(&self, lane: usize) -> Result<Connections, HttpError> {
        let material = Material::read(&self.tls).await?;
        let (made_with, all) = &mut *self.current.lock().await;
        if *made_with != material {
            *made_with = material;
            all.clear();
        }
        while all.len() <= lane {
            all.push(self.connect(made_with)?);
        }
        Ok(all[lane].clone())
    }

    fn connect(&self, material: &Material) -> Result<Connections, HttpError> {
        let mut tls = material.client_config(&self.tls)?;
        let mut direct = HttpConnector::new_with_resolver(self.resolver.clone());
        direct.enforce_http(false);
        direct.set_nodelay(true);
        let to_proxy = HttpsConnector::from((direct.clone(), tls.clone()));
        if self.offers_http2 {
            tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        }
        let route = Route { direct, to_proxy, proxies: self.proxies.clone() };
        let settings = self.tls.clone();
        let connector = HttpsConnector::new(route, tls, false, Arc::new(move |to: &Uri| server_name(&settings, to)));
        let lenient: fn(Secured) -> _ = |io| {
            let connected = io.connected();
            TokioIo::new(Lenient::new(TokioIo::new(io), connected))
        };
        let mut builder = builder();
        builder.pool_max_idle_per_host(self.idle_max);
        if let Some(bytes) = self.read_ahead_bytes {
            builder.http1_max_buf_size(bytes as usize).http2_initial_stream_window_size(2 * bytes);
        }
        Ok(builder.build(MapResponse::new(connector, lenient)))
    }
}

fn builder() -> legacy::Builder {
    let mut client = Client::builder(TokioExecutor::new());
    client.pool_timer(TokioTimer::new()).pool_idle_timeout(IDLE);
    // Small servers know the names of headers only as Go writes them, and Go forgives their own headers much.
    client
        .http1_title_case_headers(true)
        .http1_allow_spaces_after_header_name_in_responses(true)
        .http1_allow_obsolete_multiline_headers_in_responses(true)
        .http1_ignore_invalid_headers_in_responses(true)
        .http1_max_headers(HEADERS_MAX);
    // The window of a connection holds those of all its streams, so a slow reader stalls no other.
    client
        .timer(TokioTimer::new())
        .http2_initial_stream_window_size(WINDOW_BYTES)
        .http2_initial_connection_window_size(WINDOW_BYTES * STREAMS_MAX)
        .http2_max_header_list_size(HEADERS_BYTES_MAX)
        .http2_keep_alive_interval(PING_AFTER)
        .http2_keep_alive_timeout(PING_TIMEOUT);
    client
}

/// Whether a request has failed on a connection that had answered an earlier one.
fn was_reused(error: &legacy::Error) -> bool {
    let mut marks = Extensions::new();
    error.connect_info().iter().for_each(|connected| connected.get_extras(&mut marks));
    marks.get::<Answered>().is_some_and(|answered| answered.0.load(Relaxed))
}

/// Header `Host` for an IPv6 address with a zone, which has a meaning only on this machine. `None` for other URLs.
fn without_zone(uri: &Uri) -> Option<HeaderValue> {
    let (address, rest) = uri.authority()?.as_str().split_once('%')?;
    format!("{address}]{}", rest.split_once(']')?.1).try_into().ok()
}

/// Reads the body of an answer, which has at most `bytes_max` bytes.
pub(super) async fn collect(answer: Response<Incoming>, bytes_max: usize) -> Result<Response<Bytes>, HttpError> {
    let (head, body) = answer.into_parts();
    let body = Limited::new(body, bytes_max).collect().await;
    let body = body.map_err(|source| HttpError::Answer { bytes_max, source })?;
    Ok(Response::from_parts(head, body.to_bytes()))
}
