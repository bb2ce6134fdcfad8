//! The old system of a test: a proxy before a real server, its recorded answers, or a model. Each of them can fail on purpose.
//!
//! `TRINE_RECORD=1` makes the long forms renew the files in `recorded/`.
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Arc, Mutex};

use futures::{StreamExt, stream};
use prost::Message;
use tokio::process::Command;
use tokio::sync::Notify;
use trine_test_kit::mock::{self, Body, Response};
use trine_test_kit::{Cluster, Http, Mock, now_ms};

pub(super) use crate::moving::{assert_has, run, trine};

/// A matcher in the recorded requests to Loki 3.4, which the import does not send. It only kept one line of statistics out.
const OWN_STREAMS_MATCHER: &str = "%2C+__aggregated_metric__%3D%22%22";
/// Headers that belong to one connection or moment.
const NOT_FORWARDED: [&str; 5] = ["host", "connection", "content-length", "transfer-encoding", "date"];

#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) method: String,
    /// Path and query.
    pub(super) target: String,
    pub(super) headers: Vec<(String, String)>,
    pub(super) body: Vec<u8>,
}

#[derive(Clone, Debug)]
pub(super) struct Answer {
    pub(super) status: u16,
    pub(super) headers: Vec<(String, String)>,
    pub(super) body: Vec<u8>,
}

#[derive(Clone)]
pub(super) enum Fault {
    Status(u16, String),
    Throttle,
    /// The connection closes after half of the body.
    Cut,
    Redirect(String),
    Edit(fn(&mut Answer)),
}

pub(super) struct Source {
    pub(super) url: String,
    /// The time that the data was built from.
    pub(super) time_ms: i64,
    shared: Arc<Shared>,
    _server: Mock,
}

enum Origin {
    Server { url: String, client: reqwest::Client, recording: Option<String> },
    Model(Box<dyn Fn(&Request) -> Answer + Send + Sync>),
}

type Rule = Box<dyn FnMut(&Request) -> Option<Fault> + Send>;

struct Shared {
    origin: Origin,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    rule: Option<Rule>,
    requests: Vec<Request>,
    answers: BTreeMap<String, Recorded>,
    /// The number of requests that may still pass, and the signal for the first one that is held.
    gate: Option<(u64, Arc<Notify>)>,
}

/// A file in `recorded/`, before zstd.
#[derive(Message)]
struct Recording {
    #[prost(int64, tag = "1")]
    time_ms: i64,
    #[prost(btree_map = "string, message", tag = "2")]
    answers: BTreeMap<String, Recorded>,
}

#[derive(Clone, PartialEq, Message)]
struct Recorded {
    #[prost(uint32, tag = "1")]
    status: u32,
    #[prost(btree_map = "string, string", tag = "2")]
    headers: BTreeMap<String, String>,
    #[prost(bytes = "vec", tag = "3")]
    body: Vec<u8>,
}

impl Source {
    pub(super) async fn before(url: &str) -> Self {
        Self::start(Origin::server(url, None), now_ms())
    }

    pub(super) async fn recording(name: &str, url: &str, time_ms: i64) -> Self {
        Self::start(Origin::server(url, Some(name)), time_ms)
    }

    pub(super) async fn replaying(name: &str) -> Self {
        let bytes = zstd::decode_all(std::fs::File::open(file_of(name)).unwrap()).unwrap();
        let Recording { time_ms, answers } = Recording::decode(&*bytes).unwrap();
        let answers: BTreeMap<_, _> =
            answers.into_iter().map(|(key, answer)| (key.replace(OWN_STREAMS_MATCHER, ""), answer)).collect();
        let answer = move |request: &Request| match answers.get(&request.key()).cloned() {
            Some(Recorded { status, headers, body }) => {
                Answer { status: status as u16, headers: headers.into_iter().collect(), body }
            }
            None => Answer::text(418, format!("not recorded: {}", request.key())),
        };
        Self::start(Origin::Model(Box::new(answer)), time_ms)
    }

    pub(super) async fn answering(answer: impl Fn(&Request) -> Answer + Send + Sync + 'static) -> Self {
        Self::start(Origin::Model(Box::new(answer)), now_ms())
    }

    fn start(origin: Origin, time_ms: i64) -> Self {
        let shared = Arc::new(Shared { origin, state: Mutex::default() });
        let serving = shared.clone();
        let server = Mock::start_at(([127, 0, 0, 1], 0).into(), move |request| serving.clone().serve(request.into()));
        Self { url: server.url.clone(), time_ms, shared, _server: server }
    }

    /// Writes the answers of a recording source, if `TRINE_RECORD` is set.
    pub(super) fn save(&self) {
        if let Origin::Server { recording: Some(name), .. } = &self.shared.origin
            && std::env::var_os("TRINE_RECORD").is_some()
        {
            let answers = self.shared.state.lock().unwrap().answers.clone();
            let bytes = Recording { time_ms: self.time_ms, answers }.encode_to_vec();
            std::fs::write(file_of(name), zstd::encode_all(&*bytes, 17).unwrap()).unwrap();
        }
    }

    /// Replaces the rule by which requests fail.
    pub(super) fn fault(&self, rule: impl FnMut(&Request) -> Option<Fault> + Send + 'static) {
        self.shared.state.lock().unwrap().rule = Some(Box::new(rule));
    }

    pub(super) fn heal(&self) {
        self.fault(|_| None);
    }

    /// Takes the requests since the last call.
    pub(super) fn requests(&self) -> Vec<Request> {
        std::mem::take(&mut self.shared.state.lock().unwrap().requests)
    }

    /// Lets `count` requests pass, and kills the command at the next one.
    pub(super) async fn kill_after(&self, mut command: Command, count: u64) {
        let is_holding = Arc::new(Notify::new());
        self.shared.state.lock().unwrap().gate = Some((count, is_holding.clone()));
        let mut child = command.stdout(Stdio::null()).spawn().unwrap();
        tokio::select! {
            () = is_holding.notified() => child.kill().await.unwrap(),
            status = child.wait() => panic!("the command ended with {status:?} within {count} requests"),
        }
        self.shared.state.lock().unwrap().gate = None;
    }
}

impl Origin {
    fn server(url: &str, recording: Option<&str>) -> Self {
        // The kit's client installs the provider of TLS, without which no other one can be built.
        let url = Http::new(url).base().to_owned();
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        Self::Server { url, client, recording: recording.map(str::to_owned) }
    }
}

impl State {
    fn holds_next(&mut self) -> bool {
        let Some((left, is_holding)) = &mut self.gate else { return false };
        if *left == 0 {
            is_holding.notify_one();
            return true;
        }
        *left -= 1;
        false
    }

    fn fault_of(&mut self, request: &Request) -> Option<Fault> {
        self.requests.push(request.clone());
        self.rule.as_mut()?(request)
    }
}

impl Shared {
    async fn serve(self: Arc<Self>, request: Request) -> Response {
        if self.state.lock().unwrap().holds_next() {
            return std::future::pending().await;
        }
        let fault = self.state.lock().unwrap().fault_of(&request);
        let mut answer = match &fault {
            Some(Fault::Status(status, text)) => Answer::text(*status, text.clone()),
            Some(Fault::Throttle) => Answer::text(429, "too many outstanding requests".to_owned()),
            Some(Fault::Redirect(url)) => return mock::reply(307, &[("location", url)], ""),
            _ => self.ask(&request).await.unwrap_or_else(|error| Answer::text(502, error.to_string())),
        };
        if let Some(Fault::Edit(edit)) = fault {
            edit(&mut answer);
        }
        let headers: Vec<_> = answer.headers.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        if !matches!(fault, Some(Fault::Cut)) {
            return mock::reply(answer.status, &headers, answer.body);
        }
        answer.body.truncate(answer.body.len() / 2);
        // The server sends the first half while the stream yields.
        let end = stream::once(tokio::task::yield_now()).map(|()| Err(std::io::Error::other("cut")));
        mock::reply(answer.status, &headers, Body::from_stream(stream::iter([Ok(answer.body)]).chain(end)))
    }

    async fn ask(&self, request: &Request) -> reqwest::Result<Answer> {
        let (url, client, recording) = match &self.origin {
            Origin::Model(answer) => return Ok(answer(request)),
            Origin::Server { url, client, recording } => (url, client, recording),
        };
        let forwarded = client.request(request.method.parse().unwrap(), format!("{url}{}", request.target));
        let forwarded =
            request.headers.iter().fold(forwarded, |forwarded, (name, value)| forwarded.header(name, value));
        let reply = forwarded.body(request.body.clone()).send().await?;
        let (status, headers) = (reply.status().as_u16(), pairs(reply.headers()));
        let body = reply.bytes().await?.to_vec();
        if recording.is_some() {
            let recorded =
                Recorded { status: status.into(), headers: headers.iter().cloned().collect(), body: body.clone() };
            self.state.lock().unwrap().answers.insert(request.key(), recorded);
        }
        Ok(Answer { status, headers, body })
    }
}

impl From<mock::Request> for Request {
    fn from(request: mock::Request) -> Self {
        let target =
            if request.query.is_empty() { request.path } else { format!("{}?{}", request.path, request.query) };
        Self { method: request.method, target, headers: pairs(&request.headers), body: request.body.to_vec() }
    }
}

impl Request {
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(other, _)| other.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
    }

    /// A parameter of the query or of the form.
    pub(super) fn parameter(&self, name: &str) -> Option<String> {
        let query = self.target.split_once('?').unwrap_or_default().1;
        let url = reqwest::Url::parse(&format!("form:?{query}&{}", String::from_utf8_lossy(&self.body))).ok()?;
        url.query_pairs().find(|(other, _)| other == name).map(|(_, value)| value.into_owned())
    }

    fn key(&self) -> String {
        format!("{} {} {}", self.method, self.target, self.body.escape_ascii())
    }
}

impl Answer {
    fn text(status: u16, text: String) -> Self {
        Self { status, headers: Vec::new(), body: text.into() }
    }
}

fn pairs(headers: &reqwest::header::HeaderMap) -> Vec<(String, String)> {
    let kept = headers.iter().filter(|(name, _)| !NOT_FORWARDED.contains(&name.as_str()));
    kept.map(|(name, value)| (name.to_string(), String::from_utf8_lossy(value.as_bytes()).into_owned())).collect()
}

fn file_of(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/system/switching/recorded/{name}.zst"))
}

/// A node that keeps data for 50 years, so it takes the data of any recording.
pub(super) async fn keeping_node() -> Cluster {
    Cluster::one(&["storage.retention_s=1576800000"]).await
}

/// The counts of the old system and of Trine in each row of an import's table.
pub(super) fn counts_by_day(text: &str) -> Vec<[u64; 2]> {
    let row = regex::Regex::new(r"(?m)^\d{4}-\d\d-\d\d +(\d+) +(\d+) +\d+$").unwrap();
    row.captures_iter(text).map(|found| [1, 2].map(|column| found[column].parse().unwrap())).collect()
}
