//! `/admin/v1/scrub`: checks of every block against its checksum and the other replicas.
use async_trait::async_trait;
use axum::Json;
use trine_protocol::admin::AdminScrub;
use utoipa_axum::routes;

use super::handler::{Known, Routes};

/// Runs scrubs.
#[async_trait]
pub trait ScrubAdmin {
    /// Returns the progress of every node's scrub. With `start`, first starts one on each node where none runs.
    async fn scrub(&self, start: bool) -> AdminScrub;
}

pub(super) fn routes() -> Routes {
    Routes::default().routes(routes!(progress, start))
}

/// Shows the progress of each node's scrub, or the result of the last one.
#[utoipa::path(get, path = "/admin/v1/scrub", responses((status = 200, body = AdminScrub)))]
async fn progress(Known(node): Known) -> Json<AdminScrub> {
    Json(node.admin.scrub(false).await)
}

/// Starts a scrub on every node where none is running. Answers at once with the progress.
#[utoipa::path(post, path = "/admin/v1/scrub", operation_id = "start_scrub", responses((status = 200, body = AdminScrub)))]
async fn start(Known(node): Known) -> Json<AdminScrub> {
    Json(node.admin.scrub(true).await)
}
