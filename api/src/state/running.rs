//! The queries that this node is answering, so that an operator can see and stop them.
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use tokio::sync::oneshot;
use trine_protocol::admin::AdminQuery;

use crate::error::ApiError;

const TEXT_BYTES_MAX: usize = 4096;
const LISTED_MAX: usize = 500;

#[derive(Debug)]
struct Entry {
    tenant: Arc<str>,
    language: &'static str,
    text: String,
    started: Instant,
    /// Dropping it stops the query.
    _running: oneshot::Sender<()>,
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
#[derive(Debug, Default)]
pub struct RunningQueries(Mutex<HashMap<u64, Entry>>);

impl RunningQueries {
    /// Lists a query until the returned value is dropped.
    pub(crate) fn enter(&self, tenant: &Arc<str>, language: &'static str, text: &str) -> Listed<'_> {
        let (id, (running, stopped)) = (rand::random(), oneshot::channel());
        let text = text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned();
        self.lock()
            .insert(id, Entry { tenant: tenant.clone(), language, text, started: Instant::now(), _running: running });
        Listed { all: self, id, stopped }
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
        Some(self.lock().remove(&id)?.document(id))
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<u64, Entry>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(crate) struct Listed<'a> {
    all: &'a RunningQueries,
    id: u64,
    stopped: oneshot::Receiver<()>,
}

impl Listed<'_> {
    /// Returns the outcome, unless an operator stops the query. Clients do not retry that error.
    pub(crate) async fn run<T, E: Into<ApiError>>(
        mut self,
        query: impl Future<Output = Result<T, E>>,
    ) -> Result<T, ApiError> {
        tokio::select! {
            biased;
            outcome = query => outcome.map_err(Into::into),
            _ = &mut self.stopped => Err(ApiError::Execution("an operator has stopped the query".to_owned())),
        }
    }
}

impl Drop for Listed<'_> {
    fn drop(&mut self) {
        self.all.lock().remove(&self.id);
    }
}
