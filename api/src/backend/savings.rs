//! Keep rules and drop rules of tenants.
use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use trine_query::keep::{Copied, Progress};
use trine_query::savings::{Change, NotApplied, Savings};
use trine_query::scatter::QueryContext;

use super::NotChanged;

#[async_trait]
pub trait SavingsRules: Send + Sync + 'static {
    /// Whether the cluster's feature level allows rules and companions.
    fn is_available(&self) -> bool;

    /// Returns the rules of a tenant, as far as this node knows them. `None` if it has neither rules nor kept traces.
    fn of(&self, tenant: &str) -> Option<Arc<Savings>>;

    /// Changes the rules of a tenant. Returns whether there was anything to change, once [`Self::of`] shows the change.
    async fn change(&self, tenant: &str, change: Change) -> Result<bool, NotChanged>;

    /// Copies a trace into its tenant's companion, with its lines in some queries.
    async fn keep_trace(&self, ctx: &QueryContext, id: [u8; 16], with_logs: &[String]) -> trine_query::Result<Copied>;

    /// Returns the progress of a tenant's keep rules, by name.
    async fn keep_progress(&self, tenant: &str) -> BTreeMap<String, Progress>;
}

impl From<NotApplied> for NotChanged {
    fn from(refusal: NotApplied) -> Self {
        if refusal.is_conflict() { Self::Conflict(refusal.to_string()) } else { Self::Invalid(refusal.to_string()) }
    }
}
