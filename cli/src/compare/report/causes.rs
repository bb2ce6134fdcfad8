//! Groups the differences of a report by their causes.
use std::collections::BTreeMap;

use serde::Serialize;

use super::Entry;
use crate::compare::cause::{Cause, Worded};

#[derive(Debug, Serialize)]
pub(super) struct Group {
    #[serde(flatten)]
    pub(super) cause: Worded,
    /// Number of queries that have the cause.
    pub(super) queries: usize,
}

pub(super) fn grouped<'a>(entries: impl Iterator<Item = &'a Entry>) -> Vec<Group> {
    let mut by_text: BTreeMap<String, (&Cause, usize)> = BTreeMap::new();
    for entry in entries {
        // The selectors of one query may have the same cause with different flags. The greatest comes last.
        let own: BTreeMap<_, _> = entry.outcome.causes.iter().map(|cause| (cause.worded().text, cause)).collect();
        for (text, cause) in own {
            let (greatest, count) = by_text.entry(text).or_insert((cause, 0));
            *greatest = std::cmp::max(*greatest, cause);
            *count += 1;
        }
    }
    let mut groups: Vec<_> = by_text.into_values().collect();
    groups.sort();
    groups.into_iter().map(|(cause, queries)| Group { cause: cause.worded(), queries }).collect()
}
