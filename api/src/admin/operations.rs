//! `/admin/v1/operations`: long-running work, with a dry run, its progress and its history.
use axum::extract::Path;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use trine_protocol::admin::{AdminOperation, AdminOperations, OperationRequest};

use super::known::Known;
use crate::backend::{NotChanged, OperationChange};
use crate::error::{ApiError, Family};
use crate::state::Api;
use crate::text::json_body;

pub(super) fn routes() -> Router<Api> {
    Router::new()
        .route("/admin/v1/operations", get(operations).post(start))
        .route("/admin/v1/operations/{id}", get(operation))
        .route("/admin/v1/operations/{id}/pause", post(pause))
        .route("/admin/v1/operations/{id}/resume", post(resume))
        .route("/admin/v1/operations/{id}/cancel", post(cancel))
}

fn respond(result: Result<AdminOperation, NotChanged>) -> Response {
    match result {
        Ok(operation) => Json(operation).into_response(),
        Err(refused) => ApiError::from(refused).respond(Family::Admin),
    }
}

/// Lists the open operations and the latest ones that have ended.
#[utoipa::path(get, path = "/admin/v1/operations", responses((status = 200, body = AdminOperations)))]
pub(super) async fn operations(Known(api): Known) -> Json<AdminOperations> {
    Json(api.admin().operations().await)
}

/// Shows an operation with its moves and its progress.
#[utoipa::path(
    get,
    path = "/admin/v1/operations/{id}",
    params(("id" = String, Path, description = "id of the operation")),
    responses((status = 200, body = AdminOperation), (status = 404, description = "no operation has this id"))
)]
pub(super) async fn operation(Known(api): Known, Path(id): Path<String>) -> Response {
    respond(api.admin().operation(&id).await)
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
pub(super) async fn start(Known(api): Known, body: axum::body::Bytes) -> Response {
    let request: OperationRequest = match json_body::parse_object(&body) {
        Ok(request) => request,
        Err(e) => {
            let example = "{\"kind\": \"drain\", \"nodes\": [\"n4\"], \"dry_run\": true}";
            let reason = format!("not an operation: {e}. Send a document like {example}");
            return ApiError::BadRequest(reason).respond(Family::Admin);
        }
    };
    respond(api.admin().start_operation(request).await)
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
pub(super) async fn pause(Known(api): Known, Path(id): Path<String>) -> Response {
    respond(api.admin().change_operation(&id, OperationChange::Pause).await)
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
pub(super) async fn resume(Known(api): Known, Path(id): Path<String>) -> Response {
    respond(api.admin().change_operation(&id, OperationChange::Resume).await)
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
pub(super) async fn cancel(Known(api): Known, Path(id): Path<String>) -> Response {
    respond(api.admin().change_operation(&id, OperationChange::Cancel).await)
}
