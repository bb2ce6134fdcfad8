//! The size of a selection in a block, from the footer and the pieces that are in the cache.
use std::sync::Arc;

use roaring::RoaringBitmap;
use smallvec::SmallVec;

use super::Block;
use super::format::{Directory, Extent, TenantEntry};
use super::tables::Symbols;
use super::tenant::NamePostings;
use crate::tsdb::estimate::{Estimate, INDEX_EFFORT, Probe, common_max};

impl Block {
    /// Adds this block to an estimate.
    pub(in crate::tsdb) fn estimate(&self, tenant: &str, probe: &Probe, sum: &mut Estimate) {
        if self.is_lost() {
            // The query must meet the block, to report the gap.
            sum.series += 1;
            sum.blocks += 1;
            return;
        }
        let Some(section) = self.section_of(tenant) else { return };
        let entry = &self.tenants[section].1;
        let series = self.series_max(section, probe, &mut sum.values).unwrap_or(entry.series);
        let samples = probe.samples_of_series(entry.facts, entry.series, (entry.min_ms, entry.max_ms));
        sum.series += series;
        sum.samples += series * samples;
        sum.blocks += 1;
        sum.effort += INDEX_EFFORT;
    }

    /// An upper bound of the series that match; `None` if the cache gives none.
    fn series_max(&self, section: usize, probe: &Probe, values: &mut u64) -> Option<u64> {
        if probe.equal.is_empty() && probe.scanned.is_empty() {
            return None;
        }
        let selector = probe.selector.as_ref();
        if let Some(selected) = selector.and_then(|selector| self.selected(section, selector)) {
            return Some(selected.ids.len());
        }
        let count = self.series_max_by_index(&self.tenants[section].1, probe, values)?;
        // The query may skip this shard now, and then no selection would leave its result.
        if let Some(selector) = selector.filter(|_| count == 0) {
            self.keep_selected(section, selector, RoaringBitmap::new());
        }
        Some(count)
    }

    fn series_max_by_index(&self, entry: &TenantEntry, probe: &Probe, values: &mut u64) -> Option<u64> {
        let directory: Arc<Directory> = self.cached(entry, entry.directory)?;
        let symbols: Arc<Symbols> = self.cached(entry, directory.symbols)?;
        let names = &directory.names;
        let extent_of = |name: &str| names.binary_search_by(|(n, _)| n.as_str().cmp(name)).ok().map(|at| names[at].1);
        for extent in probe.scanned.iter().filter_map(|name| extent_of(name)) {
            *values += self.cached::<NamePostings>(entry, extent).map_or(0, |postings| postings.len() as u64);
        }
        let mut found: SmallVec<[(Arc<NamePostings>, usize); 8]> = SmallVec::new();
        for matcher in &probe.equal {
            let Some((symbol, extent)) = symbols.find(&matcher.value).zip(extent_of(&matcher.name)) else {
                return Some(0);
            };
            let Some(postings) = self.cached::<NamePostings>(entry, extent) else { continue };
            let Ok(position) = postings.binary_search_by_key(&symbol, |(symbol, _)| *symbol) else { return Some(0) };
            found.push((postings, position));
        }
        let lists: SmallVec<[_; 8]> = found.iter().map(|(postings, position)| &postings[*position].1).collect();
        common_max(&lists)
    }

    fn cached<T: Send + Sync + 'static>(&self, entry: &TenantEntry, extent: Extent) -> Option<Arc<T>> {
        self.cache.find((self.cache_id, entry.start.saturating_add(extent.offset)))
    }
}
