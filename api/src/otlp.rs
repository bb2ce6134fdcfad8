//! OpenTelemetry: traces, logs and metrics over HTTP and gRPC.
mod grpc;
#[cfg(test)]
mod hostile;
mod http;
mod ids;
mod json;
pub(crate) mod json_logs;
pub(crate) mod json_metrics;
pub(crate) mod json_trace;
pub(crate) mod logs;
pub(crate) mod metrics;
mod names;
mod pieces;
pub(crate) mod protobuf;
pub mod relay;
mod response;
mod store;
pub(crate) mod trace;
mod value;
mod weigh;

use axum::Router;
pub(crate) use grpc::{accept as grpc_message, answer as grpc_answer, services};
pub(crate) use http::{media_type, open_body};
pub(crate) use store::{Export, traces as store_traces};
pub(crate) use weigh::json_bytes;

use crate::config::ApiConfig;
use crate::error::Family;
use crate::request::call::ingest;
use crate::state::Api;

fn bytes_max(config: &ApiConfig) -> usize {
    config.otlp_bytes_max
}

/// On the main port: every path that a distribution of Prometheus, Mimir or Loki has, and the collector's own.
pub(crate) fn routes() -> Router<Api> {
    let metrics = || ingest(http::family_of, "otlp_metrics", bytes_max, http::mimir_metrics);
    http_routes()
        .route("/otlp/v1/metrics", metrics())
        .route("/api/v1/otlp/v1/metrics", metrics())
        .route("/otlp/v1/logs", ingest(|_| Family::LokiOtlp, "otlp_logs", bytes_max, http::loki_logs))
        .route("/otlp/v1/traces", ingest(http::family_of, "otlp_traces", bytes_max, http::traces))
}

/// On OTLP's own port.
pub(crate) fn http_routes() -> Router<Api> {
    Router::new()
        .route("/v1/traces", ingest(http::family_of, "otlp_traces", bytes_max, http::traces))
        .route("/v1/logs", ingest(http::family_of, "otlp_logs", bytes_max, http::logs))
        .route("/v1/metrics", ingest(http::family_of, "otlp_metrics", bytes_max, http::metrics))
}
