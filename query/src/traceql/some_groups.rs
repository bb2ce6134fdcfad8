//! Chooses the groups of a metrics query that has too many: those with the least hashes.
//!
//! Each thread and the asking node choose by themselves. A group among the least of all is also among the least of each
//! thread that has seen it, so it lacks no span.
use std::collections::BTreeMap;

use trine_store::model::Value;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::traceql::scalar::{scalar, text};

/// A part of the names of the labels that a query over several tenants adds or renames.
const TENANT_LABEL: &str = "__tenant_id__";

pub(crate) struct SomeGroups {
    count_max: usize,
    /// The keys of each group's series, by the group's hash.
    keys: BTreeMap<u64, Vec<Vec<u8>>>,
}

impl SomeGroups {
    /// Returns `None` for 0, which stands for all groups.
    pub(crate) fn new(count_max: u32) -> Option<Self> {
        (count_max > 0).then(|| Self { count_max: count_max as usize, keys: BTreeMap::new() })
    }

    /// Takes a new series, and returns the keys of those that must make room. Returns `None` if it gets no place.
    pub(crate) fn admit(&mut self, key: &[u8], labels: &[(String, Value)]) -> Option<Vec<Vec<u8>>> {
        let hash = group_hash(labels);
        self.keys.entry(hash).or_default().push(key.to_vec());
        if self.keys.len() <= self.count_max {
            return Some(Vec::new());
        }
        let (greatest, keys) = self.keys.pop_last()?;
        (greatest != hash).then_some(keys)
    }
}

/// Series that the answer may unite have one hash: `7` and `"7"`, or `"nil"` and no value. The tenant's label does not
/// count, because only the asking node sees it.
fn group_hash(labels: &[(String, Value)]) -> u64 {
    let own = labels.iter().filter(|(name, _)| !name.contains(TENANT_LABEL));
    let texts = own.filter_map(|(_, value)| scalar(value.clone())).map(|value| text(&value));
    texts.filter(|text| text != "nil").fold(0, |hash, text| xxh3_64_with_seed(text.as_bytes(), hash))
}
