//! `/admin/v1/recovery`: shards that have lost the majority of their replicas.
use axum::Router;
use axum::extract::Query;
use axum::extract::rejection::QueryRejection;
use axum::response::Response;
use axum::routing::get;
use trine_protocol::admin::{AdminRecovery, RecoveryRequest};

use super::known::Known;
use super::settings::respond;
use crate::error::ApiError;
use crate::state::Api;
use crate::text::json_body;

pub(super) fn routes() -> Router<Api> {
    Router::new().route("/admin/v1/recovery", get(plan).post(recover))
}

/// Filter for a plan.
#[derive(Debug, Default, serde::Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct PlanParams {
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
pub(super) async fn plan(Known(api): Known, params: Result<Query<PlanParams>, QueryRejection>) -> Response {
    respond(match params {
        Ok(Query(params)) => api.admin().plan_recovery(params.shard).await.map_err(ApiError::from),
        Err(rejection) => Err(ApiError::BadRequest(rejection.body_text())),
    })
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
pub(super) async fn recover(Known(api): Known, body: axum::body::Bytes) -> Response {
    respond(match json_body::parse_object::<RecoveryRequest>(&body) {
        Ok(request) => api.admin().recover_shards(request).await.map_err(ApiError::from),
        Err(error) => {
            let example = "{\"shards\": [7], \"confirm_cluster\": \"ID\"}";
            Err(ApiError::BadRequest(format!("not a recovery: {error}. Send a document like {example}")))
        }
    })
}
