//! The background work of all nodes.
use async_trait::async_trait;
use trine_api::admin::jobs::JobsAdmin;
use trine_protocol::admin::AdminJobs;

use crate::backend::ClusterBackend;

#[async_trait]
impl JobsAdmin for ClusterBackend {
    async fn jobs(&self) -> AdminJobs {
        self.cluster.jobs_of_all().await
    }
}
