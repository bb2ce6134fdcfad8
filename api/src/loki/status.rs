//! Build information, and limits for Logs Drilldown.
use axum::Router;
use axum::extract::State;
use axum::response::Response;
use axum::routing::get;
use http::{Extensions, HeaderMap};

use crate::credentials::restrictions_of;
use crate::request::reply;
use crate::request::tenant::{TENANT_DEFAULT, tenants_of};
use crate::state::Api;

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

async fn drilldown_limits(State(api): State<Api>, headers: HeaderMap, extensions: Extensions) -> Response {
    let tenant = tenants_of(&headers, false, "loki_drilldown_limits").unwrap_or_else(|_| TENANT_DEFAULT.into());
    let limits = super::tenant_limits::document(&api, &tenant, &restrictions_of(&extensions, &tenant));
    let body = serde_json::json!({ "limits": limits, "pattern_ingester_enabled": true, "version": API_VERSION });
    reply::json_utf8(body.to_string())
}
