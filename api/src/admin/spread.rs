//! `/admin/v1/spread`: log streams that are spread over several slots.
use async_trait::async_trait;
use axum::Json;
use trine_protocol::admin::{AdminSpread, AdminSpreads, SpreadRequest};
use trine_store::model::Labels;
use utoipa_axum::routes;

use super::handler::{Answer, Known, Routes};
use crate::backend::NotChanged;
use crate::credentials::AUDIT_SOURCE;
use crate::error::ApiError;
use crate::ingest::log_entries::stream_labels;
use crate::request::tenant::{TENANT_DEFAULT, TENANT_OWN, check_name};
use crate::state::Api;
use crate::text::json_body;

const NS_PER_MS: i64 = 1_000_000;

/// Keeps the table of spread streams.
#[async_trait]
pub trait SpreadAdmin {
    /// Returns the log streams that are spread over several slots.
    async fn spread_streams(&self) -> AdminSpreads;

    /// Spreads a log stream, given by its canonical labels, from the entry time `from_ns` on, or as early as possible if that
    /// is 0. Returns the time from which it is spread, in ns.
    async fn spread_stream(&self, tenant: &str, stream: &Labels, slots: u16, from_ns: i64) -> Result<i64, NotChanged>;
}

pub(super) fn routes() -> Routes {
    Routes::default().routes(routes!(spreads, spread))
}

/// Lists the log streams that are spread over several slots.
#[utoipa::path(get, path = "/admin/v1/spread", responses((status = 200, body = AdminSpreads)))]
async fn spreads(Known(node): Known) -> Json<AdminSpreads> {
    Json(node.admin.spread_streams().await)
}

/// Spreads a log stream over several slots, starting with entries of the time in the answer.
#[utoipa::path(
    post,
    path = "/admin/v1/spread",
    request_body = SpreadRequest,
    responses((status = 200, body = AdminSpread), (status = 400, description = "the request is refused"))
)]
async fn spread(Known(node): Known, body: axum::body::Bytes) -> Answer<AdminSpread> {
    let (request, labels, from_ns) = parse(&node.api, &body).map_err(ApiError::BadRequest)?;
    let tenant = request.tenant.as_deref().unwrap_or(TENANT_DEFAULT);
    let from_unix_ns = node.admin.spread_stream(tenant, &labels, request.slots, from_ns).await?;
    Ok(Json(AdminSpread {
        tenant: tenant.to_owned(),
        stream: labels.to_string(),
        from_unix_ms: from_unix_ns.div_euclid(NS_PER_MS) + i64::from(from_unix_ns.rem_euclid(NS_PER_MS) > 0),
        from_unix_ns,
        slots: request.slots,
        begun: from_unix_ns <= node.api.now_ns(),
    }))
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
