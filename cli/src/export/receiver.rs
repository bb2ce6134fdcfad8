//! A server that takes exported data over HTTP.
use std::time::Duration;

use bytes::Bytes;
use reqwest::Url;
use reqwest::header::HeaderMap;

use crate::client::Http;
use crate::client::access::header;
use crate::error::{Error, root_cause};

/// Statuses after which OTLP allows another try. Loki's agents try again after them, too.
const RETRIED: [u16; 4] = [429, 502, 503, 504];
const TRIES: u32 = 6;
const PAUSE_S_MAX: u64 = 60;
const TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct Receiver {
    http: reqwest::Client,
    url: Url,
    headers: HeaderMap,
}

impl Receiver {
    /// A URL without a path gets `path`. `headers` have the form `Name: value`.
    pub(super) fn new(mut url: Url, path: &str, headers: &[String]) -> Result<Self, Error> {
        if !["http", "https"].contains(&url.scheme()) {
            return Err(Error::Usage(format!("--to {url} must begin with http:// or https://")));
        }
        if url.path() == "/" {
            url.set_path(path);
        }
        let headers = headers.iter().map(|text| header(text)).collect::<Option<_>>();
        let headers = headers.ok_or_else(|| Error::Usage("--to-header must have the form `Name: value`".into()))?;
        // The receiver must not see the credentials for the cluster.
        Ok(Self { http: Http::default().timeout(TIMEOUT).build()?, url, headers })
    }

    /// Sends a body until the receiver takes it, and returns the answer.
    pub(super) async fn send(&self, content_type: &str, body: Bytes) -> Result<Bytes, Error> {
        Ok(self.send_with(&[("content-type", content_type)], body).await?.1)
    }

    /// The same with the headers of the request and those of the answer.
    pub(super) async fn send_with(&self, headers: &[(&str, &str)], body: Bytes) -> Result<(HeaderMap, Bytes), Error> {
        let mut failure = String::new();
        let mut pause_s = 0;
        for attempt in 0..TRIES {
            tokio::time::sleep(Duration::from_secs(PAUSE_S_MAX.min(pause_s))).await;
            pause_s = 1 << attempt;
            let request = self.http.post(self.url.clone()).headers(self.headers.clone()).body(body.clone());
            let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
            let mut reply = match request.send().await {
                Ok(reply) => reply,
                Err(error) => {
                    failure = format!("did not answer: {}", root_cause(&error));
                    continue;
                }
            };
            let status = reply.status();
            pause_s = reply.headers().get("retry-after").and_then(|v| v.to_str().ok()?.parse().ok()).unwrap_or(pause_s);
            let answer_headers = std::mem::take(reply.headers_mut());
            let answer =
                reply.bytes().await.map_err(|e| self.failed(&format!("broke off its answer: {}", root_cause(&e))))?;
            if status.is_success() {
                return Ok((answer_headers, answer));
            }
            let text: String = String::from_utf8_lossy(&answer).chars().filter(|c| !c.is_control()).take(300).collect();
            failure = format!("answered {status}: {text}");
            if !RETRIED.contains(&status.as_u16()) {
                break;
            }
        }
        Err(self.failed(&failure))
    }

    /// An error that begins with the receiver's name.
    pub(super) fn failed(&self, reason: &str) -> Error {
        Error::Export(format!("{} {reason}", self.url.origin().ascii_serialization()))
    }
}
