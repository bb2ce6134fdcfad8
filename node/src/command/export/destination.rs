//! The destination of exported traces: standard output, files, or a receiver of OTLP over HTTP.
use std::fs::File;
use std::io::{IsTerminal, Write, stdout};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use prost::Message;
use reqwest::Url;
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};

use crate::cli::{ExportFlags, SignIn};
use crate::error::{Error, chain, io};

/// Statuses after which OTLP allows another try.
const RETRIED: [u16; 4] = [429, 502, 503, 504];
const TRIES: u32 = 6;
const PAUSE_S_MAX: u64 = 60;
const TIMEOUT: Duration = Duration::from_secs(60);
/// A directory has this file until its export is complete.
const MARKER: &str = "PARTIAL";

pub(super) enum Destination {
    Output,
    Files { dir: PathBuf, count: u32 },
    Receiver { http: reqwest::Client, url: Url, headers: HeaderMap },
}

impl Destination {
    pub(super) fn open(flags: &ExportFlags) -> Result<Self, Error> {
        match &flags.to {
            Some(url) => Self::receiver(url.clone(), &flags.to_header),
            None if flags.output != Path::new("-") => Self::files(&flags.output),
            None if stdout().is_terminal() => Err(Error::Export("OTLP is binary; use --output, --to or a pipe".into())),
            None => Ok(Self::Output),
        }
    }

    fn files(dir: &Path) -> Result<Self, Error> {
        let name = dir.display();
        std::fs::create_dir_all(dir).map_err(io(format!("create {name}")))?;
        // An export that failed before its first file has left only the marker.
        if dir.read_dir().map_err(io(format!("list {name}")))?.flatten().any(|entry| entry.file_name() != MARKER) {
            return Err(Error::Export(format!("--output {name} is not empty; name a new directory")));
        }
        File::create(dir.join(MARKER)).map_err(io(format!("write to {name}")))?;
        Ok(Self::Files { dir: dir.to_owned(), count: 0 })
    }

    fn receiver(mut url: Url, headers: &[String]) -> Result<Self, Error> {
        if !["http", "https"].contains(&url.scheme()) {
            return Err(Error::Export(format!("--to {url} must begin with http:// or https://")));
        }
        if url.path() == "/" {
            url.set_path("/v1/traces");
        }
        let header = |text: &String| -> Option<(HeaderName, HeaderValue)> {
            let (name, value) = text.split_once(':')?;
            Some((name.parse().ok()?, value.trim().parse().ok()?))
        };
        let headers = headers.iter().map(header).collect::<Option<_>>();
        let headers = headers.ok_or_else(|| Error::Export("--to-header must have the form `Name: value`".into()))?;
        // The receiver must not see the credentials for the cluster.
        let http = SignIn::default().client_without_token(reqwest::Client::builder().no_proxy().timeout(TIMEOUT));
        Ok(Self::Receiver { http: http.map_err(Error::Export)?, url, headers })
    }

    /// Writes one encoded export.
    pub(super) async fn write(&mut self, batch: Vec<u8>) -> Result<(), Error> {
        match self {
            _ if batch.is_empty() => Ok(()),
            Self::Output => stdout().write_all(&batch).map_err(io("write to standard output")),
            Self::Files { dir, count } => {
                *count += 1;
                let path = dir.join(format!("traces-{count:06}.pb"));
                let write = |mut file: File| file.write_all(&batch).and_then(|()| file.sync_all());
                File::create(&path).and_then(write).map_err(io(format!("write {}", path.display())))
            }
            Self::Receiver { http, url, headers } => {
                let body = Bytes::from(batch);
                let sent = send(|| http.post(url.clone()).headers(headers.clone()).body(body.clone())).await;
                sent.map_err(|reason| Error::Export(format!("{} {reason}", url.origin().ascii_serialization())))
            }
        }
    }

    pub(super) fn finish(self) -> Result<(), Error> {
        match self {
            Self::Output => stdout().flush().map_err(io("write to standard output")),
            Self::Files { dir, .. } => {
                std::fs::remove_file(dir.join(MARKER)).map_err(io(format!("complete {}", dir.display())))
            }
            Self::Receiver { .. } => Ok(()),
        }
    }
}

/// Sends a request until the receiver has taken all its spans. The error says what the receiver did instead.
async fn send(request: impl Fn() -> reqwest::RequestBuilder) -> Result<(), String> {
    let mut failure = String::new();
    let mut pause_s = 0;
    for attempt in 0..TRIES {
        tokio::time::sleep(Duration::from_secs(PAUSE_S_MAX.min(pause_s))).await;
        pause_s = 1 << attempt;
        let reply = match request().header("content-type", "application/x-protobuf").send().await {
            Ok(reply) => reply,
            Err(error) => {
                failure = format!("did not answer: {}", chain(&error));
                continue;
            }
        };
        let status = reply.status();
        pause_s = reply.headers().get("retry-after").and_then(|v| v.to_str().ok()?.parse().ok()).unwrap_or(pause_s);
        let body = reply.bytes().await.map_err(|e| format!("broke off its answer: {}", chain(&e)))?;
        if status.is_success() {
            let partial = ExportTraceServiceResponse::decode(body).ok().and_then(|answer| answer.partial_success);
            return match partial.filter(|partial| partial.rejected_spans > 0) {
                Some(partial) => Err(format!("refused {} spans: {}", partial.rejected_spans, partial.error_message)),
                None => Ok(()),
            };
        }
        let text: String = String::from_utf8_lossy(&body).chars().filter(|c| !c.is_control()).take(300).collect();
        failure = format!("answered {status}: {text}");
        if !RETRIED.contains(&status.as_u16()) {
            break;
        }
    }
    Err(failure)
}
