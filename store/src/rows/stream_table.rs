//! The streams of a head, in immutable segments with a label index each, or those that a reader has picked from a block.
use std::collections::HashMap;
use std::sync::Arc;

use super::scan::StreamSelector;
use super::stream::{StreamInfo, StreamRef};
use crate::index::{LabelIndex, matches_labels, select};
use crate::memory::Charge;

/// A stream with its tenant.
#[derive(Clone, Debug)]
pub(crate) struct TenantStream {
    pub(crate) tenant: Arc<str>,
    pub(crate) stream: Arc<StreamInfo>,
}

/// Streams `base..base + streams.len()`. A short one has no index and is scanned.
#[derive(Debug)]
pub(crate) struct Segment {
    pub(crate) base: u32,
    pub(crate) streams: Vec<TenantStream>,
    index: Option<HashMap<Arc<str>, LabelIndex>>,
}

impl Segment {
    /// A short segment, scanned by readers.
    pub(crate) fn scanned(base: u32, streams: Vec<TenantStream>) -> Self {
        Self { base, streams, index: None }
    }

    /// A segment with an inverted index.
    pub(crate) fn indexed(base: u32, streams: Vec<TenantStream>) -> Self {
        let mut index: HashMap<Arc<str>, LabelIndex> = HashMap::new();
        for (i, s) in streams.iter().enumerate() {
            if !index.contains_key(&s.tenant) {
                index.insert(s.tenant.clone(), LabelIndex::default());
            }
            let of_tenant = index.get_mut(&s.tenant).expect("inserted above");
            of_tenant.insert(base + i as u32, s.stream.label_bytes());
        }
        Self { base, streams, index: Some(index) }
    }

    /// Estimate of the memory of its index.
    pub(crate) fn index_bytes(&self) -> usize {
        self.index.iter().flat_map(HashMap::values).map(LabelIndex::memory_bytes).sum()
    }

    fn select(&self, tenant: &str, selector: &StreamSelector, out: &mut Vec<u32>) {
        match (&self.index, selector) {
            (Some(index), StreamSelector::Matching(matchers)) => {
                out.extend(index.get(tenant).into_iter().flat_map(|i| select(i, matchers)).flatten());
            }
            (Some(index), StreamSelector::All) => out.extend(index.get(tenant).into_iter().flat_map(|i| i.all.iter())),
            (_, StreamSelector::Matching(matchers)) => {
                self.select_where(tenant, &|s| matches_labels(s.label_bytes(), matchers), out);
            }
            (Some(index), StreamSelector::Visible(restriction, matchers)) => {
                let visible = |index| restriction.select(matchers, |both| select(index, both));
                out.extend(index.get(tenant).into_iter().flat_map(visible).flatten());
            }
            (_, StreamSelector::Visible(restriction, matchers)) => {
                self.select_where(
                    tenant,
                    &|s| s.is_shown(restriction) && matches_labels(s.label_bytes(), matchers),
                    out,
                );
            }
            (_, StreamSelector::All) => self.select_where(tenant, &|_| true, out),
        }
    }

    fn select_where(&self, tenant: &str, wanted: &dyn Fn(&StreamInfo) -> bool, out: &mut Vec<u32>) {
        let of_tenant = self.streams.iter().enumerate().filter(|(_, s)| *s.tenant == *tenant && wanted(&s.stream));
        out.extend(of_tenant.map(|(i, _)| self.base + i as u32));
    }
}

/// Streams by their references, which lie in `0..len`.
#[derive(Clone, Debug, Default)]
pub(crate) struct StreamTable {
    /// In a head, they cover all references.
    segments: Vec<Arc<Segment>>,
    /// Of a block: the streams that one reader has selected, by rising reference.
    picked: Vec<(u32, Arc<StreamInfo>)>,
    len: u32,
    held: Vec<Arc<Charge>>,
}

impl StreamTable {
    /// Some streams of a block's table of `len`. Every selector finds all of them.
    pub(crate) fn picked(len: u32, picked: Vec<(u32, Arc<StreamInfo>)>) -> Self {
        Self { picked, len, ..Self::default() }
    }

    /// Keeps a charge until the table is dropped.
    pub(crate) fn holding(mut self, held: Charge) -> Self {
        self.held.push(Arc::new(held));
        self
    }

    /// Number of the streams that a selector can find.
    pub(crate) fn known_len(&self) -> u32 {
        if self.segments.is_empty() { self.picked.len() as u32 } else { self.len }
    }

    pub(crate) fn push(&mut self, segment: Arc<Segment>) {
        debug_assert_eq!(segment.base, self.len, "segments have no gaps");
        self.len += segment.streams.len() as u32;
        self.segments.push(segment);
    }

    /// Replaces the segments from reference `base` on.
    pub(crate) fn replace_from(&mut self, base: u32, segment: Segment) {
        self.segments.retain(|s| s.base < base);
        self.len = base;
        self.push(Arc::new(segment));
    }

    pub(crate) fn len(&self) -> u32 {
        self.len
    }

    pub(crate) fn get(&self, at: StreamRef) -> Option<&Arc<StreamInfo>> {
        if let Some((first, _)) = self.picked.first() {
            // Most picks have no gaps.
            let direct = self.picked.get(at.0.checked_sub(*first)? as usize).filter(|picked| picked.0 == at.0);
            let searched = || Some(&self.picked[self.picked.binary_search_by_key(&at.0, |picked| picked.0).ok()?]);
            return direct.or_else(searched).map(|picked| &picked.1);
        }
        let segment = self.segments.partition_point(|s| s.base <= at.0).checked_sub(1)?;
        let segment = &self.segments[segment];
        segment.streams.get((at.0 - segment.base) as usize).map(|s| &s.stream)
    }

    /// References of the tenant's streams that `selector` wants, rising.
    pub(crate) fn select(&self, tenant: &str, selector: &StreamSelector) -> Vec<u32> {
        let mut out: Vec<u32> = self.picked.iter().map(|picked| picked.0).collect();
        for segment in &self.segments {
            segment.select(tenant, selector, &mut out);
        }
        out
    }
}
