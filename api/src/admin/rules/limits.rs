//! Applies a tenant's limits for queries to rules over a past time.
use trine_query::promql::{LOOKBACK_MS_DEFAULT, format_duration_ms};
use trine_query::rules::group::{Group, Language, Rule};
use trine_query::scatter::QueryContext;
use trine_query::{logql, promql};

use crate::error::ApiError;
use crate::request::call::scatter_of;
use crate::request::query_limits::{self, Asker, check_metrics_range, check_metrics_series};

const NS_PER_MS: i64 = 1_000_000;

/// Refuses rules whose expressions the query route would refuse over these times. Returns the oldest time that may be evaluated:
/// a long `for` reaches back before the start.
pub(super) async fn check(
    asker: Asker<'_>,
    ctx: &QueryContext,
    language: Language,
    groups: &[Group],
    times_ms: (i64, i64),
) -> Result<i64, ApiError> {
    let (start_ms, end_ms) = times_ms;
    let mut oldest_ms = i64::MIN;
    let range_ms_max = match language {
        Language::PromQl => {
            check_metrics_range(asker.api, asker.tenant, end_ms.saturating_sub(start_ms))?;
            asker.api.limits_of(asker.tenant).metrics_range_ms
        }
        Language::LogQl => {
            let offset_ms = groups.iter().filter_map(|group| group.query_offset_ms).max().unwrap_or(0);
            oldest_ms = (query_limits::oldest_ns(asker)? / NS_PER_MS).saturating_add_unsigned(offset_ms);
            check_logs_range(asker, end_ms.saturating_sub(start_ms.max(oldest_ms)))?
        }
    };
    if range_ms_max > 0 {
        oldest_ms = oldest_ms.max(start_ms.saturating_sub_unsigned(range_ms_max));
    }
    // All rules begin early enough for the alert with the longest history.
    let history_ms = groups.iter().flat_map(|group| &group.rules).map(Rule::history_ms).max().unwrap_or(0);
    let first_ms = start_ms.saturating_sub_unsigned(history_ms);
    for group in groups {
        let earlier = |time_ms: i64| time_ms.max(oldest_ms).saturating_sub_unsigned(group.query_offset_ms.unwrap_or(0));
        let times_ms = (earlier(first_ms), earlier(end_ms));
        for rule in &group.rules {
            match language {
                Language::PromQl => check_series(asker, ctx, &rule.expr, times_ms).await?,
                Language::LogQl => check_lines(asker, ctx, &rule.expr, times_ms).await?,
            }
        }
    }
    Ok(oldest_ms)
}

/// Returns the limit; 0 for none. The node's own limit protects single queries, and each stretch is one.
fn check_logs_range(asker: Asker<'_>, range_ms: i64) -> Result<u64, ApiError> {
    let limit_ms = query_limits::bounds(asker)?.logs_range_ms;
    let is_of_node = asker.api.limits_of(asker.tenant).logs_range_ms == 0
        && limit_ms == asker.api.config().log_query_range_ms_max.unsigned_abs();
    if is_of_node {
        return Ok(0);
    }
    let range_ms = range_ms.max(0).unsigned_abs();
    if !(1..range_ms).contains(&limit_ms) {
        return Ok(limit_ms);
    }
    let [range, limit] = [range_ms, limit_ms].map(format_duration_ms);
    Err(ApiError::BadRequest(format!("the query time range exceeds the limit (query length: {range}, limit: {limit})")))
}

async fn check_series(asker: Asker<'_>, ctx: &QueryContext, expr: &str, times_ms: (i64, i64)) -> Result<(), ApiError> {
    if asker.api.limits_of(asker.tenant).metrics_query_series == 0 {
        return Ok(());
    }
    let sets = promql::selectors(expr)?;
    if sets.is_empty() {
        return Ok(());
    }
    let start_ms = times_ms.0.saturating_sub(promql::reach_ms(expr, LOOKBACK_MS_DEFAULT)?);
    let found = promql::series(&scatter_of(asker.api, asker.tenant), ctx, &sets, start_ms, times_ms.1, 0).await?;
    check_metrics_series(asker.api, asker.tenant, found.value.len() as u64)
}

async fn check_lines(asker: Asker<'_>, ctx: &QueryContext, text: &str, times_ms: (i64, i64)) -> Result<(), ApiError> {
    let expr = logql::parse(text)?;
    query_limits::check_query(asker, text, &expr)?;
    let times_ns = (times_ms.0.saturating_mul(NS_PER_MS), times_ms.1.saturating_mul(NS_PER_MS));
    query_limits::check_bytes(asker, ctx, &expr, times_ns).await
}
