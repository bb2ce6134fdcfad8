//! Stripes: the filters of neighbouring granules of spans lie behind them, ordered by column (ADR 0046).
//!
//! A search for a text then reads one range for each stripe, and only the granules that pass.
use std::ops::Range;

use super::directory::DirectoryWriter;
use crate::rows::granule::GranuleMeta;

const GRANULES_MAX: usize = 32;
/// A stripe ends early at this memory of its entries and filters.
const BYTES_MAX: usize = 2 << 20;

/// The granules whose filters are not written yet.
#[derive(Debug, Default)]
pub(super) struct Stripe {
    /// Offset in the section, and entry. The offsets of its filters count in `filters`.
    granules: Vec<(u64, GranuleMeta)>,
    filters: Vec<u8>,
}

impl Stripe {
    pub(super) fn granules_count(&self) -> usize {
        self.granules.len()
    }

    /// Takes the filters out of a granule's bytes, which will lie at `base`. Appends the stripe's filters if it is full.
    pub(super) fn add(
        &mut self,
        base: u64,
        mut meta: GranuleMeta,
        bytes: &mut Vec<u8>,
        directory: &mut DirectoryWriter,
    ) {
        let mut filters = Vec::from_iter(meta.columns.iter_mut().filter_map(|column| column.filter.as_mut()));
        filters.sort_unstable_by_key(|filter| (filter.at, filter.len));
        // The end of each filter in the old bytes and in the new ones.
        let mut cuts = vec![(0, 0)];
        for filter in filters {
            let range = filter.at as usize..(filter.at as usize + filter.len as usize);
            filter.at = self.filters.len() as u64;
            self.filters.extend_from_slice(&bytes[range.clone()]);
            cut(bytes, range, &mut cuts);
        }
        let end = bytes.len();
        cut(bytes, end..end, &mut cuts);
        bytes.truncate(cuts[cuts.len() - 1].1);
        for offset in other_offsets(&mut meta) {
            let (old, new) = cuts[cuts.partition_point(|(old, _)| *old as u64 <= *offset) - 1];
            *offset -= (old - new) as u64;
        }
        self.granules.push((base, meta));
        let entry_bytes: usize = self.granules.iter().map(|(_, meta)| meta.memory_bytes()).sum();
        if self.granules.len() >= GRANULES_MAX || entry_bytes + self.filters.len() >= BYTES_MAX {
            bytes.extend(self.end(base + bytes.len() as u64, directory));
        }
    }

    /// Adds the entries to the directory. Returns the filters, which will lie at `offset` in the section.
    pub(super) fn end(&mut self, offset: u64, directory: &mut DirectoryWriter) -> Vec<u8> {
        let mut filters = Vec::new();
        for (base, meta) in &mut self.granules {
            filters.extend(
                meta.columns.iter_mut().filter_map(|column| Some((&column.key, *base, column.filter.as_mut()?))),
            );
        }
        filters.sort_by_key(|(key, ..)| *key);
        let mut out = Vec::with_capacity(self.filters.len());
        for (_, base, filter) in filters {
            let held_at = std::mem::replace(&mut filter.at, offset + out.len() as u64 - base);
            out.extend_from_slice(&self.filters[held_at as usize..][..filter.len as usize]);
        }
        self.filters.clear();
        self.granules.drain(..).for_each(|(base, meta)| directory.push(base, &meta));
        out
    }
}

/// Moves the bytes between the last cut and `range` to their new place, and notes the range as the next cut.
fn cut(bytes: &mut [u8], range: Range<usize>, cuts: &mut Vec<(usize, usize)>) {
    let (old, new) = cuts[cuts.len() - 1];
    bytes.copy_within(old..range.start, new);
    cuts.push((range.end, new + range.start - old));
}

/// The offsets of everything but the filters.
fn other_offsets(meta: &mut GranuleMeta) -> impl Iterator<Item = &mut u64> {
    let own = [&mut meta.times, &mut meta.shapes, &mut meta.body]
        .into_iter()
        .chain(&mut meta.stream_ids)
        .chain(&mut meta.tokens);
    let derived = meta.derived.iter_mut().flat_map(|derived| {
        [&mut derived.traces.at, &mut derived.parents.at]
            .into_iter()
            .chain(derived.events.as_mut().map(|(offset, _)| offset))
    });
    own.chain(meta.columns.iter_mut().map(|column| &mut column.data)).map(|region| &mut region.at).chain(derived)
}
