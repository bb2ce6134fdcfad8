//! `/admin/v1/backups` and `/admin/v1/restore`. Backups, verifications and restores themselves are operations.
use axum::extract::Query;
use axum::extract::rejection::QueryRejection;
use axum::response::Response;
use axum::routing::{delete, get, post};
use axum::{Json, Router};
use trine_protocol::admin::{AdminBackupSchedule, AdminBackups, AdminRestore};

use super::known::Known;
use super::settings::respond;
use crate::error::ApiError;
use crate::state::Api;

pub(super) fn routes() -> Router<Api> {
    Router::new()
        .route("/admin/v1/backups", get(backups))
        .route("/admin/v1/backups/schedule", delete(stop))
        .route("/admin/v1/restore", get(restore))
        .route("/admin/v1/restore/confirm", post(confirm))
}

/// Place of a catalogue.
#[derive(Debug, Default, serde::Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct BackupsParams {
    /// Backup directory on the nodes [default: the directory of the cluster's last backup].
    from: Option<String>,
}

/// Lists the backups in a directory, with the times that can be restored.
#[utoipa::path(
    get,
    path = "/admin/v1/backups",
    params(BackupsParams),
    responses(
        (status = 200, body = AdminBackups),
        (status = 400, description = "the directory holds no backups, or the request names none"),
        (status = 409, description = "the directory cannot be read, or is of a newer feature level")
    )
)]
pub(super) async fn backups(Known(api): Known, params: Result<Query<BackupsParams>, QueryRejection>) -> Response {
    respond(match params {
        Ok(Query(params)) => api.admin().backups(params.from.as_deref()).await.map_err(ApiError::from),
        Err(rejection) => Err(ApiError::BadRequest(rejection.body_text())),
    })
}

/// Ends the schedule of backups and the archive of logs. The backups stay. Answers with the schedule that has ended, or null.
#[utoipa::path(
    delete,
    path = "/admin/v1/backups/schedule",
    responses(
        (status = 200, body = Option<AdminBackupSchedule>),
        (status = 409, description = "an upgrade must be finalised first"),
        (status = 503, description = "the metadata group has no leader")
    )
)]
pub(super) async fn stop(Known(api): Known) -> Response {
    respond(api.admin().stop_backups().await.map_err(ApiError::from))
}

/// Shows whether the cluster was restored from a backup, and whether an operator has confirmed that.
#[utoipa::path(get, path = "/admin/v1/restore", responses((status = 200, body = AdminRestore)))]
pub(super) async fn restore(Known(api): Known) -> Json<AdminRestore> {
    Json(api.admin().restored())
}

/// Confirms a restore. From then on the cluster sends alerts and accepts the restored tokens.
#[utoipa::path(
    post,
    path = "/admin/v1/restore/confirm",
    responses(
        (status = 200, body = AdminRestore),
        (status = 409, description = "the cluster was not restored, or an upgrade must be finalised first"),
        (status = 503, description = "the metadata group has no leader")
    )
)]
pub(super) async fn confirm(Known(api): Known) -> Response {
    respond(api.admin().confirm_restore().await.map_err(ApiError::from))
}
