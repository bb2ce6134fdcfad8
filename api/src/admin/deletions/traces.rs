//! Resolves the query or the ids of a deletion to stored traces.
use std::collections::BTreeSet;

use futures::{StreamExt, stream};
use trine_query::scatter::QueryContext;
use trine_query::traceql::{self, SearchQuery, SearchRequest};
use trine_store::limits::DeleteTraces;

use crate::backend::FoundTraces;
use crate::error::ApiError;
use crate::request::call::Call;
use crate::tempo::trace_id_of;

const IDS_MAX: usize = DeleteTraces::IDS_MAX;
const LOOKUPS_AT_ONCE: usize = 8;

pub(super) fn parse_ids(texts: &[String]) -> Result<BTreeSet<[u8; 16]>, ApiError> {
    if texts.len() > IDS_MAX {
        let text = format!("{} trace ids, and a deletion may have {IDS_MAX}; send them in parts", texts.len());
        return Err(ApiError::BadRequest(text));
    }
    let parse = |(index, text): (usize, &String)| {
        let id = trace_id_of(text).ok().filter(|_| !text.is_empty());
        id.ok_or_else(|| {
            let number = index + 1;
            ApiError::BadRequest(format!("trace id number {number} must have 1 to 32 hex digits; a query needs {{ }}"))
        })
    };
    texts.iter().enumerate().map(parse).collect()
}

/// Finds all traces that match, or fails. The result has the range of the search.
pub(super) async fn search(
    call: &Call,
    ctx: &QueryContext,
    query: &str,
    range_ns: (i64, i64),
) -> Result<FoundTraces, ApiError> {
    traceql::refuse_filters(query, "a deletion")?;
    let query = SearchQuery::TraceQl(query.to_owned());
    let request =
        SearchRequest { query, start_ns: range_ns.0, end_ns: range_ns.1, limit: IDS_MAX + 1, spans_per_set: 1 };
    let hits = traceql::search(&call.scatter(), ctx, &request).await?.traces;
    if hits.len() > IDS_MAX {
        return Err(ApiError::Limit(format!(
            "the query matches more than {IDS_MAX} traces, which is the max of one deletion, so nothing was deleted; \
             delete shorter time ranges in turn"
        )));
    }
    let spans = hits.iter().flat_map(|hit| hit.service_stats.values()).map(|stats| u64::from(stats.span_count)).sum();
    Ok(FoundTraces { ids: hits.iter().map(|hit| hit.trace_id).collect(), spans, range_ns })
}

/// Reads each trace whole, and leaves out the ids without spans.
pub(super) async fn look_up(call: &Call, ctx: &QueryContext, ids: BTreeSet<[u8; 16]>) -> Result<FoundTraces, ApiError> {
    let lookup = |id: [u8; 16]| async move { (id, traceql::trace_by_id(&call.scatter(), ctx, id).await) };
    let mut answers = stream::iter(ids).map(lookup).buffer_unordered(LOOKUPS_AT_ONCE);
    let mut found = FoundTraces { ids: BTreeSet::new(), spans: 0, range_ns: (i64::MAX, i64::MIN) };
    while let Some((id, answer)) = answers.next().await {
        for span in answer?.spans {
            found.ids.insert(id);
            found.spans += 1;
            found.range_ns = (found.range_ns.0.min(span.time_ns), found.range_ns.1.max(span.time_ns));
        }
    }
    Ok(found)
}
