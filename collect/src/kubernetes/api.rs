//! Requests to an API server: one object, a list in pages, a watch.
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{Request, StatusCode};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::timeout;

use super::access::Server;
use super::decode::{self, Event, Page};
use super::error::{OBJECTS_MAX, PAGES_MAX};
use super::object::Object;
use super::{Access, Error, Kind, Query};
use crate::http::{HttpClient, HttpLimits};

/// Objects of one page.
const PAGE_OBJECTS: &str = "500";
const PAGE: HttpLimits = HttpLimits { timeout: Duration::from_secs(60), answer_bytes_max: 64 << 20 };
/// Limits for one object. Kubernetes stores none above 1.5 MiB.
const OBJECT: HttpLimits = HttpLimits { timeout: Duration::from_secs(15), answer_bytes_max: 8 << 20 };
/// Seconds after which the server ends a watch. Only this end is sure to come, because bookmarks are optional.
const WATCH_SECONDS: &str = "50";
/// Time without a byte after which a watch counts as dead. It is longer than a whole watch.
const SILENCE: Duration = Duration::from_secs(60);

/// Age that a list may have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Freshness {
    /// The server answers from its cache, in one page.
    Any,
    /// The server answers from its cache, once that has reached this version.
    NotOlderThan(String),
    /// The server answers in pages, and may have to read all objects of the kind from etcd.
    Newest,
}

/// Client of one API server.
pub(crate) struct Api {
    url: String,
    client: HttpClient,
}

impl Api {
    /// Finds the server and the credentials. No request is sent yet.
    pub(crate) async fn connect(access: &Access) -> Result<Self, Error> {
        Self::new(&access.server().await?)
    }

    pub(super) fn new(server: &Server) -> Result<Self, Error> {
        Ok(Self { url: server.url.trim_end_matches('/').to_owned(), client: HttpClient::new(&server.http)? })
    }

    /// Reads one object. Returns `None` if it does not exist.
    pub(crate) async fn object<T: DeserializeOwned>(
        &self,
        kind: Kind,
        namespace: &str,
        name: &str,
    ) -> Result<Option<T>, Error> {
        let request = self.request(&Query::new(kind, namespace).object_path(name))?;
        match self.send(request, OBJECT).await {
            Ok(body) => Ok(Some(serde_json::from_slice(&body)?)),
            Err(Error::Refused { code: 404, .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(super) async fn replace(&self, kind: Kind, namespace: &str, name: &str, object: &Value) -> Result<(), Error> {
        let request = Request::put(format!("{}{}", self.url, Query::new(kind, namespace).object_path(name)))
            .header(ACCEPT, "application/json")
            .header(CONTENT_TYPE, "application/json")
            .body(Bytes::from(object.to_string()))?;
        self.send(request, OBJECT).await.map(drop)
    }

    /// Reads all pages of a list. Returns the objects and the version of the list.
    pub(crate) async fn list(&self, query: &Query, freshness: &Freshness) -> Result<(Vec<Object>, String), Error> {
        let mut objects = Vec::new();
        let mut path = match freshness {
            Freshness::Any => query.list_path(&[("limit", PAGE_OBJECTS), ("resourceVersion", "0")]),
            // With a limit, the server would read exactly this version from etcd.
            Freshness::NotOlderThan(version) => query.list_path(&[("resourceVersion", version)]),
            Freshness::Newest => query.list_path(&[("limit", PAGE_OBJECTS)]),
        };
        for _ in 0..PAGES_MAX {
            let page = self.page(query.kind, &path, PAGE.answer_bytes_max).await?;
            objects.extend(page.objects);
            if objects.len() > OBJECTS_MAX {
                break;
            }
            if page.next.is_empty() {
                return Ok((objects, page.version));
            }
            path = query.list_path(&[("limit", PAGE_OBJECTS), ("continue", &page.next)]);
        }
        Err(Error::LongList)
    }

    /// Reads one page of a list.
    pub(super) async fn page(&self, kind: Kind, path: &str, answer_bytes_max: usize) -> Result<Page, Error> {
        let body = self.send(self.request(path)?, HttpLimits { answer_bytes_max, ..PAGE }).await?;
        Ok(tokio::task::spawn_blocking(move || decode::page(kind, &body)).await??)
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
            return Err(Error::from_answer(&head, &body.to_bytes()));
        }
        Ok(Events { kind: query.kind, body, buffer: BytesMut::new(), searched_bytes: 0 })
    }

    async fn send(&self, request: Request<Bytes>, limits: HttpLimits) -> Result<Bytes, Error> {
        let (head, body) = self.client.send(request, limits).await?.into_parts();
        if head.status.is_success() { Ok(body) } else { Err(Error::from_answer(&head, &body)) }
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
                return Err(Error::LongEvent { bytes_max: OBJECT.answer_bytes_max });
            }
            // Half a line at the end is dropped. The next watch begins before its event.
            let frame = timeout(SILENCE, self.body.frame()).await.map_err(|_| Error::Silent(SILENCE))?;
            let Some(frame) = frame else { return Ok(None) };
            if let Some(data) = frame?.data_ref() {
                self.buffer.extend_from_slice(data);
            }
        }
    }
}
