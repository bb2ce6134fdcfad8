//! `/admin/v1/settings`: settings of the cluster and its tenants, which change while the nodes run.
use async_trait::async_trait;
use axum::extract::{Path, Query};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use trine_protocol::admin::{AdminLimits, AdminSettings, AdminSettingsChange, SettingsRequest};
use utoipa_axum::routes;

use super::handler::{Answer, Known, Node, Refused, Routes, parse_like};
use crate::backend::NotChanged;
use crate::config::ApiConfig;
use crate::credentials::Changed;
use crate::error::ApiError;
use crate::request::tenant::check_name;

/// Shows and changes settings.
#[async_trait]
pub trait SettingsAdmin {
    /// Returns the settings of the cluster and its tenants.
    async fn settings(&self) -> Result<AdminSettings, NotChanged>;

    /// Returns the limits of a tenant with their use, or those of all tenants. `config` has the node's own bounds.
    async fn limits(&self, tenant: Option<&str>, config: &ApiConfig) -> Result<AdminLimits, NotChanged>;

    /// Changes settings. A change that deletes data waits, and can be undone until it is in force.
    async fn change_settings(&self, request: SettingsRequest) -> Result<AdminSettingsChange, NotChanged>;

    /// Takes a waiting change of the settings back.
    async fn undo_settings(&self, id: u64) -> Result<AdminSettingsChange, NotChanged>;
}

pub(super) fn routes() -> Routes {
    Routes::default().routes(routes!(settings, change)).routes(routes!(limits)).routes(routes!(undo))
}

/// Shows the settings of the cluster and its tenants, with their latest changes.
#[utoipa::path(
    get,
    path = "/admin/v1/settings",
    responses((status = 200, body = AdminSettings), (status = 409, description = "an upgrade must be finalised first"))
)]
async fn settings(Known(node): Known) -> Answer<AdminSettings> {
    Ok(Json(node.admin.settings().await?))
}

/// Tenant whose limits are shown.
#[derive(Debug, Default, serde::Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct LimitsParams {
    /// Tenant whose limits and their use are shown; if absent, the limits of all tenants.
    tenant: Option<String>,
}

/// Shows limits per tenant. `PATCH /admin/v1/settings` changes them.
#[utoipa::path(
    get,
    path = "/admin/v1/limits",
    params(LimitsParams),
    responses((status = 200, body = AdminLimits), (status = 409, description = "an upgrade must be finalised first"))
)]
async fn limits(Known(node): Known, Query(params): Query<LimitsParams>) -> Answer<AdminLimits> {
    params.tenant.as_deref().map_or(Ok(()), check_name)?;
    Ok(Json(node.admin.limits(params.tenant.as_deref(), node.api.config()).await?))
}

/// Changes settings on all nodes. A change that deletes data waits, and can be undone until it is in force.
#[utoipa::path(
    patch,
    path = "/admin/v1/settings",
    request_body = SettingsRequest,
    responses(
        (status = 200, body = AdminSettingsChange),
        (status = 400, description = "a setting or value is not known"),
        (status = 409, description = "an upgrade must be finalised first, or an earlier change of the same setting waits"),
        (status = 503, description = "the metadata group has no leader")
    )
)]
async fn change(Known(node): Known, body: axum::body::Bytes) -> Response {
    let changed = changed(&node, &body).await;
    let text = changed.as_ref().map(described).unwrap_or_default();
    (Extension(Changed(text)), changed.map(Json).map_err(Refused::from)).into_response()
}

/// New values for the audit trail, such as `retention.logs=14d of team-a`.
fn described(change: &AdminSettingsChange) -> String {
    let own = std::iter::once((change.tenant.as_ref(), &change.settings));
    let rows = own.chain(change.tenants.iter().map(|(tenant, values)| (Some(tenant), values)));
    let texts = rows.flat_map(|(tenant, values)| {
        let of = tenant.map_or_else(String::new, |tenant| format!(" of {tenant}"));
        values.iter().map(move |(name, value)| format!("{name}={value}{of}"))
    });
    texts.collect::<Vec<_>>().join(", ")
}

async fn changed(node: &Node, body: &[u8]) -> Result<AdminSettingsChange, ApiError> {
    let example = "{\"tenant\": \"team-a\", \"settings\": {\"retention.logs\": \"14d\"}}";
    let request: SettingsRequest = parse_like(body, "a change of settings", example)?;
    request.tenant.iter().chain(request.tenants.keys()).try_for_each(|tenant| check_name(tenant))?;
    Ok(node.admin.change_settings(request).await?)
}

/// Takes back a change that is not in force yet.
#[utoipa::path(
    post,
    path = "/admin/v1/settings/changes/{id}/undo",
    params(("id" = u64, Path, description = "id of the change")),
    responses(
        (status = 200, body = AdminSettingsChange),
        (status = 404, description = "no change has this id"),
        (status = 409, description = "the change is in force already")
    )
)]
async fn undo(Known(node): Known, Path(id): Path<String>) -> Answer<AdminSettingsChange> {
    let id = id.parse().map_err(|_| ApiError::NotFound(format!("{id:?} is not the id of a change, such as 31")))?;
    Ok(Json(node.admin.undo_settings(id).await?))
}
