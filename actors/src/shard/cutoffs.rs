//! The cut-offs of a shard: those that it has, and those that are worth an entry.
//!
//! A cut-off moves back only from the future. A tenant therefore gets one only once it has facts to expire. Until then, a
//! longer retention makes room for older data, such as the history of a Prometheus.

use std::collections::BTreeSet;
use std::sync::Arc;

use trine_store::limits::Cutoffs;
use trine_store::model::Signal;
use trine_store::rows::{RowScan, RowsView};
use trine_store::shard::ShardView;
use trine_store::tsdb::MetricsView;

use super::handle::ShardHandle;
use super::room::unit_of;
use crate::host::clock::FUTURE_MS;
use crate::host::level::{Level, number_of};
use crate::meta::MetaState;

/// Tenants that an entry names. Beyond that, it moves the cut-off of all tenants.
const TENANTS_MAX: usize = 1_000;

pub(super) fn cutoffs_of(view: &ShardView, signal: Signal) -> Arc<Cutoffs> {
    match signal {
        Signal::Metrics => view.metrics.limits.cutoffs.clone(),
        Signal::Logs => view.logs.cutoffs.clone(),
        Signal::Traces => view.traces.cutoffs.clone(),
    }
}

/// Whether a wrong clock has moved the expiry of a signal beyond the present.
pub(super) fn is_in_future(view: &ShardView, signal: Signal, now_ms: u64) -> bool {
    let cutoff_ms = u64::try_from(cutoffs_of(view, signal).greatest() / unit_of(signal)).unwrap_or(0);
    let streams_ms = if signal == Signal::Logs { view.logs.hidden.ages.now_ms } else { 0 };
    cutoff_ms.max(streams_ms) > now_ms.saturating_add(FUTURE_MS)
}

impl MetaState {
    /// Whether leaders refuse facts before their cut-offs. Nodes of releases before level 3 would not tell their clients.
    pub(crate) fn leaders_refuse_expired(&self) -> bool {
        self.level >= Level::THIRD || self.nodes.values().all(|node| number_of(&node.version) >= Level::THIRD.number())
    }
}

impl ShardHandle {
    pub(crate) fn has_future_cutoff(&self, now_ms: u64) -> bool {
        let view = self.view();
        Signal::ALL.into_iter().any(|signal| is_in_future(&view, signal, now_ms))
    }

    /// Unix ms before which this replica hides a tenant's facts, whatever the retention is now.
    pub(crate) fn expired_before_ms(&self, tenant: &str, signal: Signal) -> i64 {
        match cutoffs_of(&self.view(), signal).of(tenant) {
            i64::MIN => i64::MIN,
            cutoff => cutoff.saturating_add(unit_of(signal) - 1) / unit_of(signal),
        }
    }
}

/// Leaves out the cut-offs of tenants that have nothing before them. It may read heads, so it blocks.
pub(super) fn needed(view: &ShardView, signal: Signal, wanted: Cutoffs) -> Cutoffs {
    let tenants = match signal {
        Signal::Metrics => with_old_samples(&view.metrics, &wanted),
        Signal::Logs => with_old_rows(&view.logs, &wanted),
        Signal::Traces => with_old_rows(&view.traces, &wanted),
    };
    match tenants.filter(|tenants| tenants.len() <= TENANTS_MAX) {
        Some(tenants) => Cutoffs::new(i64::MIN, tenants.iter().map(|tenant| (&**tenant, wanted.of(tenant)))),
        None => wanted,
    }
}

/// `None` if the tenants cannot be read.
fn with_old_samples(view: &MetricsView, wanted: &Cutoffs) -> Option<BTreeSet<Arc<str>>> {
    let mut tenants = begin_before(view.blocks.iter().flat_map(|block| block.tenant_times()), wanted);
    // A head knows only the oldest sample of all its tenants.
    for head in view.heads.iter().filter(|head| head.stats().facts > 0 && head.stats().min_time < wanted.greatest()) {
        let alone = MetricsView { heads: vec![head.clone()], ..MetricsView::default() };
        tenants.extend(alone.tenants().ok()?.into_iter().filter(|tenant| head.stats().min_time < wanted.of(tenant)));
    }
    Some(tenants)
}

fn with_old_rows(view: &RowsView, wanted: &Cutoffs) -> Option<BTreeSet<Arc<str>>> {
    let mut tenants = begin_before(view.blocks.iter().flat_map(|block| block.tenant_times()), wanted);
    let heads = RowsView { blocks: Vec::new(), ..view.clone() };
    for tenant in heads.tenants().into_iter().filter(|tenant| wanted.of(tenant) > heads.cutoffs.of(tenant)) {
        let scan = RowScan { batch_rows_max: 1, ..RowScan::new(&tenant, i64::MIN, wanted.of(&tenant)) };
        // A scan of spans that finds nothing has joined all traces of the heads.
        if !tenants.contains(&tenant)
            && heads.may_be_in_heads(&scan)
            && heads.scan(&scan).ok()?.next_batch().ok()?.is_some()
        {
            tenants.insert(tenant);
        }
    }
    Some(tenants)
}

fn begin_before<'t>(times: impl Iterator<Item = (&'t str, i64, i64)>, wanted: &Cutoffs) -> BTreeSet<Arc<str>> {
    times.filter(|(tenant, min, _)| *min < wanted.of(tenant)).map(|(tenant, ..)| tenant.into()).collect()
}

#[cfg(test)]
mod tests {
    use trine_store::entry::{encode_age_streams, encode_expire, encode_raise, encode_rewind};
    use trine_store::limits::{AgesChange, StreamAge};
    use trine_store::shard::{LogPosition, ShardConfig, ShardState};

    use super::*;

    #[test]
    fn only_expiry_in_the_future_is_taken_back_and_only_from_level_4_on() {
        let rewind = encode_rewind(Signal::Logs, 9, &Cutoffs::new(2, []));
        assert_eq!(rewind, [1, 16, 2, 9, 2, 0, 0, 0, 0, 0, 0, 0, 0]);
        let rules = vec![("a".into(), Some([StreamAge { matchers: Vec::new(), kept_ms: 1 }].into()))];
        let ages = encode_age_streams(&AgesChange { now_ms: 99, rules });
        let expire = encode_expire(Signal::Logs, &Cutoffs::new(i64::MIN, [("past", 9_000_000), ("future", i64::MAX)]));
        for (level, cutoff, streams_ms) in [(Level::THIRD, i64::MAX, 99), (Level::FOURTH, 2, 9)] {
            let mut state = ShardState::new(0, ShardConfig::default(), None);
            for (index, entry) in (1..).zip([&encode_raise(level), &ages, &expire, &rewind]) {
                state.apply(LogPosition { term: 1, leader: 1, index }, entry).unwrap();
            }
            let cutoffs = ["past", "future", "other"].map(|tenant| state.limits().cutoffs(Signal::Logs).of(tenant));
            assert_eq!((cutoffs, state.limits().lines.ages.now_ms), ([9_000_000, cutoff, i64::MIN], streams_ms));
        }
    }
}
