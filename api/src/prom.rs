//! Prometheus and Mimir: remote write, the query API, rules and status.
mod admin;
mod blocks;
pub(crate) mod decode;
pub(crate) mod decode_v2;
mod exemplars;
mod features;
mod federate;
mod notifications;
pub(crate) mod query;
pub(crate) mod read;
mod refused;
mod render;
pub(crate) mod replica;
pub(crate) mod rules;
pub(crate) mod search;
pub(crate) mod series;
mod status;
mod targets;
mod tsdb;
mod write;

use axum::Router;
use axum::extract::State;
use axum::response::Response;
use axum::routing::{MethodRouter, post};
use http::StatusCode;
use trine_query::rules::group::Language;

use crate::error::{ApiError, Family};
use crate::request::call::{change, get, ingest, query as query_route, query_body};
use crate::request::{prefixes, reply};
use crate::ruler;
use crate::state::Api;

/// Everything at the root, and the query API again under the prefixes of Mimir and Grafana Cloud.
pub(crate) fn routes() -> Router<Api> {
    // Below Grafana Cloud's prefix, this path is Loki's.
    let with_old_ruler = query_api().merge(ruler::routes("/rules", Language::PromQl));
    Router::new()
        .merge(with_old_ruler.clone())
        .nest(prefixes::MIMIR, with_old_ruler)
        .nest(prefixes::CLOUD, query_api())
        .route(
            "/api/v1/write",
            ingest(|_| Family::RemoteWrite, "remote_write", |c| c.remote_write_bytes_max, write::write),
        )
        .route("/-/reload", post(reload).put(reload).fallback(not_post))
        .route("/-/quit", post(quit).put(quit).fallback(not_post))
        .route("/api/v1/push", mimir_push())
}

/// Remote write with Mimir's statuses.
pub(crate) fn mimir_push() -> MethodRouter<Api> {
    ingest(|_| Family::RemoteWrite, "mimir_push", |c| c.remote_write_bytes_max, write::push)
}

/// Reads the configuration again, also for a request without a tenant and on a node that is not ready yet.
async fn reload(State(api): State<Api>) -> Response {
    match api.rules().reload().await {
        Ok(()) => reply::empty(StatusCode::OK),
        Err(why) => ApiError::Internal(format!("failed to reload config: {why}")).respond(Family::RemoteWrite),
    }
}

/// Refuses to stop the process, because whoever can send data could do it.
async fn quit() -> Response {
    reply::text(StatusCode::FORBIDDEN, "Lifecycle API is not enabled.")
}

async fn not_post() -> Response {
    reply::text(StatusCode::METHOD_NOT_ALLOWED, "Only POST or PUT requests allowed")
}

fn query_api() -> Router<Api> {
    let family = Family::Prometheus;
    Router::new()
        .route("/api/v1/query", query_route(family, "prom_query", query::instant))
        .route("/api/v1/query_range", query_route(family, "prom_query_range", query::range))
        .route("/api/v1/query_exemplars", query_route(family, "prom_exemplars", exemplars::exemplars))
        .route("/api/v1/format_query", query_route(family, "prom_format", status::format))
        .route("/api/v1/parse_query", query_route(family, "prom_parse", status::parse))
        .route("/api/v1/labels", query_route(family, "prom_labels", series::labels))
        .route("/api/v1/label/{name}/values", get(family, "prom_label_values", series::label_values))
        .route("/api/v1/series", query_route(family, "prom_series", series::series))
        .route("/api/v1/search/metric_names", query_route(family, "prom_search", search::metric_names))
        .route("/api/v1/search/label_names", query_route(family, "prom_search", search::label_names))
        .route("/api/v1/search/label_values", query_route(family, "prom_search", search::label_values))
        .route("/api/v1/metadata", get(family, "prom_metadata", series::metadata))
        .route("/api/v1/read", query_body(|_| Family::RemoteWrite, "remote_read", |c| c.form_bytes_max, read::read))
        .route("/federate", get(Family::RemoteWrite, "prom_federate", federate::federate))
        .route("/api/v1/cardinality/label_names", query_route(Family::RemoteWrite, "cardinality", tsdb::label_names))
        .route("/api/v1/cardinality/label_values", query_route(Family::RemoteWrite, "cardinality", tsdb::label_values))
        .route(
            "/api/v1/cardinality/active_series",
            query_route(Family::RemoteWrite, "cardinality", tsdb::active_series),
        )
        .route(
            "/api/v1/cardinality/active_native_histogram_metrics",
            query_route(Family::RemoteWrite, "cardinality", tsdb::native_histograms),
        )
        .route("/api/v1/user_stats", get(family, "user_stats", tsdb::user_stats))
        .route("/api/v1/user_limits", get(family, "user_limits", tsdb::user_limits))
        .route("/api/v1/admin/tsdb/delete_series", change(family, "prom_admin", admin::delete_series))
        .route("/api/v1/admin/tsdb/clean_tombstones", change(family, "prom_admin", admin::clean_tombstones))
        .route("/api/v1/admin/tsdb/snapshot", change(family, "prom_admin", admin::snapshot))
        .merge(rules::routes())
        .merge(targets::routes())
        .merge(status::routes())
}
