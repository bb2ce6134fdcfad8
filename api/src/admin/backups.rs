//! `/admin/v1/backups` and `/admin/v1/restore`. Backups, verifications and restores themselves are operations.
use async_trait::async_trait;
use axum::Json;
use axum::extract::Query;
use axum::extract::rejection::QueryRejection;
use trine_protocol::admin::{AdminBackupSchedule, AdminBackups, AdminRestore};
use utoipa_axum::routes;

use super::handler::{Answer, Known, Routes};
use crate::backend::NotChanged;
use crate::error::ApiError;

/// Shows backups, and confirms a restore.
#[async_trait]
pub trait BackupsAdmin {
    /// Returns the catalogue of a backup directory, or of the one that has got the cluster's last backup.
    async fn backups(&self, from: Option<&str>) -> Result<AdminBackups, NotChanged>;

    /// Ends the schedule of backups and the archive of logs. Returns the schedule, if there was one.
    async fn stop_backups(&self) -> Result<Option<AdminBackupSchedule>, NotChanged>;

    /// Ends the schedule of the tier's folder. Returns the schedule, if there was one.
    async fn stop_tier_backups(&self) -> Result<Option<AdminBackupSchedule>, NotChanged>;

    /// Returns whether the cluster was restored, and whether an operator has confirmed that.
    fn restored(&self) -> AdminRestore;

    /// Lets a restored cluster send alerts and accept the restored tokens.
    async fn confirm_restore(&self) -> Result<AdminRestore, NotChanged>;
}

pub(super) fn routes() -> Routes {
    Routes::default()
        .routes(routes!(backups))
        .routes(routes!(stop))
        .routes(routes!(stop_tier_backups))
        .routes(routes!(restore))
        .routes(routes!(confirm))
}

/// Place of a catalogue.
#[derive(Debug, Default, serde::Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct BackupsParams {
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
async fn backups(Known(node): Known, params: Result<Query<BackupsParams>, QueryRejection>) -> Answer<AdminBackups> {
    let Query(params) = params.map_err(|rejection| ApiError::BadRequest(rejection.body_text()))?;
    Ok(Json(node.admin.backups(params.from.as_deref()).await?))
}

/// Ends the schedule of backups and the archive of logs. Answers with the schedule that has ended, or null.
///
/// The backups stay, except in the tier's folder. The tier's schedule goes on if it has run beside another one.
#[utoipa::path(
    delete,
    path = "/admin/v1/backups/schedule",
    responses(
        (status = 200, body = Option<AdminBackupSchedule>),
        (status = 409, description = "an upgrade must be finalised first"),
        (status = 503, description = "the metadata group has no leader")
    )
)]
async fn stop(Known(node): Known) -> Answer<Option<AdminBackupSchedule>> {
    Ok(Json(node.admin.stop_backups().await?))
}

/// Ends the schedule of backups into the tier's folder. Answers with the schedule that has ended, or null.
#[utoipa::path(
    delete,
    path = "/admin/v1/backups/schedule/tier",
    responses(
        (status = 200, body = Option<AdminBackupSchedule>),
        (status = 503, description = "the metadata group has no leader")
    )
)]
async fn stop_tier_backups(Known(node): Known) -> Answer<Option<AdminBackupSchedule>> {
    Ok(Json(node.admin.stop_tier_backups().await?))
}

/// Shows whether the cluster was restored from a backup, and whether an operator has confirmed that.
#[utoipa::path(get, path = "/admin/v1/restore", responses((status = 200, body = AdminRestore)))]
async fn restore(Known(node): Known) -> Json<AdminRestore> {
    Json(node.admin.restored())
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
async fn confirm(Known(node): Known) -> Answer<AdminRestore> {
    Ok(Json(node.admin.confirm_restore().await?))
}
