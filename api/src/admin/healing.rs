//! `/admin/v1/healing`: damage, and its repair.
use async_trait::async_trait;
use axum::Json;
use axum::extract::State;
use trine_protocol::admin::AdminHealing;
use utoipa_axum::routes;

use super::handler::{Answer, Node, Routes};

/// Shows damage.
#[async_trait]
pub trait HealingAdmin {
    /// Returns the damage that nodes found, and how far it is healed.
    async fn healing(&self) -> AdminHealing;
}

pub(super) fn routes() -> Routes {
    Routes::default().routes(routes!(healing))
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
