//! The limits that are in force for a tenant's logs, under Loki's keys.
use serde_json::{Value, json};
use trine_query::go::yaml;
use trine_query::promql::format_duration_ms;
use trine_query::scatter::Restrictions;
use trine_store::model::Signal;

use crate::error::ApiError;
use crate::request::call::{Call, Outcome};
use crate::request::reply;
use crate::state::Api;

/// `/config/tenant/v1/limits`: YAML.
pub(super) async fn limits(call: Call) -> Outcome {
    let text = yaml::write(&document(&call.api, &call.tenant, &call.restrictions()));
    let text = text.map_err(|error| ApiError::Internal(format!("write the limits: {error}")))?;
    Ok(reply::with_type(http::StatusCode::OK, "text/plain; charset=utf-8", text))
}

/// The limits of one tenant. Blocked queries are left out, because a rule for all tenants may quote the query of one.
pub(super) fn document(api: &Api, tenant: &str, restrictions: &Restrictions) -> Value {
    let config = api.config_of(tenant);
    let limits = api.limits_of(tenant);
    let policy = api.log_policy(tenant);
    let duration = |ms: i64| format_duration_ms(u64::try_from(ms).unwrap_or(0));
    let or_of_node = |ms: u64, of_node: String| if ms > 0 { format_duration_ms(ms) } else { of_node };
    let timeout_ms = limits.logs_timeout_ms.min(config.query_timeout_ms);
    let (stream_rules, retention) = match &policy.stream_retention {
        // The selectors may name hidden streams.
        Some((_, kept_ms)) if !restrictions.is_none() => ("[]", format_duration_ms(*kept_ms)),
        Some((json, kept_ms)) => (json.as_str(), format_duration_ms(*kept_ms)),
        None => ("[]", duration(api.retention_ms(tenant, Signal::Logs))),
    };
    json!({
        "allow_structured_metadata": policy.allows_metadata,
        "creation_grace_period": or_of_node(limits.line_future_ms, duration(config.future_ms_max)),
        "discover_log_levels": policy.adds_levels(),
        "discover_service_name": policy.service_labels,
        "enforced_labels": policy.enforced_labels,
        "log_level_fields": policy.level_fields,
        "max_entries_limit_per_query": config.log_entries_max,
        "max_label_name_length": config.label_name_bytes_max,
        "max_label_names_per_series": config.stream_labels_max,
        "max_label_value_length": config.label_value_bytes_max,
        "max_line_size": size(config.line_bytes_max as u64),
        "max_line_size_truncate": policy.truncation_mark.is_some(),
        "max_line_size_truncate_identifier": policy.truncation_mark.as_deref().unwrap_or_default(),
        "max_query_bytes_read": size(limits.logs_query_bytes),
        "max_query_length": duration(config.log_query_range_ms_max),
        "max_query_lookback": format_duration_ms(limits.logs_lookback_ms),
        "max_query_range": format_duration_ms(limits.logs_interval_ms),
        "max_query_series": config.log_series_max,
        "max_structured_metadata_entries_count": config.structured_metadata_entries_max,
        "max_structured_metadata_size": size(config.structured_metadata_bytes_max as u64),
        "metric_aggregation_enabled": false,
        "minimum_labels_number": policy.matchers_min,
        "otlp_config": serde_json::from_str(&policy.otlp.json).unwrap_or_else(|_| json!({})),
        "pattern_persistence_enabled": false,
        "query_timeout": or_of_node(timeout_ms, format_duration_ms(config.query_timeout_ms)),
        "reject_old_samples": limits.line_age_ms > 0,
        "reject_old_samples_max_age": format_duration_ms(limits.line_age_ms),
        "required_labels": policy.required_labels,
        "retention_period": retention,
        "retention_stream": serde_json::from_str(stream_rules).unwrap_or_else(|_| json!([])),
        "volume_enabled": true,
        "volume_max_series": 1000,
    })
}

/// Bytes in the largest unit that divides them. Units count in steps of 1,024, as in Loki's files.
fn size(bytes: u64) -> String {
    let mut units = [(30, "GB"), (20, "MB"), (10, "KB")].into_iter();
    let (shift, unit) = units.find(|(shift, _)| bytes > 0 && bytes.trailing_zeros() >= *shift).unwrap_or((0, "B"));
    format!("{}{unit}", bytes >> shift)
}
