//! An immutable cut of a head.
use std::collections::BTreeSet;
use std::sync::Arc;

use roaring::RoaringBitmap;

use super::batch::Batch;
use super::defs::{self, DefSegment};
use super::metadata::MetadataPiece;
use super::run::Run;
use super::{DEFS_UNINDEXED_MAX, HeadConfig, HeadStats, TAIL_SAMPLES_PER_SERIES};
use crate::index::{Matcher, SeeValue};
use crate::model::{Labels, Slot};
use crate::tsdb::estimate::{Estimate, Probe};

/// A head at one log position. Never changes; cheap to hold.
#[derive(Clone, Debug)]
pub struct HeadView {
    pub(super) defs: Vec<Arc<DefSegment>>,
    /// Series of `defs` that are not in this head.
    pub(super) idle: Arc<RoaringBitmap>,
    /// Oldest first.
    pub(super) runs: Vec<Arc<Run>>,
    /// Oldest first, all newer than the runs.
    pub(super) batches: Vec<Arc<Batch>>,
    pub(super) metadata: Vec<Arc<MetadataPiece>>,
    pub(super) stats: HeadStats,
}

impl HeadView {
    /// Sizes at this cut.
    pub fn stats(&self) -> HeadStats {
        self.stats
    }

    pub(in crate::tsdb) fn overlaps(&self, min_ms: i64, max_ms: i64) -> bool {
        self.stats.min_time <= max_ms && self.stats.max_time >= min_ms
    }

    /// Whether all samples are in the time range.
    pub(in crate::tsdb) fn is_within(&self, min_ms: i64, max_ms: i64) -> bool {
        min_ms <= self.stats.min_time && self.stats.max_time <= max_ms
    }

    pub(in crate::tsdb) fn select(&self, tenant: &str, matchers: &[Matcher]) -> RoaringBitmap {
        let mut ids = RoaringBitmap::new();
        self.defs.iter().for_each(|segment| ids |= segment.select(tenant, matchers));
        ids - &*self.idle
    }

    /// Adds this head to an estimate. Idle series count, too.
    pub(in crate::tsdb) fn estimate(&self, tenant: &str, probe: &Probe, sum: &mut Estimate) {
        let before = sum.series;
        self.defs.iter().for_each(|segment| segment.estimate(tenant, probe, sum));
        if sum.series > before {
            let HeadStats { facts, series, min_time, max_time, .. } = self.stats;
            sum.samples += (sum.series - before) * probe.samples_of_series(facts, series, (min_time, max_time));
            sum.unsorted_rows += self.batches.iter().map(|batch| batch.unsorted_len() as u64).sum::<u64>();
        }
    }

    /// Whether far more series or samples wait for a freeze than one usually takes. They need several times the memory until then.
    pub fn has_backlog(&self) -> bool {
        let unindexed: usize =
            self.defs.iter().filter(|segment| !segment.is_indexed()).map(|segment| segment.len()).sum();
        let samples: usize = self.batches.iter().map(|batch| batch.len()).sum();
        let usual = HeadConfig::default().tail_samples_max.max(self.stats.defined as usize * TAIL_SAMPLES_PER_SERIES);
        unindexed > 4 * DEFS_UNINDEXED_MAX || samples > 3 * usual
    }

    /// Some series with their slots, in order.
    pub(in crate::tsdb) fn slots(&self, ids: &RoaringBitmap) -> impl Iterator<Item = (u32, Slot)> {
        self.defs.iter().flat_map(move |segment| segment.slots(ids))
    }

    /// Series of earlier heads that this one lacks.
    pub(in crate::tsdb) fn idle(&self) -> &RoaringBitmap {
        &self.idle
    }

    /// The labels of a series of this head. `buffer` is left with the bytes that were copied for them.
    pub(in crate::tsdb) fn labels(&self, series: u32, buffer: &mut Vec<u8>) -> Option<Labels> {
        defs::labels(&self.defs, series, buffer)
    }

    pub(in crate::tsdb) fn runs(&self) -> &[Arc<Run>] {
        &self.runs
    }

    pub(in crate::tsdb) fn batches(&self) -> &[Arc<Batch>] {
        &self.batches
    }

    /// Pieces of metadata, oldest first.
    pub(in crate::tsdb) fn metadata(&self) -> &[Arc<MetadataPiece>] {
        &self.metadata
    }

    /// Calls `see` with every tenant, some more than once.
    pub(in crate::tsdb) fn tenants(&self, see: &mut dyn FnMut(&Arc<str>)) {
        let defined: BTreeSet<&Arc<str>> = self.defs.iter().flat_map(|segment| segment.tenants()).collect();
        let has_series = |tenant: &&Arc<str>| self.idle.is_empty() || !self.select(tenant, &[]).is_empty();
        defined.into_iter().filter(has_series).for_each(&mut *see);
        self.metadata.iter().flat_map(|piece| piece.tenants.keys()).for_each(see);
    }

    /// Duplicates of the tenant that were left out when the head was compressed.
    pub fn dropped(&self, tenant: &str) -> u64 {
        let all = self.runs.iter().flat_map(|run| run.dropped());
        let of_tenant = std::cell::LazyCell::new(|| self.select(tenant, &[]));
        all.filter(|(series, _)| of_tenant.contains(*series)).map(|(_, n)| n).sum()
    }

    /// Label names of the tenant's series, idle ones included.
    pub(in crate::tsdb) fn label_names(&self, tenant: &str) -> Vec<&str> {
        let mut names = hashbrown::HashSet::<&str>::new();
        self.defs.iter().for_each(|segment| segment.label_names(tenant, &mut |name| names.extend([name])));
        names.into_iter().collect()
    }

    /// Calls `see` with every value of the tenant's label, some more than once. Idle series are included.
    pub(in crate::tsdb) fn label_values(&self, tenant: &str, name: &str, see: &mut SeeValue<'_>) {
        self.defs.iter().for_each(|segment| segment.label_values(tenant, name, see));
    }
}
