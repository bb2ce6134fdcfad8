//! Deletions of tenants in the words of the admin API.
use async_trait::async_trait;
use trine_actors::cluster::TenantError;
use trine_api::admin::tenant_deletions::TenantDeletionsAdmin;
use trine_api::backend::NotChanged;
use trine_protocol::admin::{AdminTenantContents, AdminTenantDeletion, AdminTenantReceipt, TenantDeletionRequest};

use super::not_taken;
use crate::backend::ClusterBackend;
use crate::error::chain;

#[async_trait]
impl TenantDeletionsAdmin for ClusterBackend {
    fn tenant_deletions(&self) -> Vec<AdminTenantDeletion> {
        self.cluster.tenant_deletions()
    }

    async fn delete_tenant(
        &self,
        request: TenantDeletionRequest,
        data: AdminTenantContents,
    ) -> Result<AdminTenantReceipt, NotChanged> {
        self.cluster.delete_tenant(request, data).await.map_err(refused)
    }

    async fn cancel_tenant_deletion(&self, tenant: &str) -> Result<(), NotChanged> {
        self.cluster.cancel_tenant_deletion(tenant).await.map_err(refused)
    }

    async fn release_tenant(&self, tenant: &str) -> Result<(), NotChanged> {
        self.cluster.release_tenant(tenant).await.map_err(refused)
    }
}

fn refused(error: TenantError) -> NotChanged {
    let text = chain(&error);
    match error {
        TenantError::Own(_) => NotChanged::Invalid(text),
        TenantError::NotLocked(_) => NotChanged::Unknown(text),
        TenantError::Empty(_) | TenantError::NoWindow | TenantError::Unfinished(_) => NotChanged::Conflict(text),
        TenantError::NotAgreed => NotChanged::Unavailable(text),
        // The metadata refuses only because of the state of a deletion.
        TenantError::Meta(error) => match not_taken(error) {
            NotChanged::Invalid(text) => NotChanged::Conflict(text),
            other => other,
        },
    }
}
