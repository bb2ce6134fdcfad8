//! Searches: asks the shards for their newest hits, at once or in slices of the range, and makes one answer of them.
use std::sync::Arc;

use super::gather::{gather, gather_with};
use super::merge::Hits;
use super::slices::{OnSlice, Slices};
use crate::error::{Error, Result};
use crate::fragment::filter::Filter;
use crate::fragment::set::ValueSet;
use crate::scatter::{Completeness, QueryContext, Scatter, filtered};
use crate::stop::off_thread;
use crate::traceql::eval::Plan;
use crate::traceql::filters;
use crate::traceql::fragment::{Ask, Bounds, LargeOptions, Pair, Search, TagSearch, Values};
use crate::traceql::model::{SearchAnswer, SearchMetrics, SearchQuery, SearchRequest, TraceHit};
use crate::traceql::parser::parse;
use crate::traceql::table::Table;
use crate::traceql::wire::decode_trace;

/// Hits beyond the limit among which a search over several tenants looks for the other parts of its traces.
const SPARE_HITS: usize = 256;
/// Hits up to this weight are merged faster than another thread starts.
const INLINE_BYTES_MAX: u64 = 1 << 20;

/// Traces that match, newest first. Errors of the query come before any shard is asked: [`Error::Parse`] in Tempo's words,
/// [`Error::Unsupported`] for what is not evaluated.
pub async fn search(scatter: &Arc<dyn Scatter>, ctx: &QueryContext, request: &SearchRequest) -> Result<SearchAnswer> {
    let scatter = &scatter_of(scatter, ctx, request).await?;
    let mut run = Run::new(scatter, ctx, request);
    run.ask((request.start_ns, request.end_ns), request.limit).await?;
    run.finish().await
}

/// Gives the answer of [`search`], and reports the traces of newer times while older ones are still searched.
pub async fn search_in_slices(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    request: &SearchRequest,
    report: &mut OnSlice<'_, SearchAnswer>,
) -> Result<SearchAnswer> {
    let scatter = &scatter_of(scatter, ctx, request).await?;
    let mut run = Run::new(scatter, ctx, request);
    let mut slices = Slices::new(request.end_ns.saturating_sub(request.start_ns).saturating_add(1), 1);
    let mut table = Table::default();
    let mut has_same_types = true;
    let mut limit = request.limit;
    while let Some(slice) = slices.next(&run.completeness) {
        let range = (request.start_ns + slice.start, request.start_ns + (slice.end - 1));
        run.ask(range, limit).await?;
        // A trace belongs to the slice in which it starts. One that starts before the range waits for the end.
        let found = run.hits.count(range.0..);
        if slice.start == 0 || (1..=found).contains(&request.limit) {
            break;
        }
        let mut part = run.update(range, limit)?;
        // Clients put updates together. Once a name has changed its type, only the complete answer brings more traces.
        has_same_types &= table.fit(&mut part.traces);
        part.traces.retain(|_| has_same_types);
        report(slices.done(), &part)?;
        limit = request.limit.saturating_sub(found);
    }
    run.finish().await
}

async fn scatter_of(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    request: &SearchRequest,
) -> Result<Arc<dyn Scatter>> {
    let filters = if let SearchQuery::TraceQl(text) = &request.query { filters::of_text(text) } else { Ok(Vec::new()) };
    filtered(scatter, ctx, filters, (request.start_ns, request.end_ns)).await
}

/// Adds the values that the inner search of a filter finds in the spans that start in a closed range.
/// Returns the warning about skipped traces, if there are any.
pub(crate) async fn values(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    filter: &Filter,
    (start_ns, end_ns): (i64, i64),
    set: &mut ValueSet,
) -> Result<Option<String>> {
    Plan::new(&parse(&filter.query)?)?;
    let scatter = &filtered(scatter, ctx, filters::of_text(&filter.query), (start_ns, end_ns)).await?;
    let bounds = Bounds { start_ns, end_ns, limit: 0, spans_per_set: 0 };
    let ask = Values { query: filter.query.clone(), bounds, field: filters::field(filter, &filter.inner)?.to_string() };
    let gathered = gather_with(scatter, ctx, Ask::Values(ask), LargeOptions::default(), &mut |frame| {
        set.extend(frame.values.iter().map(|found| &*found.value))
    })
    .await?;
    Ok(gathered.skipped.skipped_warning())
}

/// A search with the hits that the shards have sent.
struct Run<'a> {
    scatter: &'a Arc<dyn Scatter>,
    ctx: &'a QueryContext,
    request: &'a SearchRequest,
    hits: Hits,
    metrics: SearchMetrics,
    completeness: Completeness,
}

impl<'a> Run<'a> {
    fn new(scatter: &'a Arc<dyn Scatter>, ctx: &'a QueryContext, request: &'a SearchRequest) -> Self {
        let hits = Hits::new(&ctx.memory);
        Self { scatter, ctx, request, hits, metrics: SearchMetrics::default(), completeness: Completeness::default() }
    }

    /// Adds the newest hits of each node and tenant in a closed range.
    async fn ask(&mut self, (start_ns, end_ns): (i64, i64), limit: usize) -> Result<()> {
        let bounds = Bounds { start_ns, end_ns, limit: limit as u64, spans_per_set: self.request.spans_per_set as u64 };
        let gathered = gather(self.scatter, self.ctx, checked(&self.request.query, bounds)?, &mut |frame| {
            for mut message in frame.traces {
                self.hits.add(std::mem::take(&mut message.tenant), decode_trace(message)?)?;
            }
            Ok(())
        })
        .await?;
        self.metrics.add(gathered.metrics);
        self.completeness.add_all(gathered.completeness);
        Ok(())
    }

    async fn finish(mut self) -> Result<SearchAnswer> {
        let SearchRequest { start_ns, end_ns, limit, .. } = *self.request;
        // Each tenant ranks a trace by its own part, so a child can be among its newest hits while the root is not.
        if self.hits.may_lack_parts(limit) {
            self.ask((start_ns, end_ns), limit.saturating_add(SPARE_HITS)).await?;
        }
        let (hits, mut held) = (self.hits, self.ctx.memory.open());
        let is_small = hits.bytes() <= INLINE_BYTES_MAX;
        let job = move || -> Result<_> {
            let mut traces = hits.newest((i64::MIN, i64::MAX), limit, &mut held)?;
            Table::default().fit(&mut traces);
            held.set(traces.iter().map(TraceHit::weight).sum())?;
            Ok((traces, held))
        };
        let (traces, held) = if is_small { job()? } else { off_thread(self.ctx, job).await? };
        Ok(SearchAnswer { traces, metrics: self.metrics, completeness: self.completeness, held: Some(Arc::new(held)) })
    }

    /// An update with the traces that start in a closed range.
    fn update(&self, starts: (i64, i64), limit: usize) -> Result<SearchAnswer> {
        let mut held = self.ctx.memory.open();
        let traces = self.hits.newest(starts, limit, &mut held)?;
        let completeness = self.completeness.clone();
        Ok(SearchAnswer { traces, metrics: self.metrics, completeness, held: Some(Arc::new(held)) })
    }
}

/// Checks a query and returns the request to the shards.
fn checked(query: &SearchQuery, bounds: Bounds) -> Result<Ask> {
    match query {
        SearchQuery::TraceQl(text) => {
            // An empty query matches every trace.
            let text = if text.trim().is_empty() { "{}" } else { text };
            Plan::new(&parse(text)?)?;
            Ok(Ask::Search(Search { query: text.to_owned(), bounds }))
        }
        &SearchQuery::Tags { ref tags, min_duration_ns, max_duration_ns } => {
            if let (Some(min), Some(max)) = (min_duration_ns, max_duration_ns)
                && max < min
            {
                let message = "invalid maxDuration: must be greater than minDuration".to_owned();
                return Err(Error::Parse { message });
            }
            let tags = tags.iter().map(|(k, v)| Pair { key: k.clone(), value: v.clone() }).collect();
            Ok(Ask::TagSearch(TagSearch { tags, min_duration_ns, max_duration_ns, bounds }))
        }
    }
}
