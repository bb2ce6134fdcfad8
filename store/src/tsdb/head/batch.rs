//! Tail batches: the decoded columns of recently applied parts, in log order.
use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};

use super::pieces::Piece;
use crate::part::SampleKind;

/// Selections that scan a batch before its rows are put in order: sorting costs about as much as so many scans.
const SCANS_BEFORE_ORDER: u32 = 6;
/// Rows that a scan skips at once by their least and greatest series.
const ZONE_ROWS: usize = 64;

/// Samples as they came. The three float columns are equally long.
#[derive(Debug, Default)]
pub(in crate::tsdb) struct Batch {
    pub(in crate::tsdb) series: Vec<u32>,
    pub(in crate::tsdb) times_ms: Vec<i64>,
    pub(in crate::tsdb) bits: Vec<u64>,
    pub(in crate::tsdb) blobs: Vec<BlobRecord>,
    payloads: Vec<u8>,
    order: Order,
}

/// Rows of the float columns by series, once enough selections have asked for few series.
#[derive(Debug, Default)]
struct Order {
    scans: AtomicU32,
    rows: OnceLock<Vec<u32>>,
    /// Least and greatest series of each [`ZONE_ROWS`] rows. The first scan for few series makes them.
    zones: OnceLock<Vec<(u32, u32)>>,
}

impl Clone for Batch {
    /// A copy is made to append to, so it begins without an order.
    fn clone(&self) -> Self {
        let Self { series, times_ms, bits, blobs, payloads, order: _ } = self;
        let (series, times_ms, bits) = (series.clone(), times_ms.clone(), bits.clone());
        Self { series, times_ms, bits, blobs: blobs.clone(), payloads: payloads.clone(), order: Order::default() }
    }
}

/// A histogram, start timestamp or exemplar; its payload lies in the batch.
#[derive(Clone, Copy, Debug)]
pub(in crate::tsdb) struct BlobRecord {
    pub(in crate::tsdb) series: u32,
    pub(in crate::tsdb) kind: SampleKind,
    pub(in crate::tsdb) time_ms: i64,
    start: usize,
    len: usize,
}

impl Batch {
    pub(super) fn reserve(&mut self, floats: usize) {
        self.series.reserve(floats);
        self.times_ms.reserve(floats);
        self.bits.reserve(floats);
    }

    /// Frees spare capacity of more than an eighth, because [`Batch::bytes`] does not count it.
    pub(super) fn shrink(&mut self) {
        let floats = self.series.len() + self.series.len() / 8;
        self.series.shrink_to(floats);
        self.times_ms.shrink_to(floats);
        self.bits.shrink_to(floats);
    }

    #[inline]
    pub(super) fn push(&mut self, series: u32, time_ms: i64, bits: u64) {
        self.series.push(series);
        self.times_ms.push(time_ms);
        self.bits.push(bits);
    }

    pub(super) fn push_blob(&mut self, series: u32, kind: SampleKind, time_ms: i64, payload: &[u8]) {
        let start = self.payloads.len();
        self.payloads.extend_from_slice(payload);
        self.blobs.push(BlobRecord { series, kind, time_ms, start, len: payload.len() });
    }

    pub(in crate::tsdb) fn payload(&self, record: &BlobRecord) -> &[u8] {
        &self.payloads[record.start..record.start + record.len]
    }

    /// Rows of the float columns by series, and in log order within a series. `None` while a scan is cheaper than sorting.
    pub(in crate::tsdb) fn rows_by_series(&self) -> Option<&[u32]> {
        if let Some(rows) = self.order.rows.get() {
            return Some(rows);
        }
        if self.order.scans.fetch_add(1, Ordering::Relaxed) < SCANS_BEFORE_ORDER {
            return None;
        }
        Some(self.order.rows.get_or_init(|| {
            let mut keys: Vec<u64> =
                self.series.iter().zip(0u64..).map(|(series, row)| u64::from(*series) << 32 | row).collect();
            keys.sort_unstable();
            // The lower half is the row.
            keys.into_iter().map(|key| key as u32).collect()
        }))
    }

    /// Rising ranges of rows that have all floats of `selected`, which rises.
    ///
    /// The series of a target have neighbouring references and arrive together, so few series leave few rows.
    pub(in crate::tsdb) fn rows_near<'a>(&'a self, selected: &'a [u32]) -> impl Iterator<Item = Range<usize>> + 'a {
        let ends = |zone: &[u32]| zone.iter().fold((u32::MAX, 0), |(min, max), id| (min.min(*id), max.max(*id)));
        let zones = self.order.zones.get_or_init(|| self.series.chunks(ZONE_ROWS).map(ends).collect());
        zones.iter().zip((0..).step_by(ZONE_ROWS)).filter_map(|((min, max), start)| {
            let next = selected.get(selected.partition_point(|id| id < min))?;
            (next <= max).then(|| start..self.series.len().min(start + ZONE_ROWS))
        })
    }

    /// Rows that a selection may have to scan or sort, however few series it has.
    pub(super) fn unsorted_len(&self) -> usize {
        if self.order.rows.get().is_some() { self.blobs.len() } else { self.len() }
    }

    /// Samples of all kinds.
    pub(in crate::tsdb) fn len(&self) -> usize {
        self.series.len() + self.blobs.len()
    }

    pub(super) fn bytes(&self) -> usize {
        // Columns, and the order of the rows.
        self.series.len() * 24 + self.blobs.len() * size_of::<BlobRecord>() + self.payloads.len()
    }
}

impl Piece for Batch {
    fn size(&self) -> usize {
        self.len()
    }

    fn append(&mut self, newer: Self) {
        self.order = Order::default();
        self.series.extend_from_slice(&newer.series);
        self.times_ms.extend_from_slice(&newer.times_ms);
        self.bits.extend_from_slice(&newer.bits);
        let shift = self.payloads.len();
        self.payloads.extend_from_slice(&newer.payloads);
        self.blobs.extend(newer.blobs.iter().map(|b| BlobRecord { start: b.start + shift, ..*b }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scan_skips_the_zones_without_its_series_also_after_an_append() {
        let batch_of = |series: Range<u32>| {
            let mut batch = Batch::default();
            series.for_each(|id| batch.push(id, 0, 0));
            batch
        };
        let mut batch = batch_of(1000..1200);
        assert_eq!(Vec::from_iter(batch.rows_near(&[7, 1063, 1199])), [0..64, 192..200]);
        assert_eq!(batch.rows_near(&[7, 1200]).count(), 0);
        batch.append(batch_of(0..60));
        assert_eq!(Vec::from_iter(batch.rows_near(&[59, 1064])), [64..128, 192..256, 256..260]);
    }
}
