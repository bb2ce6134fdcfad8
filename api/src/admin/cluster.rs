//! `/admin/v1/*`: state of the cluster, flushes, removal of nodes, export of the metadata.
use async_trait::async_trait;
use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use trine_protocol::admin::{AdminCluster, AdminNode, AdminShard, FlushReport, RemovedNode};
use utoipa_axum::routes;

use super::handler::{Answer, Known, Node, Refused, Routes};
use crate::backend::NotChanged;
use crate::error::ApiError;

/// Shows and changes the cluster as a whole.
#[async_trait]
pub trait ClusterAdmin {
    async fn cluster(&self) -> AdminCluster;

    async fn nodes(&self) -> Vec<AdminNode>;

    async fn shards(&self) -> Vec<AdminShard>;

    /// Seals every shard's head. Returns once the blocks are durable.
    async fn flush(&self) -> Result<FlushReport, String>;

    /// Moves a node's replicas to other nodes, then forgets the node. Removes a living node only with `drain`.
    async fn remove_node(&self, name: &str, drain: bool) -> Result<RemovedNode, NotChanged>;

    /// Returns the metadata as a checksummed file, which `trine admin recover-metadata` reads.
    async fn export_metadata(&self) -> Result<Vec<u8>, String>;
}

pub(super) fn routes() -> Routes {
    Routes::default()
        .routes(routes!(cluster))
        .routes(routes!(nodes))
        .routes(routes!(shards))
        .routes(routes!(flush))
        .routes(routes!(remove_node))
        .routes(routes!(export_metadata))
}

/// Shows the cluster as this node sees it.
#[utoipa::path(get, path = "/admin/v1/cluster", responses((status = 200, body = AdminCluster)))]
async fn cluster(State(node): State<Node>) -> Json<AdminCluster> {
    Json(node.admin.cluster().await)
}

/// Lists all nodes.
#[utoipa::path(get, path = "/admin/v1/nodes", responses((status = 200, body = Vec<AdminNode>)))]
async fn nodes(Known(node): Known) -> Json<Vec<AdminNode>> {
    Json(node.admin.nodes().await)
}

/// Lists all shards with their replicas.
#[utoipa::path(get, path = "/admin/v1/shards", responses((status = 200, body = Vec<AdminShard>)))]
async fn shards(Known(node): Known) -> Json<Vec<AdminShard>> {
    Json(node.admin.shards().await)
}

/// Writes all data in memory to blocks. Answers once the blocks are durable.
#[utoipa::path(post, path = "/admin/v1/flush", responses((status = 200, body = FlushReport), (status = 500, description = "the flush failed")))]
async fn flush(Known(node): Known) -> Answer<FlushReport> {
    Ok(Json(node.admin.flush().await.map_err(ApiError::Internal)?))
}

/// Options for removing a node.
#[derive(Debug, Default, serde::Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct RemoveParams {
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
async fn remove_node(
    Known(node): Known,
    Path(name): Path<String>,
    Query(params): Query<RemoveParams>,
) -> Answer<RemovedNode> {
    Ok(Json(node.admin.remove_node(&name, params.drain).await?))
}

/// Exports the metadata as a file with a checksum. Keep a recent copy: `trine admin recover-metadata` restores from it.
#[utoipa::path(
    get,
    path = "/admin/v1/metadata/export",
    responses((status = 200, body = Vec<u8>, content_type = "application/octet-stream"), (status = 500, description = "the export failed"))
)]
async fn export_metadata(Known(node): Known) -> Result<Response, Refused> {
    let bytes = node.admin.export_metadata().await.map_err(ApiError::Internal)?;
    Ok(([(CONTENT_TYPE, "application/octet-stream")], bytes).into_response())
}
