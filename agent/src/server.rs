//! The agent's own pages: `/ready`, `/metrics`, `/status` and `/reload`. No data comes in here.
pub(crate) mod exposition;

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tracing::{debug, warn};

use crate::status::StatusBoard;

/// Open connections. Further ones wait in the kernel.
const CONNECTIONS_MAX: usize = 32;
/// Time for the head of a request. It is short, so that silent clients do not keep a probe waiting.
const HEAD_TIMEOUT: Duration = Duration::from_secs(5);
/// Time for a whole exchange, which may include a reload.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(60);
const HEAD_BYTES_MAX: usize = 16 << 10;
/// Pause after a failed `accept`, which fails again at once while descriptors are used up.
const ACCEPT_PAUSE: Duration = Duration::from_millis(500);

const TEXT: &str = "text/plain; charset=utf-8";

/// Outcome of a reload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reloaded {
    Done,
    /// The former configuration stays in force, for this reason.
    Refused(String),
}

/// Sources of the answers.
#[derive(Debug)]
pub struct Pages {
    pub board: StatusBoard,
    /// Start of all paths.
    pub prefix: String,
    pub is_ready: Arc<AtomicBool>,
    /// Takes requests for a reload. `None` if only SIGHUP may ask for one.
    pub reloads: Option<mpsc::Sender<oneshot::Sender<Reloaded>>>,
}

/// Answers requests until the future is dropped, which also closes all connections.
pub async fn serve(listener: TcpListener, pages: Pages) {
    let pages = Arc::new(pages);
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            Some(_) = connections.join_next() => {}
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                Ok((stream, _)) => drop(connections.spawn(exchange(stream, pages.clone()))),
                Err(error) => {
                    warn!(%error, "cannot accept a connection to the agent's own pages");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            },
        }
    }
}

async fn exchange(stream: TcpStream, pages: Arc<Pages>) {
    let service = service_fn(|request| async { Ok::<_, Infallible>(pages.answer(request).await) });
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT).max_buf_size(HEAD_BYTES_MAX).keep_alive(false);
    match tokio::time::timeout(EXCHANGE_TIMEOUT, http.serve_connection(TokioIo::new(stream), service)).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => debug!(%error, "a request for the agent's own pages failed"),
        Err(_) => debug!("a request for the agent's own pages took too long"),
    }
}

impl Pages {
    async fn answer(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        // The paths also work without the prefix, so `trine agent status` needs no flag for it.
        let path = request.uri().path();
        let path = path.strip_prefix(&self.prefix).filter(|rest| rest.starts_with('/')).unwrap_or(path);
        let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
        match path {
            // The reloader in Promtail's chart sends GET.
            "/reload" if matches!(*request.method(), Method::POST | Method::GET) => self.reload().await,
            "/reload" => reply(StatusCode::METHOD_NOT_ALLOWED, TEXT, "use POST\n"),
            "/ready" | "/metrics" | "/status" if !is_read => reply(StatusCode::METHOD_NOT_ALLOWED, TEXT, "use GET\n"),
            "/ready" if self.is_ready.load(Ordering::Relaxed) => reply(StatusCode::OK, TEXT, "Ready\n"),
            "/ready" => reply(StatusCode::SERVICE_UNAVAILABLE, TEXT, "the agent is starting or stopping\n"),
            "/metrics" => {
                let text = exposition::render(&self.board.status().samples);
                reply(StatusCode::OK, "text/plain; version=0.0.4; charset=utf-8", text)
            }
            "/status" => match serde_json::to_vec(&self.board.status()) {
                Ok(json) => reply(StatusCode::OK, "application/json", json),
                Err(error) => reply(StatusCode::INTERNAL_SERVER_ERROR, TEXT, format!("{error}\n")),
            },
            _ => reply(StatusCode::NOT_FOUND, TEXT, "trine agent serves /ready, /metrics, /status and /reload\n"),
        }
    }

    async fn reload(&self) -> Response<Full<Bytes>> {
        let Some(reloads) = &self.reloads else {
            let why = "reloads by HTTP are off; send SIGHUP, or start the agent with --enable-reload\n";
            return reply(StatusCode::FORBIDDEN, TEXT, why);
        };
        let (answer, outcome) = oneshot::channel();
        let outcome = if reloads.send(answer).await.is_ok() { outcome.await.ok() } else { None };
        match outcome {
            Some(Reloaded::Done) => reply(StatusCode::OK, TEXT, "reloaded\n"),
            Some(Reloaded::Refused(why)) => reply(StatusCode::INTERNAL_SERVER_ERROR, TEXT, why + "\n"),
            None => reply(StatusCode::SERVICE_UNAVAILABLE, TEXT, "the agent is stopping\n"),
        }
    }
}

fn reply(status: StatusCode, kind: &'static str, body: impl Into<Bytes>) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}
