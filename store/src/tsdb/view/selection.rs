//! The series that match in each block and head, and their listing in batches.
use std::cell::LazyCell;
use std::sync::Arc;

use roaring::RoaringBitmap;

use super::from_block::BlockSource;
use super::from_head::HeadSource;
use super::series::{Part, Sources};
use super::{MetricsView, SeriesSet};
use crate::index::{Matcher, compare_labels};
use crate::memory::{Account, Charge};
use crate::model::{Labels, SLOTS, Slot};
use crate::part::SampleKind;
use crate::tsdb::{Block, Error, Result, SelectorKey};

/// Series of a batch, counted once for each block or head that has them. With usual labels they take 8 MB.
const BATCH_PARTS: u64 = 16 << 10;
/// Each batch reads the same pages again.
const BATCHES_MAX: u64 = 32;

/// The series whose slots leave one remainder. A series has the same slot in every block and head.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Batch {
    number: u16,
    count: u16,
}

impl Batch {
    pub(super) const WHOLE: Self = Self { number: 0, count: 1 };

    /// Two batches that have the same series together. `None` for a batch of a single slot.
    pub fn halves(self) -> Option<[Self; 2]> {
        let Self { number, count } = self;
        (number + count < SLOTS).then(|| [number, number + count].map(|number| Self { number, count: count * 2 }))
    }

    pub(super) fn has(self, slot: Slot) -> bool {
        slot.0 % self.count == self.number
    }
}

/// The ids of the matching series, in the blocks and heads that have any.
pub(super) struct Selection<'a> {
    view: &'a MetricsView,
    tenant: &'a str,
    range: (i64, i64),
    blocks: Vec<(&'a Arc<Block>, RoaringBitmap)>,
    /// With the position of each head.
    heads: Vec<(usize, RoaringBitmap)>,
    held: Charge,
}

impl<'a> Selection<'a> {
    pub(super) fn new(
        view: &'a MetricsView,
        tenant: &'a str,
        matchers: &[Matcher],
        range: (i64, i64),
        memory: &Account,
    ) -> Result<Self> {
        let range = view.kept(tenant, range);
        let mut held = memory.open();
        let mut blocks = Vec::new();
        let key = |matchers: &[Matcher]| SelectorKey::new(matchers.iter().map(|m| (&*m.name, m.op as u32, &*m.value)));
        let selector = LazyCell::new(|| key(matchers));
        // Each lookup has the matchers of both, so the selections that blocks keep are right for every reader.
        for block in view.blocks.iter().filter(|block| block.concerns(tenant, range)) {
            let ids = match &view.restriction {
                None => block.select(tenant, matchers, LazyCell::force(&selector).as_ref())?,
                Some(restriction) => {
                    restriction.select(matchers, |both| block.select(tenant, both, key(both).as_ref()))?
                }
            };
            if !ids.is_empty() {
                held.add(ids.serialized_size() as u64)?;
                blocks.push((block, ids));
            }
        }
        let mut heads = Vec::new();
        for (at, head) in view.heads.iter().enumerate().filter(|(_, head)| head.overlaps(range.0, range.1)) {
            let ids = match &view.restriction {
                None => head.select(tenant, matchers),
                Some(restriction) => restriction.select::<Error>(matchers, |both| Ok(head.select(tenant, both)))?,
            };
            heads.extend((!ids.is_empty()).then_some((at, ids)));
        }
        Ok(Self { view, tenant, range, blocks, heads, held })
    }

    pub(super) fn batches(&self) -> impl Iterator<Item = Batch> + use<> {
        let ids = self.blocks.iter().map(|(_, ids)| ids).chain(self.heads.iter().map(|(_, ids)| ids));
        let count = ids.map(RoaringBitmap::len).sum::<u64>().div_ceil(BATCH_PARTS).min(BATCHES_MAX) as u16;
        (0..count).map(move |number| Batch { number, count })
    }

    /// The series of a batch that have records of one of `kinds` in chunks that overlap the range.
    pub(super) fn list(&self, batch: Batch, kinds: &[SampleKind]) -> Result<SeriesSet> {
        let Self { view, tenant, range, .. } = *self;
        let mut found: Vec<(Labels, Part)> = Vec::new();
        let mut held = self.held.account().open();
        let mut blocks = Vec::new();
        for (block, ids) in &self.blocks {
            let Some(source) = BlockSource::select(block, tenant, &view.limits)? else { continue };
            let before = found.len();
            source.list((ids, batch), range, kinds, blocks.len(), &mut found, &mut held)?;
            if found.len() > before {
                blocks.push(source.for_samples(&mut held)?);
            }
        }
        let mut heads = Vec::new();
        for (at, ids) in &self.heads {
            let head = &view.heads[*at];
            let in_batch = || head.slots(ids).filter(|(_, slot)| batch.has(*slot)).map(|(id, _)| id).collect();
            let in_batch: Option<RoaringBitmap> = (batch != Batch::WHOLE).then(in_batch);
            let deleted = view.limits.frozen.get(*at).map(|frozen_at| (&*view.limits, *frozen_at));
            let source = HeadSource::select(head, tenant, in_batch.as_ref().unwrap_or(ids), range, deleted, &mut held)?;
            source.list(range, kinds, heads.len(), &mut found, &mut held)?;
            heads.push(source);
        }
        // Stable, so the parts of one series stay in log order. One block is in order already.
        if !heads.is_empty() || blocks.len() > 1 {
            found.sort_by(|a, b| compare_labels(a.0.as_bytes(), b.0.as_bytes()));
        }
        Ok(SeriesSet::new(found, Arc::new(Sources { heads, blocks, min_ms: range.0, max_ms: range.1, held })))
    }
}
