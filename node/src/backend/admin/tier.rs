//! The tier in the words of the admin API.
use async_trait::async_trait;
use trine_actors::backup::BackupError;
use trine_actors::meta::{Setting, SweepOutcome};
use trine_actors::tier::NodeTier;
use trine_api::admin::tier::{TierAdmin, TierOrder};
use trine_api::backend::NotChanged;
use trine_protocol::admin::{AdminForgotten, AdminSweep, AdminTier, AdminTierNode, AdminTierState};
use trine_store::model::Signal;

use super::operations::refused;
use crate::backend::ClusterBackend;

#[async_trait]
impl TierAdmin for ClusterBackend {
    async fn tier(&self, with_pins: bool) -> AdminTier {
        let meta = self.cluster.meta();
        let tier = meta.tier.clone();
        let state = match (&tier.folder, &tier.halted_by) {
            (None, _) => AdminTierState::Off,
            (_, Some(_)) => AdminTierState::Halted,
            _ if tier.is_enabled => AdminTierState::On,
            _ => AdminTierState::Disabled,
        };
        let local = Signal::ALL.into_iter().zip(Setting::TIER);
        let own = tier.folder.as_ref().and_then(|folder| meta.schedule_of(folder));
        AdminTier {
            cluster: meta.cluster.clone(),
            state,
            folder: tier.folder,
            backups_to: own.or(meta.backups.plan.as_ref()).filter(|plan| plan.every_ms > 0).map(|plan| plan.to.clone()),
            local: local.map(|(signal, age)| (signal.as_str().to_owned(), age.text(meta.setting(age)))).collect(),
            nodes: self.cluster.tier_nodes().await.into_iter().map(node).collect(),
            last_sweep: tier.last_sweep.map(sweep),
            borrows_from: tier.pinned.into_iter().collect(),
            pins: if with_pins { self.cluster.tier_pins().await } else { None },
        }
    }

    async fn steer_tier(&self, order: TierOrder) -> Result<(), NotChanged> {
        match order {
            TierOrder::Enable => self.cluster.enable_tier().await,
            TierOrder::Disable => self.cluster.disable_tier().await,
            TierOrder::Resume { cluster } => self.cluster.resume_tier(&cluster).await,
            TierOrder::Unpin { cluster, folder } => self.cluster.unpin_tier(&cluster, folder.as_deref()).await,
        }
        .map_err(refused)
    }

    async fn forget_folder(&self, folder: &str) -> Result<AdminForgotten, NotChanged> {
        Ok(AdminForgotten { done: self.cluster.forget_tier(folder).await.map_err(refused)? })
    }
}

fn node((node, status): (String, Result<NodeTier, BackupError>)) -> AdminTierNode {
    let reachable = status.is_ok();
    let status = status.unwrap_or_else(|error| NodeTier { problem: Some(error.to_string()), ..NodeTier::default() });
    AdminTierNode {
        node,
        reachable,
        local_bytes: status.local_bytes,
        cold_blocks: status.cold_blocks,
        cold_bytes: status.cold_bytes,
        outline_bytes: status.outline_bytes,
        stored_bytes: status.stored_bytes,
        borrowed_bytes: status.borrowed_bytes,
        backlog_bytes: status.backlog_bytes,
        fetch_bytes: status.fetch_bytes,
        cache_bytes: status.cache_bytes,
        cache_bytes_max: status.cache_bytes_max,
        read_requests: status.read_requests,
        read_bytes: status.read_bytes,
        problem: status.problem,
    }
}

fn sweep(outcome: SweepOutcome) -> AdminSweep {
    let SweepOutcome { at_ms, objects, bytes, unused_bytes, deleted, missing, problem, .. } = outcome;
    AdminSweep { time_ms: at_ms, objects, bytes, unused_bytes, deleted, missing, problem }
}
