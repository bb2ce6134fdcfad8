//! `/admin/v1/ledger`: the account of every fact, and recounts that check it.
use axum::extract::Query;
use axum::routing::get;
use axum::{Json, Router};
use trine_protocol::admin::{AdminLedger, AdminVerification};

use super::known::Known;
use crate::state::Api;

pub(super) fn routes() -> Router<Api> {
    Router::new()
        .route("/admin/v1/ledger", get(ledger))
        .route("/admin/v1/ledger/verify", get(verification).post(verify))
}

/// Filter for accounts.
#[derive(Debug, Default, serde::Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct LedgerParams {
    /// Show only rows of this tenant.
    tenant: Option<String>,
}

/// Shows how many facts of each tenant and signal were received, stored, refused or deleted.
#[utoipa::path(get, path = "/admin/v1/ledger", params(LedgerParams), responses((status = 200, body = AdminLedger)))]
pub(super) async fn ledger(Known(api): Known, Query(params): Query<LedgerParams>) -> Json<AdminLedger> {
    let mut ledger = api.admin().ledger().await;
    if let Some(tenant) = params.tenant {
        ledger.retain(&tenant);
    }
    Json(ledger)
}

/// Shows the progress of each node's recount, or the result of the last one.
#[utoipa::path(get, path = "/admin/v1/ledger/verify", params(LedgerParams), responses((status = 200, body = AdminVerification)))]
pub(super) async fn verification(Known(api): Known, Query(params): Query<LedgerParams>) -> Json<AdminVerification> {
    let mut verification = api.admin().verify_ledger(false).await;
    if let Some(tenant) = params.tenant {
        verification.retain(&tenant);
    }
    Json(verification)
}

/// Starts a recount of all facts on every node where none is running. Answers at once with the progress.
#[utoipa::path(post, path = "/admin/v1/ledger/verify", responses((status = 200, body = AdminVerification)))]
pub(super) async fn verify(Known(api): Known) -> Json<AdminVerification> {
    Json(api.admin().verify_ledger(true).await)
}
