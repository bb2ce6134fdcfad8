//! Options, maintenance and stops of a node, in the words of the admin API.
use std::time::Duration;

use async_trait::async_trait;
use trine_actors::Refusal;
use trine_actors::cluster::StandDownError;
use trine_actors::meta::{self, NodeOptions};
use trine_api::admin::node_state::{NodeStateAdmin, NotAllowed};
use trine_api::backend::NotChanged;

use super::operations;
use crate::backend::ClusterBackend;
use crate::error::chain;

#[async_trait]
impl NodeStateAdmin for ClusterBackend {
    async fn maintain_node(&self, name: &str, for_s: u64) -> Result<u64, NotAllowed> {
        self.cluster.maintain(name, Duration::from_secs(for_s)).await.map_err(not_allowed)
    }

    async fn configure_node(&self, name: &str, zone: Option<String>, weight: Option<u32>) -> Result<(), NotChanged> {
        let configured = self.cluster.configure_node(name, NodeOptions { zone, weight }).await;
        configured.map_err(operations::refused)
    }

    async fn may_stop(&self, name: &str) -> Result<(), NotAllowed> {
        self.cluster.may_stop(name).await.map_err(not_allowed)
    }

    async fn reserve_stop(&self, name: &str, for_s: u64) -> Result<(), NotAllowed> {
        self.cluster.reserve_stop(name, Duration::from_secs(for_s)).await.map_err(not_allowed)
    }
}

fn not_allowed(error: StandDownError) -> NotAllowed {
    let is_passing = matches!(&error, StandDownError::CostsMajority(loss) if loss.may_pass());
    match error {
        StandDownError::UnknownNode { .. } => NotAllowed::Unknown(chain(&error)),
        StandDownError::CostsMajority(_)
        | StandDownError::Level(_)
        | StandDownError::Meta(meta::Error::Refused(Refusal::OperationRuns { .. })) => {
            NotAllowed::Conflict { reason: chain(&error), is_passing }
        }
        StandDownError::Meta(meta::Error::Refused(Refusal::OtherStop)) => {
            NotAllowed::Conflict { reason: chain(&error), is_passing: true }
        }
        StandDownError::Meta(_) => NotAllowed::Unavailable(chain(&error)),
    }
}
