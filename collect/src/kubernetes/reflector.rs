//! Task that keeps a store equal to the objects of a server. The store keeps its objects while the server fails.
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use super::decode::Event;
use super::error::OBJECTS_MAX;
use super::{Access, Api, Error, Freshness, Query, Store, counters};
use trine_store::error_chain;

/// First pause between two tries. The pause doubles with each try that ends early.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(20);
/// Age from which a watch counts as a success, however it ends.
const STEADY: Duration = Duration::from_secs(10);
const NOT_FOUND: u16 = 404;

struct Reflector {
    access: Access,
    query: Query,
    store: watch::Sender<Store>,
    /// `None` after a failure, because a kubeconfig file may have changed and open connections may be dead.
    api: Option<Api>,
    /// Version up to which the store is complete; `None` if a list must come first.
    version: Option<String>,
    /// Age that the next list may have.
    freshness: Freshness,
    /// Start of the watch of this try.
    opened: Option<Instant>,
}

/// Lists and watches until the task is aborted.
pub(super) async fn run(access: Access, query: Query, store: watch::Sender<Store>) {
    let mut reflector =
        Reflector { access, query, store, api: None, version: None, freshness: Freshness::Any, opened: None };
    let mut pause = PAUSE_MIN;
    loop {
        let mut asked = Duration::ZERO;
        if let Err(error) = reflector.follow().await {
            asked = error.retry_after();
            reflector.recover(&error);
        }
        if reflector.opened.take().is_some_and(|opened| opened.elapsed() >= STEADY) {
            pause = PAUSE_MIN;
        }
        // The random part keeps the nodes from returning to a restarted server at the same moment.
        let share: f64 = rand::random_range(0.5..1.0);
        tokio::time::sleep(pause.mul_f64(share).max(asked.mul_f64(0.5 + share))).await;
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

impl Reflector {
    /// Lists if necessary, and applies the events of one watch.
    async fn follow(&mut self) -> Result<(), Error> {
        let kind = self.query.kind;
        let api = match self.api.take() {
            Some(api) => api,
            None => Api::connect(&self.access).await?,
        };
        let version = match &mut self.version {
            Some(version) => version,
            unknown => {
                let (objects, version) = api.list(&self.query, &self.freshness).await?;
                self.store.send_if_modified(|store| {
                    // An error from before the first list says nothing about these objects.
                    if !store.is_listed {
                        store.error = None;
                    }
                    store.replace(kind, objects)
                });
                unknown.insert(version)
            }
        };
        let mut events = api.watch(&self.query, version).await?;
        self.opened = Some(Instant::now());
        self.store.send_if_modified(|store| store.error.take().is_some());
        while let Some(event) = events.next().await? {
            *version = match event {
                Event::Put { .. } if self.store.borrow().objects.len() > OBJECTS_MAX => return Err(Error::LongList),
                Event::Put { object, version } => {
                    self.store.send_if_modified(|store| store.put(kind, *object));
                    version
                }
                Event::Delete { key, version } => {
                    self.store.send_if_modified(|store| store.delete(kind, &key));
                    version
                }
                Event::Bookmark { version } => version,
                Event::Failure(status) => return Err(Error::from_status(status)),
            };
        }
        self.api = Some(api);
        Ok(())
    }

    /// Decides whether the next try begins with a list, and reports the error unless it is part of normal work.
    fn recover(&mut self, error: &Error) {
        let kind = self.query.kind;
        // A watch continues at its version after trouble with the connection, the token or the server. Lists of many
        // clients would add to that trouble.
        let is_passing = matches!(error, Error::Broken(_) | Error::Http(_) | Error::Kubeconfig { .. })
            || matches!(error.status(), Some(401 | 408 | 429 | 500..));
        let needs_pages = error.is_long_answer() && self.freshness != Freshness::Newest;
        match self.version.take() {
            Some(version) if is_passing && !error.is_unknown_version() => self.version = Some(version),
            // Another server's cache may be behind, and must not bring deleted objects back.
            Some(version) => self.freshness = Freshness::NotOlderThan(version),
            None if error.is_unknown_version() || needs_pages => self.freshness = Freshness::Newest,
            None => {}
        }
        match error.status() {
            _ if error.is_unknown_version() || needs_pages => {}
            // The cluster has no definition of this kind, and therefore no such objects.
            Some(NOT_FOUND) if kind.is_custom() => {
                self.store.send_if_modified(|store| store.replace(kind, Vec::new()) | store.error.take().is_some());
            }
            // Load balancers cut long connections. The next try tells whether the server is away.
            _ if matches!(error, Error::Broken(_)) => {}
            _ => {
                counters::count_failure();
                let text = Some(format!("list and watch {}: {}", self.query, error_chain(error)));
                self.store.send_if_modified(|store| std::mem::replace(&mut store.error, text) != store.error);
            }
        }
    }
}

#[cfg(test)]
mod tests;
