//! `/admin/v1/spread`: log streams that are spread over several slots.
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use trine_protocol::admin::{AdminSpread, AdminSpreads, SpreadRequest};
use trine_store::model::Labels;

use super::known::Known;
use crate::credentials::AUDIT_SOURCE;
use crate::error::{ApiError, Family};
use crate::ingest::log_entries::stream_labels;
use crate::request::tenant::{TENANT_DEFAULT, TENANT_OWN, check_name};
use crate::state::Api;
use crate::text::json_body;

const NS_PER_MS: i64 = 1_000_000;

pub(super) fn routes() -> Router<Api> {
    Router::new().route("/admin/v1/spread", get(spreads).post(spread))
}

/// Lists the log streams that are spread over several slots.
#[utoipa::path(get, path = "/admin/v1/spread", responses((status = 200, body = AdminSpreads)))]
pub(super) async fn spreads(Known(api): Known) -> Json<AdminSpreads> {
    Json(api.admin().spread_streams().await)
}

/// Spreads a log stream over several slots, starting with entries of the time in the answer.
#[utoipa::path(
    post,
    path = "/admin/v1/spread",
    request_body = SpreadRequest,
    responses((status = 200, body = AdminSpread), (status = 400, description = "the request is refused"))
)]
pub(super) async fn spread(Known(api): Known, body: axum::body::Bytes) -> Response {
    match decide(&api, &body).await {
        Ok(spread) => Json(spread).into_response(),
        Err(error) => error.respond(Family::Admin),
    }
}

/// Returns the request with its stream and its beginning in ns.
fn parse(api: &Api, body: &[u8]) -> Result<(SpreadRequest, Labels, i64), String> {
    let request: SpreadRequest = json_body::parse_object(body).map_err(|e| format!("not a spread request: {e}"))?;
    let tenant = request.tenant.as_deref().unwrap_or(TENANT_DEFAULT);
    check_name(tenant).map_err(|e| e.to_string())?;
    let labels = stream_labels(&request.stream, &api.log_policy(tenant))
        .map_err(|e| format!("stream {:?}: {e}", request.stream))?;
    if tenant == TENANT_OWN && labels.get("source") == Some(AUDIT_SOURCE) {
        return Err("the audit trail cannot be spread, because each node writes it to one slot".to_owned());
    }
    let from_ns = match request.from_unix_ms {
        None => 0,
        Some(ms) if ms > 0 => ms.checked_mul(NS_PER_MS).ok_or_else(|| format!("from_unix_ms is too large: {ms}"))?,
        Some(ms) => {
            return Err(format!("from_unix_ms must be positive, got {ms}; leave it out to begin as early as possible"));
        }
    };
    Ok((request, labels, from_ns))
}

async fn decide(api: &Api, body: &[u8]) -> Result<AdminSpread, ApiError> {
    let (request, labels, from_ns) = parse(api, body).map_err(ApiError::BadRequest)?;
    let tenant = request.tenant.as_deref().unwrap_or(TENANT_DEFAULT);
    let from_unix_ns = api.admin().spread_stream(tenant, &labels, request.slots, from_ns).await?;
    Ok(AdminSpread {
        tenant: tenant.to_owned(),
        stream: labels.to_string(),
        from_unix_ms: from_unix_ns.div_euclid(NS_PER_MS) + i64::from(from_unix_ns.rem_euclid(NS_PER_MS) > 0),
        from_unix_ns,
        slots: request.slots,
        begun: from_unix_ns <= api.now_ns(),
    })
}
