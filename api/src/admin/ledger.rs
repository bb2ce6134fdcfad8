//! `/admin/v1/ledger`: the account of every fact, and recounts that check it.
use axum::Json;
use axum::extract::Query;
use trine_protocol::admin::{AdminLedger, AdminVerification};
use utoipa_axum::routes;

use super::handler::{Known, Routes};

pub(super) fn routes() -> Routes {
    Routes::default().routes(routes!(ledger)).routes(routes!(verification, verify))
}

/// Filter for accounts.
#[derive(Debug, Default, serde::Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct LedgerParams {
    /// Show only rows of this tenant.
    tenant: Option<String>,
}

/// Shows how many facts of each tenant and signal were received, stored, refused or deleted.
#[utoipa::path(get, path = "/admin/v1/ledger", params(LedgerParams), responses((status = 200, body = AdminLedger)))]
async fn ledger(Known(node): Known, Query(params): Query<LedgerParams>) -> Json<AdminLedger> {
    let mut ledger = node.api.accounts().ledger().await;
    match params.tenant {
        Some(tenant) => ledger.retain(&tenant),
        None => ledger.hide_usage(),
    }
    Json(ledger)
}

/// Shows the progress of each node's recount, or the result of the last one.
#[utoipa::path(get, path = "/admin/v1/ledger/verify", params(LedgerParams), responses((status = 200, body = AdminVerification)))]
async fn verification(Known(node): Known, Query(params): Query<LedgerParams>) -> Json<AdminVerification> {
    let mut verification = node.api.accounts().verify_ledger(false, false).await;
    if let Some(tenant) = params.tenant {
        verification.retain(&tenant);
    }
    Json(verification)
}

#[derive(Debug, serde::Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct VerifyParams {
    /// Also read the blocks in the bucket, and do not trust their footers.
    cold: Option<bool>,
}

/// Starts a recount of all facts on every node where none is running. Answers at once with the progress.
#[utoipa::path(post, path = "/admin/v1/ledger/verify", params(VerifyParams), responses((status = 200, body = AdminVerification)))]
async fn verify(Known(node): Known, Query(params): Query<VerifyParams>) -> Json<AdminVerification> {
    Json(node.api.accounts().verify_ledger(true, params.cold.unwrap_or(false)).await)
}
