//! The source OTLP: logs, metrics and traces by gRPC and HTTP.
//!
//! Start at [`Otlp`]. A request gets the attributes of its pod, shares a batch with the requests that wait beside it, and
//! succeeds only when all outboxes have that batch on disk.
mod batcher;
mod parts;
#[cfg(test)]
mod tests;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use http::{Method, Request};
use hyper::body::Incoming;
use trine_api::ApiError;
use trine_api::otlp::relay::{Transport, read_export};
use trine_api::request::relay::{self, Memory, Response};
use trine_store::model::Signal;

use self::batcher::Batcher;
use self::parts::Parts;
use crate::intake::Address;
pub use crate::intake::Error;
use crate::intake::http::{Gate, discard, refuse, serve};
use crate::intake::report::Report;
use crate::intake::running::Running;
use crate::line::now_ns;
use crate::outbox::Outbox;
use crate::status::StatusBoard;
use crate::targets::Pods;

/// Time after the start in which requests wait for the first list of pods, and the interval at which they look for it.
const PODS_TIMEOUT: Duration = Duration::from_secs(5);
const PODS_LOOK: Duration = Duration::from_millis(50);

/// Addresses of the listeners. `None` leaves one out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OtlpConfig {
    pub grpc: Option<SocketAddr>,
    pub http: Option<SocketAddr>,
}

/// The running listeners.
#[derive(Debug)]
pub struct Otlp {
    addresses: OtlpConfig,
    running: Running,
}

/// One listener, and the things that it shares with the other one.
struct Server {
    transport: Transport,
    gate: Arc<Gate>,
    batcher: Batcher,
    pods: Pods,
    started: Instant,
    report: Arc<Report>,
}

impl Otlp {
    /// Opens the ports. The requests in flight share `memory_bytes`.
    pub async fn start(
        config: OtlpConfig,
        pods: Pods,
        memory_bytes: usize,
        outboxes: Vec<Outbox>,
        board: &StatusBoard,
    ) -> Result<Self, Error> {
        let mut addresses = config;
        let mut listeners = Vec::new();
        for (transport, address) in [(Transport::Grpc, &mut addresses.grpc), (Transport::Http, &mut addresses.http)] {
            if let Some(address) = address {
                let listener;
                (listener, *address) = Address::from(*address).listen_tcp().await?;
                listeners.push((transport, listener, *address));
            }
        }
        let (mut running, stop) = Running::new();
        let (batcher, task) = Batcher::new(outboxes.clone(), stop.clone());
        running.spawn(task);
        // A request is encoded once with its attributes, and then copied into each batch.
        let copies = 1 + outboxes.len();
        let gate = Arc::new(Gate::new(outboxes, memory_bytes, copies));
        for (transport, listener, address) in listeners {
            let scheme = if transport == Transport::Grpc { "grpc" } else { "http" };
            let report = Report::new("otlp", "otlp", format!("{scheme}://{address}"), None, board);
            let (gate, batcher, pods) = (gate.clone(), batcher.clone(), pods.clone());
            let server =
                Arc::new(Server { transport, gate, batcher, pods, started: Instant::now(), report: report.clone() });
            let answer = move |request, from| server.clone().answer(request, from);
            running.spawn(serve(listener, None, report, stop.clone(), answer));
        }
        Ok(Self { addresses, running })
    }

    /// The addresses with the ports that were opened.
    pub fn addresses(&self) -> OtlpConfig {
        self.addresses
    }

    /// Closes the ports, and lets open requests finish for a moment.
    pub async fn stop(self) {
        self.running.stop().await;
    }
}

impl Server {
    async fn answer(self: Arc<Self>, request: Request<Incoming>, from: IpAddr) -> Response {
        let family = self.transport.family(request.headers());
        let error = match signal(self.transport, request.uri().path()) {
            Some(signal) if request.method() == Method::POST => match self.clone().store(request, signal, from).await {
                Ok(answer) => return answer,
                Err(error) => error,
            },
            Some(_) => {
                discard(request).await;
                return relay::text(http::StatusCode::METHOD_NOT_ALLOWED, "use POST\n".to_owned());
            }
            None => {
                let path = request.uri().path().to_owned();
                discard(request).await;
                match self.transport {
                    Transport::Grpc => {
                        ApiError::Unimplemented(format!("{path} is unknown: this port takes OTLP by gRPC"))
                    }
                    Transport::Http => {
                        ApiError::NotFound(format!("{path} is unknown: use /v1/logs, /v1/metrics or /v1/traces"))
                    }
                }
            }
        };
        refuse(error, family, from, &self.report)
    }

    async fn store(
        self: Arc<Self>,
        request: Request<Incoming>,
        signal: Signal,
        from: IpAddr,
    ) -> Result<Response, ApiError> {
        let mut admitted = self.gate.admit(request).await?;
        // Data without the attributes of their pod would begin other streams and series.
        while !self.pods.is_listed() && self.started.elapsed() < PODS_TIMEOUT {
            tokio::time::sleep(PODS_LOOK).await;
        }
        let server = self.clone();
        let decode = move || {
            let mut parts = Parts::new(from, now_ns(), server.gate.bytes_max);
            let request = &mut admitted.request;
            let relayed = read_export(request, server.transport, signal, &mut |part| parts.add(part, &server.pods))?;
            Ok((parts.finish(request)?, relayed, admitted))
        };
        let (parts, relayed, admitted) = self.gate.decode(decode).await?;
        let items: u64 = parts.iter().map(|part| part.items).sum();
        self.batcher.make_durable(parts, admitted).await?;
        self.report.received(items + relayed.refused);
        if let Some(reason) = &relayed.reason {
            self.report.lost("invalid", relayed.refused, 0, format_args!("refused items of {from}: {reason}"));
        }
        Ok(relayed.answer)
    }
}

fn signal(transport: Transport, path: &str) -> Option<Signal> {
    const SERVICES: &str = "/opentelemetry.proto.collector.";
    match (transport, path.strip_prefix(SERVICES), path) {
        (Transport::Grpc, Some("logs.v1.LogsService/Export"), _) | (Transport::Http, _, "/v1/logs") => {
            Some(Signal::Logs)
        }
        (Transport::Grpc, Some("metrics.v1.MetricsService/Export"), _) | (Transport::Http, _, "/v1/metrics") => {
            Some(Signal::Metrics)
        }
        (Transport::Grpc, Some("trace.v1.TraceService/Export"), _) | (Transport::Http, _, "/v1/traces") => {
            Some(Signal::Traces)
        }
        _ => None,
    }
}

/// Reads any bytes as an export request of each signal, in protobuf and in JSON.
#[doc(hidden)]
pub fn fuzz(bytes: &[u8]) {
    const MEMORY_BYTES: usize = 8 << 20;
    let pods = Pods::default();
    for kind in ["application/json", "application/x-protobuf"] {
        for signal in Signal::ALL {
            let headers = [(http::header::CONTENT_TYPE, http::HeaderValue::from_static(kind))].into_iter().collect();
            let Ok(mut request) = Memory::new(MEMORY_BYTES, 1).take(headers, bytes.to_vec().into()) else { return };
            let mut parts = Parts::new(Ipv4Addr::LOCALHOST.into(), 1, MEMORY_BYTES);
            drop(read_export(&mut request, Transport::Http, signal, &mut |part| parts.add(part, &pods)));
        }
    }
}
