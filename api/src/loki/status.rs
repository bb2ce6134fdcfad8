//! Build information, and limits for Logs Drilldown.
use axum::Router;
use axum::extract::State;
use axum::response::Response;
use axum::routing::get;
use http::HeaderMap;
use trine_store::model::Signal;

use crate::state::Api;
use crate::tenant::{TENANT_DEFAULT, tenants_of};
use crate::{log_entries, reply};

/// Loki release whose API is served.
const API_VERSION: &str = "3.8.0";

pub(super) fn routes() -> Router<Api> {
    Router::new()
        .route("/loki/api/v1/status/buildinfo", get(build_info))
        .route("/loki/api/v1/drilldown-limits", get(drilldown_limits))
}

async fn build_info() -> Response {
    reply::json_utf8(format!(
        "{{\"version\":\"{API_VERSION}\",\"revision\":\"{}\",\"branch\":\"trine\",\"buildUser\":\"\",\"buildDate\":\"\",\"goVersion\":\"\"}}",
        env!("CARGO_PKG_VERSION")
    ))
}

async fn drilldown_limits(State(api): State<Api>, headers: HeaderMap) -> Response {
    let tenant = tenants_of(&headers, false, "loki_drilldown_limits").unwrap_or_else(|_| TENANT_DEFAULT.into());
    let c = api.config_of(&tenant);
    let hours = |ms: i64| format!("{}h", ms / 3_600_000);
    let limits = serde_json::json!({
        "discover_log_levels": true,
        "discover_service_name": log_entries::SERVICE_LABELS,
        "log_level_fields": log_entries::level::FIELD_NAMES,
        "max_entries_limit_per_query": c.log_entries_max,
        "max_line_size_truncate": false,
        "max_query_bytes_read": "0B",
        "max_query_length": hours(c.log_query_range_ms_max),
        "max_query_lookback": "0s",
        "max_query_range": "0s",
        "max_query_series": c.log_series_max,
        "metric_aggregation_enabled": false,
        "otlp_config": {},
        "pattern_persistence_enabled": false,
        "query_timeout": format!("{}s", c.query_timeout_ms / 1000),
        "retention_period": hours(api.retention_ms(&tenant, Signal::Logs)),
        "retention_stream": [],
        "volume_enabled": true,
        "volume_max_series": 1000,
    });
    let body = serde_json::json!({ "limits": limits, "pattern_ingester_enabled": true, "version": API_VERSION });
    reply::json_utf8(body.to_string())
}
