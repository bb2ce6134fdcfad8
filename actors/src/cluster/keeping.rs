//! Kept traces, for the surfaces.
use std::collections::BTreeMap;

use trine_query::keep::{Copied, Progress};
use trine_query::scatter::QueryContext;

use super::Cluster;

impl Cluster {
    /// Copies a trace into the companion of the query's tenant, with its lines among those of some LogQL queries.
    pub async fn keep_trace(
        &self,
        ctx: &QueryContext,
        id: [u8; 16],
        with_logs: &[String],
    ) -> trine_query::Result<Copied> {
        self.services.copier.copy_trace(ctx, id, with_logs).await
    }

    /// The progress of a tenant's keep rules, by name.
    pub fn keep_progress(&self, tenant: &str) -> BTreeMap<String, Progress> {
        self.services.copier.progress_of(tenant)
    }

    /// Windows in which a keep rule has left data out on this node.
    pub fn keep_gaps_count(&self) -> u64 {
        self.services.copier.gaps_count()
    }

    /// Tenant, name and delay in ms of each keep rule.
    pub fn keep_delays_ms(&self) -> Vec<(String, String, u64)> {
        self.services.copier.delays_ms()
    }
}
