//! `/admin/v1/operations`: long-running work, with a dry run, its progress and its history.
use async_trait::async_trait;
use axum::Json;
use axum::extract::Path;
use trine_protocol::admin::{AdminOperation, AdminOperations, OperationRequest};
use utoipa_axum::routes;

use super::handler::{Answer, Known, Routes, parse_like};
use crate::backend::NotChanged;
use crate::error::ApiError;

/// Runs operations.
#[async_trait]
pub trait OperationsAdmin {
    /// Returns the open operations and the latest ones that have ended.
    async fn operations(&self) -> AdminOperations;

    async fn operation(&self, id: &str) -> Result<AdminOperation, NotChanged>;

    /// Starts an operation, or only plans it.
    async fn start_operation(&self, request: OperationRequest) -> Result<AdminOperation, NotChanged>;

    async fn change_operation(&self, id: &str, change: OperationChange) -> Result<AdminOperation, NotChanged>;
}

/// Change of an open operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperationChange {
    Pause,
    Resume,
    Cancel,
}

pub(super) fn routes() -> Routes {
    Routes::default()
        .routes(routes!(operations, start))
        .routes(routes!(operation))
        .routes(routes!(pause))
        .routes(routes!(resume))
        .routes(routes!(cancel))
}

/// Lists the open operations and the latest ones that have ended.
#[utoipa::path(get, path = "/admin/v1/operations", responses((status = 200, body = AdminOperations)))]
async fn operations(Known(node): Known) -> Json<AdminOperations> {
    Json(node.admin.operations().await)
}

/// Shows an operation with its moves and its progress.
#[utoipa::path(
    get,
    path = "/admin/v1/operations/{id}",
    params(("id" = String, Path, description = "id of the operation")),
    responses((status = 200, body = AdminOperation), (status = 404, description = "no operation has this id"))
)]
async fn operation(Known(node): Known, Path(id): Path<String>) -> Answer<AdminOperation> {
    Ok(Json(node.admin.operation(&id).await?))
}

/// Starts an operation, or only plans it with `dry_run`.
#[utoipa::path(
    post,
    path = "/admin/v1/operations",
    request_body = OperationRequest,
    responses(
        (status = 200, body = AdminOperation),
        (status = 400, description = "the request is not valid, the directory holds no backup, or no backup has the time"),
        (status = 404, description = "no node or shard has this name"),
        (status = 409, description = "a shard would lack a node, a zone or room, replicas have moved since the dry run, another operation is in the way, a node does not share the backup directory, the cluster to restore has data, or an upgrade must be finalised first"),
        (status = 503, description = "the metadata group has no leader")
    )
)]
async fn start(Known(node): Known, body: axum::body::Bytes) -> Answer<AdminOperation> {
    let example = "{\"kind\": \"drain\", \"nodes\": [\"n4\"], \"dry_run\": true}";
    let request: OperationRequest = parse_like(&body, "an operation", example)?;
    let api = node.api.clone();
    let checked = async move {
        super::rules::check_backfill(&api, &request).await?;
        Ok::<_, ApiError>(request)
    };
    let request = trine_query::aside::run(Box::pin(checked)).await?;
    Ok(Json(node.admin.start_operation(request).await?))
}

/// Lets no new copy of an operation begin. Copies that have begun go on.
#[utoipa::path(
    post,
    path = "/admin/v1/operations/{id}/pause",
    params(("id" = String, Path, description = "id of the operation")),
    responses(
        (status = 200, body = AdminOperation),
        (status = 404, description = "no operation has this id"),
        (status = 409, description = "the operation has ended")
    )
)]
async fn pause(Known(node): Known, Path(id): Path<String>) -> Answer<AdminOperation> {
    Ok(Json(node.admin.change_operation(&id, OperationChange::Pause).await?))
}

/// Continues a paused operation.
#[utoipa::path(
    post,
    path = "/admin/v1/operations/{id}/resume",
    params(("id" = String, Path, description = "id of the operation")),
    responses(
        (status = 200, body = AdminOperation),
        (status = 404, description = "no operation has this id"),
        (status = 409, description = "the operation has ended")
    )
)]
async fn resume(Known(node): Known, Path(id): Path<String>) -> Answer<AdminOperation> {
    Ok(Json(node.admin.change_operation(&id, OperationChange::Resume).await?))
}

/// Cancels an operation. Replicas that have not moved yet stay where they are, and every shard keeps all of its replicas.
#[utoipa::path(
    post,
    path = "/admin/v1/operations/{id}/cancel",
    params(("id" = String, Path, description = "id of the operation")),
    responses(
        (status = 200, body = AdminOperation),
        (status = 404, description = "no operation has this id"),
        (status = 409, description = "the operation has ended")
    )
)]
async fn cancel(Known(node): Known, Path(id): Path<String>) -> Answer<AdminOperation> {
    Ok(Json(node.admin.change_operation(&id, OperationChange::Cancel).await?))
}
