//! The HTTP server of the push API and of OTLP. It speaks HTTP/1 and HTTP/2, and bounds the memory of its requests.
use std::convert::Infallible;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use http::Request;
use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tracing::debug;
use trine_api::request::relay::{Memory, Received, Response};
use trine_api::{ApiError, Family};

use super::batches::{Batches, RETRY_AFTER_S};
use super::report::Report;
use super::running::{Stop, accept_all};
use super::tls;
use crate::outbox::Outbox;

/// Most requests that are read or wait for the disk. Each may hold a window of HTTP/2 beside its counted memory.
const REQUESTS_MAX: usize = 128;
/// Bytes that a client of HTTP/2 may send ahead. Clients are near, so a small window costs no speed.
const WINDOW_BYTES: u32 = 64 << 10;
/// Bytes that are read ahead, and the longest head of a request.
const HEAD_BYTES_MAX: usize = 16 << 10;
/// Time without a request after which a connection is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(150);
/// Time for the open requests of a connection that is closed.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
/// Time for the body of a refused request.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(10);

/// The admission of requests. Listeners that share it share their memory.
pub(crate) struct Gate {
    pub(crate) outboxes: Vec<Outbox>,
    pub(crate) bytes_max: usize,
    memory: Memory,
    requests: Arc<Semaphore>,
    decoder: Arc<Semaphore>,
}

/// A request that is read.
pub(crate) struct Admitted {
    pub(crate) request: Received,
    pub(crate) tenant: Option<String>,
    _place: OwnedSemaphorePermit,
}

impl Gate {
    /// `copies` is the number of copies of a body that exist at once, beside the body itself.
    pub(crate) fn new(outboxes: Vec<Outbox>, bytes_max: usize, copies: usize) -> Self {
        let requests = Arc::new(Semaphore::new(REQUESTS_MAX));
        Self {
            outboxes,
            bytes_max,
            memory: Memory::new(bytes_max, copies),
            requests,
            decoder: Arc::new(Semaphore::new(1)),
        }
    }

    /// Reads a request, if memory and all outboxes have room.
    pub(crate) async fn admit(&self, request: Request<Incoming>) -> Result<Admitted, ApiError> {
        match self.check(request.body().size_hint().lower()).await {
            Ok(place) => {
                let request = self.memory.read(request).await?;
                Ok(Admitted { tenant: request.tenant()?, request, _place: place })
            }
            Err(error) => {
                discard(request).await;
                Err(error)
            }
        }
    }

    async fn check(&self, body_bytes: u64) -> Result<OwnedSemaphorePermit, ApiError> {
        if body_bytes > self.bytes_max as u64 {
            let text =
                format!("the body has {body_bytes} bytes, and the agent has {} for all requests", self.bytes_max);
            return Err(ApiError::TooLarge(text + ": send it in smaller pieces"));
        }
        let place = self.requests.clone().try_acquire_owned().map_err(|_| ApiError::Busy {
            pool: "the agent's queue of requests".to_owned(),
            retry_after_s: RETRY_AFTER_S,
        })?;
        for outbox in &self.outboxes {
            Batches::check_room(outbox).await?;
        }
        Ok(place)
    }

    /// Runs a decoder outside the runtime, one at a time, so that decoders do not take each other's memory.
    pub(crate) async fn decode<T: Send + 'static>(
        &self,
        decode: impl FnOnce() -> Result<T, ApiError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let turn = self.decoder.clone().acquire_owned().await;
        let decoded = tokio::task::spawn_blocking(move || (decode(), drop(turn)).0).await;
        decoded.map_err(|error| ApiError::Internal(format!("the decoder has failed: {error}")))?
    }
}

/// Reads a body and forgets it. A client that cannot finish its request would never see the answer.
pub(crate) async fn discard(request: Request<Incoming>) {
    let mut body = request.into_body();
    if timeout(DISCARD_TIMEOUT, async { while let Some(Ok(_)) = body.frame().await {} }).await.is_err() {
        debug!("the body of a refused request did not end");
    }
}

/// Counts an error, and returns its answer.
pub(crate) fn refuse(error: ApiError, family: Family, from: IpAddr, report: &Report) -> Response {
    let (reason, error) = match error {
        // Some clients drop their data after a 429.
        ApiError::Busy { .. } => {
            ("busy", ApiError::Unavailable { reason: error.to_string(), retry_after_s: RETRY_AFTER_S })
        }
        ApiError::Unavailable { .. } | ApiError::Internal(_) => ("unavailable", error),
        ApiError::TooLarge(_) => ("too_large", error),
        _ => ("invalid", error),
    };
    report.refused(reason, format_args!("refused a request of {from}: {error}"));
    error.respond(family)
}

/// Answers requests until the signal, and then lets open requests finish for a moment.
pub(crate) async fn serve<H, F>(
    listener: TcpListener,
    tls: Option<TlsAcceptor>,
    report: Arc<Report>,
    stop: Stop,
    answer: H,
) where
    H: Fn(Request<Incoming>, IpAddr) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = Response> + Send + 'static,
{
    let connection = |stream, from| {
        let (tls, report, stop, answer) = (tls.clone(), report.clone(), stop.clone(), answer.clone());
        async move {
            tokio::select! {
                wire = open(stream, tls) => match wire {
                    Ok(wire) => exchange(wire, &stop, move |request| answer(request, from)).await,
                    Err(error) => report.failed("connection", format_args!("the connection of {from} has failed: {error}")),
                },
                () = stop.due() => {}
            }
        }
    };
    accept_all(listener, &report, &stop, connection).await;
}

async fn open(stream: TcpStream, tls: Option<TlsAcceptor>) -> std::io::Result<Box<dyn tls::Wire>> {
    stream.set_nodelay(true)?;
    tls::accept(stream, tls.as_ref()).await
}

async fn exchange<F: Future<Output = Response> + Send + 'static>(
    wire: Box<dyn tls::Wire>,
    stop: &Stop,
    answer: impl Fn(Request<Incoming>) -> F,
) {
    let mut builder = Builder::new(TokioExecutor::new());
    builder.http1().timer(TokioTimer::new()).header_read_timeout(IDLE_TIMEOUT).max_buf_size(HEAD_BYTES_MAX);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(REQUESTS_MAX as u32)
        .max_header_list_size(HEAD_BYTES_MAX as u32)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES);
    let activity = Notify::new();
    let service = service_fn(|request| {
        activity.notify_one();
        let answer = answer(request);
        async { Ok::<_, Infallible>(answer.await) }
    });
    let mut connection = pin!(builder.serve_connection(TokioIo::new(wire), service));
    let ended = loop {
        tokio::select! {
            ended = connection.as_mut() => break Ok(ended),
            () = activity.notified() => continue,
            () = sleep(IDLE_TIMEOUT) => {}
            () = stop.due() => {}
        }
        connection.as_mut().graceful_shutdown();
        break timeout(DRAIN_TIMEOUT, connection).await;
    };
    if let Ok(Err(error)) = ended {
        debug!(%error, "a connection has ended");
    }
}
