//! The limits of one query: the strictest ones of its tenants, and for LogQL also of its header `X-Loki-Query-Limits`.
use http::HeaderMap;
use serde::Deserialize;
use serde_json::Value;
use trine_query::fragment::filter::is_filter;
use trine_query::logql::ast::{Expr, LogExpr};
use trine_query::logql::{index_stats, parse_bytes};
use trine_query::promql::format_duration_ms;
use trine_query::scatter::QueryContext;

use super::blocked::is_blocked;
use crate::backend::TenantLimits;
use crate::decode::time::prom_duration_ms;
use crate::error::ApiError;
use crate::request::call::{Call, scatter_of};
use crate::state::Api;
use crate::text::json_body;

const HEADER: &str = "X-Loki-Query-Limits";
const TAGS: &str = "x-query-tags";
/// The headers that decide about the limits.
pub(super) const HEADERS: [&str; 2] = ["x-loki-query-limits", TAGS];
const HEADER_BYTES_MAX: usize = 4 << 10;

/// The parts of a request that decide about its limits.
#[derive(Clone, Copy)]
pub(crate) struct Asker<'a> {
    pub(crate) api: &'a Api,
    pub(crate) tenant: &'a str,
    pub(crate) headers: &'a HeaderMap,
}

impl<'a> From<&'a Call> for Asker<'a> {
    fn from(call: &'a Call) -> Self {
        Self { api: &call.api, tenant: &call.tenant, headers: &call.headers }
    }
}

/// The header. Unknown keys are ignored, because later releases of Loki add some.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Header {
    max_query_length: Value,
    max_query_interval: Value,
    max_query_lookback: Value,
    max_query_time: Value,
    max_query_bytes_read: Value,
    max_entries_limit_per_query: Value,
    minimum_labels_number: Value,
    required_labels: Option<Vec<String>>,
}

fn bad_header(reason: impl std::fmt::Display) -> ApiError {
    ApiError::BadRequest(format!("header {HEADER}: {reason}"))
}

/// Reads the value of a key in the header; 0 if there is none.
fn read(key: &str, value: &Value, expected: &str, parse: fn(&str) -> Option<u64>) -> Result<u64, ApiError> {
    let number = match value {
        Value::Null => Some(0),
        Value::String(text) => parse(text),
        other => parse(&other.to_string()),
    };
    number.ok_or_else(|| bad_header(format_args!("{key} is {value}, which is not {expected}")))
}

fn duration_ms(key: &str, value: &Value) -> Result<u64, ApiError> {
    let parse = |text: &str| if text == "0" { Some(0) } else { u64::try_from(prom_duration_ms(text)?).ok() };
    read(key, value, "a duration such as \"1h\"", parse)
}

fn count(key: &str, value: &Value) -> Result<u64, ApiError> {
    read(key, value, "a whole number", |text| text.parse().ok())
}

fn bytes(key: &str, value: &Value) -> Result<u64, ApiError> {
    read(key, value, "a size such as \"1GB\"", |text| text.parse().ok().or_else(|| parse_bytes(text)))
}

impl Header {
    fn from_call(call: Asker<'_>) -> Result<Self, ApiError> {
        match call.headers.get(HEADER).map_or(&[][..], |value| value.as_bytes()) {
            [] => Ok(Self::default()),
            json if json.len() > HEADER_BYTES_MAX => {
                Err(bad_header(format_args!("more than {HEADER_BYTES_MAX} bytes")))
            }
            json => json_body::parse_object(json).map_err(bad_header),
        }
    }

    fn bounds(&self) -> Result<TenantLimits, ApiError> {
        Ok(TenantLimits {
            logs_range_ms: duration_ms("maxQueryLength", &self.max_query_length)?,
            logs_interval_ms: duration_ms("maxQueryInterval", &self.max_query_interval)?,
            logs_lookback_ms: duration_ms("maxQueryLookback", &self.max_query_lookback)?,
            logs_timeout_ms: duration_ms("maxQueryTime", &self.max_query_time)?,
            logs_query_bytes: bytes("maxQueryBytesRead", &self.max_query_bytes_read)?,
            logs_query_entries: count("maxEntriesLimitPerQuery", &self.max_entries_limit_per_query)?,
            ..TenantLimits::default()
        })
    }
}

/// The upper bounds of a request. The node's own ones are in them, so that the header cannot raise any.
pub(crate) fn bounds<'a>(call: impl Into<Asker<'a>>) -> Result<TenantLimits, ApiError> {
    let call = call.into();
    let config = call.api.config_of(call.tenant);
    let of_node = TenantLimits {
        logs_range_ms: u64::try_from(config.log_query_range_ms_max).unwrap_or(0),
        logs_query_entries: config.log_entries_max as u64,
        logs_timeout_ms: config.query_timeout_ms,
        ..TenantLimits::default()
    };
    Ok(call.api.limits_of(call.tenant).and(of_node).and(Header::from_call(call)?.bounds()?))
}

/// Context of a query, with its time limit.
pub(crate) fn context(call: &Call) -> Result<QueryContext, ApiError> {
    Ok(call.context(i64::try_from(bounds(call)?.logs_timeout_ms).ok().filter(|ms| *ms > 0)))
}

/// Time of the oldest lines that a request may see, in ns.
pub(crate) fn oldest_ns<'a>(call: impl Into<Asker<'a>>) -> Result<i64, ApiError> {
    let call = call.into();
    Ok(match bounds(call)?.logs_lookback_ms {
        0 => i64::MIN,
        ms => call.api.now_ns().saturating_sub_unsigned(ms.saturating_mul(1_000_000)),
    })
}

/// The pairs of the header `X-Query-Tags`.
pub(crate) fn tags<'a>(call: impl Into<Asker<'a>>) -> impl Iterator<Item = (&'a str, &'a str)> {
    let call = call.into();
    let pairs = call
        .headers
        .get(TAGS)
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default()
        .split(',')
        .filter_map(|tag| tag.split_once('='));
    pairs.map(|(name, value)| (name.trim(), value.trim()))
}

/// Refuses a query that is blocked, that selects too broadly, or that aggregates over too long a range.
pub(crate) fn check_query<'a>(call: impl Into<Asker<'a>>, text: &str, expr: &Expr) -> Result<(), ApiError> {
    let call = call.into();
    let header = Header::from_call(call)?;
    let mut matchers_min = count("minimumLabelsNumber", &header.minimum_labels_number)?;
    let mut required = header.required_labels.unwrap_or_default();
    let tags: Vec<_> = tags(call).collect();
    for policy in call.tenant.split('|').map(|tenant| call.api.log_policy(tenant)) {
        if is_blocked(&policy.blocked_queries, text, expr, &tags) {
            return Err(ApiError::BadRequest("query blocked by policy".to_owned()));
        }
        matchers_min = matchers_min.max(policy.matchers_min);
        required.extend(policy.required_labels.iter().cloned());
    }
    required.sort_unstable();
    required.dedup();
    expr.logs()
        .into_iter()
        .try_for_each(|(log, _)| check_matchers(log, &required, matchers_min, call.api.has_filters()))?;
    let Expr::Metric(metric) = expr else { return Ok(()) };
    let limit_ms = bounds(call)?.logs_interval_ms;
    let range_ms = metric.ranges().iter().map(|range| range.range_ns.unsigned_abs()).max().unwrap_or(0) / 1_000_000;
    if limit_ms == 0 || range_ms <= limit_ms {
        return Ok(());
    }
    let [range, limit] = [range_ms, limit_ms].map(format_duration_ms);
    Err(ApiError::BadRequest(format!("[interval] value exceeds limit: [{range}] > [{limit}]")))
}

/// Refuses a query whose streams have more bytes in its time range than the tenant may read.
pub(crate) async fn check_bytes(
    call: Asker<'_>,
    ctx: &QueryContext,
    expr: &Expr,
    times_ns: (i64, i64),
) -> Result<(), ApiError> {
    let limit = bounds(call)?.logs_query_bytes;
    if limit == 0 {
        return Ok(());
    }
    let (start_ns, end_ns) = times_ns;
    let mut bytes = 0u64;
    for (log, back_ns) in expr.logs() {
        // The bytes count without filters across signals, whose queries must run only once.
        let matchers =
            log.matchers.iter().filter(|matcher| !(is_filter(matcher) && call.api.has_filters())).cloned().collect();
        let selector = LogExpr { matchers, stages: Vec::new() }.to_string();
        let from_ns = start_ns.saturating_sub(back_ns);
        let stats =
            index_stats(&scatter_of(call.api, call.tenant), ctx, &selector, from_ns, end_ns.saturating_add(1)).await?;
        bytes = bytes.saturating_add(stats.value.bytes);
    }
    if bytes <= limit {
        return Ok(());
    }
    Err(ApiError::BadRequest(format!(
        "the query would read too many bytes (query: {bytes} B, limit: {limit} B); consider adding more specific stream selectors or reduce the time range of the query"
    )))
}

/// Refuses PromQL queries over a longer time range than the tenant may ask for.
pub(crate) fn check_metrics_range(api: &Api, tenants: &str, range_ms: i64) -> Result<(), ApiError> {
    let limit_ms = api.limits_of(tenants).metrics_range_ms;
    if limit_ms == 0 || range_ms <= i64::try_from(limit_ms).unwrap_or(i64::MAX) {
        return Ok(());
    }
    Err(ApiError::Limit(format!(
        "the query time range exceeds the limit (query length: {}, limit: {}) (err-mimir-max-total-query-length)",
        format_duration_ms(range_ms.unsigned_abs()),
        format_duration_ms(limit_ms)
    )))
}

/// Refuses the answer of a PromQL query that read more series than the tenant may.
pub(crate) fn check_metrics_series(api: &Api, tenants: &str, series: u64) -> Result<(), ApiError> {
    let limit = api.limits_of(tenants).metrics_query_series;
    if limit == 0 || series <= limit {
        return Ok(());
    }
    Err(ApiError::Limit(format!(
        "the query reads {series} series, limit {limit} (err-mimir-max-series-per-query); narrow its selectors or its time range"
    )))
}

fn check_matchers(log: &LogExpr, required: &[String], matchers_min: u64, has_filters: bool) -> Result<(), ApiError> {
    let present: Vec<&str> = log
        .matchers
        .iter()
        .filter(|matcher| !(has_filters && is_filter(matcher)))
        .map(|matcher| matcher.name.as_str())
        .collect();
    let missing: Vec<&str> = required.iter().map(String::as_str).filter(|name| !present.contains(name)).collect();
    let reason = if !missing.is_empty() {
        format!("is missing required matchers [{}]", missing.join(", "))
    } else if (present.len() as u64) < matchers_min {
        format!("has less label matchers than required ({} of {matchers_min})", present.len())
    } else {
        return Ok(());
    };
    Err(ApiError::BadRequest(format!("stream selector {reason}; it names [{}]", present.join(", "))))
}
