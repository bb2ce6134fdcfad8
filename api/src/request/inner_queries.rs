//! Runs the inner queries of filters across signals, and those of Explain, within the limits that their own routes have.
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::stream::BoxStream;
use http::{HeaderMap, HeaderName};
use trine_query::across::{self, InnerLimits};
use trine_query::fragment::filter::Filter;
use trine_query::fragment::{Fragment, Language};
use trine_query::promql::format_duration_ms;
use trine_query::rules::overlay::FilterGuard;
use trine_query::scatter::{Item, QueryContext, Resolving, Scatter};
use trine_query::{Error, Result, logql};
use trine_store::index::Matcher;

use super::query_limits::{self, Asker};
use crate::error::ApiError;
use crate::state::Api;

impl Api {
    /// Whether filters across signals are turned on. Otherwise their reserved names are plain labels.
    pub(crate) fn has_filters(&self) -> bool {
        self.read().scatter().has_filters()
    }
}

/// The shards as a request of one tenant sees them.
pub(crate) struct InnerQueries {
    behind: Arc<dyn Scatter>,
    api: Api,
    headers: HeaderMap,
}

impl InnerQueries {
    pub(crate) fn new(behind: Arc<dyn Scatter>, api: &Api, all: &HeaderMap) -> Self {
        let sent = |name| all.get(name).map(|value| (HeaderName::from_static(name), value.clone()));
        let headers = query_limits::HEADERS.into_iter().filter_map(sent).collect();
        Self { behind, api: api.clone(), headers }
    }
}

impl Scatter for InnerQueries {
    fn scatter(&self, ctx: &QueryContext, fragment: Fragment) -> BoxStream<'static, Result<Item>> {
        self.behind.scatter(ctx, fragment)
    }

    fn scatter_trace(&self, ctx: &QueryContext, id: &[u8; 16], fragment: Fragment) -> BoxStream<'static, Result<Item>> {
        self.behind.scatter_trace(ctx, id, fragment)
    }

    fn splits_series(&self, matchers: &[Matcher]) -> bool {
        self.behind.splits_series(matchers)
    }

    fn without(&self, shards: &[u32]) -> Option<Arc<dyn Scatter>> {
        Some(Arc::new(Self {
            behind: self.behind.without(shards)?,
            api: self.api.clone(),
            headers: self.headers.clone(),
        }))
    }

    fn has_filters(&self) -> bool {
        self.behind.has_filters()
    }

    fn check_filters(&self, first: &Filter) -> Result<()> {
        self.behind.check_filters(first)
    }

    fn resolve(self: Arc<Self>, ctx: &QueryContext, filters: Vec<Filter>, range_ns: (i64, i64)) -> Resolving<'_> {
        Box::pin(async move {
            let filters = across::distinct(filters)?;
            let limits = self.admit(ctx, &filters, range_ns).await?;
            across::resolve(self.behind.clone(), ctx, filters, range_ns, limits).await
        })
    }
}

impl FilterGuard for InnerQueries {
    fn samples_and_series_max(&self, tenant: &str) -> (u64, u64) {
        let limits = self.api.limits_of(tenant);
        (limits.metrics_query_samples, limits.logs_query_series)
    }

    fn check_series_read(&self, tenant: &str, series: u64) -> Result<()> {
        query_limits::check_metrics_series(&self.api, tenant, series).map_err(refused)
    }

    fn admit<'a>(
        &'a self,
        ctx: &'a QueryContext,
        filters: &'a [Filter],
        range_ns: (i64, i64),
    ) -> BoxFuture<'a, Result<InnerLimits>> {
        Box::pin(async move {
            let asker = Asker { api: &self.api, tenant: &ctx.tenant, headers: &self.headers };
            let limits = limits(asker).map_err(refused)?;
            for filter in filters {
                check(asker, ctx, (filter.language, &filter.query), range_ns)
                    .await
                    .map_err(|error| across::in_filter(error, filter))?;
            }
            Ok(limits)
        })
    }
}

/// The limits that the engines apply.
pub(crate) fn limits(asker: Asker<'_>) -> std::result::Result<InnerLimits, ApiError> {
    let config = asker.api.config_of(asker.tenant);
    Ok(InnerLimits {
        lookback_ms: config.lookback_ms,
        samples_max: config.query_samples_max,
        series_max: asker.api.limits_of(asker.tenant).metrics_query_series,
        oldest_line_ns: query_limits::oldest_ns(asker)?,
    })
}

/// Refuses a query that its own route would refuse.
pub(crate) async fn check(
    asker: Asker<'_>,
    ctx: &QueryContext,
    (language, query): (Language, &str),
    range_ns: (i64, i64),
) -> Result<()> {
    let bounds = query_limits::bounds(asker).map_err(refused)?;
    let limit_ms = match language {
        Language::PromQl => bounds.metrics_range_ms,
        Language::LogQl => bounds.logs_range_ms,
        Language::TraceQl if across::has_span_metrics(query)? => bounds.traces_metrics_range_ms,
        Language::TraceQl => {
            asker.api.config_of(asker.tenant).trace_search_range_s_max.unsigned_abs().saturating_mul(1000)
        }
    };
    if (1..range_ns.1.abs_diff(range_ns.0) / 1_000_000).contains(&limit_ms) {
        let limit = format_duration_ms(limit_ms);
        let message = format!("the time range exceeds the limit of {limit}; give a start and an end that are closer");
        return Err(Error::Limit { message });
    }
    if language == Language::LogQl {
        let expr = logql::parse(query)?;
        query_limits::check_query(asker, query, &expr).map_err(refused)?;
        query_limits::check_bytes(asker, ctx, &expr, range_ns).await.map_err(refused)?;
    }
    Ok(())
}

fn refused(error: ApiError) -> Error {
    match error {
        ApiError::BadRequest(message) | ApiError::Limit(message) => Error::Limit { message },
        other => Error::Overloaded { reason: other.to_string() },
    }
}
