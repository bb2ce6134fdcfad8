//! `/admin/v1/blocks`: the sealed blocks by window of time.
use axum::Json;
use axum::extract::Query;
use trine_protocol::admin::AdminBlocks;
use trine_protocol::tenant::owner_of;
use utoipa_axum::routes;

use super::handler::{Answer, Known, Routes};
use crate::error::ApiError;
use crate::request::tenant::check_name;

pub(super) fn routes() -> Routes {
    Routes::default().routes(routes!(blocks))
}

/// Filter for blocks.
#[derive(Debug, Default, serde::Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct BlocksParams {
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
async fn blocks(Known(node): Known, Query(params): Query<BlocksParams>) -> Answer<AdminBlocks> {
    params
        .tenant
        .as_deref()
        .map(owner_of)
        .map_or(Ok(()), check_name)
        .map_err(|error| ApiError::BadRequest(error.to_string()))?;
    Ok(Json(node.api.blocks().blocks(params.tenant.as_deref()).await))
}
