//! The time up to which rules have stored their results. Forwarding stays behind it.
use std::collections::BTreeMap;
use std::sync::Arc;

use trine_collect::config::RemoteWrites;

use super::Ruler;
use super::drive::CATCH_UP_MS;
use super::times::Times;

impl Ruler {
    /// The receivers, and the external labels that all nodes have in common.
    pub(crate) fn remote_write(&self) -> (Arc<RemoteWrites>, Arc<BTreeMap<String, String>>) {
        let wanted = self.wanted.load();
        (wanted.remote_write.clone(), wanted.around.external_labels.clone())
    }

    /// Hash and last evaluation time of each group on this node, for the tenant of the files.
    pub(crate) fn evaluated(&self) -> Vec<(u64, i64)> {
        let shown = self.shown();
        let of_tenant = shown.iter().filter(|(key, _)| *key.tenant == self.config.tenant);
        of_tenant.map(|(key, shown)| (key.hash(), shown.state().evaluated_ms)).collect()
    }

    /// The oldest time at which a group may still store a result. `evaluated` has the groups of all nodes. A group that is
    /// missing there is between two owners, and the next one catches up.
    pub(crate) fn next_result_ms(&self, evaluated: &BTreeMap<u64, i64>, now_ms: i64) -> Option<i64> {
        let wanted = self.wanted.load();
        let of_tenant = wanted.groups.iter().filter(|(key, _)| *key.tenant == self.config.tenant);
        let next_ms = of_tenant.map(|(key, planned)| {
            let times = Times::new(key.hash(), planned.group.interval_ms.unwrap_or(wanted.around.interval_ms));
            let last_ms = evaluated.get(&key.hash()).copied().unwrap_or_default().max(now_ms - CATCH_UP_MS);
            times.after(last_ms).saturating_sub_unsigned(planned.group.query_offset_ms.unwrap_or(0))
        });
        next_ms.min()
    }

    /// Whether a shard has lacked its majority after this Unix ms.
    pub(crate) fn had_outage_since(&self, since_ms: i64) -> bool {
        // An end in the future comes from a clock that was corrected since.
        let is_recent = |end_ms: i64| end_ms > since_ms && end_ms <= self.clock().now_ms();
        self.outage.load().as_ref().is_some_and(|outage| outage.end_ms.is_none_or(is_recent))
    }
}
