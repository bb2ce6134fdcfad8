//! `/admin/v1/expiry`: the waits of expiry for a confirmed time and for new size limits.
use async_trait::async_trait;
use axum::Json;
use trine_protocol::admin::AdminExpiry;
use utoipa_axum::routes;

use super::handler::{Known, Routes};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpiryOrder {
    Show,
    ConfirmTime,
    ConfirmSize,
    UndoSize,
}

/// Ends the waits of expiry.
#[async_trait]
pub trait ExpiryAdmin {
    /// Gives an order to all nodes, and returns their states afterwards.
    async fn expiry(&self, order: ExpiryOrder) -> AdminExpiry;
}

pub(super) fn routes() -> Routes {
    Routes::default()
        .routes(routes!(expiry))
        .routes(routes!(confirm_time))
        .routes(routes!(confirm_size))
        .routes(routes!(undo_size))
}

/// Shows the clock and the size limits of each node.
#[utoipa::path(get, path = "/admin/v1/expiry", responses((status = 200, body = AdminExpiry)))]
async fn expiry(Known(node): Known) -> Json<AdminExpiry> {
    Json(node.admin.expiry(ExpiryOrder::Show).await)
}

/// Confirms the clock of this node, and those that agree with it. Data then expires by that time.
#[utoipa::path(post, path = "/admin/v1/expiry/confirm-time", responses((status = 200, body = AdminExpiry)))]
async fn confirm_time(Known(node): Known) -> Json<AdminExpiry> {
    Json(node.admin.expiry(ExpiryOrder::ConfirmTime).await)
}

/// Puts the configured size limits of all nodes in force now.
#[utoipa::path(post, path = "/admin/v1/expiry/confirm-size", responses((status = 200, body = AdminExpiry)))]
async fn confirm_size(Known(node): Known) -> Json<AdminExpiry> {
    Json(node.admin.expiry(ExpiryOrder::ConfirmSize).await)
}

/// Cancels the size limits that wait. The earlier ones stay in force.
#[utoipa::path(post, path = "/admin/v1/expiry/undo-size", responses((status = 200, body = AdminExpiry)))]
async fn undo_size(Known(node): Known) -> Json<AdminExpiry> {
    Json(node.admin.expiry(ExpiryOrder::UndoSize).await)
}
