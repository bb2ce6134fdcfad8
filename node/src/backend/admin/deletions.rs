//! Deletions of samples, log lines and traces, in the words of the API.
use std::time::Duration;

use async_trait::async_trait;
use trine_actors::Refusal;
use trine_actors::cluster::{self, DeleteError, Erasure, LineDeleteError};
use trine_actors::meta::{self, LineDelete, LineDeleteState, Setting};
use trine_api::backend::{DeleteProgress, DeleteRequest, Deletions, FoundTraces, NotChanged, WriteError};
use trine_cli::moment::now_ms;
use trine_protocol::deletions::{Amount, Copies, ListedDeletion, Selection, id_text};
use trine_store::index::Matcher;
use trine_store::limits::DeleteSeries;
use trine_store::model::Signal;

use crate::backend::ClusterBackend;
use crate::error::chain;

/// Longest wait of a request for blocks to be rewritten.
const CLEAN_PATIENCE: Duration = Duration::from_secs(60);
/// Pause before a client asks again.
const CLEAN_PAUSE: Duration = Duration::from_secs(10);

const PROCESSED: &str = "the delete request is processed, and its data is gone; it cannot be cancelled";
const BEGUN: &str = "the cancel window of the delete request is over, and some data may be gone; cancel it with --force \
                     (force=true) to keep the rest";
const SPAN_METRICS: &str = "the metrics that were made from the spans; if a label has the secret, fill in and run: \
                            trine delete metrics '{span_name=~\"PREFIX.*\"}'";
const SOONER: &str = "new requests are processed at once with the limit logs.delete_request_cancel_period=0s";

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
        self.check_chains(query).map_err(crate::backend::chains::invalid)?;
        self.cluster.delete_lines(tenant, query, range_ns).await.map_err(refused)
    }

    async fn line_deletes(&self, tenant: &str) -> Vec<DeleteRequest> {
        let (requests, shards_count) = self.cluster.line_deletes(tenant);
        requests.into_iter().filter_map(|request| shown(request, shards_count)).collect()
    }

    async fn delete_traces(&self, tenant: &str, found: FoundTraces, query: Option<&str>) -> Result<u64, NotChanged> {
        let FoundTraces { ids, spans, range_ns } = found;
        self.cluster.delete_traces(tenant, cluster::FoundTraces { ids, spans, range_ns }, query).await.map_err(refused)
    }

    fn requests(&self, tenant: &str) -> Vec<ListedDeletion> {
        let (requests, _) = self.cluster.delete_requests(tenant);
        requests.iter().map(|request| listed(request, self.cluster.unwiped_nodes(request))).collect()
    }

    fn same_requests(&self, tenant: &str, selection: Selection<'_>) -> Vec<u64> {
        self.cluster.same_requests(tenant, selection)
    }

    async fn outlook(&self, tenant: &str, signal: Signal, id: Option<u64>) -> (Option<u64>, Copies) {
        let pins = self.cluster.tier_pins().await.unwrap_or_default();
        let meta = self.cluster.meta();
        let (made_ms, due_ms) = match id.and_then(|id| meta.line_deletes.get(id)) {
            Some(request) => (request.made_ms, request.due_ms),
            None => {
                let table = meta.settings.as_ref().filter(|_| signal != Signal::Metrics);
                let window_ms = table.map_or(0, |table| table.rows.get(Some(tenant), Setting::LogsCancelPeriod));
                let made_ms = now_ms().cast_unsigned();
                (made_ms, made_ms.saturating_add(window_ms))
            }
        };
        let Erasure { disks_ms, last_copy_ms, mut outside } = self.cluster.erasure(tenant, signal, due_ms).await;
        outside.extend(pins.iter().map(|cluster| format!("the pin of cluster {cluster}; see `trine admin tier`")));
        if signal == Signal::Traces {
            outside.push(format!("{SPAN_METRICS} --tenant='{}'", tenant.replace('\'', r"'\''")));
        } else {
            outside.push("the query of this deletion, which the cluster and its backups store as text".to_owned());
        }
        ((due_ms > made_ms).then_some(due_ms), Copies { disks_ms, last_copy_ms, outside })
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
        LineDeleteState::Wiping { .. } => DeleteProgress::Removing { percent: 100 },
        LineDeleteState::Processed => DeleteProgress::Processed,
        LineDeleteState::Cancelled => return None,
    };
    let LineDelete { id, query, start_ns, end_ns, made_ms, .. } = request;
    Some(DeleteRequest { id, query, start_ns, end_ns, made_ms: made_ms.cast_signed(), progress })
}

fn listed(request: &LineDelete, waits_for: Vec<String>) -> ListedDeletion {
    let state = match request.state {
        LineDeleteState::Hiding => "hiding",
        LineDeleteState::Hidden => "hidden",
        LineDeleteState::Removing { .. } => "removing",
        LineDeleteState::Wiping { .. } => "erasing",
        LineDeleteState::Processed => "removed",
        LineDeleteState::Cancelled => "cancelling",
    };
    let traces = request.traces();
    let hides =
        matches!(request.state, LineDeleteState::Hiding | LineDeleteState::Hidden | LineDeleteState::Removing { .. });
    let hidden = traces.iter().filter(|_| hides).flat_map(|traces| &traces.ids);
    ListedDeletion {
        hidden_trace_ids: hidden.map(|id| format!("{:032x}", u128::from_be_bytes(*id))).collect(),
        id: id_text(request.id),
        signal: request.signal().as_str().to_owned(),
        state: state.to_owned(),
        made_ms: request.made_ms,
        cancel_until_ms: request.due_ms,
        query: traces.is_none().then(|| request.query.clone()),
        amount: traces.as_ref().map(|traces| Amount::of_traces(traces.ids.len(), traces.spans)),
        query_hash: traces.and_then(|traces| traces.query_hash),
        waits_for,
    }
}

fn refused(error: LineDeleteError) -> NotChanged {
    match &error {
        LineDeleteError::Unfinished(_) => NotChanged::Conflict(chain(&error)),
        LineDeleteError::TraceCount { .. } => NotChanged::Invalid(chain(&error)),
        LineDeleteError::Meta(meta::Error::Refused(refusal)) => match refusal {
            Refusal::UnknownLineDelete => NotChanged::Unknown(refusal.to_string()),
            // The words of these refusals are frozen, and know only lines.
            Refusal::LineDeleteProcessed => NotChanged::Invalid(PROCESSED.to_owned()),
            Refusal::LineDeleteBegun => NotChanged::Invalid(BEGUN.to_owned()),
            Refusal::NameBytes { .. } => NotChanged::Invalid(refusal.to_string()),
            Refusal::LineDeletesFull { .. } => NotChanged::Conflict(format!("{refusal}; {SOONER}")),
            Refusal::WipesFull => NotChanged::Conflict(refusal.to_string()),
            _ => NotChanged::Unavailable(chain(&error)),
        },
        _ => NotChanged::Unavailable(chain(&error)),
    }
}
