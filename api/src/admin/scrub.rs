//! `/admin/v1/scrub`: checks of every block against its checksum and the other replicas.
use axum::routing::get;
use axum::{Json, Router};
use trine_protocol::admin::AdminScrub;

use super::known::Known;
use crate::state::Api;

pub(super) fn routes() -> Router<Api> {
    Router::new().route("/admin/v1/scrub", get(progress).post(start))
}

/// Shows the progress of each node's scrub, or the result of the last one.
#[utoipa::path(get, path = "/admin/v1/scrub", responses((status = 200, body = AdminScrub)))]
pub(super) async fn progress(Known(api): Known) -> Json<AdminScrub> {
    Json(api.admin().scrub(false).await)
}

/// Starts a scrub on every node where none is running. Answers at once with the progress.
#[utoipa::path(post, path = "/admin/v1/scrub", responses((status = 200, body = AdminScrub)))]
pub(super) async fn start(Known(api): Known) -> Json<AdminScrub> {
    Json(api.admin().scrub(true).await)
}
