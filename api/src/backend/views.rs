//! Views of the web UI that tenants save.
use async_trait::async_trait;
use trine_protocol::views::View;

use super::NotChanged;

#[async_trait]
pub trait Views: Send + Sync + 'static {
    fn views(&self, tenant: &str) -> Vec<View>;

    /// Saves a view, or deletes it with `None`. Returns whether there was anything to change.
    async fn set_view(&self, tenant: &str, id: &str, view: Option<View>) -> Result<bool, NotChanged>;
}
