//! An inverted index in memory: label name -> value -> ids.
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::Bound;

use roaring::{MultiOps, RoaringBitmap};

use super::{Postings, has_prefix};
use crate::model::labels::LabelsIter;

/// Memory of a value besides its text and its ids: its place in the map, and the allocations of its text and bitmap.
const VALUE_BYTES: usize = 200;

/// Estimate of the memory of one value in an index. Lists of ids have room to grow.
pub(crate) fn postings_bytes(value: &str, ids: &RoaringBitmap) -> usize {
    VALUE_BYTES + value.len() + ids.serialized_size() / 2 * 3
}

/// Postings of label sets, each under an id that its owner chose.
#[derive(Clone, Debug, Default)]
pub struct LabelIndex {
    pub(crate) all: RoaringBitmap,
    pub(crate) names: BTreeMap<Box<str>, BTreeMap<Box<str>, RoaringBitmap>>,
}

impl LabelIndex {
    /// Adds a label set in its canonical encoding. Fastest with ascending ids.
    pub fn insert(&mut self, id: u32, labels: &[u8]) {
        self.all.insert(id);
        for (name, value) in LabelsIter::over(labels) {
            if !self.names.contains_key(name) {
                self.names.insert(name.into(), BTreeMap::new());
            }
            let values = self.names.get_mut(name).expect("inserted above when it was absent");
            match values.get_mut(value) {
                Some(ids) => {
                    ids.insert(id);
                }
                None => {
                    values.insert(value.into(), RoaringBitmap::from_iter([id]));
                }
            }
        }
    }

    /// Adds everything of `other`.
    pub fn merge(&mut self, other: &LabelIndex) {
        self.all |= &other.all;
        for (name, values) in &other.names {
            let mine = self.names.entry(name.clone()).or_default();
            for (value, ids) in values {
                *mine.entry(value.clone()).or_default() |= ids;
            }
        }
    }

    /// Label names in order.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.names.keys().map(AsRef::as_ref)
    }

    /// Values of `name` in order, with their ids.
    pub fn values(&self, name: &str) -> impl Iterator<Item = (&str, &RoaringBitmap)> {
        self.names.get(name).into_iter().flatten().map(|(value, ids)| (value.as_ref(), ids))
    }

    /// Ids whose label `name` has `value`.
    pub(crate) fn ids(&self, name: &str, value: &str) -> Option<&RoaringBitmap> {
        self.names.get(name)?.get(value)
    }

    /// Whether the label `name` has more than `count` values that begin with `prefix`.
    pub(crate) fn has_more_values(&self, name: &str, prefix: &str, count: usize) -> bool {
        let Some(values) = self.names.get(name).filter(|values| values.len() > count) else { return false };
        let mut from_prefix = values.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        prefix.is_empty() || from_prefix.nth(count).is_some_and(|(value, _)| value.starts_with(prefix))
    }

    /// Estimate of the memory held.
    pub fn memory_bytes(&self) -> usize {
        self.names.values().flatten().map(|(value, ids)| postings_bytes(value, ids)).sum()
    }

    pub fn len(&self) -> u64 {
        self.all.len()
    }

    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }
}

impl Postings for LabelIndex {
    type Error = Infallible;

    fn all(&self) -> Result<RoaringBitmap, Infallible> {
        Ok(self.all.clone())
    }

    fn with_value(&self, name: &str, value: &str) -> Result<RoaringBitmap, Infallible> {
        Ok(self.ids(name, value).cloned().unwrap_or_default())
    }

    fn with_values(
        &self,
        name: &str,
        prefix: &str,
        keep: &mut dyn FnMut(&str) -> bool,
    ) -> Result<RoaringBitmap, Infallible> {
        let from = (Bound::Included(prefix), Bound::Unbounded);
        let values = self.names.get(name).into_iter().flat_map(|values| values.range::<str, _>(from));
        let of_prefix = values.take_while(|(value, _)| has_prefix(value, prefix));
        Ok(of_prefix.filter(|(value, _)| keep(value)).map(|(_, ids)| ids).union())
    }
}
