//! Demoted labels in the words of the admin API.
use async_trait::async_trait;
use trine_api::admin::demotion::DemotionAdmin;
use trine_api::backend::NotChanged;
use trine_store::model::{Demotion, LabelOfMetric};

use super::not_taken;
use crate::backend::ClusterBackend;

#[async_trait]
impl DemotionAdmin for ClusterBackend {
    fn demoted_labels(&self) -> Vec<Demotion> {
        self.cluster.demotion_rows()
    }

    async fn demote(&self, what: &LabelOfMetric) -> Result<i64, NotChanged> {
        self.cluster.demote(what).await.map_err(not_taken)
    }

    async fn restore(&self, what: &LabelOfMetric) -> Result<i64, NotChanged> {
        self.cluster.restore(what).await.map_err(not_taken)
    }
}
