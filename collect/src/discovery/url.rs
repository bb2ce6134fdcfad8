//! Targets from HTTP servers that list them in JSON.
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{HeaderValue, Request, StatusCode, Uri};
use trine_store::error_chain;

use super::counters::{HTTP_FAILURES, refresh_failures};
use super::list::{self, ListError};
use super::{Publisher, TargetGroup, interval};
use crate::config::discovery::HttpSdConfig;
use crate::http::{HttpClient, HttpError, HttpLimits};

/// Longest answer.
const ANSWER_BYTES_MAX: usize = 64 << 20;
const LABEL: &str = "__meta_url";

#[derive(Debug, thiserror::Error)]
enum UrlError {
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error("the server answered {0}")]
    Status(StatusCode),
    #[error("the answer has the type {0:?} instead of application/json")]
    Type(Option<HeaderValue>),
    #[error(transparent)]
    List(#[from] ListError),
    #[error("the process is stopping")]
    Stopping(#[from] tokio::task::JoinError),
}

pub(super) async fn run(config: HttpSdConfig, publisher: Publisher) {
    let every = interval(config.refresh_interval);
    let (client, uri) = match (HttpClient::new(&config.http), config.url.parse::<Uri>()) {
        (Ok(client), Ok(uri)) => (client, uri),
        (Err(error), _) => return publisher.report(Some(error_chain(&error))),
        (_, Err(error)) => return publisher.report(Some(format!("the URL cannot be used: {error}"))),
    };
    let failures = refresh_failures("http", &publisher.job);
    loop {
        match ask(&client, &uri, &config.url, every).await {
            Ok(groups) => {
                publisher.publish(groups);
                publisher.report(None);
            }
            Err(error) => {
                failures.fetch_add(1, Relaxed);
                HTTP_FAILURES.fetch_add(1, Relaxed);
                publisher.report(Some(format!("ask {}: {}", uri.host().unwrap_or_default(), error_chain(&error))));
            }
        }
        tokio::time::sleep(every).await;
    }
}

async fn ask(client: &HttpClient, uri: &Uri, url: &str, every: Duration) -> Result<Vec<TargetGroup>, UrlError> {
    let mut request = Request::new(Bytes::new());
    *request.uri_mut() = uri.clone();
    request.headers_mut().insert(ACCEPT, HeaderValue::from_static("application/json"));
    request.headers_mut().insert("x-prometheus-refresh-interval-seconds", HeaderValue::from(every.as_secs()));
    let answer = client.send(request, HttpLimits { timeout: every, answer_bytes_max: ANSWER_BYTES_MAX }).await?;
    if answer.status() != StatusCode::OK {
        return Err(UrlError::Status(answer.status()));
    }
    let kind = answer.headers().get(CONTENT_TYPE);
    let media = kind.and_then(|kind| kind.to_str().ok()?.split(';').next()).unwrap_or_default();
    if !media.trim().eq_ignore_ascii_case("application/json") {
        return Err(UrlError::Type(kind.cloned()));
    }
    let url = url.to_owned();
    Ok(tokio::task::spawn_blocking(move || list::json(answer.body(), &url, (LABEL, &url))).await??)
}
