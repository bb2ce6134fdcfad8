//! Deletion of series, log lines and traces, for the surfaces.
use std::collections::BTreeSet;

use trine_protocol::deletions::Selection;
use trine_store::limits::{DeleteSeries, DeleteTraces};
use trine_store::model::Signal;
use trine_store::model::tenant::owner_of;

use super::Cluster;
use super::upgrade::{UpgradeError, unfinished};
use crate::deletion::line_deletes::advance;
use crate::deletion::series::delete_series;
pub use crate::deletion::series::{DeleteError, NotApplied};
use crate::host::level::Level;
use crate::meta::{self, Command, LineDelete, LineDeleteChange, LineDeleteState, Setting};

/// Spans that come during the cancel window may start so much before or after the known ones.
const MARGIN_NS: i64 = 3600 * 1_000_000_000;
/// The ranges of a deletion and of its repeat may differ by so much, because two clocks take part.
const SLACK_NS: i64 = 5 * 1_000_000_000;
/// The range of a request for traces also covers their spans outside of the query's range.
const TRACE_SLACK_NS: i64 = MARGIN_NS + 60 * 1_000_000_000;

/// Traces to delete, as lookups have found them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FoundTraces {
    pub ids: BTreeSet<[u8; 16]>,
    pub spans: u64,
    /// Times of the blocks to rewrite, Unix ns. These lose their expired spans, too.
    pub range_ns: (i64, i64),
}

impl FoundTraces {
    /// Text and range of the request with this id. The query may hold a secret, so only its hash is kept.
    fn into_request(self, id: u64, query: Option<&str>) -> Result<(String, (i64, i64)), LineDeleteError> {
        let Self { ids, spans, range_ns: (first_ns, last_ns) } = self;
        if ids.len() > DeleteTraces::IDS_MAX {
            return Err(LineDeleteError::TraceCount { count: ids.len() });
        }
        let query_hash = query.map(|query| salted_hash(id, query));
        let range_ns = (first_ns.saturating_sub(MARGIN_NS), last_ns.saturating_add(MARGIN_NS));
        Ok((DeleteTraces { ids, spans, query_hash }.text(), range_ns))
    }
}

fn salted_hash(id: u64, query: &str) -> String {
    blake3::hash(format!("{id:016x}{query}").as_bytes()).to_string()
}

/// Whether a range is no narrower than that of a request. A narrower one corrects that request, which is then cancelled.
fn repeats_range(request: &LineDelete, (start_ns, end_ns): (i64, i64), slack_ns: i64, now_ms: u64) -> bool {
    // A start from `--since` has moved on by the request's age.
    let age_ns = now_ms.saturating_sub(request.made_ms).cast_signed().saturating_mul(1_000_000);
    start_ns <= request.start_ns.saturating_add(slack_ns).saturating_add(age_ns)
        && end_ns >= request.end_ns.saturating_sub(slack_ns)
}

fn has_selection(request: &LineDelete, selection: Selection<'_>, now_ms: u64) -> bool {
    match (selection, request.traces()) {
        (Selection::LogQl(query, range_ns), None) => {
            request.query == query && repeats_range(request, range_ns, SLACK_NS, now_ms)
        }
        // A full request may be a part, which the next part must pass over.
        (Selection::TraceQl(query, range_ns), Some(traces)) => {
            traces.query_hash == Some(salted_hash(request.id, query))
                && (traces.ids.len() == DeleteTraces::IDS_MAX
                    || repeats_range(request, range_ns, TRACE_SLACK_NS, now_ms))
        }
        // A request lacks the ids that it has not found.
        (Selection::TraceIds(ids), Some(traces)) => {
            traces.query_hash.is_none() && !traces.ids.is_empty() && traces.ids.is_subset(ids)
        }
        _ => false,
    }
}

/// Failure to delete log lines or traces, or to cancel that.
#[derive(Debug, thiserror::Error)]
pub enum LineDeleteError {
    /// The cluster's level has no such requests yet.
    #[error(transparent)]
    Unfinished(#[from] UpgradeError),
    #[error("the cancel window is timed by the clocks of most nodes, and these do not answer; try again in a moment")]
    NoTime,
    #[error(
        "a request deletes up to {} traces, and this one has {count}; change its query or time range",
        DeleteTraces::IDS_MAX
    )]
    TraceCount { count: usize },
    #[error(transparent)]
    Meta(#[from] meta::Error),
    /// The cluster will do the rest by itself.
    #[error("the change of delete request {id:016x} is recorded, and not every shard has applied it yet")]
    NotYet { id: u64, source: NotApplied },
}

impl Cluster {
    /// Deletes samples of series. Returns once no query sees them any more. Series that are written later are seen.
    pub async fn delete_series(&self, delete: DeleteSeries) -> Result<(), DeleteError> {
        delete_series(&self.context, delete).await
    }

    /// Deletes the lines that a checked query finds between two times in Unix ns. Returns the id of the request once no query
    /// sees them any more.
    pub async fn delete_lines(&self, tenant: &str, query: &str, range_ns: (i64, i64)) -> Result<u64, LineDeleteError> {
        self.request_delete(rand::random(), tenant, (query.to_owned(), range_ns)).await
    }

    /// Deletes whole traces, which `query` has found if there is one. The cancel window is that of the
    /// tenant's log lines. Returns the id of the request once no query sees the traces any more.
    pub async fn delete_traces(
        &self,
        tenant: &str,
        found: FoundTraces,
        query: Option<&str>,
    ) -> Result<u64, LineDeleteError> {
        if self.context.meta().level < Level::THIRD {
            return Err(unfinished(&self.context).await.into());
        }
        let id = rand::random();
        let request = found.into_request(id, query)?;
        self.request_delete(id, tenant, request).await
    }

    async fn request_delete(
        &self,
        id: u64,
        tenant: &str,
        (query, (start_ns, end_ns)): (String, (i64, i64)),
    ) -> Result<u64, LineDeleteError> {
        let made_ms = self.time_of_change().await?;
        let cancel_ms = self.agreed_settings().await?.rows.get(Some(tenant), Setting::LogsCancelPeriod);
        let (tenant, due_ms, state) = (tenant.to_owned(), made_ms.saturating_add(cancel_ms), LineDeleteState::Hiding);
        let request = LineDelete { id, tenant, query, start_ns, end_ns, made_ms, due_ms, state };
        self.change_line_delete(id, LineDeleteChange::Request(request)).await?;
        Ok(id)
    }

    /// Takes a request back. Returns once queries see the lines again that are still there.
    pub async fn cancel_line_delete(&self, tenant: &str, id: u64, is_forced: bool) -> Result<(), LineDeleteError> {
        let now_ms = self.time_of_change().await?;
        let meta = self.context.meta();
        let of_wait = |request: &LineDelete| self.context.clocks.time_of_wait_ms(meta.nodes_in_use(), request.made_ms);
        // No cancel window ends before a restore is confirmed.
        let at_ms =
            if meta.is_unconfirmed() { 0 } else { meta.line_deletes.get(id).and_then(of_wait).unwrap_or(now_ms) };
        self.change_line_delete(id, LineDeleteChange::Cancel { tenant: tenant.to_owned(), id, is_forced, at_ms }).await
    }

    /// The requests of a tenant as this node knows them, oldest first, and the number of shards.
    pub fn delete_requests(&self, tenant: &str) -> (Vec<LineDelete>, usize) {
        let meta = self.context.meta();
        let own = meta.line_deletes.requests().iter().filter(|request| owner_of(&request.tenant) == tenant);
        let own = own.filter(|request| !meta.tenant_deletions.is_of_former(tenant, request.made_ms));
        // A request for traces stays open until its repeats end.
        let own = own.filter(|request| !request.is_repeat() || request.signal() == Signal::Logs);
        (own.cloned().collect(), meta.shards.len())
    }

    /// The requests for log lines alone.
    pub fn line_deletes(&self, tenant: &str) -> (Vec<LineDelete>, usize) {
        let (mut requests, shards_count) = self.delete_requests(tenant);
        requests.retain(|request| request.signal() == Signal::Logs);
        (requests, shards_count)
    }

    /// The ids of a tenant's requests with this selection, but for cancelled ones.
    pub fn same_requests(&self, tenant: &str, selection: Selection<'_>) -> Vec<u64> {
        let (mut requests, _) = self.delete_requests(tenant);
        let now_ms = self.context.clocks.trusted_ms();
        requests
            .retain(|request| request.state != LineDeleteState::Cancelled && has_selection(request, selection, now_ms));
        requests.iter().map(|request| request.id).collect()
    }

    async fn time_of_change(&self) -> Result<u64, LineDeleteError> {
        let meta = self.context.meta();
        if meta.level < Level::SECOND {
            return Err(unfinished(&self.context).await.into());
        }
        self.context.clocks.median_ms(meta.nodes_in_use()).ok_or(LineDeleteError::NoTime)
    }

    async fn change_line_delete(&self, id: u64, change: LineDeleteChange) -> Result<(), LineDeleteError> {
        self.change_table(&Command::ChangeLineDeletes(change), |state| state.line_deletes.changes()).await?;
        advance(&self.context, id).await.map_err(|source| LineDeleteError::NotYet { id, source })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(count: usize) -> FoundTraces {
        FoundTraces { ids: (0..count as u128).map(u128::to_be_bytes).collect(), spans: 7, range_ns: (0, i64::MAX) }
    }

    #[test]
    fn a_request_keeps_only_a_salted_hash_of_its_query() {
        let [(text, range_ns), (other, _)] = [1, 2].map(|id| found(1).into_request(id, Some("hunter2")).unwrap());
        assert_eq!(text, format!("traces 7 {} {:032}", blake3::hash(b"0000000000000001hunter2"), 0));
        assert_ne!(text, other);
        assert_eq!(range_ns, (-MARGIN_NS, i64::MAX));
    }

    #[test]
    fn a_request_has_a_max_of_traces() {
        let counts = [0, 1, DeleteTraces::IDS_MAX, DeleteTraces::IDS_MAX + 1];
        assert_eq!(counts.map(|count| found(count).into_request(1, None).is_ok()), [true, true, true, false]);
    }
}
