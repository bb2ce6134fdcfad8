//! The shared pools of all nodes.
use std::sync::Arc;

use async_trait::async_trait;
use trine_api::Api;
use trine_api::admin::pools::PoolsAdmin;
use trine_protocol::admin::AdminPools;

use crate::backend::ClusterBackend;

impl ClusterBackend {
    /// Lets all nodes see the pools of this one's surfaces.
    pub(crate) fn share_pools(&self, api: Api) {
        self.cluster.tell_pools(Arc::new(move || Vec::from(api.pools())));
    }
}

#[async_trait]
impl PoolsAdmin for ClusterBackend {
    async fn pools(&self, tenant: Option<String>) -> AdminPools {
        self.cluster.pools_of_all(tenant).await
    }
}
