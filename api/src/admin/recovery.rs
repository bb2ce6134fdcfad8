//! `/admin/v1/recovery`: shards that have lost the majority of their replicas.
use async_trait::async_trait;
use axum::Json;
use axum::extract::Query;
use axum::extract::rejection::QueryRejection;
use trine_protocol::admin::{AdminRecovery, RecoveryRequest};
use utoipa_axum::routes;

use super::handler::{Answer, Known, Routes, parse_like};
use crate::backend::NotChanged;
use crate::error::ApiError;

/// Recovers shards without a majority.
#[async_trait]
pub trait RecoveryAdmin {
    /// Returns the survivors of one shard that has no majority, or of all such shards.
    async fn plan_recovery(&self, shard: Option<u32>) -> Result<AdminRecovery, NotChanged>;

    /// Lets shards continue from their best survivors. Returns the plan once they have leaders.
    async fn recover_shards(&self, request: RecoveryRequest) -> Result<AdminRecovery, NotChanged>;
}

pub(super) fn routes() -> Routes {
    Routes::default().routes(routes!(plan, recover))
}

/// Filter for a plan.
#[derive(Debug, Default, serde::Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct PlanParams {
    /// Number of a shard [default: all shards without a majority].
    shard: Option<u32>,
}

/// Shows the surviving replicas of shards without a majority, and the data that may be missing. Changes nothing.
#[utoipa::path(
    get,
    path = "/admin/v1/recovery",
    params(PlanParams),
    responses(
        (status = 200, body = AdminRecovery),
        (status = 400, description = "the request is not valid"),
        (status = 404, description = "no shard has this number"),
        (status = 409, description = "the shard has its majority, or an upgrade must be finalised first")
    )
)]
async fn plan(Known(node): Known, params: Result<Query<PlanParams>, QueryRejection>) -> Answer<AdminRecovery> {
    let Query(params) = params.map_err(|rejection| ApiError::BadRequest(rejection.body_text()))?;
    Ok(Json(node.admin.plan_recovery(params.shard).await?))
}

/// Lets shards without a majority continue from their best survivors. Answers once these shards have a leader.
#[utoipa::path(
    post,
    path = "/admin/v1/recovery",
    request_body = RecoveryRequest,
    responses(
        (status = 200, body = AdminRecovery),
        (status = 400, description = "the request is not valid, or has the id of another cluster"),
        (status = 404, description = "no shard has this number"),
        (status = 409, description = "a shard has its majority, one of its nodes is starting, or an upgrade must be finalised first"),
        (status = 503, description = "the metadata group has no leader, or a recovered shard has none after a minute")
    )
)]
async fn recover(Known(node): Known, body: axum::body::Bytes) -> Answer<AdminRecovery> {
    let example = "{\"shards\": [7], \"confirm_cluster\": \"ID\"}";
    Ok(Json(node.admin.recover_shards(parse_like(&body, "a recovery", example)?).await?))
}
