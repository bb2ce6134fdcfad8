//! Requests to an API server: one object, a list in pages, a watch.
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::header::ACCEPT;
use http::{Request, StatusCode};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use tokio::time::timeout;

use super::decode::{self, Event, Status};
use super::kubeconfig::KubeconfigError;
use super::object::{Data, Object};
use super::{Access, Kind, Query};
use crate::collect::http::{HttpClient, HttpError, HttpLimits};

/// Objects of one page.
const PAGE_OBJECTS: &str = "500";
/// Objects of one list. Kubernetes is made for 150,000 pods.
pub(super) const OBJECTS_MAX: usize = 500_000;
/// Pages of one list. A page may be empty, because the server applies the selectors after the limit.
const PAGES_MAX: usize = 10_000;
const PAGE: HttpLimits = HttpLimits { timeout: Duration::from_secs(60), answer_bytes_max: 64 << 20 };
/// Limits for one object. Kubernetes stores none above 1.5 MiB.
const OBJECT: HttpLimits = HttpLimits { timeout: Duration::from_secs(15), answer_bytes_max: 8 << 20 };
/// Seconds after which the server ends a watch. Only this end is sure to come, because bookmarks are optional.
const WATCH_SECONDS: &str = "50";
/// Time without a byte after which a watch counts as dead. It is longer than a whole watch.
const SILENCE: Duration = Duration::from_secs(60);
/// Characters of a server's message that are kept.
const MESSAGE_CHARS_MAX: usize = 500;

/// Reason why objects are not known.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("this process runs in no pod, so a kubeconfig file or an api_server must name the cluster")]
    NoPod,
    #[error("read the namespace of this pod")]
    OwnNamespace(#[source] io::Error),
    #[error("read the kubeconfig file {}", path.display())]
    Kubeconfig { path: PathBuf, source: KubeconfigError },
    #[error("the address of the API server is not a URL")]
    Url(#[from] http::Error),
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error("the API server answered {code}: {message}")]
    Refused { code: u16, message: String },
    #[error("read the answer of the API server")]
    Answer(#[from] serde_json::Error),
    #[error("the watch broke")]
    Broken(#[from] hyper::Error),
    #[error("the watch was silent for {SILENCE:?}")]
    Silent,
    #[error("an event of the watch is longer than {} bytes", OBJECT.answer_bytes_max)]
    LongEvent,
    #[error("the list has more than {OBJECTS_MAX} objects or {PAGES_MAX} pages")]
    LongList,
    #[error("the process is stopping")]
    Stopping(#[from] tokio::task::JoinError),
}

impl Error {
    /// HTTP status of a refusal.
    pub(crate) fn status(&self) -> Option<u16> {
        if let Self::Refused { code, .. } = self { Some(*code) } else { None }
    }

    pub(super) fn from_status(Status { code, message }: Status) -> Self {
        Self::Refused { code, message: message.chars().take(MESSAGE_CHARS_MAX).collect() }
    }

    fn from_answer(status: StatusCode, body: &[u8]) -> Self {
        let Status { mut message, .. } = serde_json::from_slice(body).unwrap_or_default();
        if message.is_empty() {
            status.canonical_reason().unwrap_or_default().clone_into(&mut message);
        }
        Self::from_status(Status { code: status.as_u16(), message })
    }
}

/// Client of one API server.
pub(crate) struct Api {
    url: String,
    client: HttpClient,
}

impl Api {
    /// Finds the server and the credentials. No request is sent yet.
    pub(crate) async fn connect(access: &Access) -> Result<Self, Error> {
        let server = access.server().await?;
        Ok(Self { url: server.url.trim_end_matches('/').to_owned(), client: HttpClient::new(&server.http)? })
    }

    /// Reads a Secret or a ConfigMap.
    pub(crate) async fn data(&self, kind: Kind, namespace: &str, name: &str) -> Result<Data, Error> {
        let body = self.get(&Query::new(kind, namespace).object_path(name), OBJECT).await?;
        Ok(serde_json::from_slice(&body)?)
    }

    /// Reads all pages of a list. Returns the objects and the version of the list.
    pub(super) async fn list(&self, query: &Query) -> Result<(Vec<Object>, String), Error> {
        let mut objects = Vec::new();
        let mut next = String::new();
        for _ in 0..PAGES_MAX {
            let body = self.get(&query.list_path(&[("limit", PAGE_OBJECTS), ("continue", &next)]), PAGE).await?;
            let kind = query.kind;
            let page = tokio::task::spawn_blocking(move || decode::page(kind, &body)).await??;
            objects.extend(page.objects);
            if objects.len() > OBJECTS_MAX {
                break;
            }
            if page.next.is_empty() {
                return Ok((objects, page.version));
            }
            next = page.next;
        }
        Err(Error::LongList)
    }

    /// Begins to watch for the changes after a version.
    pub(super) async fn watch(&self, query: &Query, version: &str) -> Result<Events, Error> {
        let path = query.list_path(&[
            ("watch", "true"),
            ("allowWatchBookmarks", "true"),
            ("resourceVersion", version),
            ("timeoutSeconds", WATCH_SECONDS),
        ]);
        let (head, body) = self.client.open(self.request(&path)?, OBJECT.timeout).await?.into_parts();
        if head.status != StatusCode::OK {
            // The status is the error. The body only adds words to it.
            let body = timeout(OBJECT.timeout, Limited::new(body, OBJECT.answer_bytes_max).collect()).await;
            let body = body.ok().and_then(Result::ok).unwrap_or_default();
            return Err(Error::from_answer(head.status, &body.to_bytes()));
        }
        Ok(Events { kind: query.kind, body, buffer: BytesMut::new(), searched_bytes: 0 })
    }

    async fn get(&self, path: &str, limits: HttpLimits) -> Result<Bytes, Error> {
        let (head, body) = self.client.send(self.request(path)?, limits).await?.into_parts();
        if head.status == StatusCode::OK { Ok(body) } else { Err(Error::from_answer(head.status, &body)) }
    }

    fn request(&self, path: &str) -> Result<Request<Bytes>, Error> {
        Ok(Request::get(format!("{}{path}", self.url)).header(ACCEPT, "application/json").body(Bytes::new())?)
    }
}

/// Events of an open watch.
pub(super) struct Events {
    kind: Kind,
    body: Incoming,
    buffer: BytesMut,
    /// Length of the start of `buffer` that holds no end of a line.
    searched_bytes: usize,
}

impl Events {
    /// Waits for the next event. Returns `None` once the server has ended the watch.
    pub(super) async fn next(&mut self) -> Result<Option<Event>, Error> {
        loop {
            if let Some(end) = self.buffer[self.searched_bytes..].iter().position(|byte| *byte == b'\n') {
                let line = self.buffer.split_to(std::mem::take(&mut self.searched_bytes) + end + 1);
                if line.trim_ascii().is_empty() {
                    continue;
                }
                return Ok(Some(decode::event(self.kind, &line)?));
            }
            self.searched_bytes = self.buffer.len();
            if self.buffer.len() > OBJECT.answer_bytes_max {
                return Err(Error::LongEvent);
            }
            // Half a line at the end is dropped. The next watch begins before its event.
            let frame = timeout(SILENCE, self.body.frame()).await.map_err(|_| Error::Silent)?;
            let Some(frame) = frame else { return Ok(None) };
            if let Some(data) = frame?.data_ref() {
                self.buffer.extend_from_slice(data);
            }
        }
    }
}
