//! Deletions of samples and log lines, in the words of the API.
use std::time::Duration;

use async_trait::async_trait;
use trine_actors::Refusal;
use trine_actors::cluster::{DeleteError, LineDeleteError};
use trine_actors::meta::{self, LineDelete, LineDeleteState};
use trine_api::backend::{DeleteProgress, DeleteRequest, Deletions, NotChanged, WriteError};
use trine_store::index::Matcher;
use trine_store::limits::DeleteSeries;

use crate::backend::ClusterBackend;
use crate::error::chain;

/// Longest wait of a request for blocks to be rewritten.
const CLEAN_PATIENCE: Duration = Duration::from_secs(60);
/// Pause before a client asks again.
const CLEAN_PAUSE: Duration = Duration::from_secs(10);

#[async_trait]
impl Deletions for ClusterBackend {
    async fn delete_series(
        &self,
        tenant: &str,
        matchers: Vec<Matcher>,
        (min_ms, max_ms): (i64, i64),
    ) -> Result<(), WriteError> {
        // The cluster draws the id.
        let delete = DeleteSeries { id: 0, tenant: tenant.into(), matchers, min_ms, max_ms };
        self.cluster.delete_series(delete).await.map_err(delete_error)
    }

    async fn delete_lines(&self, tenant: &str, query: &str, range_ns: (i64, i64)) -> Result<u64, NotChanged> {
        self.cluster.delete_lines(tenant, query, range_ns).await.map_err(refused)
    }

    async fn line_deletes(&self, tenant: &str) -> Vec<DeleteRequest> {
        let (requests, shards_count) = self.cluster.line_deletes(tenant);
        requests.into_iter().filter_map(|request| shown(request, shards_count)).collect()
    }

    async fn cancel_line_delete(&self, tenant: &str, id: u64, is_forced: bool) -> Result<(), NotChanged> {
        self.cluster.cancel_line_delete(tenant, id, is_forced).await.map_err(refused)
    }

    async fn clean_tombstones(&self) -> Result<(), WriteError> {
        let cleaned = self.cluster.clean_tombstones(CLEAN_PATIENCE).await;
        cleaned.map_err(|e| WriteError::Unavailable { reason: chain(&e), retry_after: CLEAN_PAUSE })
    }
}

fn delete_error(error: DeleteError) -> WriteError {
    match error {
        DeleteError::TooLong { .. } => WriteError::Invalid(error.to_string()),
        DeleteError::NotRecorded(_) | DeleteError::NotYet(_) => {
            WriteError::Unavailable { reason: chain(&error), retry_after: Duration::from_secs(1) }
        }
    }
}

/// A request as clients see it. `None` for a cancelled one.
fn shown(request: LineDelete, shards_count: usize) -> Option<DeleteRequest> {
    let progress = match &request.state {
        LineDeleteState::Hiding | LineDeleteState::Hidden => DeleteProgress::Received,
        LineDeleteState::Removing { left } => {
            DeleteProgress::Removing { percent: shards_count.saturating_sub(left.len()) * 100 / shards_count.max(1) }
        }
        LineDeleteState::Processed => DeleteProgress::Processed,
        LineDeleteState::Cancelled => return None,
    };
    let LineDelete { id, query, start_ns, end_ns, made_ms, .. } = request;
    Some(DeleteRequest { id, query, start_ns, end_ns, made_ms: made_ms.cast_signed(), progress })
}

fn refused(error: LineDeleteError) -> NotChanged {
    match &error {
        LineDeleteError::Unfinished(_) => NotChanged::Conflict(chain(&error)),
        LineDeleteError::Meta(meta::Error::Refused(refusal)) => match refusal {
            Refusal::UnknownLineDelete => NotChanged::Unknown(refusal.to_string()),
            Refusal::LineDeleteProcessed | Refusal::LineDeleteBegun | Refusal::NameBytes { .. } => {
                NotChanged::Invalid(refusal.to_string())
            }
            Refusal::LineDeletesFull { .. } => NotChanged::Conflict(refusal.to_string()),
            _ => NotChanged::Unavailable(chain(&error)),
        },
        _ => NotChanged::Unavailable(chain(&error)),
    }
}
