//! The limits of one LogQL request: the strictest ones of its tenants and of its header `X-Loki-Query-Limits`.
use serde::Deserialize;
use serde_json::Value;
use trine_query::logql::ast::{Expr, LogExpr, MetricExpr};
use trine_query::logql::parse_bytes;
use trine_query::promql::format_duration_ms;
use trine_query::scatter::QueryContext;

use super::blocked::is_blocked;
use crate::backend::TenantLimits;
use crate::decode::time::prom_duration_ms;
use crate::error::ApiError;
use crate::request::call::Call;
use crate::text::json_body;

const HEADER: &str = "X-Loki-Query-Limits";
const HEADER_BYTES_MAX: usize = 4 << 10;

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
    fn from_call(call: &Call) -> Result<Self, ApiError> {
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
pub(super) fn bounds(call: &Call) -> Result<TenantLimits, ApiError> {
    let config = call.api.config_of(&call.tenant);
    let of_node = TenantLimits {
        logs_range_ms: u64::try_from(config.log_query_range_ms_max).unwrap_or(0),
        logs_query_entries: config.log_entries_max as u64,
        logs_timeout_ms: config.query_timeout_ms,
        ..TenantLimits::default()
    };
    Ok(call.api.limits_of(&call.tenant).and(of_node).and(Header::from_call(call)?.bounds()?))
}

/// Context of a query, with its time limit.
pub(super) fn context(call: &Call) -> Result<QueryContext, ApiError> {
    Ok(call.context(i64::try_from(bounds(call)?.logs_timeout_ms).ok().filter(|ms| *ms > 0)))
}

/// Time of the oldest lines that a request may see, in ns.
pub(super) fn oldest_ns(call: &Call) -> Result<i64, ApiError> {
    Ok(match bounds(call)?.logs_lookback_ms {
        0 => i64::MIN,
        ms => call.api.now_ns().saturating_sub_unsigned(ms.saturating_mul(1_000_000)),
    })
}

/// The pairs of the header `X-Query-Tags`.
pub(super) fn tags(call: &Call) -> impl Iterator<Item = (&str, &str)> {
    let pairs = call.header("x-query-tags").split(',').filter_map(|tag| tag.split_once('='));
    pairs.map(|(name, value)| (name.trim(), value.trim()))
}

/// Refuses a query that is blocked, that selects too broadly, or that aggregates over too long a range.
pub(super) fn check_query(call: &Call, text: &str, expr: &Expr) -> Result<(), ApiError> {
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
    expr.logs().into_iter().try_for_each(|(log, _)| check_matchers(log, &required, matchers_min))?;
    let Expr::Metric(metric) = expr else { return Ok(()) };
    let limit_ms = bounds(call)?.logs_interval_ms;
    let range_ms = longest_range_ns(metric).unsigned_abs() / 1_000_000;
    if limit_ms == 0 || range_ms <= limit_ms {
        return Ok(());
    }
    let [range, limit] = [range_ms, limit_ms].map(format_duration_ms);
    Err(ApiError::BadRequest(format!("[interval] value exceeds limit: [{range}] > [{limit}]")))
}

fn check_matchers(log: &LogExpr, required: &[String], matchers_min: u64) -> Result<(), ApiError> {
    let present: Vec<&str> = log.matchers.iter().map(|matcher| matcher.name.as_str()).collect();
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

fn longest_range_ns(expr: &MetricExpr) -> i64 {
    match expr {
        MetricExpr::Range(range) => range.range_ns,
        MetricExpr::Aggregate { expr, .. } | MetricExpr::LabelReplace { expr, .. } => longest_range_ns(expr),
        MetricExpr::Binary(binary) => longest_range_ns(&binary.lhs).max(longest_range_ns(&binary.rhs)),
        MetricExpr::Literal(_) | MetricExpr::Vector(_) => 0,
    }
}
