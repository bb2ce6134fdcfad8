//! `/admin/v1/tier`: old blocks in a bucket.
use async_trait::async_trait;
use axum::Json;
use axum::extract::Query;
use axum::extract::rejection::QueryRejection;
use trine_protocol::admin::{AdminForgotten, AdminTier};
use utoipa_axum::routes;

use super::handler::{Answer, Known, Routes};
use crate::backend::NotChanged;
use crate::error::ApiError;

/// Shows and steers the tier.
#[async_trait]
pub trait TierAdmin {
    /// Asks all nodes, and the bucket `with_pins`.
    async fn tier(&self, with_pins: bool) -> AdminTier;

    async fn steer_tier(&self, order: TierOrder) -> Result<(), NotChanged>;

    /// Deletes the folder of a cluster that is gone.
    async fn forget_folder(&self, folder: &str) -> Result<AdminForgotten, NotChanged>;
}

#[derive(Debug)]
pub enum TierOrder {
    Enable,
    Disable,
    Resume { cluster: String },
    Unpin { cluster: String, folder: Option<String> },
}

pub(super) fn routes() -> Routes {
    Routes::default()
        .routes(routes!(tier))
        .routes(routes!(enable_tier))
        .routes(routes!(disable_tier))
        .routes(routes!(resume_tier))
        .routes(routes!(unpin))
        .routes(routes!(forget_folder))
}

type Params<T> = Result<Query<T>, QueryRejection>;

fn read<T>(params: Params<T>) -> Result<T, ApiError> {
    params.map(|Query(params)| params).map_err(|rejection| ApiError::BadRequest(rejection.body_text()))
}

#[derive(Debug, serde::Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct ShowParams {
    /// Also list the pins, which takes a request to the bucket.
    pins: Option<bool>,
}

#[derive(Debug, serde::Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct ResumeParams {
    /// Id of this cluster.
    confirm_cluster: String,
}

#[derive(Debug, serde::Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct UnpinParams {
    /// Id of the restored cluster that is gone.
    cluster: String,
    /// Id of the cluster whose folder has the pin, or the folder's URL [default: this cluster's folder].
    folder: Option<String>,
}

#[derive(Debug, serde::Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct ForgetParams {
    /// Id of the cluster that is gone, or the URL of its folder.
    folder: String,
}

/// Shows the bytes on disks and in the bucket, the backlog, the caches and the last sweep.
#[utoipa::path(
    get,
    path = "/admin/v1/tier",
    params(ShowParams),
    responses(
        (status = 200, body = AdminTier)
    )
)]
async fn tier(Known(node): Known, params: Params<ShowParams>) -> Answer<AdminTier> {
    Ok(Json(node.admin.tier(read(params)?.pins.unwrap_or(false)).await))
}

/// Has every node try the bucket, and then begins to move old blocks there. Also schedules backups, unless there are some.
#[utoipa::path(
    post,
    path = "/admin/v1/tier/enable",
    responses(
        (status = 200, body = AdminTier),
        (status = 400, description = "the node has no section [object_store]"),
        (status = 409, description = "a node cannot use the bucket, or an upgrade must be finalised first")
    )
)]
async fn enable_tier(Known(node): Known) -> Answer<AdminTier> {
    node.admin.steer_tier(TierOrder::Enable).await?;
    Ok(Json(node.admin.tier(false).await))
}

/// Begins to fetch all blocks back to the disks.
#[utoipa::path(
    post,
    path = "/admin/v1/tier/disable",
    responses(
        (status = 200, body = AdminTier),
        (status = 409, description = "a node lacks the room, or does not answer")
    )
)]
async fn disable_tier(Known(node): Known) -> Answer<AdminTier> {
    node.admin.steer_tier(TierOrder::Disable).await?;
    Ok(Json(node.admin.tier(false).await))
}

/// Lets the tier and the backups go on after another cluster with the same id has been stopped for good.
#[utoipa::path(
    post,
    path = "/admin/v1/tier/resume",
    params(ResumeParams),
    responses(
        (status = 200, body = AdminTier),
        (status = 400, description = "the id is not this cluster's")
    )
)]
async fn resume_tier(Known(node): Known, params: Params<ResumeParams>) -> Answer<AdminTier> {
    node.admin.steer_tier(TierOrder::Resume { cluster: read(params)?.confirm_cluster }).await?;
    Ok(Json(node.admin.tier(false).await))
}

/// Removes the pin of a restored cluster, so that sweeps may delete the objects that it has borrowed.
#[utoipa::path(
    delete,
    path = "/admin/v1/tier/pins",
    params(UnpinParams),
    responses(
        (status = 200, body = AdminTier),
        (status = 400, description = "there is no such pin"),
        (status = 409, description = "this cluster needs the pin")
    )
)]
async fn unpin(Known(node): Known, params: Params<UnpinParams>) -> Answer<AdminTier> {
    let UnpinParams { cluster, folder } = read(params)?;
    node.admin.steer_tier(TierOrder::Unpin { cluster, folder }).await?;
    Ok(Json(node.admin.tier(false).await))
}

/// Deletes the objects and backups of a cluster that is gone.
#[utoipa::path(
    delete,
    path = "/admin/v1/tier/folders",
    params(ForgetParams),
    responses(
        (status = 200, body = AdminForgotten),
        (status = 400, description = "there is no such folder"),
        (status = 409, description = "the folder has a pin, or was written in the last week")
    )
)]
async fn forget_folder(Known(node): Known, params: Params<ForgetParams>) -> Answer<AdminForgotten> {
    Ok(Json(node.admin.forget_folder(&read(params)?.folder).await?))
}
