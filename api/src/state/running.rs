//! The queries that this node is answering, so that an operator can see and stop them.
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::task::{Context, Poll};
use std::time::Instant;

use tokio::sync::watch;
use trine_protocol::admin::AdminQuery;
use trine_query::memory::Account;

use super::places::Place;
use crate::error::ApiError;

const TEXT_BYTES_MAX: usize = 4096;
const LISTED_MAX: usize = 500;

#[derive(Debug)]
struct Entry {
    tenant: Arc<str>,
    language: &'static str,
    text: String,
    started: Instant,
    stop: watch::Sender<bool>,
}

impl Entry {
    fn document(&self, id: u64) -> AdminQuery {
        AdminQuery {
            id: format!("{id:016x}"),
            node: String::new(),
            tenant: self.tenant.to_string(),
            language: self.language.to_owned(),
            query: self.text.clone(),
            running_ms: self.started.elapsed().as_millis() as u64,
        }
    }
}

/// Has one entry for each open request. Ids are random, so those of two nodes differ.
#[derive(Clone, Debug, Default)]
pub struct RunningQueries(Arc<Mutex<HashMap<u64, Entry>>>);

impl RunningQueries {
    pub(crate) fn enter(&self, tenant: &Arc<str>, language: &'static str, text: &str, memory: Account) -> Listed {
        let (id, (stop, stopped)) = (rand::random(), watch::channel(false));
        let entry = Entry { tenant: tenant.clone(), language, text: shortened(text), started: Instant::now(), stop };
        self.lock().insert(id, entry);
        let holdings = Arc::new(Holdings { memory, place: OnceLock::new() });
        Listed(Arc::new(Listing { all: self.clone(), id, stopped, holdings }))
    }

    /// Returns the oldest queries, without the name of the node.
    pub fn list(&self) -> Vec<AdminQuery> {
        let all = self.lock();
        let mut entries: Vec<_> = all.iter().collect();
        entries.sort_by_key(|(_, entry)| entry.started);
        entries.into_iter().take(LISTED_MAX).map(|(id, entry)| entry.document(*id)).collect()
    }

    /// Returns the query if it was running here.
    pub fn stop(&self, id: &str) -> Option<AdminQuery> {
        let id = u64::from_str_radix(id, 16).ok()?;
        let entry = self.lock().remove(&id)?;
        entry.stop.send_replace(true);
        Some(entry.document(id))
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<u64, Entry>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn shortened(text: &str) -> String {
    text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned()
}

/// A query with its account. It is listed until the last clone is dropped.
#[derive(Clone, Debug)]
pub(crate) struct Listed(Arc<Listing>);

#[derive(Debug)]
struct Listing {
    all: RunningQueries,
    id: u64,
    stopped: watch::Receiver<bool>,
    holdings: Arc<Holdings>,
}

/// The parts of shared pools that a query may have to yield.
#[derive(Debug)]
struct Holdings {
    memory: Account,
    place: OnceLock<Place>,
}

impl Holdings {
    fn poll_yield(&self, cx: &mut Context<'_>) -> Poll<ApiError> {
        if self.memory.poll_yield(cx).is_ready() {
            return Poll::Ready(trine_query::Error::from(self.memory.refusal()).into());
        }
        self.place.get().map_or(Poll::Pending, |place| place.claim.poll_yield(cx).map(|()| place.refusal()))
    }
}

impl Listed {
    pub(crate) fn memory(&self) -> &Account {
        &self.0.holdings.memory
    }

    /// Replaces the words under which the query is listed.
    pub(crate) fn describe(&self, language: &'static str, text: &str) {
        if let Some(entry) = self.0.all.lock().get_mut(&self.0.id) {
            (entry.language, entry.text) = (language, shortened(text));
        }
    }

    /// Keeps a place until the query ends.
    pub(crate) fn hold(&self, place: Place) {
        let is_first = self.0.holdings.place.set(place).is_ok();
        debug_assert!(is_first, "a query has one place");
    }

    /// Marks a query whose client takes nothing. It yields to every query that needs its memory or its place.
    pub(crate) fn set_stalled(&self, is_stalled: bool) {
        self.memory().set_stalled(is_stalled);
        if let Some(place) = self.0.holdings.place.get() {
            place.claim.set_stalled(is_stalled);
        }
    }

    /// Returns the reason once the query must yield or an operator stops it. Clients do not retry the latter.
    /// The future does not keep the query listed.
    pub(crate) fn ended(&self) -> impl Future<Output = ApiError> + Send + use<> {
        let (mut stopped, holdings) = (self.0.stopped.clone(), self.0.holdings.clone());
        async move {
            tokio::select! {
                biased;
                Ok(()) = stopped.changed() => ApiError::Execution("an operator has stopped the query".to_owned()),
                refusal = std::future::poll_fn(|cx| holdings.poll_yield(cx)) => refusal,
            }
        }
    }

    /// Returns the outcome, unless the query is [ended](Self::ended) before.
    pub(crate) async fn run<T, E: Into<ApiError>>(
        &self,
        query: impl Future<Output = Result<T, E>>,
    ) -> Result<T, ApiError> {
        tokio::select! {
            biased;
            outcome = query => outcome.map_err(Into::into),
            reason = self.ended() => Err(reason),
        }
    }
}

impl Drop for Listing {
    fn drop(&mut self) {
        self.all.lock().remove(&self.id);
    }
}
