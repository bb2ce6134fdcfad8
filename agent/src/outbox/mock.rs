//! A receiver on loopback for tests. It runs on a thread of its own, so that blocking and async tests can use it.
#![allow(dead_code, reason = "each test uses a part of it")]
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use bytes::Bytes;
use http::HeaderMap;
use tokio::runtime::Runtime;
use trine_test_kit::{mock, until, until_blocking};

use super::{BackoffConfig, Bounds, ClientConfig, Outbox, Protocol, push};
use crate::line::Labels;
use crate::status::StatusBoard;

/// Longest wait of a test for a condition.
pub(crate) const PATIENCE: Duration = Duration::from_mins(1);
/// Bounds that no usual test reaches.
pub(crate) const BOUNDS: Bounds = Bounds { disk_bytes: 64 << 20, memory_bytes: 16 << 20 };

/// The receiver. It answers 204 until it is told otherwise.
pub(crate) struct Mock {
    server: mock::Mock,
    inner: Arc<Inner>,
    runtime: Option<Runtime>,
}

type Answering = Box<dyn FnMut(&Request) -> Reply + Send>;

struct Inner {
    answer: Mutex<Answering>,
    requests: Mutex<Vec<Request>>,
    arrived: Condvar,
}

/// A request that has arrived.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) path: String,
    pub(crate) protocol: Protocol,
    pub(crate) tenant: Option<String>,
    pub(crate) headers: HeaderMap,
    /// The bytes that were sent.
    pub(crate) body: Bytes,
    /// The protobuf message, without compression.
    pub(crate) message: Vec<u8>,
    /// Status of the answer. It is 0 for silence, and while the answer is being chosen.
    pub(crate) status: u16,
}

/// A line of a Loki push.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Received {
    pub(crate) labels: Labels,
    pub(crate) tenant: Option<String>,
    pub(crate) time_ns: i64,
    pub(crate) text: Vec<u8>,
    pub(crate) metadata: Vec<(String, String)>,
}

/// An answer. The status 0 stands for silence.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reply {
    pub(crate) status: u16,
    pub(crate) headers: Vec<(&'static str, String)>,
    pub(crate) body: Vec<u8>,
}

impl Reply {
    pub(crate) fn new(status: u16, body: impl Into<Vec<u8>>) -> Self {
        Self { status, headers: Vec::new(), body: body.into() }
    }
}

impl Mock {
    pub(crate) fn start() -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let answer = Mutex::new(Box::new(|_: &Request| Reply::new(204, "")) as Box<_>);
        let inner = Arc::new(Inner { answer, requests: Mutex::default(), arrived: Condvar::new() });
        let shared = inner.clone();
        let server = mock::Mock::start_at(([127, 0, 0, 1], 0).into(), move |request| handle(shared.clone(), request));
        Self { server, inner, runtime: Some(runtime) }
    }

    /// `http://127.0.0.1:PORT`, without a path.
    pub(crate) fn url(&self) -> String {
        self.server.url.clone()
    }

    /// A client of this receiver, with short pauses and a timeout that a slow machine keeps.
    pub(crate) fn client(&self) -> ClientConfig {
        let backoff_config =
            BackoffConfig { min_period: Duration::from_millis(5), max_period: Duration::from_millis(50) };
        ClientConfig { name: "mock".to_owned(), backoff_config, timeout: PATIENCE, ..ClientConfig::new(self.url()) }
    }

    /// Opens an outbox that sends to this receiver. It runs on the receiver's runtime, so the test needs none.
    pub(crate) fn outbox(&self, dir: &Path, bounds: Bounds, board: &StatusBoard) -> Outbox {
        let _runtime = self.runtime().enter();
        Outbox::open(dir, &self.client(), bounds, board).unwrap()
    }

    /// The receiver's runtime, for `block_on` in a test that has none.
    pub(crate) fn runtime(&self) -> &Runtime {
        self.runtime.as_ref().unwrap()
    }

    /// Gives all further requests this status.
    pub(crate) fn answer(&self, status: u16) {
        self.answer_with(move |_| Reply::new(status, ""));
    }

    pub(crate) fn answer_with(&self, answer: impl FnMut(&Request) -> Reply + Send + 'static) {
        *self.inner.answer.lock().unwrap() = Box::new(answer);
    }

    /// All requests in their order of arrival, also refused and repeated ones.
    pub(crate) fn requests(&self) -> Vec<Request> {
        self.inner.requests.lock().unwrap().clone()
    }

    /// Requests of one protocol that got a success, without byte-equal repeats.
    pub(crate) fn accepted(&self, protocol: Protocol) -> Vec<Request> {
        accepted(&self.inner.requests.lock().unwrap(), protocol).cloned().collect()
    }

    /// Lines of the accepted pushes in their order of arrival. A byte-equal repeat of a push adds none, as in Trine.
    pub(crate) fn lines(&self) -> Vec<Received> {
        lines(&self.inner.requests.lock().unwrap())
    }

    /// Texts of [`Self::lines`].
    pub(crate) fn texts(&self) -> Vec<String> {
        self.lines().iter().map(|line| String::from_utf8_lossy(&line.text).into_owned()).collect()
    }

    /// Blocks until the condition holds for all requests so far. Panics after [`PATIENCE`].
    #[track_caller]
    pub(crate) fn wait_for(&self, holds: impl Fn(&[Request]) -> bool) {
        let requests = self.inner.requests.lock().unwrap();
        let (requests, wait) = self.inner.arrived.wait_timeout_while(requests, PATIENCE, |all| !holds(all)).unwrap();
        let counts = (requests.len(), lines(&requests).len());
        drop(requests);
        assert!(
            !wait.timed_out(),
            "the receiver waited in vain, and has these numbers of requests and lines: {counts:?}"
        );
    }

    /// Blocks until there are at least `count` lines, and returns all.
    #[track_caller]
    pub(crate) fn wait_for_lines(&self, count: usize) -> Vec<Received> {
        self.wait_for(|requests| lines(requests).len() >= count);
        self.lines()
    }

    /// Waits like [`Self::wait_for`] without blocking the caller's runtime.
    pub(crate) async fn until(&self, holds: impl Fn(&[Request]) -> bool) {
        let holds = || holds(&self.inner.requests.lock().unwrap()).then_some(());
        let probe = || std::future::ready(holds().ok_or_else(|| format!("the receiver has {:?}", self.texts())));
        until("the requests", PATIENCE, probe).await;
    }

    /// Waits like [`Self::wait_for_lines`] without blocking the caller's runtime.
    pub(crate) async fn until_lines(&self, count: usize) -> Vec<Received> {
        self.until(|requests| lines(requests).len() >= count).await;
        self.lines()
    }
}

impl Drop for Mock {
    fn drop(&mut self) {
        self.runtime.take().unwrap().shutdown_background();
    }
}

impl Request {
    /// The lines of a Loki push.
    pub(crate) fn lines(&self) -> Vec<Received> {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let mut lines = Vec::new();
        for stream in push::decode(&self.message).unwrap() {
            lines.extend(stream.entries.iter().map(|entry| Received {
                labels: stream.labels.iter().cloned().collect(),
                tenant: self.tenant.clone(),
                time_ns: entry.time_ns,
                text: entry.line.to_vec(),
                metadata: entry.metadata.iter().map(|(name, value)| (text(name), text(value))).collect(),
            }));
        }
        lines
    }
}

/// Makes a temporary folder for outboxes, below `target`.
///
/// An outbox makes its folder again if that vanishes, and a task may hold the outbox beyond the end of its test.
pub(crate) fn outbox_dir() -> tempfile::TempDir {
    let parent = trine_test_kit::target_dir().join("tmp");
    std::fs::create_dir_all(&parent).unwrap();
    tempfile::tempdir_in(parent).unwrap()
}

/// Blocks until a condition holds. Panics after [`PATIENCE`].
#[track_caller]
pub(crate) fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let place = std::panic::Location::caller();
    until_blocking(what, PATIENCE, || holds().then_some(()).ok_or_else(|| format!("at {place}")));
}

fn accepted(requests: &[Request], protocol: Protocol) -> impl Iterator<Item = &Request> {
    let mut seen = std::collections::HashSet::new();
    let stored =
        requests.iter().filter(move |request| request.protocol == protocol && (200..260).contains(&request.status));
    stored.filter(move |request| seen.insert((&request.tenant, &request.body[..])))
}

fn lines(requests: &[Request]) -> Vec<Received> {
    accepted(requests, Protocol::LokiPush).flat_map(Request::lines).collect()
}

async fn handle(inner: Arc<Inner>, request: mock::Request) -> mock::Response {
    let mock::Request { path, headers, body, .. } = request;
    let header = |name: &str| headers.get(name).map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
    let is_it = |protocol: &Protocol| {
        path.ends_with(protocol.path()) && header("content-type").as_deref() == Some(protocol.headers()[0].1)
    };
    let protocol = Protocol::ALL.into_iter().find(is_it).unwrap_or(Protocol::LokiPush);
    let message = protocol.decompress(&body).unwrap();
    let tenant = header("x-scope-orgid");
    let mut request = Request { path, protocol, tenant, headers, body, message, status: 0 };
    let reply = (inner.answer.lock().unwrap())(&request);
    request.status = reply.status;
    inner.requests.lock().unwrap().push(request);
    inner.arrived.notify_all();
    if reply.status == 0 {
        return std::future::pending().await;
    }
    let response = http::Response::builder().status(reply.status);
    let response = reply.headers.into_iter().fold(response, |response, (name, value)| response.header(name, value));
    response.body(reply.body.into()).unwrap()
}
