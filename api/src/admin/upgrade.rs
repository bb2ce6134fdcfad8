//! `/admin/v1/upgrade`: the feature level of the cluster, and its rise after an upgrade.
use async_trait::async_trait;
use axum::Json;
use trine_protocol::admin::{AdminUpgrade, FinalizeRequest};
use utoipa_axum::routes;

use super::handler::{Answer, Known, Routes};
use crate::backend::NotChanged;
use crate::error::ApiError;
use crate::text::json_body;

/// Raises the feature level.
#[async_trait]
pub trait UpgradeAdmin {
    /// Returns the releases of all nodes, and what keeps the cluster at its feature level.
    async fn upgrade(&self) -> AdminUpgrade;

    /// Raises the cluster to the newest feature level.
    /// The nodes with the names in `lost` need not answer.
    async fn finalize_upgrade(&self, lost: &[String]) -> Result<(), NotChanged>;

    /// Keeps the cluster at its feature level until it is told to rise. `Err` says why no node has noted that.
    async fn hold_upgrade(&self) -> Result<(), String>;
}

pub(super) fn routes() -> Routes {
    Routes::default().routes(routes!(upgrade)).routes(routes!(finalize)).routes(routes!(hold))
}

/// Shows the releases of all nodes, and what keeps the cluster at its feature level.
#[utoipa::path(get, path = "/admin/v1/upgrade", responses((status = 200, body = AdminUpgrade)))]
async fn upgrade(Known(node): Known) -> Json<AdminUpgrade> {
    Json(node.admin.upgrade().await)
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
async fn finalize(Known(node): Known, body: axum::body::Bytes) -> Answer<AdminUpgrade> {
    let wrong =
        |error| ApiError::BadRequest(format!("{error}. Send no body, or a document like {{\"lost\": [\"n2\"]}}"));
    let request: FinalizeRequest =
        json_body::parse_object(if body.is_empty() { b"{}" } else { &body }).map_err(wrong)?;
    node.admin.finalize_upgrade(&request.lost).await?;
    Ok(Json(node.admin.upgrade().await))
}

/// Keeps the cluster at its feature level until an operator finalises the upgrade.
#[utoipa::path(
    post,
    path = "/admin/v1/upgrade/hold",
    responses((status = 200, body = AdminUpgrade), (status = 503, description = "a node did not answer"))
)]
async fn hold(Known(node): Known) -> Answer<AdminUpgrade> {
    node.admin.hold_upgrade().await.map_err(|reason| ApiError::Unavailable { reason, retry_after_s: 1 })?;
    Ok(Json(node.admin.upgrade().await))
}
