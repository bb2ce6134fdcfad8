//! Gets the page of a target. Its bytes are charged as they arrive, so no answer can use up the node's memory.
use std::fmt::Write as _;
use std::io::{self, Write};
use std::time::Duration;

use bytes::Bytes;
use flate2::write::MultiGzDecoder;
use http::header::{ACCEPT, ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_TYPE};
use http::{Request, StatusCode};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use trine_store::error_chain;
use trine_store::go_string::quote;

use super::job::Job;
use super::memory::{Held, Memory, NoMemory};
use super::target::Target;
use crate::config::{ScrapeConfig, ScrapeProtocol};
use crate::exposition::{Format, ParseError};
use crate::http::HttpError;
use crate::names::Escaping;

/// A task works on so many bytes of a page before it lets others run.
pub(super) const INLINE_BYTES_MAX: usize = 256 << 10;
/// Compressed bytes of one step. They may become a thousand times as many.
const STEP_BYTES: usize = 4 << 10;

/// The page of a target.
pub struct Body {
    pub(super) format: Format,
    pub(super) bytes: Vec<u8>,
    pub(super) held: Held,
}

/// Reason why a scrape has failed, in Prometheus' words.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    #[error("Get {}: context deadline exceeded", quote(url))]
    Timeout { url: String },
    #[error("server returned HTTP status {0}")]
    Status(StatusCode),
    #[error("body size limit exceeded")]
    BodySize,
    #[error("sample limit exceeded")]
    SampleLimit,
    #[error("target_limit exceeded (number of targets: {targets}, limit: {limit})")]
    TargetLimit { targets: u64, limit: u64 },
    #[error("{0}")]
    LabelLimit(String),
    #[error("{0}")]
    BucketLimit(String),
    #[error(transparent)]
    Memory(#[from] NoMemory),
    #[error(transparent)]
    Page(#[from] ParseError),
    #[error("{0}")]
    Other(String),
}

/// Asks a target for its page, and unpacks it.
pub async fn fetch(job: &Job, target: &Target, memory: &Memory) -> Result<Body, Failure> {
    let config = &job.config;
    let failed = |error: &dyn std::error::Error| {
        Failure::Other(format!("Get {}: {}", quote(&target.url.to_string()), error_chain(error)))
    };
    let request = Request::get(&target.url)
        .header(ACCEPT, accept(config))
        .header(ACCEPT_ENCODING, if config.enable_compression { "gzip" } else { "identity" })
        .header("x-prometheus-scrape-timeout-seconds", (target.timeout_ms as f64 / 1000.0).to_string())
        .body(Bytes::new())
        .map_err(|error| failed(&error))?;
    let (head, answer) = match job.client.open(request, Duration::from_millis(target.timeout_ms)).await {
        Ok(answer) if answer.status() == StatusCode::OK => answer.into_parts(),
        Ok(answer) => return Err(Failure::Status(answer.status())),
        Err(HttpError::Timeout(_)) => return Err(Failure::Timeout { url: target.url.to_string() }),
        Err(error) => return Err(failed(&error)),
    };
    let header = |name| head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let bytes_max = usize::try_from(config.body_size_limit.0).ok().filter(|bytes| *bytes > 0).unwrap_or(usize::MAX);
    let body = Body { format: Format::Text, bytes: Vec::new(), held: memory.nothing() };
    let mut filling = Filling { body, bytes_max, failure: None };
    let read = match header(CONTENT_ENCODING) {
        "gzip" => {
            let mut inflating = MultiGzDecoder::new(&mut filling);
            copy(answer, &mut inflating, |to| to.get_ref().body.bytes.len()).await.and_then(|()| inflating.try_finish())
        }
        _ => copy(answer, &mut filling, |to| to.body.bytes.len()).await,
    };
    let Filling { mut body, failure, .. } = filling;
    read.map_err(|error| failure.unwrap_or_else(|| Failure::Other(error_chain(&error))))?;
    // Prometheus takes an empty page of any type.
    if !body.bytes.is_empty() {
        body.format = Format::of(header(CONTENT_TYPE), config.fallback_scrape_protocol)?;
    }
    Ok(body)
}

/// Writes an answer as it arrives. `len` gives the bytes of the page so far.
async fn copy<W: Write>(mut answer: Incoming, to: &mut W, len: impl Fn(&W) -> usize) -> io::Result<()> {
    let mut turn_bytes = INLINE_BYTES_MAX;
    while let Some(frame) = answer.frame().await {
        let Ok(data) = frame.map_err(broken_answer)?.into_data() else { continue };
        for step in data.chunks(STEP_BYTES) {
            to.write_all(step)?;
            if len(to) > turn_bytes {
                turn_bytes = len(to) + INLINE_BYTES_MAX;
                tokio::task::yield_now().await;
            }
        }
    }
    Ok(())
}

/// Gives an answer that ends before its announced length the words of Prometheus.
fn broken_answer(error: hyper::Error) -> io::Error {
    let cause = std::error::Error::source(&error).and_then(|cause| cause.downcast_ref::<io::Error>());
    let is_cut = cause.is_some_and(|cause| cause.kind() == io::ErrorKind::UnexpectedEof);
    if is_cut { io::Error::other("unexpected EOF") } else { io::Error::other(error) }
}

/// A page that grows within its limits.
struct Filling {
    body: Body,
    bytes_max: usize,
    failure: Option<Failure>,
}

impl Filling {
    fn make_room(&mut self, more: usize) -> Result<(), Failure> {
        let Body { bytes, held, .. } = &mut self.body;
        let len = bytes.len() + more;
        if len >= self.bytes_max {
            return Err(Failure::BodySize);
        }
        if len > bytes.capacity() {
            let capacity = len + (len / 4).max(32 << 10);
            held.set(capacity as u64)?;
            bytes.reserve_exact(capacity - bytes.len());
        }
        Ok(())
    }
}

impl Write for Filling {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.make_room(data.len()).map_err(|failure| io::Error::other(self.failure.insert(failure).clone()))?;
        self.body.bytes.extend_from_slice(data);
        Ok(data.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The header `Accept`: the job's protocols with falling weights.
fn accept(config: &ScrapeConfig) -> String {
    let escaping = match config.metric_name_escaping_scheme.unwrap_or(Escaping::AllowUtf8) {
        Escaping::AllowUtf8 => ";escaping=allow-utf-8",
        Escaping::Underscores => ";escaping=underscores",
        Escaping::Dots => ";escaping=dots",
        Escaping::Values => ";escaping=values",
    };
    let types = config.scrape_protocols.iter().map(|protocol| match protocol {
        ScrapeProtocol::PrometheusProto => {
            ("application/vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;encoding=delimited", "")
        }
        ScrapeProtocol::OpenMetricsText1_0_0 => ("application/openmetrics-text;version=1.0.0", escaping),
        ScrapeProtocol::OpenMetricsText0_0_1 => ("application/openmetrics-text;version=0.0.1", ""),
        ScrapeProtocol::PrometheusText1_0_0 => ("text/plain;version=1.0.0", escaping),
        ScrapeProtocol::PrometheusText0_0_4 => ("text/plain;version=0.0.4", ""),
    });
    let mut header = String::new();
    for ((media_type, escaping), weight) in types.chain([("*/*", "")]).zip((1..=6).rev()) {
        write!(header, "{media_type}{escaping};q=0.{weight},").expect("writing to a String cannot fail");
    }
    header.pop();
    header
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scrape::job::tests::job;

    #[test]
    fn a_target_is_asked_for_the_protocols_of_its_job() {
        let usual = "application/openmetrics-text;version=1.0.0;escaping=allow-utf-8;q=0.6,\
            application/openmetrics-text;version=0.0.1;q=0.5,text/plain;version=1.0.0;escaping=allow-utf-8;q=0.4,\
            text/plain;version=0.0.4;q=0.3,*/*;q=0.2";
        assert_eq!(accept(&job("").config), usual);
        let native = accept(&job("scrape_native_histograms: true").config);
        assert!(native.starts_with("application/vnd.google.protobuf;") && native.ends_with(",*/*;q=0.1"), "{native}");
    }
}
