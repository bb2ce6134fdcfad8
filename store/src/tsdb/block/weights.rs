//! The bytes that each metric takes in a block. Reads the index, and no page of samples.
use std::sync::Arc;

use roaring::RoaringBitmap;

use super::Block;
use crate::tsdb::Result;

/// Series that stand for a larger metric.
const SERIES_MAX: u64 = 64;

impl Block {
    /// Calls `see` with the name, the bytes and the samples of each metric of a tenant.
    ///
    /// A series has the bytes of its values, and an equal part of the times and the index, which series share.
    pub fn metric_weights(self: &Arc<Self>, tenant: &str, mut see: impl FnMut(&str, f64, f64)) -> Result<()> {
        let Some(index) = self.tenant(tenant)? else { return Ok(()) };
        let all_bytes = self.tenant_bytes().find(|(name, _)| *name == tenant).map_or(0, |(_, bytes)| bytes);
        let value_bytes: u64 = index.directory().value_pages.iter().map(|page| u64::from(page.len)).sum();
        let shared_bytes = all_bytes.saturating_sub(value_bytes) as f64 / f64::from(index.series_count().max(1));
        for (symbol, ids) in index.postings_of("__name__")?.as_deref().into_iter().flatten() {
            let count = ids.len().min(SERIES_MAX);
            let chosen: RoaringBitmap =
                (0..count).filter_map(|number| ids.select((number * ids.len() / count) as u32)).collect();
            let (mut bytes, mut samples) = (0.0, 0.0);
            index.series(&chosen, &mut |series| {
                bytes += shared_bytes;
                for chunk in series.chunks() {
                    bytes += f64::from(chunk.place.len);
                    samples += f64::from(index.times(chunk.times)?.count);
                }
                Ok(())
            })?;
            let factor = ids.len() as f64 / count.max(1) as f64;
            see(index.symbol(*symbol)?, bytes * factor, samples * factor);
        }
        Ok(())
    }
}
