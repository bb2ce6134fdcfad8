//! Keeps a new cluster of three or more nodes closed until each group has three voters (P1). It never closes again.
use std::sync::Arc;
use std::time::Duration;

use tracing::info;

use crate::balancer::status::statuses;
use crate::config::ClusterConfig;
use crate::context::NodeContext;
use crate::host::level::Level;
use crate::jobs::{Failure, JobSpec, Jobs, Next};
use crate::meta::Command;

const VOTERS_MIN: usize = 3;
/// Interval at which the metadata's leader counts the voters.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Whether a founder with this configuration waits for the voters.
pub(super) fn are_expected(config: &ClusterConfig, level: Level) -> bool {
    level >= Level::THIRD && config.bootstrap_expect.min(config.replication_factor) >= VOTERS_MIN
}

/// Starts the job that opens a new cluster.
pub(super) fn start(jobs: &Jobs, context: &Arc<NodeContext>) {
    let context = context.clone();
    jobs.repeat(JobSpec::always("founding"), move || open_when_there(context.clone()));
}

/// Runs on every node until the cluster is open, and works on the metadata's leader.
async fn open_when_there(context: Arc<NodeContext>) -> Result<Next, Failure> {
    let Some(metadata) = context.meta.get() else { return Ok(Next::Never) };
    let meta = context.meta();
    if !meta.cluster.is_empty() && !meta.is_founding {
        return Ok(Next::Never);
    }
    let status = metadata.group.status();
    // An operator may have started the founder again with lower expectations.
    let is_given_up = (status.voters.len() == 1 && !are_expected(&context.config, meta.level))
        || context.replication_factor().is_some_and(|factor| factor < VOTERS_MIN);
    if status.is_leader && !meta.cluster.is_empty() && (is_given_up || are_there(&context).await) {
        context.meta_command(&Command::EndFounding).await?;
        info!("the new cluster takes requests");
    }
    Ok(Next::After(LOOK_EVERY))
}

async fn are_there(context: &NodeContext) -> bool {
    let statuses = statuses(context).await;
    let replicas = || statuses.values().flatten().flat_map(|status| &status.replicas);
    let has_voters = |shard| replicas().any(|r| r.shard == shard && r.leads && r.voters.len() >= VOTERS_MIN);
    context.meta().records().all(|(shard, _)| has_voters(shard))
}
