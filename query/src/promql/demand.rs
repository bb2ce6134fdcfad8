//! The shards that a fragment needs, and its cost there. Reads no file and compiles no pattern, so any thread may ask.
use std::sync::Arc;

use prost::Message;
use trine_store::index::{MatchOp, Matcher};
use trine_store::shard::ShardView;
use trine_store::tsdb::{Probe, SelectorKey};

use super::fragment::{Lookup, LookupKind, MatcherMessage, Request, Select};
use super::parser::METRIC_NAME;
use crate::fragment::{Fragment, Language};

/// Longer fragments are not estimated.
const PAYLOAD_BYTES_MAX: usize = 8 << 10;
/// The [`trine_store::tsdb::Estimate::effort`] after which the remaining shards are kept without a look.
const EFFORT_MAX: u64 = 64 << 10;
/// Work for the labels and chunks of a series.
const SERIES_WORK: u64 = 128;
/// Work for one label value of an index.
const VALUE_WORK: u64 = 4;
/// Sorting more recent samples holds up a thread as a disk does.
const UNSORTED_ROWS_MAX: u64 = 128 << 10;

/// The selectors of a PromQL fragment.
#[derive(Debug)]
pub struct Demand(Vec<Selector>);

#[derive(Debug)]
struct Selector {
    probe: Probe,
    work_per_series: u64,
    work_per_sample: u64,
}

/// Estimated cost of a fragment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cost {
    /// Reading one sample is one unit.
    pub work: u64,
    blocks: u64,
    unsorted_rows: u64,
}

impl Cost {
    /// Work up to which the cores of other nodes gain a query less than the messages cost.
    pub const SMALL_WORK_MAX: u64 = 512 << 10;

    /// Whether the fragment may take much longer than its work says.
    pub fn may_block(self) -> bool {
        self.blocks > 0 || self.may_sort_long()
    }

    /// Whether it may do so even without a read of the disk.
    pub fn may_sort_long(self) -> bool {
        self.unsorted_rows > UNSORTED_ROWS_MAX
    }
}

impl Demand {
    /// Reads a fragment that asks for samples, series or labels of metrics. `None` for any other.
    pub fn from_fragment(fragment: &Fragment) -> Option<Self> {
        if fragment.language != Language::PromQl || fragment.payload.len() > PAYLOAD_BYTES_MAX {
            return None;
        }
        let request = Request::decode(&fragment.payload[..]).ok().filter(|request| request.sets.is_empty())?;
        match request.lookup {
            Some(lookup) => Self::from_lookup(lookup),
            None if request.records.is_some() || request.census.is_some() => None,
            None => Some(Self(request.selects.into_iter().map(Selector::from_select).collect())),
        }
    }

    fn from_lookup(mut lookup: Lookup) -> Option<Self> {
        let kind = LookupKind::from_u32(lookup.kind).filter(|kind| *kind != LookupKind::Metadata)?;
        if lookup.sets.is_empty() {
            lookup.sets.push(Default::default());
        }
        let range_ms = (lookup.min_ms, lookup.max_ms);
        let selectors = lookup.sets.into_iter().map(|set| {
            let lists_series = kind == LookupKind::Series || !set.matchers.is_empty();
            let work_per_series = if lists_series { SERIES_WORK } else { VALUE_WORK };
            Selector { probe: probe(set.matchers, range_ms), work_per_series, work_per_sample: 0 }
        });
        Some(Self(selectors.collect()))
    }

    /// Removes views in which no series matches, and returns the cost over the others. Stops with `None` once the query
    /// turns out not to be small.
    pub fn narrow(&self, tenant: &str, views: &mut Vec<Arc<ShardView>>) -> Option<Cost> {
        let mut total = Some(Cost::default());
        let mut effort = 0;
        views.retain(|view| {
            let Some(mut cost) = total else { return true };
            let mut may_match = false;
            for Selector { probe, work_per_series, work_per_sample } in &self.0 {
                let found = view.metrics.estimate(tenant, probe);
                may_match |= found.series > 0;
                effort += found.effort;
                cost.blocks += found.blocks;
                cost.unsorted_rows += found.unsorted_rows;
                let parts =
                    [(found.series, *work_per_series), (found.samples, *work_per_sample), (found.values, VALUE_WORK)];
                cost.work =
                    parts.iter().map(|(count, each)| count.saturating_mul(*each)).fold(cost.work, u64::saturating_add);
                if effort > EFFORT_MAX {
                    total = None;
                    return true;
                }
            }
            if may_match {
                total = (cost.work <= Cost::SMALL_WORK_MAX).then_some(cost);
            }
            may_match
        });
        total
    }
}

impl Selector {
    fn from_select(select: Select) -> Self {
        let steps = select.steps.unwrap_or_default();
        // A function reads a sample once for each window that has it.
        let windows = steps.range_ms.checked_div(steps.end_step_ms).map_or(steps.count, i64::unsigned_abs);
        Self {
            probe: probe(select.matchers, (select.min_ms, select.max_ms)),
            work_per_series: SERIES_WORK.saturating_add(steps.count),
            // Most functions slide over their windows, which costs far less.
            work_per_sample: 1 + windows.min(steps.count) / 8,
        }
    }
}

fn probe(matchers: Vec<MatcherMessage>, range_ms: (i64, i64)) -> Probe {
    let selector = SelectorKey::new(matchers.iter().map(|m| (&*m.name, m.op, &*m.value)));
    let mut probe = Probe { equal: Vec::new(), scanned: Vec::new(), range_ms, selector };
    for MatcherMessage { name, op, value } in matchers {
        if op == MatchOp::Eq as u32 && !value.is_empty() {
            probe.equal.push(Matcher::equal(name, value));
        } else {
            probe.scanned.push(name);
        }
    }
    // The name is the first label of a series, so it is the cheapest one to compare.
    if let Some(position) = probe.equal.iter().position(|matcher| matcher.name == METRIC_NAME) {
        probe.equal.swap(0, position);
    }
    probe
}
