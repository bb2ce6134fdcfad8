//! `/admin/v1/blocks`: the sealed blocks by window of time.
use axum::extract::Query;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use trine_protocol::admin::AdminBlocks;

use super::known::Known;
use crate::error::{ApiError, Family};
use crate::request::tenant::check_name;
use crate::state::Api;

pub(super) fn routes() -> Router<Api> {
    Router::new().route("/admin/v1/blocks", get(blocks))
}

/// Filter for blocks.
#[derive(Debug, Default, serde::Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct BlocksParams {
    /// Show only blocks with facts of this tenant. Rows, series and times are then those of the tenant.
    tenant: Option<String>,
}

/// Lists the sealed blocks of every shard by window of time, and the compactions that are still to be done.
#[utoipa::path(
    get,
    path = "/admin/v1/blocks",
    params(BlocksParams),
    responses((status = 200, body = AdminBlocks), (status = 400, description = "the tenant is not valid"))
)]
pub(super) async fn blocks(Known(api): Known, Query(params): Query<BlocksParams>) -> Response {
    if let Some(Err(error)) = params.tenant.as_deref().map(check_name) {
        return ApiError::BadRequest(error.to_string()).respond(Family::Admin);
    }
    Json(api.admin().blocks(params.tenant.as_deref()).await).into_response()
}
