//! Reads a sealed granule in its stored form, for a compaction that does not encode it again.
use std::ops::Range;

use super::{Granule, GranuleMeta};
use crate::rows::error::{Result, decoding};
use crate::rows::fields::Fields;
use crate::rows::region::Region;

impl Granule {
    /// Whether it has all regions of a granule of version 2 and 3. Runs and blocks of version 1 lack some.
    pub(crate) fn is_complete(&self) -> bool {
        self.words.is_some() || self.meta.derived.is_some()
    }

    /// The bytes of the file that hold its regions, without the filters in a stripe. The columns of fields lie before their table.
    pub(crate) fn extent(&self) -> Range<u64> {
        let of_lines = self.meta.of_lines.iter().flat_map(|regions| [regions.fields, regions.templates]).flatten();
        let end_of = |region: Region| region.range(self.base).end;
        let end = derived_regions(&self.meta).map(end_of).max();
        self.base..end.or_else(|| row_regions(&self.meta).chain(of_lines).map(end_of).max()).unwrap_or(self.base)
    }

    /// The entry and the bytes, with its filters from the stripe at the end. `None` if the regions do not follow each other.
    ///
    /// Every region is checked, so that no damage gets into a new block.
    pub(crate) fn copy(&self) -> Result<Option<(GranuleMeta, Vec<u8>)>> {
        let mut meta = self.meta.clone();
        let mut regions: Vec<Region> = row_regions(&meta).chain(derived_regions(&meta)).collect();
        if let (Some(of_lines), Some(words)) = (&mut meta.of_lines, &self.words) {
            of_lines.word_slices = words.slices()?;
            regions.extend(of_lines.templates);
            if let Some(table) = of_lines.fields {
                let raw = self.read(&table, "fields")?;
                let fields = Fields::decode(&raw, self.meta.rows as usize).map_err(decoding("fields"))?;
                regions.extend(fields.keys.iter().filter_map(|key| key.column).chain([table]));
            }
        }
        let end = self.extent().end;
        let is_in_stripe = |region: &Region| self.meta.derived.is_some() && region.range(self.base).end > end;
        regions.retain(|region| !is_in_stripe(region));
        regions.sort_unstable_by_key(|region| (region.at, region.len));
        let mut bytes = Vec::new();
        for region in regions {
            if region.at != bytes.len() as u64 {
                return Ok(None);
            }
            bytes.extend(region.read_stored(&*self.file, self.base, "granule")?);
        }
        for filter in
            meta.columns.iter_mut().filter_map(|column| column.filter.as_mut()).filter(|filter| is_in_stripe(filter))
        {
            let stored = filter.read_stored(&*self.file, self.base, "value filter")?;
            filter.at = bytes.len() as u64;
            bytes.extend(stored);
        }
        Ok(Some((meta, bytes)))
    }
}

/// The regions that a granule has in every version.
fn row_regions(meta: &GranuleMeta) -> impl Iterator<Item = Region> {
    let of_columns = meta.columns.iter().flat_map(|column| [Some(column.data), column.filter]);
    let own = [Some(meta.times), Some(meta.shapes), meta.stream_ids, Some(meta.body), meta.tokens];
    own.into_iter().chain(of_columns).flatten()
}

fn derived_regions(meta: &GranuleMeta) -> impl Iterator<Item = Region> {
    meta.derived.iter().flat_map(|derived| {
        let of_events = derived.events.iter().flat_map(|(offset, events)| {
            row_regions(events).map(|own| Region { at: offset.saturating_add(own.at), ..own })
        });
        of_events.chain([derived.traces, derived.parents])
    })
}
