//! The outcome of one scrape, on its way to the store.
use std::sync::Arc;

use trine_query::targets::MetricFamily;
use trine_store::model::{Labels, STALE_NAN_BITS};
use trine_store::part::SampleKind;

use super::job::Families;
use super::memory::Held;
use super::series::Line;

/// A sample, a start timestamp or an exemplar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Item<'a> {
    /// The bits of a float.
    Float(u64),
    Blob(SampleKind, &'a [u8]),
}

/// Samples of one target. They name their series by lines, which stay the same from scrape to scrape.
#[derive(Debug)]
pub struct Samples {
    pub(super) target: Labels,
    pub(super) lines: Arc<[Line]>,
    /// Number of the line, Unix ms and bits.
    pub(super) floats: Vec<(u32, i64, u64)>,
    pub(super) blobs: Vec<(u32, i64, SampleKind, Vec<u8>)>,
    /// Stale markers, and the series that describe the scrape.
    pub(super) others: Vec<(Line, i64, u64)>,
    pub(super) families: Option<Arc<Families>>,
    /// Samples that the store would not take, by their reason in the ledger.
    pub refused: Vec<(&'static str, u64)>,
    pub(super) held: Held,
}

impl Samples {
    pub(super) fn new(target: Labels, held: Held) -> Self {
        let (lines, floats, blobs, others, families, refused) = Default::default();
        Self { target, lines, floats, blobs, others, families, refused, held }
    }

    /// Labels of the target.
    pub fn target(&self) -> &Labels {
        &self.target
    }

    /// Unix ms of the scrape. `None` for the stale markers of a target that is gone.
    pub fn scraped_ms(&self) -> Option<i64> {
        self.others.last().filter(|(_, _, bits)| *bits != STALE_NAN_BITS).map(|(_, time_ms, _)| *time_ms)
    }

    /// Number of the floats and histograms.
    pub fn count(&self) -> u64 {
        let is_sample = |kind: SampleKind| matches!(kind, SampleKind::IntHistogram | SampleKind::FloatHistogram);
        (self.floats.len() + self.others.len() + self.blobs.iter().filter(|blob| is_sample(blob.2)).count()) as u64
    }

    /// Calls `each` with `key_hash` and canonical labels of the series, and with the time in Unix ms.
    #[inline]
    pub fn for_each(&self, mut each: impl FnMut(u64, &[u8], i64, Item<'_>)) {
        let mut buffer = Vec::new();
        let mut give =
            |line: &Line, time_ms, item: Item<'_>| each(line.hash, line.key(&self.target, &mut buffer), time_ms, item);
        // The first value of a series at a time stays, so the page cannot replace `up`.
        self.others.iter().for_each(|(line, time_ms, bits)| give(line, *time_ms, Item::Float(*bits)));
        for (line, time_ms, bits) in &self.floats {
            give(&self.lines[*line as usize], *time_ms, Item::Float(*bits));
        }
        for (line, time_ms, kind, payload) in &self.blobs {
            give(&self.lines[*line as usize], *time_ms, Item::Blob(*kind, payload));
        }
    }

    /// Metadata that is to be stored now.
    pub fn families(&self) -> &[MetricFamily] {
        self.families.as_ref().map_or(&[], |families| &families.all)
    }

    pub(super) fn refuse(&mut self, reason: &'static str) {
        match self.refused.iter_mut().find(|(known, _)| *known == reason) {
            Some((_, count)) => *count += 1,
            None => self.refused.push((reason, 1)),
        }
    }
}
