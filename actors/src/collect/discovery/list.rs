//! Lists of target groups in JSON or YAML, as files and HTTP servers hold them.
use serde::Deserialize;

use super::{Labels, TargetGroup};

/// Memory for the groups of one list. It holds about 200,000 targets.
const MEMORY_BYTES_MAX: usize = 128 << 20;
/// Memory of a set of labels without their texts. The smallest node of a `BTreeMap` has room for 11 labels.
const SET_BYTES: usize = 576;
/// Memory of one more label or text, beside its characters.
const ITEM_BYTES: usize = 64;

/// Reason why a list is not used.
#[derive(Debug, thiserror::Error)]
pub(super) enum ListError {
    #[error("read the list of targets as JSON")]
    Json(#[from] serde_json::Error),
    #[error("read the list of targets as YAML")]
    Yaml(#[from] trine_query::yaml::Error),
    #[error("the list of targets is not UTF-8")]
    Text(#[from] std::str::Utf8Error),
    #[error("the list of targets needs more than {} MiB of memory", MEMORY_BYTES_MAX >> 20)]
    Memory,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    #[serde(default)]
    targets: Option<Vec<String>>,
    #[serde(default)]
    labels: Option<Labels>,
}

impl Entry {
    /// Memory that the targets and the labels will take in a group.
    fn memory_bytes(&self) -> usize {
        let targets = self.targets.iter().flatten().map(|address| SET_BYTES + ITEM_BYTES + address.len());
        let labels = self.labels.iter().flatten().map(|(name, value)| 2 * ITEM_BYTES + name.len() + value.len());
        targets.chain(labels).sum()
    }
}

/// Estimated memory of a group.
pub(super) fn memory_bytes(group: &TargetGroup) -> u64 {
    let sets = group.targets.iter().chain([&group.labels]);
    let labels: usize = sets.flatten().map(|(name, value)| 2 * ITEM_BYTES + name.len() + value.len()).sum();
    ((group.targets.len() + 1) * SET_BYTES + labels) as u64
}

/// Reads a list in JSON.
pub(super) fn json(bytes: &[u8], source: &str, meta: (&str, &str)) -> Result<Vec<TargetGroup>, ListError> {
    // Short items take far more memory than text, so their number is checked before any of them is read.
    let cost = |byte: &u8| match byte {
        b'{' => SET_BYTES / 2,
        b',' | b'[' => ITEM_BYTES,
        _ => 1,
    };
    if bytes.iter().map(cost).sum::<usize>() > MEMORY_BYTES_MAX {
        return Err(ListError::Memory);
    }
    groups(serde_json::from_slice(bytes)?, source, meta)
}

/// Reads a list in YAML.
pub(super) fn yaml(bytes: &[u8], source: &str, meta: (&str, &str)) -> Result<Vec<TargetGroup>, ListError> {
    let entries: Option<_> = trine_query::yaml::read(std::str::from_utf8(bytes)?)?;
    groups(entries.unwrap_or_default(), source, meta)
}

/// Groups with a label that names their source.
fn groups(entries: Vec<Entry>, source: &str, (name, value): (&str, &str)) -> Result<Vec<TargetGroup>, ListError> {
    let group_bytes = SET_BYTES + 2 * ITEM_BYTES + source.len() + value.len();
    if entries.iter().map(|entry| group_bytes + entry.memory_bytes()).sum::<usize>() > MEMORY_BYTES_MAX {
        return Err(ListError::Memory);
    }
    let group = |(i, entry): (usize, Entry)| {
        let mut labels = entry.labels.unwrap_or_default();
        labels.insert(name.to_owned(), value.to_owned());
        TargetGroup::new(format!("{source}:{i}"), &entry.targets.unwrap_or_default(), labels)
    };
    Ok(entries.into_iter().enumerate().map(group).collect())
}
