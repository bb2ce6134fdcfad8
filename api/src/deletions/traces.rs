//! Resolves the query or the ids of a deletion to the traces of a tenant and of its kept companion.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::{StreamExt, stream};
use trine_query::scatter::{QueryContext, Scatter};
use trine_query::traceql::{self, SearchQuery, SearchRequest};
use trine_store::limits::DeleteTraces;

use crate::error::ApiError;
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

/// The contexts of a tenant, and of its companion if it has ever kept a trace.
pub(super) type Both<'a> = [Option<&'a QueryContext>; 2];

/// The traces that a deletion matches.
pub(super) struct Matches {
    /// The spans of each trace in the tenant and in its companion.
    pub(super) spans: BTreeMap<[u8; 16], [u64; 2]>,
    /// Times of the blocks to rewrite.
    pub(super) range_ns: (i64, i64),
}

impl Matches {
    fn new() -> Self {
        Self { spans: BTreeMap::new(), range_ns: (i64::MAX, i64::MIN) }
    }

    pub(super) fn ids(&self) -> BTreeSet<[u8; 16]> {
        self.spans.keys().copied().collect()
    }

    pub(super) fn widen(&mut self, (first_ns, last_ns): (i64, i64)) {
        self.range_ns = (self.range_ns.0.min(first_ns), self.range_ns.1.max(last_ns));
    }

    /// Keeps as many traces as a request holds, and returns whether there were more.
    pub(super) fn cut(&mut self, in_parts: bool) -> Result<bool, ApiError> {
        let Some(end) = self.spans.keys().nth(IDS_MAX).copied() else { return Ok(false) };
        if !in_parts {
            return Err(ApiError::Limit(format!(
                "the query matches more than {IDS_MAX} traces, which is the max of one request, so nothing was deleted; \
                 use `trine delete`, or send \"in_parts\": true until \"has_more\" is false"
            )));
        }
        self.spans.retain(|id, _| *id < end);
        Ok(true)
    }
}

/// Finds all traces that match, or more than a request holds.
pub(super) async fn search(
    scatter: &Arc<dyn Scatter>,
    both: Both<'_>,
    query: &str,
    range_ns: (i64, i64),
) -> Result<Matches, ApiError> {
    let query = SearchQuery::TraceQl(query.to_owned());
    let request =
        SearchRequest { query, start_ns: range_ns.0, end_ns: range_ns.1, limit: IDS_MAX + 1, spans_per_set: 1 };
    let mut matches = Matches::new();
    for side in [0_usize, 1] {
        // Months of kept traces would make each part rewrite months of blocks.
        let Some(ctx) = both[side].filter(|_| matches.spans.len() <= IDS_MAX) else { break };
        let hits = traceql::search(scatter, ctx, &request).await?.traces;
        for hit in hits {
            let spans: u64 = hit.service_stats.values().map(|stats| u64::from(stats.span_count)).sum();
            matches.spans.entry(hit.trace_id).or_default()[side] = spans;
        }
    }
    Ok(matches)
}

/// Counts the spans of each trace, and leaves out the ids without spans.
pub(super) async fn look_up(
    scatter: &Arc<dyn Scatter>,
    both: Both<'_>,
    ids: &BTreeSet<[u8; 16]>,
) -> Result<Matches, ApiError> {
    let mut matches = Matches::new();
    for side in [0_usize, 1] {
        let Some(ctx) = both[side] else { break };
        let lookup = |id: [u8; 16]| async move { (id, traceql::count_trace(scatter, ctx, id).await) };
        let mut answers = stream::iter(ids.clone()).map(lookup).buffer_unordered(LOOKUPS_AT_ONCE);
        while let Some((id, answer)) = answers.next().await {
            let size = answer?;
            if size.spans > 0 {
                matches.spans.entry(id).or_default()[side] = size.spans;
                matches.widen((size.first_ns, size.last_ns));
            }
        }
    }
    Ok(matches)
}
