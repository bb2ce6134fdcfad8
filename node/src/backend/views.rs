//! The saved views of the metadata, as the surfaces see them.
use async_trait::async_trait;
use trine_actors::Refusal;
use trine_actors::meta::{self, SavedView};
use trine_api::backend::{NotChanged, Views};
use trine_protocol::views::View;

use super::ClusterBackend;
use crate::error::chain;

#[async_trait]
impl Views for ClusterBackend {
    fn views(&self, tenant: &str) -> Vec<View> {
        let document = |(id, view): (&String, &SavedView)| {
            let SavedView { name, address, created_by, saved_ms } = view.clone();
            View { id: id.clone(), name, address, created_by, saved_ms }
        };
        self.cluster.meta().views.of_tenant(tenant).map(document).collect()
    }

    async fn set_view(&self, tenant: &str, id: &str, view: Option<View>) -> Result<bool, NotChanged> {
        let view = view.map(|View { name, address, created_by, saved_ms, .. }| SavedView {
            name,
            address,
            created_by,
            saved_ms,
        });
        self.cluster.set_view(tenant, id, view).await.map_err(|error| match error {
            meta::Error::Refused(
                Refusal::NeedsLevel { .. } | Refusal::TenantViewsFull { .. } | Refusal::ViewsFull { .. },
            ) => NotChanged::Conflict(chain(&error)),
            _ => NotChanged::Unavailable(chain(&error)),
        })
    }
}
