//! Carries out requests to delete series, log lines and traces, down to their last copies on each disk.
pub(crate) mod copies;
pub(crate) mod lease;
pub(crate) mod line_deletes;
pub(crate) mod series;
pub(crate) mod tenants;
pub(crate) mod wiper;

use std::sync::Arc;

use crate::context::{NodeContext, NodeLog};
use crate::jobs::Jobs;

/// Starts the jobs of all deletions.
pub(crate) fn start(jobs: &Jobs, context: &Arc<NodeContext>, log: &Arc<NodeLog>) {
    series::start(jobs, context.clone());
    line_deletes::start(jobs, context.clone());
    tenants::start(jobs, context);
    wiper::start(jobs, context.clone(), log.clone());
}

/// Whether a test in virtual time has put a known bug back.
#[cfg(debug_assertions)]
fn has_bug(context: &NodeContext, name: &str) -> bool {
    context.virtual_host.as_ref().is_some_and(|host| host.bugs().has(name))
}

#[cfg(not(debug_assertions))]
fn has_bug(_: &NodeContext, _: &str) -> bool {
    false
}
