//! One visit of the shop: the spans of its trace, and the log lines that belong to them.
use rand::Rng;
use rand::rngs::StdRng;
use rand::seq::IteratorRandom;

use super::map::{Call, Endpoint, PODS, Pod, VISITS};

/// Time of a request on the network, in each direction.
const NETWORK_NS: i64 = 300_000;
/// Share of the requests that fail in the leaking pod during an incident.
const FAILING_SHARE: f64 = 0.85;
const TIMEOUT: &str = "card authorization timed out: the process paused for garbage collection";

#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    /// Answers a request of another service, or of a user.
    Server {
        endpoint: &'static Endpoint,
    },
    /// Calls another service.
    Client {
        endpoint: &'static Endpoint,
    },
    Database {
        system: &'static str,
        operation: &'static str,
        statement: &'static str,
    },
}

#[derive(Clone, Debug)]
pub(super) struct Span {
    pub(super) trace_id: u128,
    pub(super) id: u64,
    pub(super) parent: Option<u64>,
    pub(super) pod: &'static Pod,
    pub(super) kind: Kind,
    pub(super) start_ns: i64,
    pub(super) end_ns: i64,
    /// HTTP status. A database call has 200.
    pub(super) status: u16,
    pub(super) error: Option<String>,
}

impl Span {
    pub(super) fn name(&self) -> String {
        match self.kind {
            Kind::Server { endpoint } => format!("{} {}", endpoint.method, endpoint.route),
            Kind::Client { endpoint } => format!("{} {}", endpoint.method, endpoint.service),
            Kind::Database { operation, .. } => operation.to_owned(),
        }
    }

    pub(super) fn seconds(&self) -> f64 {
        (self.end_ns - self.start_ns) as f64 / 1e9
    }

    /// The line that a server logs for its request.
    pub(super) fn line(&self) -> Option<Line> {
        let Kind::Server { endpoint: Endpoint { method, route, .. } } = self.kind else { return None };
        let fields =
            format!("method={method} route={route} status={} duration_ms={:.0}", self.status, self.seconds() * 1e3);
        let (level, text) = match &self.error {
            Some(error) => (Level::Error, format!("msg=\"request failed\" {fields} error={error:?}")),
            None if self.seconds() > 0.5 => (Level::Warn, format!("msg=\"slow request\" {fields}")),
            None => (Level::Info, format!("msg=\"request served\" {fields}")),
        };
        Some(Line { pod: self.pod, time_ns: self.end_ns - 1000, level, text, span: Some((self.trace_id, self.id)) })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Level {
    Info,
    Warn,
    Error,
}

#[derive(Clone, Debug)]
pub(super) struct Line {
    pub(super) pod: &'static Pod,
    pub(super) time_ns: i64,
    pub(super) level: Level,
    pub(super) text: String,
    /// Ids of the trace and the span.
    pub(super) span: Option<(u128, u64)>,
}

/// The spans of a visit that ends at `end_ns`. Children come before their parents.
pub(super) fn visit(rng: &mut StdRng, end_ns: i64, is_incident: bool) -> Vec<Span> {
    let first = match rng.random_range(0..100) {
        0..40 => &VISITS[0],
        40..60 => &VISITS[1],
        _ => &VISITS[2],
    };
    let mut tracer = Tracer { trace_id: rng.random::<u128>() | (1 << 127), rng, is_incident, spans: Vec::new() };
    // The visit is timed from 0 and moved afterwards, so that no span ends in the future.
    let shift_ns = end_ns - tracer.serve(first, None, 0).end_ns;
    let moved = |span: Span| Span { start_ns: span.start_ns + shift_ns, end_ns: span.end_ns + shift_ns, ..span };
    tracer.spans.into_iter().map(moved).collect()
}

struct Tracer<'a> {
    rng: &'a mut StdRng,
    trace_id: u128,
    is_incident: bool,
    spans: Vec<Span>,
}

impl Tracer<'_> {
    /// A duration around the usual one, with a longer tail above it.
    fn duration_ns(&mut self, usual_ms: f64) -> i64 {
        (usual_ms * 1e6 * (self.rng.random::<f64>() + self.rng.random::<f64>() - 1.0).exp()) as i64
    }

    fn open(&mut self, pod: &'static Pod, kind: Kind, parent: Option<u64>, start_ns: i64) -> Span {
        let id = self.rng.random::<u64>() | (1 << 63);
        Span { trace_id: self.trace_id, id, parent, pod, kind, start_ns, end_ns: start_ns, status: 200, error: None }
    }

    fn close(&mut self, span: Span) -> Span {
        self.spans.push(span.clone());
        span
    }

    fn serve(&mut self, endpoint: &'static Endpoint, parent: Option<u64>, start_ns: i64) -> Span {
        let pod = PODS.iter().filter(|pod| pod.service == endpoint.service).choose(self.rng).unwrap_or(&PODS[0]);
        let mut span = self.open(pod, Kind::Server { endpoint }, parent, start_ns);
        span.end_ns += self.duration_ns(endpoint.work_ms * 0.7);
        if self.is_incident && pod.leaks() {
            let fails = self.rng.random_bool(FAILING_SHARE);
            span.end_ns +=
                self.rng.random_range(if fails { 2_000_000_000..2_600_000_000 } else { 600_000_000..1_500_000_000 });
            if fails {
                return self.close(Span { status: 500, error: Some(TIMEOUT.to_owned()), ..span });
            }
        }
        for call in endpoint.calls {
            let called = self.call(call, &span);
            span.end_ns = called.end_ns;
            if called.error.is_some() {
                (span.status, span.error) = (502, called.error);
                break;
            }
        }
        span.end_ns += self.duration_ns(endpoint.work_ms * 0.3);
        self.close(span)
    }

    /// The client span of a call that begins at the end of `caller` so far.
    fn call(&mut self, call: &'static Call, caller: &Span) -> Span {
        let span = match *call {
            Call::Http(ref endpoint) => {
                let span = self.open(caller.pod, Kind::Client { endpoint }, Some(caller.id), caller.end_ns);
                let served = self.serve(endpoint, Some(span.id), span.start_ns + NETWORK_NS);
                let error = served.error.map(|_| format!("{} answered {}", endpoint.service, served.status));
                Span { end_ns: served.end_ns + NETWORK_NS, status: served.status, error, ..span }
            }
            Call::Database { system, operation, statement, usual_ms } => {
                let kind = Kind::Database { system, operation, statement };
                let span = self.open(caller.pod, kind, Some(caller.id), caller.end_ns);
                Span { end_ns: span.start_ns + self.duration_ns(usual_ms), ..span }
            }
        };
        self.close(span)
    }
}
