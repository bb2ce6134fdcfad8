//! `/admin/v1/pools`: each tenant's use of the shared pools.
use async_trait::async_trait;
use axum::Json;
use axum::extract::Query;
use trine_protocol::admin::AdminPools;
use utoipa_axum::routes;

use super::handler::{Answer, Known, Routes};
use crate::request::tenant::check_name;

/// Asks all nodes for their pools.
#[async_trait]
pub trait PoolsAdmin {
    /// Returns every pool, with one tenant or all.
    async fn pools(&self, tenant: Option<String>) -> AdminPools;
}

pub(super) fn routes() -> Routes {
    Routes::default().routes(routes!(list_pools))
}

#[derive(Debug, Default, serde::Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct PoolsParams {
    /// The only tenant to show.
    tenant: Option<String>,
}

/// Shows each tenant's share of each pool, with its waits and refusals.
#[utoipa::path(get, path = "/admin/v1/pools", params(PoolsParams), responses((status = 200, body = AdminPools)))]
async fn list_pools(Known(node): Known, Query(params): Query<PoolsParams>) -> Answer<AdminPools> {
    params.tenant.as_deref().map_or(Ok(()), check_name)?;
    Ok(Json(node.admin.pools(params.tenant).await))
}
