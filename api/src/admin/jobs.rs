//! `/admin/v1/jobs`: the background work of all nodes.
use async_trait::async_trait;
use axum::Json;
use trine_protocol::admin::AdminJobs;
use utoipa_axum::routes;

use super::handler::{Known, Routes};

/// Asks all nodes for their jobs.
#[async_trait]
pub trait JobsAdmin {
    /// Returns an entry for each node, also for one that does not answer.
    async fn jobs(&self) -> AdminJobs;
}

pub(super) fn routes() -> Routes {
    Routes::default().routes(routes!(list_jobs))
}

/// Shows the background jobs of all nodes, with their last success, failures and panics.
#[utoipa::path(get, path = "/admin/v1/jobs", responses((status = 200, body = AdminJobs)))]
async fn list_jobs(Known(node): Known) -> Json<AdminJobs> {
    Json(node.admin.jobs().await)
}
