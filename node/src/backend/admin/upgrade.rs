//! The feature level and its rise, in the words of the admin API.
use async_trait::async_trait;
use trine_actors::cluster::{UpgradeError, UpgradeNode};
use trine_actors::host::level::{Level, number_of};
use trine_api::admin::upgrade::UpgradeAdmin;
use trine_api::backend::NotChanged;
use trine_protocol::admin::{AdminUpgrade, AdminUpgradeNode};

use crate::backend::ClusterBackend;
use crate::error::chain;

#[async_trait]
impl UpgradeAdmin for ClusterBackend {
    async fn upgrade(&self) -> AdminUpgrade {
        let view = self.cluster.upgrade().await;
        let node = |n: UpgradeNode| AdminUpgradeNode {
            level: number_of(&n.version),
            name: n.name,
            version: n.version,
            blocks: n.blocks.map(|blocks| blocks.to_string()),
        };
        AdminUpgrade {
            level: view.level.number(),
            newest_level: Level::NEWEST.number(),
            held: view.is_held,
            finalize_unix_ms: view.finalize_at_ms,
            nodes: view.nodes.into_iter().map(node).collect(),
        }
    }

    async fn finalize_upgrade(&self, lost: &[String]) -> Result<(), NotChanged> {
        match self.cluster.finalize_upgrade(lost).await {
            Ok(_) => Ok(()),
            Err(error @ UpgradeError::Blocked { .. }) => Err(NotChanged::Conflict(error.to_string())),
            Err(error @ UpgradeError::UnknownNode { .. }) => Err(NotChanged::Invalid(error.to_string())),
            Err(error) => Err(NotChanged::Unavailable(chain(&error))),
        }
    }

    async fn hold_upgrade(&self) -> Result<(), String> {
        self.cluster.hold_upgrade().await.map_err(|error| chain(&error))
    }
}
