//! The source `loki_push_api`: Loki's push API, and Promtail's path for plain lines.
//!
//! Start at [`PushApi`]. A request gets its 204 only when all outboxes have its lines on disk.
mod config;
mod lines;
#[cfg(test)]
mod tests;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use http::{Method, Request, StatusCode};
use hyper::body::Incoming;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_rustls::TlsAcceptor;
use trine_api::request::relay::{self, Memory, Response};
use trine_api::{ApiError, Family};
use trine_collect::relabel::Rule;

pub use self::config::{ClientAuth, PushApiConfig, PushServer, PushTls};
use self::lines::{Body, Job};
pub use crate::intake::Error;
use crate::intake::batches::Unsafe;
use crate::intake::http::{Gate, discard, refuse, serve};
use crate::intake::labeller::Labeller;
use crate::intake::report::Report;
use crate::intake::running::{Running, Stop};
use crate::intake::time_until;
use crate::intake::tls::{Material, read_pem};
use crate::outbox::Outbox;
use crate::stage::Pipeline;
use crate::status::StatusBoard;

/// A job with a section `loki_push_api`.
#[derive(Clone)]
pub struct PushJob {
    pub name: String,
    pub config: PushApiConfig,
    pub relabel: Vec<Rule>,
    pub pipeline: Pipeline,
}

/// A running listener.
#[derive(Debug)]
pub struct PushApi {
    address: SocketAddr,
    running: Running,
}

struct Server {
    job: Job,
    prefix: String,
    gate: Gate,
    report: Arc<Report>,
    stop: Stop,
    /// Time until which a rate limit that waits wants no more lines.
    pause_end: watch::Sender<Instant>,
}

impl PushApi {
    /// Opens the port. The requests in flight share `memory_bytes`.
    pub async fn start(
        job: PushJob,
        memory_bytes: usize,
        outboxes: Vec<Outbox>,
        board: &StatusBoard,
    ) -> Result<Self, Error> {
        let PushJob { name, config, relabel, pipeline } = job;
        let PushApiConfig { server, labels, use_incoming_timestamp } = config;
        let tls = acceptor(&server.tls).await?;
        let (listener, address) = server.address.listen_tcp().await?;
        let scheme = if tls.is_some() { "https" } else { "http" };
        let report = Report::new("push", &name, format!("{scheme}://{address}"), None, board);
        let (mut running, stop) = Running::new();
        let copies = outboxes.len();
        let server = Arc::new(Server {
            job: Job { labeller: Labeller::new(labels, relabel), pipeline, use_incoming_timestamp },
            prefix: server.prefix.trim_matches('/').to_owned(),
            gate: Gate::new(outboxes, memory_bytes, copies),
            report: report.clone(),
            stop: stop.clone(),
            pause_end: watch::Sender::new(Instant::now()),
        });
        running.spawn(serve(listener, tls, report, stop, move |request, from| server.clone().answer(request, from)));
        Ok(Self { address, running })
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Closes the port, and lets open requests finish for a moment.
    pub async fn stop(self) {
        self.running.stop().await;
    }
}

impl Server {
    async fn answer(self: Arc<Self>, request: Request<Incoming>, from: IpAddr) -> Response {
        let path = request.uri().path().trim_start_matches('/');
        let body = match path.strip_prefix(&self.prefix).unwrap_or_default().trim_start_matches('/') {
            "ready" => return relay::text(StatusCode::OK, "ready".to_owned()),
            "loki/api/v1/push" => Some(Body::Push),
            "api/prom/push" => Some(Body::LegacyPush),
            "promtail/api/v1/raw" => Some(Body::Raw),
            _ => None,
        };
        let (status, advice) = match body {
            Some(body) if request.method() == Method::POST => {
                let stored = self.clone().store(request, body, from).await;
                return stored.unwrap_or_else(|error| refuse(error, Family::Loki, from, &self.report));
            }
            Some(_) => (StatusCode::METHOD_NOT_ALLOWED, "use POST\n"),
            None => (StatusCode::NOT_FOUND, "this port takes /loki/api/v1/push and /promtail/api/v1/raw\n"),
        };
        discard(request).await;
        relay::text(status, advice.to_owned())
    }

    async fn store(
        self: Arc<Self>,
        request: Request<Incoming>,
        body: Body,
        from: IpAddr,
    ) -> Result<Response, ApiError> {
        self.wait_for_rate_limit().await?;
        let mut admitted = self.gate.admit(request).await?;
        let server = self.clone();
        let decode = move || Ok((server.job.read(&mut admitted, body, &server.gate, &server.report)?, admitted));
        let (read, _memory) = self.gate.decode(decode).await?;
        let pause_end = read.pause_until_ns.and_then(|until_ns| Instant::now().checked_add(time_until(until_ns)));
        self.pause_end.send_modify(|end| *end = pause_end.map_or(*end, |own| own.max(*end)));
        read.batches.make_durable(&self.stop).await?;
        self.report.received(read.lines + read.relayed.refused);
        if let Some(reason) = &read.relayed.reason {
            self.report.lost("invalid", read.relayed.refused, 0, format_args!("refused lines of {from}: {reason}"));
        }
        Ok(read.relayed.answer)
    }

    /// Waits off the debt that earlier requests have made. A sender that gives up meanwhile has added nothing to it.
    async fn wait_for_rate_limit(&self) -> Result<(), Unsafe> {
        loop {
            let end = *self.pause_end.borrow();
            if end <= Instant::now() {
                return Ok(());
            }
            tokio::select! {
                () = tokio::time::sleep_until(end) => {}
                () = self.stop.due() => return Err(Unsafe::Stopping),
            }
        }
    }
}

/// Reads the certificates of a listener. `None` if it has no encryption.
pub(crate) async fn acceptor(config: &PushTls) -> Result<Option<TlsAcceptor>, Error> {
    if *config == PushTls::default() {
        return Ok(None);
    }
    let authority = read_pem(&config.client_ca_file, "").await?;
    let material = Material {
        certificate: read_pem(&config.cert_file, "").await?,
        key: read_pem(&config.key_file, "").await?,
        authority: (config.client_auth_type != ClientAuth::NoClientCert || !authority.is_empty()).then_some(authority),
        allows_anonymous: config.client_auth_type == ClientAuth::VerifyClientCertIfGiven,
        needs_tls13: false,
    };
    material.acceptor().map(Some)
}

/// Reads any bytes as a push request in each form.
#[doc(hidden)]
pub fn fuzz(bytes: &[u8]) {
    let packed = snap::raw::Encoder::new().compress_vec(bytes).unwrap_or_default();
    for (kind, body) in
        [("application/json", bytes), ("application/x-protobuf", bytes), ("application/x-protobuf", &packed)]
    {
        let headers = [(http::header::CONTENT_TYPE, http::HeaderValue::from_static(kind))].into_iter().collect();
        if let Ok(mut request) = Memory::new(8 << 20, 1).take(headers, body.to_vec().into()) {
            drop(trine_api::loki::relay::read_legacy_push(&mut request, &mut lines::Nowhere));
        }
    }
}
