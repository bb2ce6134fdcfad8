//! The keep rules and drop rules of the metadata, as the surfaces see them.
use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use trine_actors::{Refusal, meta};
use trine_api::backend::{NotChanged, SavingsRules};
use trine_query::keep::{Copied, Progress};
use trine_query::savings::{Change, Savings};
use trine_query::scatter::QueryContext;

use super::ClusterBackend;
use crate::error::chain;

#[async_trait]
impl SavingsRules for ClusterBackend {
    fn is_available(&self) -> bool {
        self.cluster.meta().check_savings_level().is_ok()
    }

    fn of(&self, tenant: &str) -> Option<Arc<Savings>> {
        self.cluster.savings(tenant)
    }

    async fn keep_trace(&self, ctx: &QueryContext, id: [u8; 16], with_logs: &[String]) -> trine_query::Result<Copied> {
        for query in with_logs {
            self.check_chains(query).map_err(|error| trine_query::Error::Parse { message: error.to_string() })?;
        }
        self.cluster.keep_trace(ctx, id, with_logs).await
    }

    async fn keep_progress(&self, tenant: &str) -> BTreeMap<String, Progress> {
        self.cluster.keep_progress(tenant)
    }

    async fn change(&self, tenant: &str, change: Change) -> Result<bool, NotChanged> {
        // A rule that is wrong in itself does not reach the metadata's log.
        Savings::default().apply(change.clone(), 0)?;
        self.cluster.change_savings(tenant, change).await.map_err(|error| match error {
            meta::Error::Refused(
                Refusal::NeedsLevel { .. } | Refusal::SavingsRule { .. } | Refusal::SavingsFull { .. },
            ) => NotChanged::Conflict(chain(&error)),
            _ => NotChanged::Unavailable(chain(&error)),
        })
    }
}
