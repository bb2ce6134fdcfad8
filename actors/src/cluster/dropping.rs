//! Drop rules as writers use them, and the counts of their facts.
use std::collections::BTreeMap;
use std::sync::Arc;

use trine_query::drop_rules::{Dropped, TenantDrops};
use trine_store::model::Signal;

use super::Cluster;

impl Cluster {
    /// Returns a tenant's drop rules, as far as this node knows them.
    pub fn drops(&self, tenant: &str) -> Option<Arc<TenantDrops>> {
        self.context.drops(tenant)
    }

    pub fn count_dropped(&self, tenant: &str, signal: Signal, dropped: &Dropped) {
        self.services.ledger.intake.count_dropped(tenant, signal, dropped);
    }

    /// Facts that this node has dropped since its start, by tenant and rule.
    pub fn dropped(&self) -> BTreeMap<(String, String), u64> {
        let mut sums: BTreeMap<(String, String), u64> = BTreeMap::new();
        for row in self.services.ledger.intake.rows() {
            for rule in row.dropped {
                *sums.entry((row.tenant.clone(), rule.reason)).or_default() += rule.facts;
            }
        }
        sums
    }
}
