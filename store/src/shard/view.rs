//! What a reader sees of a shard: immutable, taken by `Arc`, never through the shard's mailbox.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::index::Restriction;
use crate::model::Signal;
use crate::model::tenant::owner_of;
use crate::rows::RowsView;
use crate::slots::{Share, SlotRange};
use crate::tsdb::MetricsView;

/// A consistent cut of one shard across the three signals.
#[derive(Clone, Debug, Default)]
pub struct ShardView {
    pub shard: u32,
    /// Log index of the last applied entry that this view contains.
    pub position: u64,
    pub metrics: MetricsView,
    pub logs: RowsView,
    pub traces: RowsView,
}

impl ShardView {
    /// The shard's slots, once it was split or has come from a split.
    pub fn share(&self) -> Option<&Share> {
        self.logs.share.as_deref()
    }

    /// Whether a head from before a split is still in memory. Only blocks hide the facts of other shards, so such a view
    /// must not answer a query.
    pub fn is_splitting(&self) -> bool {
        self.metrics.limits.frozen.first().is_some_and(|at| self.share().is_some_and(|share| share.concerns(*at)))
    }

    /// Shards that splits of this one have made, with their slots at that time.
    pub fn children(&self) -> Vec<(u32, SlotRange)> {
        let own = self.share().map_or(&[][..], Share::splits).iter().rev().take_while(|past| !past.is_child);
        own.map(|past| (past.split.child, past.split.moved())).collect()
    }

    /// Batches of log lines or of spans that wait to be frozen, whichever are more.
    pub fn tail_len(&self) -> usize {
        let open = [&self.logs, &self.traces].into_iter().filter_map(|view| view.heads.last());
        open.map(|head| head.tail_len()).max().unwrap_or_default()
    }

    /// The newest time of a sample, line or span, Unix ms; `None` without any.
    pub fn newest_ms(&self) -> Option<i64> {
        let rows = [&self.logs, &self.traces].into_iter().flat_map(|view| {
            let of_heads = view.heads.iter().filter_map(|head| head.newest_ns());
            view.blocks.iter().filter_map(|block| block.summary().max_time).chain(of_heads)
        });
        rows.map(|time_ns| time_ns / 1_000_000).chain(self.metrics.newest_ms()).max()
    }

    /// Names of the blocks that are in quarantine: what they hold is missing here.
    pub fn lost(&self) -> Vec<&str> {
        let metrics = self.metrics.blocks.iter().filter(|b| b.is_lost()).map(|b| b.name());
        let rows = self.logs.blocks.iter().chain(&self.traces.blocks);
        metrics.chain(rows.filter(|b| b.is_lost()).map(|b| b.name())).collect()
    }

    /// The tenants of each cold block of a signal, with the first and last time of their facts, by block.
    pub fn cold_times(&self, signal: Signal) -> BTreeMap<&str, Vec<(&str, i64, i64)>> {
        let rows = match signal {
            Signal::Metrics => {
                let cold = self.metrics.blocks.iter().filter(|b| b.is_cold());
                return cold.map(|b| (b.name(), b.tenant_times().collect())).collect();
            }
            Signal::Logs => &self.logs,
            Signal::Traces => &self.traces,
        };
        rows.blocks.iter().filter(|b| b.is_cold()).map(|b| (b.name(), b.tenant_times().collect())).collect()
    }

    /// Whether a tenant or companion is being deleted.
    pub fn is_closed(&self, name: &str) -> bool {
        self.logs.cutoffs.is_closed(name)
    }

    /// The blocks of a signal that may have a closed tenant.
    pub fn blocks_of_closed(&self, signal: Signal) -> BTreeSet<&str> {
        if !self.logs.cutoffs.has_closed() {
            return BTreeSet::new();
        }
        let mut blocks = self.contents(signal);
        blocks.retain(|_, contents| contents.may_have_any(|name| self.is_closed(name)));
        blocks.into_keys().collect()
    }

    /// Whether a head or block may have anything of a tenant or its companions, even if it is hidden. Reads no file.
    pub fn may_hold(&self, tenant: &str) -> bool {
        let is_own = |name: &str| owner_of(name) == tenant;
        // Only the contents tell of lost blocks.
        let in_blocks = |signal: Signal| self.contents(signal).values().any(|block| block.may_have_any(is_own));
        let Ok(mut names) = self.metrics.tenants() else { return true };
        names.extend(self.logs.tenants());
        names.extend(self.traces.tenants());
        names.iter().any(|name| is_own(name)) || Signal::ALL.into_iter().any(in_blocks)
    }

    /// The view of a reader who may see only some series and streams.
    pub fn restricted(&self, restriction: &Arc<Restriction>) -> Self {
        let mut view = self.clone();
        for of_signal in [&mut view.metrics.restriction, &mut view.logs.restriction, &mut view.traces.restriction] {
            *of_signal = Some(restriction.clone());
        }
        view
    }

    /// The view without its cold blocks.
    pub fn without_cold(&self) -> Self {
        let mut view = self.clone();
        view.metrics.blocks.retain(|b| !b.is_cold());
        view.logs.blocks.retain(|b| !b.is_cold());
        view.traces.blocks.retain(|b| !b.is_cold());
        view
    }

    /// The same without the blocks in quarantine, for an answer that says so.
    pub fn without_lost(&self) -> Self {
        let mut view = self.clone();
        view.metrics.blocks.retain(|b| !b.is_lost());
        view.logs.blocks.retain(|b| !b.is_lost());
        view.traces.blocks.retain(|b| !b.is_lost());
        view
    }
}
