//! Requests of an import: one at a time, at the pace that the cluster allows, and repeated while the cluster is busy.
use std::time::{Duration, Instant};

use bytes::Bytes;
use reqwest::header::HeaderMap;
use reqwest::{Method, RequestBuilder, StatusCode};
use serde_json::Value as Json;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;

use super::pace::Pace;
use crate::client::{Client, Failure, quoted, retry_after};
use crate::error::{Error, io, root_cause};
use crate::import::ImportFlags;
use crate::transfer::bar::Bar;
use crate::transfer::body::Body;

const TIMEOUT: Duration = Duration::from_secs(60);
/// Time for which a request is repeated.
const PATIENCE: Duration = Duration::from_secs(300);
const WAIT_MAX: Duration = Duration::from_secs(60);
/// Statuses with which the cluster refuses facts for good. The import goes on after them.
const ABOUT_FACTS: [u16; 4] = [400, 409, 413, 422];

/// A request on its way. The next one is built meanwhile.
pub(super) struct Sent {
    pub(super) request: Body,
    started: Instant,
    /// The outcome of the running try, and its duration.
    outcome: JoinHandle<(Result<Reply, reqwest::Error>, Duration)>,
}

pub(super) struct Reply {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    pub(super) body: Bytes,
}

impl Reply {
    /// The start of the body in one line.
    pub(super) fn text(&self) -> String {
        quoted(String::from_utf8_lossy(&self.body).trim().replace('\n', "; ").as_bytes())
    }
}

pub(super) struct Sender {
    runtime: Runtime,
    client: Client,
    pace: Pace,
    /// End of the rest after the last request. Reading the next one is part of the rest.
    rested_at: Instant,
}

impl Sender {
    pub(super) fn new(flags: &ImportFlags) -> Result<Self, Error> {
        let runtime =
            Builder::new_multi_thread().worker_threads(1).enable_all().build().map_err(io("start the runtime"))?;
        let client = Client::new(&flags.url, &flags.sign_in, TIMEOUT)?.for_tenant(flags.tenant.as_deref());
        Ok(Self { runtime, client, pace: Pace::new(flags.rate).resting(!flags.full_speed), rested_at: Instant::now() })
    }

    pub(super) fn get(&self, path: &str) -> Result<Json, Failure> {
        self.runtime.block_on(self.client.get(path, &[]))
    }

    /// Runs another request to its end.
    pub(super) fn wait_for<T>(&self, request: impl Future<Output = T>) -> T {
        self.runtime.block_on(request)
    }

    pub(super) fn request_facts(&self) -> u64 {
        self.pace.request_facts()
    }

    /// Starts a try once the pace allows it.
    pub(super) fn start(&self, request: Body) -> Sent {
        std::thread::sleep(self.rested_at.saturating_duration_since(Instant::now()));
        let post = self.client.request(Method::POST, request.format.path()).body(request.bytes.clone());
        let post = request.format.headers().iter().fold(post, |post, (name, value)| post.header(*name, *value));
        let started = Instant::now();
        Sent { request, started, outcome: self.runtime.spawn(async move { (try_once(post).await, started.elapsed()) }) }
    }

    /// Retries a request until the cluster has stored its facts, or has refused some for good. A retry adds nothing (P3).
    pub(super) fn finish(&mut self, mut sent: Sent, bar: &Bar) -> Result<Reply, Error> {
        let deadline = Instant::now() + PATIENCE;
        let mut tries = 0;
        loop {
            let Sent { request, started, outcome } = sent;
            let (outcome, took) = self.runtime.block_on(outcome).map_err(|error| io("send a request")(error.into()))?;
            let (failure, asked) = match outcome {
                Ok(reply) if reply.status.is_success() || ABOUT_FACTS.contains(&reply.status.as_u16()) => {
                    self.rested_at = started + took + self.pace.answered(request.facts, took);
                    return Ok(reply);
                }
                Ok(reply) => (
                    Failure::Refused { url: self.client.url.clone(), status: reply.status, text: reply.text() },
                    retry_after(&reply.headers),
                ),
                Err(error) => (
                    Failure::Silent {
                        url: self.client.url.clone(),
                        flag: "--url",
                        cause: root_cause(&error.without_url()),
                    },
                    None,
                ),
            };
            let may_pass = failure.is_temporary()
                || matches!(&failure, Failure::Refused { status, .. } if status.is_server_error());
            if !may_pass || Instant::now() > deadline {
                return Err(Error::Import(format!("{failure}; run the command again to continue the import")));
            }
            let wait = asked.unwrap_or(Duration::from_secs(1 << tries.min(4))).clamp(Duration::from_secs(1), WAIT_MAX);
            if tries == 0 {
                self.pace.refused(request.facts, wait);
                bar.note(format_args!("waiting, and slowing down: {failure}"))?;
            }
            tries += 1;
            self.rested_at = Instant::now() + wait;
            sent = self.start(request);
        }
    }
}

async fn try_once(post: RequestBuilder) -> Result<Reply, reqwest::Error> {
    let mut reply = post.send().await?;
    let (status, headers) = (reply.status(), std::mem::take(reply.headers_mut()));
    Ok(Reply { status, headers, body: reply.bytes().await? })
}
