//! The label `tenant`, which keeps the alerts of tenants apart in the Alertmanagers that they share (ADR 0048).
use std::sync::Arc;

use trine_collect::discovery::Labels;
use trine_collect::relabel::Rule;

use super::group::relabelled;

/// Label of the alerts of all tenants but `prometheus.tenant`.
pub(crate) const TENANT: &str = "tenant";
/// New name of another label `tenant` in these alerts.
pub(crate) const EXPORTED_TENANT: &str = "exported_tenant";

/// The tenant of an alert.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Origin {
    pub tenant: Arc<str>,
    /// False for `prometheus.tenant`, whose alerts must equal those of a Prometheus beside Trine.
    pub is_named: bool,
}

impl Origin {
    /// Sets the label. Another value moves to `exported_tenant`, and one that is there moves on, so that alerts stay distinct.
    pub(super) fn name(&self, labels: &mut Labels) {
        if !self.is_named {
            return;
        }
        let (mut name, mut value) = (TENANT.to_owned(), self.tenant.to_string());
        while let Some(other) = labels.insert(name.clone(), value.clone())
            && other != value
        {
            (name, value) = (format!("exported_{name}"), other);
        }
    }

    /// Labels after relabelling, which can read the tenant's name but not change it. `None` if a rule drops them.
    pub(super) fn relabelled(&self, labels: &Labels, rules: &[Rule]) -> Option<Labels> {
        let mut labels = relabelled(labels, rules)?;
        self.name(&mut labels);
        Some(labels)
    }
}
