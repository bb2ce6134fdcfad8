//! Retention by signal and tenant, whether it comes from the files of nodes or from the cluster's settings.
use std::collections::BTreeMap;

use trine_store::limits::StreamRules;
use trine_store::model::Signal;
use trine_store::model::tenant::kind_of;

use crate::config::Retention;

/// One value for each signal, in the order of [`Signal::ALL`], in ms. 0 keeps facts for ever.
pub(crate) type SignalAges = [u64; Signal::ALL.len()];

/// Rules for log streams by tenant. The empty name stands for all tenants that are not named.
pub(crate) type RulesByTenant = BTreeMap<Box<str>, StreamRules>;

/// Retention of every tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RetentionPeriods {
    /// Retention of tenants without one of their own.
    pub all_ms: SignalAges,
    /// By tenant, and by [kind of companion](kind_of).
    pub tenants_ms: BTreeMap<String, SignalAges>,
}

/// Orders retentions: 0 is the longest.
pub(crate) fn rank(kept_ms: u64) -> u64 {
    if kept_ms == 0 { u64::MAX } else { kept_ms }
}

fn longer(a: SignalAges, b: SignalAges) -> SignalAges {
    std::array::from_fn(|i| if rank(a[i]) >= rank(b[i]) { a[i] } else { b[i] })
}

impl RetentionPeriods {
    /// Retention of a tenant.
    pub fn of(&self, tenant: &str) -> SignalAges {
        self.tenants_ms.get(tenant).or_else(|| self.tenants_ms.get(kind_of(tenant)?)).copied().unwrap_or(self.all_ms)
    }

    /// Keeps the facts of each tenant for as long as the longer one of both retentions does.
    #[must_use]
    pub fn longest(&self, other: &Self) -> Self {
        let names = self.tenants_ms.keys().chain(other.tenants_ms.keys());
        let tenants_ms = names.map(|name| (name.clone(), longer(self.of(name), other.of(name)))).collect();
        Self { all_ms: longer(self.all_ms, other.all_ms), tenants_ms }
    }

    /// Whether some tenant's facts are kept for a shorter time than `other` keeps them.
    pub fn is_shorter(&self, other: &Self) -> bool {
        let is_shorter = |a: SignalAges, b: SignalAges| a.iter().zip(b).any(|(a, b)| rank(*a) < rank(b));
        let mut names = self.tenants_ms.keys().chain(other.tenants_ms.keys());
        is_shorter(self.all_ms, other.all_ms) || names.any(|name| is_shorter(self.of(name), other.of(name)))
    }
}

impl From<&Retention> for RetentionPeriods {
    fn from(retention: &Retention) -> Self {
        let tenants_ms = retention.tenants_ms.iter().map(|(tenant, ms)| (tenant.clone(), [*ms; 3])).collect();
        Self { all_ms: retention.signals_ms, tenants_ms }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ages(all_ms: SignalAges, tenants: &[(&str, SignalAges)]) -> RetentionPeriods {
        RetentionPeriods { all_ms, tenants_ms: tenants.iter().map(|(name, ms)| ((*name).to_owned(), *ms)).collect() }
    }

    #[test]
    fn the_longest_retention_of_each_tenant_and_signal_counts() {
        let (a, b) = (ages([10, 0, 30], &[("short", [1; 3])]), ages([20, 20, 20], &[("long", [0; 3])]));
        let both = a.longest(&b);
        assert_eq!(both, ages([20, 0, 30], &[("short", [20; 3]), ("long", [0; 3])]));
        assert_eq!(both, b.longest(&a));
        assert!(a.is_shorter(&both) && b.is_shorter(&both) && !both.is_shorter(&a) && !both.is_shorter(&b));
    }

    #[test]
    fn a_tenant_without_a_retention_of_its_own_follows_the_others() {
        let before = ages([10; 3], &[("a", [0; 3])]);
        assert!(ages([10; 3], &[]).is_shorter(&before), "it loses its own");
        assert!(!ages([10; 3], &[("a", [0; 3]), ("b", [10; 3])]).is_shorter(&before));
        assert!(ages([10; 3], &[("a", [0; 3]), ("b", [10, 9, 10])]).is_shorter(&before));
    }
}
