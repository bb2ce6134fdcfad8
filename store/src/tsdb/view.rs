//! What readers see of the metrics of one shard.
mod count;
mod from_block;
mod from_head;
mod names;
mod presence;
mod reader;
mod selection;
mod series;
mod texts;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub use count::CountSeries;
pub use presence::Presence;
pub use reader::FloatReader;
pub use selection::Batch;
pub use series::{Series, SeriesSet};
pub use texts::TextSet;

use super::{Block, Estimate, HeadView, Probe, Result};
use crate::index::{Matcher, Restriction};
use crate::limits::Limits;
use crate::memory::Account;
use crate::part::SampleKind;
pub(super) use from_block::{BlockSource, forget};
use selection::Selection;

/// Heads being sealed, the open head, and sealed blocks of one shard: a consistent cut.
///
/// Where a series has two values at one time, the one of the lowest log position is seen: blocks before heads, each in
/// the order of its list.
#[derive(Clone, Debug, Default)]
pub struct MetricsView {
    /// Oldest first; the last one is open.
    pub heads: Vec<Arc<HeadView>>,
    /// In seal order.
    pub blocks: Vec<Arc<Block>>,
    /// What is not seen although it is there.
    pub limits: Arc<Limits>,
    /// The series that the reader may see. [`Self::metadata`] ignores it, because families have no labels.
    pub restriction: Option<Arc<Restriction>>,
}

/// Type, help and unit of a metric family, as the newest write gave them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FamilyMetadata {
    /// As in remote write: 0 unknown, 1 counter, 2 gauge, 3 histogram, …
    pub metric_type: u8,
    pub help: String,
    pub unit: String,
}

/// Sizes of a view, before duplicates across heads and blocks are removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ViewStats {
    pub series: u64,
    pub facts: u64,
    pub blocks: u64,
    /// Bytes of the blocks and about the memory of the heads.
    pub bytes: u64,
}

/// Kinds that make a series exist at a time; an exemplar alone does not.
const SAMPLES: [SampleKind; 3] = [SampleKind::Float, SampleKind::IntHistogram, SampleKind::FloatHistogram];
const ALL_KINDS: [SampleKind; 5] = [
    SampleKind::Float,
    SampleKind::IntHistogram,
    SampleKind::FloatHistogram,
    SampleKind::StartTimestamp,
    SampleKind::Exemplar,
];

impl MetricsView {
    /// Series of `tenant` that satisfy all matchers and have records of any kind in chunks that overlap
    /// `min_ms..=max_ms`, in the order of [`crate::index::compare_labels`]. Samples are decoded series by series, when asked for.
    pub fn select(&self, tenant: &str, matchers: &[Matcher], min_ms: i64, max_ms: i64) -> Result<SeriesSet> {
        self.select_kinds(tenant, matchers, (min_ms, max_ms), &ALL_KINDS, &Account::unbounded())
    }

    /// As [`Self::select`], charging `memory` for the selection for as long as a series of it is held.
    pub fn select_charged(
        &self,
        tenant: &str,
        matchers: &[Matcher],
        range: (i64, i64),
        memory: &Account,
    ) -> Result<SeriesSet> {
        self.select_kinds(tenant, matchers, range, &ALL_KINDS, memory)
    }

    /// Selects like [`Self::select_charged`], but only series that have records of one of `kinds` in chunks that overlap the
    /// range. [`Series::has_records`] tells whether these are in the range.
    pub fn select_kinds(
        &self,
        tenant: &str,
        matchers: &[Matcher],
        range: (i64, i64),
        kinds: &[SampleKind],
        memory: &Account,
    ) -> Result<SeriesSet> {
        Selection::new(self, tenant, matchers, range, memory)?.list(Batch::WHOLE, kinds)
    }

    /// Selects like [`Self::select_charged`], but many series come in batches, so that few labels are in memory at a time.
    /// Each series is in one batch, and only the series within a batch are in order.
    pub fn select_in_batches<'a>(
        &'a self,
        tenant: &'a str,
        matchers: &[Matcher],
        range: (i64, i64),
        memory: &Account,
    ) -> Result<impl Iterator<Item = Result<SeriesSet>> + use<'a>> {
        let selection = Selection::new(self, tenant, matchers, range, memory)?;
        Ok(selection.batches().map(move |batch| selection.list(batch, &ALL_KINDS)))
    }

    /// Divides all series of a tenant into batches for [`Self::select_batch`]. Without series there is no batch.
    pub fn batches(&self, tenant: &str, range: (i64, i64), memory: &Account) -> Result<Vec<Batch>> {
        Ok(Selection::new(self, tenant, &[], range, memory)?.batches().collect())
    }

    /// Selects all series of one batch. The batch may be from an earlier view, so a slow reader need not keep that view.
    pub fn select_batch(&self, tenant: &str, batch: Batch, range: (i64, i64), memory: &Account) -> Result<SeriesSet> {
        Selection::new(self, tenant, &[], range, memory)?.list(batch, &ALL_KINDS)
    }

    /// Estimates a selection from the indexes that are in memory. Reads no file.
    pub fn estimate(&self, tenant: &str, probe: &Probe) -> Estimate {
        let (min_ms, max_ms) = probe.range_ms;
        let mut sum = Estimate::default();
        for block in self.blocks.iter().filter(|block| block.overlaps(min_ms, max_ms)) {
            block.estimate(tenant, probe, &mut sum);
        }
        for head in self.heads.iter().filter(|head| head.overlaps(min_ms, max_ms)) {
            head.estimate(tenant, probe, &mut sum);
        }
        sum
    }

    /// The numbers of the blocks in which the tenant's samples of a range are, none of which any other block of this process ever
    /// has, where nothing of the range is elsewhere, hidden or still to come.
    pub fn sealed(&self, tenant: &str, (min_ms, max_ms): (i64, i64)) -> Option<impl Iterator<Item = u64>> {
        let is_hidden = self.limits.has_deleted(tenant) || self.limits.cutoffs.of(tenant) > min_ms;
        let is_shared = |block: &Arc<Block>| block.overlaps(min_ms, max_ms) && block.is_shared(&self.limits);
        if is_hidden || self.blocks.iter().any(is_shared) || self.heads.iter().any(|head| head.overlaps(min_ms, max_ms))
        {
            return None;
        }
        Some(self.blocks.iter().filter(move |block| block.overlaps(min_ms, max_ms)).map(|block| block.number()))
    }

    /// The part of a time range that has not expired for the tenant.
    fn kept(&self, tenant: &str, (min_ms, max_ms): (i64, i64)) -> (i64, i64) {
        (min_ms.max(self.limits.cutoffs.of(tenant)), max_ms)
    }

    /// The same with all that has expired or was deleted and is still there.
    fn without_limits(&self) -> Self {
        Self { limits: Arc::default(), ..self.clone() }
    }

    /// Metadata of one family or of all, by family name. The newest write of a family wins.
    pub fn metadata(&self, tenant: &str, family: Option<&str>) -> Result<Vec<(String, FamilyMetadata)>> {
        let mut all: BTreeMap<String, FamilyMetadata> = BTreeMap::new();
        for block in &self.blocks {
            let families = block.metadata(tenant, &self.limits)?;
            all.extend(families.into_iter().filter(|(name, _)| family.is_none_or(|f| f == name)));
        }
        for families in self.heads.iter().flat_map(|head| head.metadata()).filter_map(|piece| piece.tenants.get(tenant))
        {
            let wanted = families.iter().filter(|(name, _)| family.is_none_or(|f| f == &***name));
            all.extend(wanted.map(|(name, metadata)| (name.to_string(), metadata.clone())));
        }
        Ok(all.into_iter().collect())
    }

    /// Tenants with series or metadata, sorted.
    pub fn tenants(&self) -> Result<Vec<Arc<str>>> {
        let mut tenants: BTreeSet<Arc<str>> = BTreeSet::new();
        let mut see = |tenant: &Arc<str>| {
            if !tenants.contains(tenant) {
                tenants.insert(tenant.clone());
            }
        };
        self.blocks.iter().for_each(|block| block.tenants().for_each(&mut see));
        self.heads.iter().for_each(|head| head.tenants(&mut see));
        Ok(tenants.into_iter().collect())
    }

    /// The newest time of a sample, Unix ms; `None` without any.
    pub fn newest_ms(&self) -> Option<i64> {
        let of_heads = self.heads.iter().map(|head| head.stats().max_time);
        self.blocks.iter().map(|block| block.summary().max_time).chain(of_heads).max()
    }

    /// Sizes over all tenants.
    pub fn stats(&self) -> ViewStats {
        let mut stats = ViewStats { blocks: self.blocks.len() as u64, ..ViewStats::default() };
        for head in self.heads.iter().map(|head| head.stats()) {
            stats.series += head.series;
            stats.facts += head.facts;
            stats.bytes += head.bytes;
        }
        for block in self.blocks.iter().map(|block| block.summary()) {
            stats.series += block.series;
            stats.facts += block.facts;
            stats.bytes += block.bytes;
        }
        stats
    }
}
