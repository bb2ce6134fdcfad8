//! One visit of the shop: the spans of its trace, and the log lines that belong to them.
use std::fmt;

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IteratorRandom;

use super::map::{Call, Endpoint, FLEET, PODS, Pod, VISITS};

/// Time of a request on the network, in each direction.
const NETWORK_NS: i64 = 300_000;
/// Share of the requests that fail in the leaking pod during an incident.
const FAILING_SHARE: f64 = 0.85;
const TIMEOUT: &str = "card authorization timed out: the process paused for garbage collection";
/// Ordinary failures of the large shop.
pub(super) const ERRORS: [&str; 3] = ["connection reset by peer", "context canceled", "transaction conflict"];
const CUSTOMERS_COUNT: u32 = 200;

/// State of the shop during one visit.
#[derive(Clone, Copy)]
pub(super) enum Conditions<'a> {
    /// Only the leaking pod ever fails.
    Small { is_failing: bool },
    /// Requests have customers, and a few always fail or are slow.
    Large { is_running: &'a dyn Fn(&Pod) -> bool, fault: Option<Fault<'a>> },
}

/// Effect of a planted incident on the spans that it hits.
#[derive(Clone, Copy)]
pub(super) struct Fault<'a> {
    pub(super) hits: &'a dyn Fn(&Span) -> bool,
    pub(super) error: Option<&'static str>,
    pub(super) delay_ms: f64,
}

/// A customer by rank. Rank `n` has `1 / (n * (n + 1))` of the requests.
#[derive(Clone, Copy, Debug)]
pub(super) struct Customer(u32);

impl fmt::Display for Customer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "c-{}", 1000 + self.0 * 7919 % 9000)
    }
}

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
    pub(super) customer: Option<Customer>,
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

    /// An id that all spans of a trace share.
    pub(super) fn request_id(&self) -> String {
        format!("{:016x}", (self.trace_id >> 64) as u64)
    }

    /// The line that a server logs for its request.
    pub(super) fn line(&self) -> Option<Line> {
        let Kind::Server { endpoint: Endpoint { method, route, .. } } = self.kind else { return None };
        let mut fields =
            format!("method={method} route={route} status={} duration_ms={:.0}", self.status, self.seconds() * 1e3);
        if let Some(customer) = self.customer {
            fields = format!("{fields} customer={customer} request_id={}", self.request_id());
        }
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
pub(super) fn visit(rng: &mut StdRng, end_ns: i64, conditions: Conditions<'_>) -> Vec<Span> {
    let first = match rng.random_range(0..100) {
        0..40 => &VISITS[0],
        40..60 => &VISITS[1],
        _ => &VISITS[2],
    };
    // The time is part of the id, because two runs with one seed must not share traces.
    let trace_id = (rng.random::<u128>() | (1 << 127)) ^ u128::from(end_ns.unsigned_abs());
    let customer = matches!(conditions, Conditions::Large { .. })
        .then(|| Customer(rng.random::<f64>().recip() as u32 % CUSTOMERS_COUNT));
    let mut tracer = Tracer { trace_id, rng, conditions, customer, spans: Vec::new() };
    // The visit is timed from 0 and moved afterwards, so that no span ends in the future.
    let shift_ns = end_ns - tracer.serve(first, None, 0).end_ns;
    let moved = |span: Span| Span { start_ns: span.start_ns + shift_ns, end_ns: span.end_ns + shift_ns, ..span };
    tracer.spans.into_iter().map(moved).collect()
}

struct Tracer<'a> {
    rng: &'a mut StdRng,
    trace_id: u128,
    conditions: Conditions<'a>,
    customer: Option<Customer>,
    spans: Vec<Span>,
}

impl Tracer<'_> {
    /// A duration around the usual one, with a longer tail above it.
    fn duration_ns(&mut self, usual_ms: f64) -> i64 {
        (usual_ms * 1e6 * (self.rng.random::<f64>() + self.rng.random::<f64>() - 1.0).exp()) as i64
    }

    fn open(&mut self, pod: &'static Pod, kind: Kind, parent: Option<u64>, start_ns: i64) -> Span {
        let id = self.rng.random::<u64>() | (1 << 63);
        let Self { trace_id, customer, .. } = *self;
        Span { trace_id, id, parent, pod, kind, start_ns, end_ns: start_ns, status: 200, error: None, customer }
    }

    fn close(&mut self, span: Span) -> Span {
        self.spans.push(span.clone());
        span
    }

    fn choose_pod(&mut self, service: &str) -> Option<&'static Pod> {
        let Conditions::Large { is_running, .. } = self.conditions else {
            return PODS.iter().filter(|pod| pod.service == service).choose(self.rng);
        };
        let pods = FLEET.iter().filter(|pod| pod.service == service && is_running(pod));
        pods.flat_map(|pod| std::iter::repeat_n(pod, pod.place.as_ref().map_or(1, |place| place.weight)))
            .choose(self.rng)
    }

    /// Adds the large shop's delays and failures to the work of a span: the ordinary ones, and the planted one.
    fn disturb(&mut self, span: &mut Span) {
        let Conditions::Large { fault, .. } = self.conditions else { return };
        if self.rng.random_bool(0.01) {
            span.end_ns += (span.end_ns - span.start_ns) * self.rng.random_range(3..30);
        }
        // One service always fails more often than the others, which is no incident.
        let fails = self.rng.random_bool(if span.pod.service == "payment" { 0.01 } else { 0.002 });
        let mut error = fails.then(|| ERRORS[self.rng.random_range(0..ERRORS.len())]);
        if let Some(fault) = fault.filter(|fault| (fault.hits)(span)) {
            span.end_ns += self.duration_ns(fault.delay_ms);
            error = fault.error.or(error);
        }
        span.error = error.map(str::to_owned);
    }

    fn serve(&mut self, endpoint: &'static Endpoint, parent: Option<u64>, start_ns: i64) -> Span {
        let pod = self.choose_pod(endpoint.service).unwrap_or(&PODS[0]);
        let mut span = self.open(pod, Kind::Server { endpoint }, parent, start_ns);
        span.end_ns += self.duration_ns(endpoint.work_ms * 0.7);
        self.disturb(&mut span);
        if span.error.is_some() {
            return self.close(Span { status: 500, ..span });
        }
        if matches!(self.conditions, Conditions::Small { is_failing: true }) && pod.leaks() {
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
                let mut span = self.open(caller.pod, kind, Some(caller.id), caller.end_ns);
                span.end_ns += self.duration_ns(usual_ms);
                self.disturb(&mut span);
                span
            }
        };
        self.close(span)
    }
}
