//! Keep rules and drop rules in memory.
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use trine_query::keep::{Copied, Progress};
use trine_query::savings::{Change, Savings};
use trine_query::scatter::QueryContext;

use super::Cluster;
use crate::backend::{NotChanged, SavingsRules};

#[derive(Debug, Default)]
pub struct StoredSavings {
    /// Whether the cluster is below feature level 3.
    pub is_unavailable: AtomicBool,
    pub tenants: Mutex<BTreeMap<String, Arc<Savings>>>,
    last_id: AtomicU64,
}

#[async_trait]
impl SavingsRules for Cluster {
    fn is_available(&self) -> bool {
        !self.savings.is_unavailable.load(Ordering::Relaxed)
    }

    fn of(&self, tenant: &str) -> Option<Arc<Savings>> {
        self.savings.tenants.lock().unwrap().get(tenant).filter(|rules| !rules.is_empty()).cloned()
    }

    async fn keep_trace(
        &self,
        _ctx: &QueryContext,
        _id: [u8; 16],
        _with_logs: &[String],
    ) -> trine_query::Result<Copied> {
        Err(trine_query::Error::Unsupported { what: "a copy in a cluster in memory".to_owned() })
    }

    async fn keep_progress(&self, _tenant: &str) -> BTreeMap<String, Progress> {
        BTreeMap::new()
    }

    async fn change(&self, tenant: &str, change: Change) -> Result<bool, NotChanged> {
        if !self.is_available() {
            return Err(NotChanged::Conflict("finish the upgrade first: this needs feature level 3".to_owned()));
        }
        let id = self.savings.last_id.fetch_add(1, Ordering::Relaxed) + 1;
        let mut tenants = self.savings.tenants.lock().unwrap();
        Ok(Arc::make_mut(tenants.entry(tenant.to_owned()).or_default()).apply(change, id)?)
    }
}
