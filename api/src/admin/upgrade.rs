//! `/admin/v1/upgrade`: the feature level of the cluster, and its rise after an upgrade.
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use trine_protocol::admin::{AdminUpgrade, FinalizeRequest};

use super::known::Known;
use crate::backend::NotFinalized;
use crate::error::{ApiError, Family};
use crate::state::Api;
use crate::text::json_body;

pub(super) fn routes() -> Router<Api> {
    Router::new()
        .route("/admin/v1/upgrade", get(upgrade))
        .route("/admin/v1/upgrade/finalize", post(finalize))
        .route("/admin/v1/upgrade/hold", post(hold))
}

/// Shows the releases of all nodes, and what keeps the cluster at its feature level.
#[utoipa::path(get, path = "/admin/v1/upgrade", responses((status = 200, body = AdminUpgrade)))]
pub(super) async fn upgrade(Known(api): Known) -> Json<AdminUpgrade> {
    Json(api.admin().upgrade().await)
}

/// Finalises an upgrade: the cluster rises to the newest feature level, and no node can return to the release before.
#[utoipa::path(
    post,
    path = "/admin/v1/upgrade/finalize",
    request_body = Option<FinalizeRequest>,
    responses(
        (status = 200, body = AdminUpgrade),
        (status = 400, description = "the request is not valid, or names an unknown node"),
        (status = 409, description = "a node keeps the cluster at its level"),
        (status = 503, description = "the metadata group has no leader")
    )
)]
pub(super) async fn finalize(Known(api): Known, body: axum::body::Bytes) -> Response {
    let request = match json_body::parse_object::<FinalizeRequest>(if body.is_empty() { b"{}" } else { &body }) {
        Ok(request) => request,
        Err(error) => {
            let reason = format!("{error}. Send no body, or a document like {{\"lost\": [\"n2\"]}}");
            return ApiError::BadRequest(reason).respond(Family::Admin);
        }
    };
    match api.admin().finalize_upgrade(&request.lost).await {
        Ok(()) => Json(api.admin().upgrade().await).into_response(),
        Err(NotFinalized::UnknownNode(reason)) => ApiError::BadRequest(reason).respond(Family::Admin),
        Err(NotFinalized::Blocked(reason)) => ApiError::Conflict(reason).respond(Family::Admin),
        Err(NotFinalized::Unavailable(reason)) => {
            ApiError::Unavailable { reason, retry_after_s: 1 }.respond(Family::Admin)
        }
    }
}

/// Keeps the cluster at its feature level until an operator finalises the upgrade.
#[utoipa::path(
    post,
    path = "/admin/v1/upgrade/hold",
    responses((status = 200, body = AdminUpgrade), (status = 503, description = "a node did not answer"))
)]
pub(super) async fn hold(Known(api): Known) -> Response {
    match api.admin().hold_upgrade().await {
        Ok(()) => Json(api.admin().upgrade().await).into_response(),
        Err(reason) => ApiError::Unavailable { reason, retry_after_s: 1 }.respond(Family::Admin),
    }
}
