//! Echo, build information, and the paths that are missing.
use axum::Router;
use axum::response::Response;
use axum::routing::{any, get};
use http::StatusCode;

use crate::request::reply;
use crate::state::Api;

/// Tempo release whose API is served; Grafana chooses streaming by it.
const API_VERSION: &str = "3.0.2";
const NO_DIFF: &str = "404 page not found\nTrine does not compare traces. Get each one from /api/v2/traces/{id}\n";

pub(super) fn routes() -> Router<Api> {
    Router::new()
        .route("/api/echo", get(|| async { reply::text(StatusCode::OK, "echo") }))
        .route("/api/status/buildinfo", get(build_info))
        .route("/api/v2/traces/diff", any(|| async { reply::text(StatusCode::NOT_FOUND, NO_DIFF) }))
}

async fn build_info() -> Response {
    reply::json(format!(
        "{{\"version\":\"{API_VERSION}\",\"revision\":\"{}\",\"branch\":\"trine\",\"buildUser\":\"\",\"buildDate\":\"\",\"goVersion\":\"\"}}",
        env!("CARGO_PKG_VERSION")
    ))
}
