//! Filters across signals: runs their inner queries, and sends the values along with the outer query (ADR 0050).
mod check;
mod series;

use std::sync::Arc;

use bytes::Bytes;
use futures::future::try_join_all;
use futures::stream::{self, BoxStream, StreamExt};
use trine_store::index::Matcher;

pub(crate) use self::check::check;
use crate::error::{Error, Result};
use crate::fragment::filter::Filter;
use crate::fragment::set::ValueSet;
use crate::fragment::{Fragment, Language};
use crate::scatter::{Item, QueryContext, Resolving, Scatter};
use crate::{logql, memory, promql, traceql};

const FILTERS_MAX: usize = 4;

/// The settings and limits of a tenant that the engines apply to an inner query.
#[derive(Clone, Copy, Debug)]
pub struct InnerLimits {
    pub lookback_ms: i64,
    pub samples_max: u64,
    /// Series that PromQL may read; 0 for no limit.
    pub series_max: u64,
    /// Older lines are hidden.
    pub oldest_line_ns: i64,
}

impl Default for InnerLimits {
    fn default() -> Self {
        Self {
            lookback_ms: promql::LOOKBACK_MS_DEFAULT,
            samples_max: promql::SAMPLES_MAX,
            series_max: 0,
            oldest_line_ns: i64::MIN,
        }
    }
}

/// Removes repeated filters, and refuses too many.
pub fn distinct(filters: Vec<Filter>) -> Result<Vec<Filter>> {
    let mut distinct = Vec::new();
    for filter in filters {
        if !distinct.contains(&filter) {
            distinct.push(filter);
        }
        if distinct.len() > FILTERS_MAX {
            let message = format!("a query may have max {FILTERS_MAX} different filters across signals; combine some");
            return Err(Error::Parse { message });
        }
    }
    Ok(distinct)
}

/// Implements [`Scatter::resolve`] over the shards of `behind`.
pub async fn resolve(
    behind: Arc<dyn Scatter>,
    ctx: &QueryContext,
    filters: Vec<Filter>,
    range_ns: (i64, i64),
    limits: InnerLimits,
) -> Result<Arc<dyn Scatter>> {
    let filters = distinct(filters)?;
    let inner = Inner {
        scatter: Arc::new(WithSets {
            behind: behind.clone(),
            filters: Vec::new(),
            encoded: Bytes::new(),
            notes: Vec::new(),
        }),
        // A missing shard would change the set unnoticed.
        ctx: QueryContext { strict: true, count_steps: false, ..ctx.clone() },
        is_strict: ctx.strict,
        range_ns,
        limits,
    };
    let runs: Vec<_> = filters.iter().map(|filter| inner.values(filter)).collect();
    let mut encoded = Vec::new();
    let mut notes = Vec::new();
    for ((set, skipped), filter) in try_join_all(runs).await?.into_iter().zip(&filters) {
        set.encode(filter.clone(), &mut encoded);
        notes.extend(skipped.map(|warning| format!("in the query of {}: {warning}", filter.language.label())));
    }
    Ok(Arc::new(WithSets { behind, filters, notes, encoded: memory::hold(&ctx.memory, encoded.into())? }))
}

/// Names the filter in an error of its query.
pub fn in_filter(mut error: Error, filter: &Filter) -> Error {
    if let Error::Parse { message } | Error::Execution { message } | Error::Limit { message } = &mut error {
        *message = format!("in the query of {}: {message}", filter.language.label());
    }
    error
}

fn nested(filter: &Filter) -> Error {
    filter.language.misuse("is not allowed in another filter; put both into the outer query")
}

/// Whether a query of TraceQL is a metrics query.
pub fn has_span_metrics(query: &str) -> Result<bool> {
    Ok(matches!(traceql::parser::parse(query)?.body, traceql::ast::Body::Metrics(_)))
}

/// The surroundings of the inner queries.
struct Inner {
    scatter: Arc<dyn Scatter>,
    ctx: QueryContext,
    /// Whether the outer query is strict.
    is_strict: bool,
    range_ns: (i64, i64),
    limits: InnerLimits,
}

impl Inner {
    /// Returns the set, and the warning about large traces that it lacks.
    async fn values(&self, filter: &Filter) -> Result<(ValueSet, Option<String>)> {
        let mut set = ValueSet::new(filter.has_ids(), &self.ctx.memory);
        let skipped = self.collect(filter, &mut set).await.map_err(|error| in_filter(error, filter))?;
        match skipped {
            Some(message) if self.is_strict => Err(in_filter(Error::Limit { message }, filter)),
            skipped => Ok((set, skipped)),
        }
    }

    async fn collect(&self, filter: &Filter, set: &mut ValueSet) -> Result<Option<String>> {
        let Self { scatter, ctx, range_ns, limits, .. } = self;
        match filter.language {
            Language::PromQl => self.of_promql(filter, set).await?,
            Language::LogQl => {
                let range_ns = (range_ns.0.max(limits.oldest_line_ns), range_ns.1);
                match logql::parse(&filter.query)? {
                    logql::ast::Expr::Log(log) => {
                        logql::engine::values(scatter, ctx, (filter, &log), range_ns, set).await?
                    }
                    logql::ast::Expr::Metric(expr) => self.of_log_metrics(filter, &expr, range_ns, set).await?,
                }
            }
            Language::TraceQl if has_span_metrics(&filter.query)? => self.of_span_metrics(filter, set).await?,
            Language::TraceQl => return traceql::engine::values(scatter, ctx, filter, *range_ns, set).await,
        }
        Ok(None)
    }
}

/// Appends the sets to each fragment. Inner queries get one without sets.
struct WithSets {
    behind: Arc<dyn Scatter>,
    filters: Vec<Filter>,
    encoded: Bytes,
    /// Warnings of the inner queries.
    notes: Vec<String>,
}

impl Scatter for WithSets {
    fn scatter(&self, ctx: &QueryContext, fragment: Fragment) -> BoxStream<'static, Result<Item>> {
        match memory::hold(&ctx.memory, [&fragment.payload[..], &self.encoded].concat().into()) {
            Ok(payload) => {
                let notes: Vec<Result<Item>> = self.notes.iter().map(|note| Ok(Item::Note(note.clone()))).collect();
                stream::iter(notes).chain(self.behind.scatter(ctx, Fragment { payload, ..fragment })).boxed()
            }
            Err(exceeded) => stream::iter([Err(exceeded.into())]).boxed(),
        }
    }

    fn splits_series(&self, matchers: &[Matcher]) -> bool {
        self.behind.splits_series(matchers)
    }

    /// A request that consists of several queries keeps its sets.
    fn resolve(self: Arc<Self>, _: &QueryContext, filters: Vec<Filter>, _: (i64, i64)) -> Resolving<'_> {
        Box::pin(async move {
            match filters.iter().find(|filter| !self.filters.contains(filter)) {
                Some(filter) => Err(nested(filter)),
                None => Ok(self as Arc<dyn Scatter>),
            }
        })
    }
}
