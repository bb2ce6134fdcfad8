//! A server that takes exported data over HTTP.
use std::time::Duration;

use bytes::Bytes;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use prost::Message;
use reqwest::header::HeaderMap;
use reqwest::{StatusCode, Url};
use trine_protocol::text::columns::printable;
use trine_protocol::text::plural::counted;

use super::{ExportFlags, ExportSignal};
use crate::client::access::header;
use crate::client::{Http, is_page, quoted, retry_after};
use crate::error::{Error, root_cause};
use crate::transfer::body::{Bodies, Body, Format, TOO_LARGE_ADVICE};
use crate::transfer::remote_write::Counts;

/// Statuses after which OTLP allows another try. Loki's agents try again after them, too.
const RETRIED: [u16; 4] = [429, 502, 503, 504];
const TRIES: u32 = 6;
const PAUSE_MAX: Duration = Duration::from_secs(60);
const TIMEOUT: Duration = Duration::from_secs(60);
/// Ends of the paths at which Prometheus, Mimir, Thanos, Loki and receivers of OTLP take data.
const ENDPOINTS: [&str; 4] = ["/write", "/push", "/v1/receive", "/v1/traces"];

pub(super) struct Receiver {
    http: reqwest::Client,
    url: Url,
    /// The URL of `--to` itself, until an answer shows whether its path is a prefix.
    other_url: Option<Url>,
    headers: HeaderMap,
    bodies: Bodies,
}

struct Reply {
    status: StatusCode,
    headers: HeaderMap,
    body: Bytes,
}

impl Reply {
    /// Whether the path may be wrong. Gateways also refuse unknown paths, or answer with a page to sign in.
    fn is_astray(&self) -> bool {
        matches!(self.status.as_u16(), 300..=399 | 401 | 403..=405) || (self.status.is_success() && is_page(&self.body))
    }

    fn text(&self) -> String {
        format!("answered {}: {}", self.status, quoted(&self.body))
    }
}

/// Whether a URL has the whole path of one signal.
pub(super) fn is_endpoint(url: &Url) -> bool {
    ENDPOINTS.iter().any(|end| url.path().trim_end_matches('/').ends_with(end))
}

impl Receiver {
    /// The receiver at the `url` of `--to`. Unless that is a known endpoint, the path of the format is added.
    pub(super) fn new(flags: &ExportFlags, url: &Url, format: Format) -> Result<Self, Error> {
        if !["http", "https"].contains(&url.scheme()) {
            return Err(Error::Usage(format!("--to {url} must begin with http:// or https://")));
        }
        let may_be_whole = flags.signal != ExportSignal::All && url.path() != "/" && !is_endpoint(url);
        let other_url = may_be_whole.then(|| url.clone());
        let mut url = url.clone();
        if !is_endpoint(&url) {
            let path = format!("{}{}", url.path().trim_end_matches('/'), format.path());
            url.set_path(&path);
        }
        let headers = flags.to_header.iter().map(|text| header(text)).collect::<Option<_>>();
        let headers = headers.ok_or_else(|| Error::Usage("--to-header must have the form `Name: value`".into()))?;
        // The receiver must not see the credentials for the cluster.
        let http = Http::default().timeout(TIMEOUT).build_for_writes()?;
        Ok(Self { http, url, other_url, headers, bodies: Bodies::default() })
    }

    /// Sends a body in parts that the receiver takes. Fails if it refuses any data but exemplars, and counts those that it keeps.
    pub(super) async fn send(&mut self, body: Body) -> Result<u64, Error> {
        let mut exemplars = 0;
        self.bodies.push(body);
        while let Some(part) = self.bodies.pop() {
            let reply = self.post_to_either(&part).await?;
            if reply.status != StatusCode::PAYLOAD_TOO_LARGE {
                exemplars += confirmed(&part, &reply).map_err(|reason| self.failed(&reason))?;
            } else if !self.bodies.halve(&part) {
                let size = counted(part.bytes.len(), "byte[s]");
                return Err(self.failed(&format!("answered 413 to a single record of {size}; {TOO_LARGE_ADVICE}")));
            }
        }
        Ok(exemplars)
    }

    /// Takes the path of `--to` for a prefix, and for the whole path if the receiver has nothing below it.
    async fn post_to_either(&mut self, body: &Body) -> Result<Reply, Error> {
        let reply = self.post(&self.url, body).await?;
        // A proxy refuses a large body before it looks at the path.
        if reply.status == StatusCode::PAYLOAD_TOO_LARGE {
            return Ok(reply);
        }
        let Some(other_url) = self.other_url.take().filter(|_| reply.is_astray()) else { return Ok(reply) };
        let other = self.post(&other_url, body).await?;
        if other.is_astray() {
            let (path, other_path) = (self.url.path(), other_url.path());
            return Err(self.failed(&format!("{} at {path}, and {} at {other_path}", reply.text(), other.status)));
        }
        self.url = other_url;
        Ok(other)
    }

    /// Tries again while the receiver is busy.
    async fn post(&self, url: &Url, body: &Body) -> Result<Reply, Error> {
        let mut failure = String::new();
        let mut pause = Duration::ZERO;
        for attempt in 0..TRIES {
            tokio::time::sleep(PAUSE_MAX.min(pause)).await;
            pause = Duration::from_secs(1 << attempt);
            let request = self.http.post(url.clone()).headers(self.headers.clone()).body(body.bytes.clone());
            let request =
                body.format.headers().iter().fold(request, |request, (name, value)| request.header(*name, *value));
            let mut response = match request.send().await {
                Ok(response) => response,
                Err(error) => {
                    failure = format!("did not answer: {}", root_cause(&error));
                    continue;
                }
            };
            let (status, headers) = (response.status(), std::mem::take(response.headers_mut()));
            let body = response
                .bytes()
                .await
                .map_err(|e| self.failed(&format!("broke off its answer: {}", root_cause(&e))))?;
            let reply = Reply { status, headers, body };
            if !RETRIED.contains(&status.as_u16()) {
                return Ok(reply);
            }
            pause = retry_after(&reply.headers).unwrap_or(pause);
            failure = reply.text();
        }
        Err(self.failed(&failure))
    }

    /// An error that begins with the receiver's name.
    fn failed(&self, reason: &str) -> Error {
        Error::Export(format!("{} {reason}", self.url.origin().ascii_serialization()))
    }
}

/// The exemplars that the receiver has kept. The error says how its reply falls short of taking all other data.
fn confirmed(sent: &Body, reply: &Reply) -> Result<u64, String> {
    if reply.is_astray() {
        return Err(format!("{}; check --to and --to-header", reply.text()));
    }
    if !reply.status.is_success() {
        return Err(reply.text());
    }
    match sent.format {
        Format::Lines => Ok(0),
        Format::Spans => {
            let answer = ExportTraceServiceResponse::decode(reply.body.clone()).unwrap_or_default();
            let Some(partial) = answer.partial_success.filter(|partial| partial.rejected_spans > 0) else {
                return Ok(0);
            };
            Err(format!(
                "refused {}: {}",
                counted(partial.rejected_spans, "span[s]"),
                printable(&partial.error_message)
            ))
        }
        Format::Samples => {
            // A receiver of version 1.0 may take the request for an empty one, and answer with success.
            let unconfirmed =
                "did not confirm the samples, so it does not speak remote write 2.0; export to a file instead";
            let written = Counts::written(&reply.headers).ok_or(unconfirmed)?;
            if written.samples < sent.facts {
                return Err(format!("wrote only {} of {}", written.samples, counted(sent.facts, "sample[s]")));
            }
            Ok(written.exemplars.min(sent.exemplars))
        }
    }
}
