//! Loki: push, the query API, rules and status.
mod collect;
pub(crate) mod delete;
mod detected;
pub(crate) mod metadata;
mod params;
pub(crate) mod patterns;
mod push;
pub(crate) mod push_decode;
pub(crate) mod query;
pub mod relay;
mod render;
mod status;
mod tail;
mod tenant_limits;

use axum::Router;
use axum::routing::MethodRouter;
use trine_query::rules::group::Language;

use crate::error::Family;
use crate::request::call::{self, change, get, ingest, query as query_route};
use crate::ruler;
use crate::state::Api;

pub(crate) fn routes() -> Router<Api> {
    let family = Family::Loki;
    let labels = || query_route(family, "loki_labels", metadata::labels);
    let deletes = get(family, "loki_delete_list", delete::list)
        .merge(change(family, "loki_delete", delete::request))
        .merge(call::delete(family, "loki_delete_cancel", delete::cancel));
    Router::new()
        .route("/loki/api/v1/push", ingest(|_| Family::Loki, "loki_push", |c| c.loki_push_bytes_max, push::push))
        .route("/loki/api/v1/query", query_route(family, "loki_query", query::instant))
        .route("/loki/api/v1/query_range", query_route(family, "loki_query_range", query::range))
        .route("/api/prom/query", query_route(family, "loki_query_legacy", query::legacy))
        .route("/loki/api/v1/format_query", query_route(family, "loki_format", query::format))
        .route("/loki/api/v1/labels", labels())
        .route("/loki/api/v1/label", labels())
        .route("/api/prom/label", query_route(family, "loki_labels", metadata::labels_legacy))
        .route("/loki/api/v1/label/{name}/values", query_route(family, "loki_label_values", metadata::label_values))
        .route("/api/prom/label/{name}/values", query_route(family, "loki_label_values", metadata::label_values_legacy))
        .route("/loki/api/v1/series", query_route(family, "loki_series", metadata::series))
        .route("/api/prom/series", query_route(family, "loki_series", metadata::series))
        .route("/loki/api/v1/index/stats", query_route(family, "loki_index_stats", metadata::index_stats))
        .route("/loki/api/v1/index/volume", query_route(family, "loki_volume", metadata::volume))
        .route("/loki/api/v1/index/volume_range", query_route(family, "loki_volume_range", metadata::volume_range))
        .route("/loki/api/v1/detected_fields", query_route(family, "loki_detected_fields", detected::fields))
        .route(
            "/loki/api/v1/detected_field/{name}/values",
            query_route(family, "loki_detected_fields", detected::values),
        )
        .route("/loki/api/v1/detected_labels", query_route(family, "loki_detected_labels", metadata::detected_labels))
        .route("/loki/api/v1/index/shards", query_route(family, "loki_index_shards", metadata::index_shards))
        .route("/loki/api/v1/patterns", query_route(family, "loki_patterns", patterns::patterns))
        .route("/config/tenant/v1/limits", get(family, "loki_tenant_limits", tenant_limits::limits))
        .route("/loki/api/v1/tail", get(family, "loki_tail", tail::tail))
        .route("/api/prom/tail", get(family, "loki_tail", tail::tail_legacy))
        .route("/loki/api/v1/delete", deletes)
        .merge(ruler::routes("/loki/api/v1/rules", Language::LogQl))
        .merge(ruler::routes("/api/prom/rules", Language::LogQl))
        .merge(status::routes())
}

/// The push of Loki's first API, whose path also takes remote write.
pub(crate) fn legacy_push() -> MethodRouter<Api> {
    ingest(|_| Family::Loki, "loki_push_legacy", |c| c.loki_push_bytes_max, push::push_legacy)
}

/// Push over gRPC.
pub(crate) fn services(api: &Api) -> Router {
    let push = ingest(|_| Family::Grpc, "loki_push_grpc", |c| c.loki_push_bytes_max, push::push_grpc);
    Router::new().route("/logproto.Pusher/Push", push).with_state(api.clone())
}
