//! Reads the events of all namespaces as log lines, from a version on (ADR 0071).
//!
//! The reader keeps no copy of the events, and never repeats a request by itself after a failure.
mod line;
#[cfg(test)]
mod tests;

use std::path::Path;
use std::time::Duration;

use serde::de::Error as _;
use tokio::time::{Instant, sleep_until, timeout_at};
use tracing::{debug, warn};

pub use self::line::EventLine;
use super::api::Events;
use super::decode::{self, Event, Page};
use super::object::{Body, Object};
use super::{Access, Api, Error, Kind, Query};

/// Max events of a page, and of a batch from the watch.
const BATCH_EVENTS: usize = 500;
/// Bytes of lines at which a batch from the watch ends.
const BATCH_BYTES: usize = 1 << 20;
/// Max bytes of a page. The largest event that Kubernetes stores fits, also if JSON escapes each of its bytes.
const PAGE_BYTES_MAX: usize = 16 << 20;
/// Time for which a batch waits for more events. It bounds the rate of small writes, and that of new watches.
const GATHER: Duration = Duration::from_millis(500);

/// Lines that were read together.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct EventBatch {
    pub lines: Vec<EventLine>,
    /// Version from which a new reader can continue, once this batch and all earlier ones are stored. It is `None`
    /// before the end of a list.
    pub version: Option<u64>,
}

/// Lists and watches the events of a cluster.
pub struct EventReader {
    access: Access,
    /// `None` after a failure, because a kubeconfig file may have changed and open connections may be dead.
    api: Option<Api>,
    /// All changes up to this version have been returned. It is 0 before the end of the first list.
    version: u64,
    list: Option<Listing>,
    watch: Option<Events>,
}

/// A list that is under way.
struct Listing {
    /// Version of the first page.
    version: Option<u64>,
    /// Token of the next page.
    next: String,
    page_events: usize,
}

impl Listing {
    fn new() -> Self {
        Self { version: None, next: String::new(), page_events: BATCH_EVENTS }
    }
}

impl EventReader {
    /// Reads the changes after `version`, or all events if that is 0. Without a kubeconfig file, it uses the account of
    /// this pod. No request is sent yet.
    pub fn new(kubeconfig: Option<&Path>, version: u64) -> Self {
        let access = kubeconfig.map_or(Access::InCluster, |path| Access::Kubeconfig(path.to_owned()));
        Self { access, api: None, version, list: (version == 0).then(Listing::new), watch: None }
    }

    /// Returns the next batch, which may be empty. The wait ends with the watch, so within about a minute.
    ///
    /// A call after an error continues behind the last batch.
    pub async fn read(&mut self) -> Result<EventBatch, Error> {
        let api = match self.api.take() {
            Some(api) => api,
            None => Api::connect(&self.access).await?,
        };
        let batch = if self.list.is_some() { self.read_page(&api).await } else { self.read_watch(&api).await };
        let batch = batch.or_else(|error| self.recover(error))?;
        self.api = Some(api);
        Ok(batch)
    }

    async fn read_page(&mut self, api: &Api) -> Result<EventBatch, Error> {
        let list = self.list.get_or_insert_with(Listing::new);
        let page = page(api, list.page_events, &list.next).await?;
        let listed = *list.version.get_or_insert(number(&page.version)?);
        if listed < self.version {
            warn!(listed, stored = self.version, "Kubernetes is back at an earlier version, reading all its events");
            self.version = 0;
        }
        // Earlier versions are stored already. A second write would bring back lines that a user has deleted.
        let lines = page.objects.iter().filter_map(|object| line_after(self.version, object)).collect();
        list.next = page.next;
        if !list.next.is_empty() {
            return Ok(EventBatch { lines, version: None });
        }
        self.list = None;
        self.version = listed;
        Ok(EventBatch { lines, version: Some(listed) })
    }

    async fn read_watch(&mut self, api: &Api) -> Result<EventBatch, Error> {
        // A new watch returns a batch soon, also an empty one, so that the caller learns that it works.
        let (mut watch, mut end) = match self.watch.take() {
            Some(watch) => (watch, None),
            None => {
                // After a restore of etcd, a watch from a version that is yet to come would be silent without an error.
                if number(&page(api, 1, "").await?.version)? < self.version {
                    self.list = Some(Listing::new());
                    return Ok(EventBatch::default());
                }
                (api.watch(&query(), &self.version.to_string()).await?, Some(Instant::now() + GATHER))
            }
        };
        let (mut lines, mut bytes, before) = (Vec::new(), 0, self.version);
        while lines.len() < BATCH_EVENTS && bytes < BATCH_BYTES {
            let change = match end {
                Some(end) => timeout_at(end, next_change(&mut watch)).await,
                None => Ok(next_change(&mut watch).await),
            };
            let end = *end.get_or_insert_with(|| Instant::now() + GATHER);
            match change {
                Err(_) => break,
                Ok(Ok(Some((version, line)))) => {
                    bytes += line.as_ref().map_or(0, |line| line.text.len());
                    lines.extend(line);
                    self.version = version;
                }
                Ok(Err(error)) if self.version == before => return Err(error),
                // The lines so far must not get lost. An error that lasts comes again at the start of the next watch.
                Ok(Ok(None) | Err(_)) => {
                    sleep_until(end).await;
                    return Ok(EventBatch { lines, version: Some(self.version) });
                }
            }
        }
        self.watch = Some(watch);
        Ok(EventBatch { lines, version: Some(self.version) })
    }

    /// Chooses the next request after a failure. Returns an empty batch if the failure is part of normal work.
    fn recover(&mut self, error: Error) -> Result<EventBatch, Error> {
        match (&mut self.list, &error) {
            (Some(list), _) if error.is_long_answer() && list.page_events > 1 => {
                list.page_events = list.page_events.div_ceil(10);
            }
            // The rest of the list has a newer version. The watch still begins at the first one, and so misses nothing.
            (Some(list), Error::Refused { code: 410, next, .. }) if !next.is_empty() && *next != list.next => {
                list.next.clone_from(next);
            }
            (Some(list), _) if error.is_unknown_version() => {
                *list = Listing::new();
                return Err(error);
            }
            // Each new watch would end at the same place.
            (None, _) if error.is_unknown_version() || matches!(error, Error::LongEvent { .. }) => {
                debug!(%error, version = self.version, "the watch of events cannot continue, listing them");
                self.list = Some(Listing::new());
            }
            _ => return Err(error),
        }
        Ok(EventBatch::default())
    }
}

fn query() -> Query {
    Query::new(Kind::Event, "")
}

/// Reads a page of the newest state. A list from the server's cache would have all events in one answer.
async fn page(api: &Api, events_max: usize, token: &str) -> Result<Page, Error> {
    let path = query().list_path(&[("limit", &events_max.to_string()), ("continue", token)]);
    api.page(Kind::Event, &path, PAGE_BYTES_MAX).await
}

/// Waits for the next version, and the line that it brings. Returns `None` at the end of the watch. Cancel-safe.
async fn next_change(watch: &mut Events) -> Result<Option<(u64, Option<EventLine>)>, Error> {
    match watch.next().await? {
        None => Ok(None),
        Some(Event::Put { object, version }) => Ok(Some((number(&version)?, line_after(0, &object)))),
        Some(Event::Delete { version, .. } | Event::Bookmark { version }) => Ok(Some((number(&version)?, None))),
        Some(Event::Failure(status)) => Err(Error::from_status(status)),
    }
}

/// Returns the line of an event, unless its last change has this version or an earlier one.
fn line_after(version: u64, object: &Object) -> Option<EventLine> {
    let Body::Event(event) = &object.body else { return None };
    let is_stored = event.metadata.resource_version.parse::<u64>().is_ok_and(|own| own <= version);
    (!is_stored).then(|| EventLine::new(event))
}

/// Reads a version. The versions of one resource are rising numbers.
fn number(version: &str) -> Result<u64, Error> {
    version.parse().map_err(|_| serde_json::Error::custom("its resourceVersion is not a number").into())
}

/// Reads bytes as a page of events and as a line of their watch. It must not panic.
pub fn fuzz(bytes: &[u8]) {
    let mut objects = decode::page(Kind::Event, bytes).map(|page| page.objects).unwrap_or_default();
    if let Ok(Event::Put { object, .. }) = decode::event(Kind::Event, bytes) {
        objects.push(*object);
    }
    for line in objects.iter().filter_map(|object| line_after(0, object)) {
        assert!(line.time_ns > 0 && !line.text.contains(char::is_control), "{line:?}");
    }
}
