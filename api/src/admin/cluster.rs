//! `/admin/v1/*`: state of the cluster, flushes, repairs, removal of nodes, export of the metadata.
use axum::extract::{Path, Query, State};
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use trine_protocol::admin::{AdminCluster, AdminHealing, AdminNode, AdminShard, FlushReport, RemovedNode};

use super::known::Known;
use super::{
    access, backups, blocks, cardinality, demotion, ledger, node_state, openapi, operations, recovery, rules, scrub,
    settings, spread, upgrade,
};
use crate::backend::NotRemoved;
use crate::error::{ApiError, Family};
use crate::state::Api;

pub(crate) fn routes() -> Router<Api> {
    Router::new()
        .route("/admin/v1/cluster", get(cluster))
        .route("/admin/v1/nodes", get(nodes))
        .route("/admin/v1/shards", get(shards))
        .route("/admin/v1/flush", post(flush))
        .route("/admin/v1/healing", get(healing))
        .route("/admin/v1/nodes/{name}/remove", post(remove_node))
        .route("/admin/v1/metadata/export", get(export_metadata))
        .route("/admin/v1/openapi.json", get(openapi::document))
        .merge(access::routes())
        .merge(scrub::routes())
        .merge(blocks::routes())
        .merge(cardinality::routes())
        .merge(demotion::routes())
        .merge(ledger::routes())
        .merge(settings::routes())
        .merge(spread::routes())
        .merge(upgrade::routes())
        .merge(node_state::routes())
        .merge(operations::routes())
        .merge(backups::routes())
        .merge(recovery::routes())
        .merge(rules::routes())
}

/// Shows the cluster as this node sees it.
#[utoipa::path(get, path = "/admin/v1/cluster", responses((status = 200, body = AdminCluster)))]
pub(super) async fn cluster(State(api): State<Api>) -> Json<AdminCluster> {
    Json(api.admin().cluster().await)
}

/// Lists all nodes.
#[utoipa::path(get, path = "/admin/v1/nodes", responses((status = 200, body = Vec<AdminNode>)))]
pub(super) async fn nodes(Known(api): Known) -> Json<Vec<AdminNode>> {
    Json(api.admin().nodes().await)
}

/// Lists all shards with their replicas.
#[utoipa::path(get, path = "/admin/v1/shards", responses((status = 200, body = Vec<AdminShard>)))]
pub(super) async fn shards(Known(api): Known) -> Json<Vec<AdminShard>> {
    Json(api.admin().shards().await)
}

/// Writes all data in memory to blocks. Answers once the blocks are durable.
#[utoipa::path(post, path = "/admin/v1/flush", responses((status = 200, body = FlushReport), (status = 500, description = "the flush failed")))]
pub(super) async fn flush(Known(api): Known) -> Response {
    match api.admin().flush().await {
        Ok(report) => Json(report).into_response(),
        Err(reason) => ApiError::Internal(reason).respond(Family::Admin),
    }
}

/// Lists damage that nodes found, and the progress of its repair.
#[utoipa::path(get, path = "/admin/v1/healing", responses((status = 200, body = AdminHealing)))]
pub(super) async fn healing(State(api): State<Api>) -> Response {
    let healing = api.admin().healing().await;
    // A node without a cluster shows its own damage, which may be the reason. An empty list would hide that of the others.
    match api.check_ready() {
        Err(error) if healing.records.is_empty() => error.respond(Family::Admin),
        _ => Json(healing).into_response(),
    }
}

/// Options for removing a node.
#[derive(Debug, Default, serde::Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct RemoveParams {
    /// Allow removing a live node, after moving its replicas to other nodes. Without it, only dead nodes can be removed.
    #[serde(default)]
    drain: bool,
}

/// Removes a node for good. Other nodes take over its replicas first.
#[utoipa::path(
    post,
    path = "/admin/v1/nodes/{name}/remove",
    params(("name" = String, Path, description = "name of the node"), RemoveParams),
    responses(
        (status = 200, body = RemovedNode),
        (status = 400, description = "the node cannot be removed"),
        (status = 404, description = "no node has this name"),
        (status = 409, description = "no other node can take a replica"),
        (status = 503, description = "the metadata group has no leader")
    )
)]
pub(super) async fn remove_node(
    Known(api): Known,
    Path(name): Path<String>,
    Query(params): Query<RemoveParams>,
) -> Response {
    match api.admin().remove_node(&name, params.drain).await {
        Ok(removed) => Json(removed).into_response(),
        Err(NotRemoved::Unknown(reason)) => ApiError::NotFound(reason).respond(Family::Admin),
        Err(NotRemoved::Needed(reason)) => ApiError::Conflict(reason).respond(Family::Admin),
        Err(NotRemoved::Refused(reason)) => ApiError::BadRequest(reason).respond(Family::Admin),
        Err(NotRemoved::Unavailable(reason)) => {
            ApiError::Unavailable { reason, retry_after_s: 1 }.respond(Family::Admin)
        }
    }
}

/// Exports the metadata as a file with a checksum. Keep a recent copy: `trine admin recover-metadata` restores from it.
#[utoipa::path(
    get,
    path = "/admin/v1/metadata/export",
    responses((status = 200, body = Vec<u8>, content_type = "application/octet-stream"), (status = 500, description = "the export failed"))
)]
pub(super) async fn export_metadata(Known(api): Known) -> Response {
    match api.admin().export_metadata().await {
        Ok(bytes) => ([(CONTENT_TYPE, "application/octet-stream")], bytes).into_response(),
        Err(reason) => ApiError::Internal(reason).respond(Family::Admin),
    }
}
