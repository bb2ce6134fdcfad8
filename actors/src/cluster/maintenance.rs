//! Maintenance of a node, and whether it may stop.
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tracing::info;

use super::upgrade::unfinished;
use super::{Cluster, UpgradeError};
use crate::balancer::majority::{Absent, MajorityLoss, Statuses, loss_without, stuck_without};
use crate::balancer::status::statuses;
use crate::context::NodeContext;
use crate::error::wire_text::Refusal;
use crate::host::clock::unix_ms;
use crate::host::level::Level;
use crate::meta::{self, Command, MetaState, StopPermit};

/// Number of retries of a reservation that meets other ones.
const RETRIES_MAX: u32 = 2;

/// Refusal to let a node go for a while.
#[derive(Debug, thiserror::Error)]
pub enum StandDownError {
    #[error("the cluster has no node named {name:?}; it has {}", existing.join(", "))]
    UnknownNode { name: String, existing: Vec<String> },
    #[error(transparent)]
    CostsMajority(#[from] MajorityLoss),
    #[error(transparent)]
    Level(#[from] UpgradeError),
    #[error(transparent)]
    Meta(#[from] meta::Error),
}

impl Cluster {
    /// Whether a node can stop without costing a shard its majority.
    pub async fn may_stop(&self, name: &str) -> Result<(), StandDownError> {
        let node = node_named(&self.context, name)?;
        Ok(Roll::call(&self.context).await.check(node)?)
    }

    /// Gives a node the permit to stop, for some time or until it has restarted. `Duration::ZERO` takes the permit back.
    pub async fn reserve_stop(&self, name: &str, time: Duration) -> Result<(), StandDownError> {
        let context = &self.context;
        let node = node_named(context, name)?;
        if context.meta().level < Level::THIRD {
            return Err(unfinished(context).await.into());
        }
        let mut retries = 0;
        loop {
            let roll = Roll::call(context).await;
            if !time.is_zero() {
                roll.check(node)?;
            }
            let is_done = match context.meta_command(&roll.permit(node, time)).await {
                Err(meta::Error::Refused(Refusal::OtherStop)) if retries < RETRIES_MAX => false,
                result => result.map(|_| true)?,
            };
            self.arrived(|meta| meta.stops.changes > roll.meta.stops.changes).await?;
            if is_done {
                info!(name, ?time, "the permit of a node to stop has changed on request");
                return Ok(());
            }
            retries += 1;
        }
    }

    /// Lets a node lead nothing and gives it no new replicas, for some time. `Duration::ZERO` ends that. Returns the time of the
    /// end, in Unix ms.
    pub async fn maintain(&self, name: &str, time: Duration) -> Result<u64, StandDownError> {
        let context = &self.context;
        let node = node_named(context, name)?;
        let (now_ms, meta) = (unix_ms(), context.meta());
        if meta.level < Level::SECOND {
            return Err(unfinished(context).await.into());
        }
        let until_ms = if time.is_zero() { 0 } else { now_ms.saturating_add(time.as_millis() as u64) };
        if until_ms > 0 {
            Roll::call(context).await.check(node)?;
        }
        let beside = meta.maintenance.keys().copied().collect();
        context.meta_command(&Command::SetMaintenance { node, until_ms, beside }).await?;
        info!(name, until_ms, "maintenance of a node has changed");
        Ok(until_ms)
    }
}

fn node_named(context: &NodeContext, name: &str) -> Result<u64, StandDownError> {
    let meta = context.meta();
    let known = meta.nodes.values().find(|node| node.name == name).map(|node| node.id);
    known.ok_or_else(|| StandDownError::UnknownNode { name: name.to_owned(), existing: meta.node_names() })
}

/// The shard that could not replace its replicas on dead `nodes`, because too few of its others answer.
pub(super) async fn loss_by_removal(context: &NodeContext, nodes: &BTreeSet<u64>) -> Option<MajorityLoss> {
    if nodes.is_empty() {
        return None;
    }
    let (meta, statuses) = (context.meta(), statuses(context).await);
    nodes.iter().find_map(|node| stuck_without(&meta, &statuses, *node))
}

/// The metadata, and the answers that all nodes gave afterwards.
pub(super) struct Roll {
    pub(super) meta: Arc<MetaState>,
    pub(super) statuses: Statuses,
}

impl Roll {
    pub(super) async fn call(context: &NodeContext) -> Self {
        let meta = context.meta();
        let mut statuses = statuses(context).await;
        // A node that starts is not there to take over. One that waits for its turn to stop is.
        for status in
            statuses.values_mut().flatten().filter(|status| !status.ready && status.stopping_unix_ms.is_none())
        {
            status.replicas.clear();
        }
        Self { meta, statuses }
    }

    /// Finds a group that has no majority without `node`, the nodes that stop before it, and those in `maintenance`.
    pub(super) fn loss(&self, node: u64, maintenance: BTreeSet<u64>) -> Option<MajorityLoss> {
        let absent = Absent { maintenance, ..Absent::ahead_of(&self.meta, &self.statuses, node, unix_ms()) };
        loss_without(&self.meta, &self.statuses, node, &absent)
    }

    /// Judges for an operator, who may take a node in maintenance away at any time.
    fn check(&self, node: u64) -> Result<(), MajorityLoss> {
        let away = self.meta.maintenance.keys().copied().filter(|other| self.meta.in_maintenance(*other, unix_ms()));
        self.loss(node, away.collect()).map_or(Ok(()), Err)
    }

    /// Returns the request for a permit, or for its end if `time` is zero. It fails if the permits have changed meanwhile.
    pub(super) fn permit(&self, node: u64, time: Duration) -> Command {
        let status = self.statuses.get(&node).and_then(|status| status.as_ref().ok());
        let started_ms = status.map_or(0, |status| status.started_unix_ms);
        let granted_ms = unix_ms();
        let until_ms = granted_ms.saturating_add(time.as_millis() as u64);
        let permit = (!time.is_zero()).then_some(StopPermit { started_ms, granted_ms, until_ms });
        Command::SetStopPermit { node, permit, changes: self.meta.stops.changes }
    }
}
