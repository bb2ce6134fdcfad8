//! `/admin/v1/settings`: settings of the cluster and its tenants, which change while the nodes run.
use axum::extract::{Path, Query};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Extension, Json, Router};
use trine_protocol::admin::{AdminLimits, AdminSettings, AdminSettingsChange, SettingsRequest};

use super::known::Known;
use crate::backend::NotChanged;
use crate::credentials::Changed;
use crate::error::{ApiError, Family};
use crate::request::tenant::check_name;
use crate::state::Api;
use crate::text::json_body;

pub(super) fn routes() -> Router<Api> {
    Router::new()
        .route("/admin/v1/settings", get(settings).patch(change))
        .route("/admin/v1/settings/changes/{id}/undo", post(undo))
        .route("/admin/v1/limits", get(limits))
}

impl From<NotChanged> for ApiError {
    fn from(error: NotChanged) -> Self {
        match error {
            NotChanged::Invalid(reason) => Self::BadRequest(reason),
            NotChanged::Unknown(reason) => Self::NotFound(reason),
            NotChanged::Conflict(reason) => Self::Conflict(reason),
            NotChanged::Unavailable(reason) => Self::Unavailable { reason, retry_after_s: 1 },
        }
    }
}

/// Answers with a document, or with the error in the words of the admin API.
pub(super) fn respond<T: serde::Serialize>(result: Result<T, ApiError>) -> Response {
    match result {
        Ok(document) => Json(document).into_response(),
        Err(error) => error.respond(Family::Admin),
    }
}

/// Shows the settings of the cluster and its tenants, with their latest changes.
#[utoipa::path(
    get,
    path = "/admin/v1/settings",
    responses((status = 200, body = AdminSettings), (status = 409, description = "an upgrade must be finalised first"))
)]
pub(super) async fn settings(Known(api): Known) -> Response {
    respond(api.admin().settings().await.map_err(ApiError::from))
}

/// Tenant whose limits are shown.
#[derive(Debug, Default, serde::Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct LimitsParams {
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
pub(super) async fn limits(Known(api): Known, Query(params): Query<LimitsParams>) -> Response {
    let checked = params.tenant.as_deref().map_or(Ok(()), check_name);
    respond(match checked {
        Ok(()) => api.admin().limits(params.tenant.as_deref()).await.map_err(ApiError::from),
        Err(error) => Err(error),
    })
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
pub(super) async fn change(Known(api): Known, body: axum::body::Bytes) -> Response {
    let changed = changed(&api, &body).await;
    let text = changed.as_ref().map(described).unwrap_or_default();
    (Extension(Changed(text)), respond(changed)).into_response()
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

async fn changed(api: &Api, body: &[u8]) -> Result<AdminSettingsChange, ApiError> {
    let request: SettingsRequest = json_body::parse_object(body).map_err(|e| {
        let example = "{\"tenant\": \"team-a\", \"settings\": {\"retention.logs\": \"14d\"}}";
        ApiError::BadRequest(format!("not a change of settings: {e}. Send a document like {example}"))
    })?;
    request.tenant.iter().chain(request.tenants.keys()).try_for_each(|tenant| check_name(tenant))?;
    Ok(api.admin().change_settings(request).await?)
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
pub(super) async fn undo(Known(api): Known, Path(id): Path<String>) -> Response {
    let id = id.parse().map_err(|_| ApiError::NotFound(format!("{id:?} is not the id of a change, such as 31")));
    respond(match id {
        Ok(id) => api.admin().undo_settings(id).await.map_err(ApiError::from),
        Err(error) => Err(error),
    })
}
