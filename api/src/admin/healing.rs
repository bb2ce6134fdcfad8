//! `/admin/v1/healing`: damage, and its repair.
use async_trait::async_trait;
use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use trine_protocol::admin::{AdminHealing, AdminLostBlocks};
use utoipa_axum::routes;

use super::handler::{Answer, Known, Node, Routes};
use crate::backend::NotChanged;
use crate::error::ApiError;

/// Shows damage, and gives up lost blocks.
#[async_trait]
pub trait HealingAdmin {
    /// Returns the damage that nodes found, and how far it is healed.
    async fn healing(&self) -> AdminHealing;

    /// Lists the lost blocks of one shard or of all. If confirmed, gives up those without a copy.
    async fn give_up(&self, shard: Option<u32>, is_confirmed: bool) -> Result<AdminLostBlocks, NotChanged>;
}

pub(super) fn routes() -> Routes {
    Routes::default().routes(routes!(healing)).routes(routes!(give_up))
}

/// Lists damage that nodes found, and the progress of its repair.
#[utoipa::path(get, path = "/admin/v1/healing", responses((status = 200, body = AdminHealing)))]
async fn healing(State(node): State<Node>) -> Answer<AdminHealing> {
    let healing = node.admin.healing().await;
    // A node without a cluster shows its own damage, which may be the reason. An empty list would hide that of the others.
    match node.api.check_ready() {
        Err(error) if healing.records.is_empty() => Err(error.into()),
        _ => Ok(Json(healing)),
    }
}

#[derive(Debug, serde::Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct GiveUpParams {
    /// Only the blocks of this shard.
    shard: Option<u32>,
    /// Give the blocks up for good. Without it, the request only lists them.
    confirm: Option<bool>,
}

/// Gives up the blocks of which no sound copy is left. The ledger counts their data as lost.
#[utoipa::path(
    post,
    path = "/admin/v1/healing/give-up",
    params(GiveUpParams),
    responses(
        (status = 200, body = AdminLostBlocks),
        (status = 404, description = "there is no such shard"),
        (status = 409, description = "an upgrade must be finalised first")
    )
)]
async fn give_up(Known(node): Known, params: Result<Query<GiveUpParams>, QueryRejection>) -> Answer<AdminLostBlocks> {
    let Query(params) = params.map_err(|rejection| ApiError::BadRequest(rejection.body_text()))?;
    Ok(Json(node.admin.give_up(params.shard, params.confirm.unwrap_or(false)).await?))
}
