//! Requests to delete traces. They travel as requests to delete lines whose query lists trace ids (ADR 0053).
//!
//! The form of that text is in `docs/formats/entry.md`, kind 9.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hashbrown::HashSet;

use crate::model::tenant::Companion;

/// Begins the text. No LogQL query begins like this.
const PREFIX: &str = "traces ";
/// Stands for the hash in a request without a query.
const NO_HASH: &str = "-";
const ID_DIGITS: usize = 32;

/// The traces of one request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeleteTraces {
    pub ids: BTreeSet<[u8; 16]>,
    /// Spans that they had when the request was taken.
    pub spans: u64,
    /// Salted hash of the query that found them, in hex.
    pub query_hash: Option<String>,
}

impl DeleteTraces {
    /// Most traces of a request, which has to fit an entry of a log.
    pub const IDS_MAX: usize = 4_000;
    /// Longest text of a request.
    pub const TEXT_BYTES_MAX: usize = Self::IDS_MAX * ID_DIGITS + 128;

    /// Whether the query of a request lists traces.
    pub fn is_text(query: &str) -> bool {
        query.starts_with(PREFIX)
    }

    /// `traces SPANS HASH IDS`.
    pub fn text(&self) -> String {
        let mut text = format!("{PREFIX}{} {} ", self.spans, self.query_hash.as_deref().unwrap_or(NO_HASH));
        text.extend(self.ids.iter().map(|id| format!("{:032x}", u128::from_be_bytes(*id))));
        text
    }

    /// Reads [`Self::text`]. Returns `None` for any other text.
    pub fn parse(text: &str) -> Option<Self> {
        let (spans, rest) = text.strip_prefix(PREFIX)?.split_once(' ')?;
        let (hash, ids) = rest.split_once(' ')?;
        let id_at = |at: usize| u128::from_str_radix(ids.get(at..at + ID_DIGITS)?, 16).ok().map(u128::to_be_bytes);
        Some(Self {
            ids: (0..ids.len()).step_by(ID_DIGITS).map(id_at).collect::<Option<_>>()?,
            spans: spans.parse().ok()?,
            query_hash: (hash != NO_HASH).then(|| hash.to_owned()),
        })
    }
}

/// Ids of the deleted traces of one tenant.
pub type TraceIds = Arc<HashSet<[u8; 16]>>;

/// The traces of all open requests, by tenant. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct HiddenTraces(Option<Arc<BTreeMap<Box<str>, TraceIds>>>);

impl HiddenTraces {
    /// Adds the traces of a request's query, if it lists any, and their kept copies.
    pub(crate) fn add(&mut self, tenant: &str, query: &str) {
        if let Some(traces) = DeleteTraces::parse(query) {
            let tenants = Arc::make_mut(self.0.get_or_insert_default());
            for name in [tenant, Companion::Kept.of(tenant).as_str()] {
                Arc::make_mut(tenants.entry(name.into()).or_default()).extend(traces.ids.iter().copied());
            }
        }
    }

    pub(crate) fn of(&self, tenant: &str) -> Option<&TraceIds> {
        self.0.as_ref()?.get(tenant)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn other_texts_list_no_traces() {
        let (cut, wide) = (format!("traces 1 - {}", "a".repeat(33)), format!("traces 1 - a{}", "é".repeat(16)));
        for text in [r#"{a="traces 1 - "}"#, "traces ", "traces 1 -", "traces x - ", cut.as_str(), wide.as_str()] {
            assert_eq!(DeleteTraces::parse(text), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn requests_come_back(ids: Vec<[u8; 16]>, spans: u64, hash: Option<u64>) {
            let query_hash = hash.map(|hash| format!("{hash:064x}"));
            let traces = DeleteTraces { ids: ids.into_iter().collect(), spans, query_hash };
            prop_assert_eq!(DeleteTraces::parse(&traces.text()), Some(traces));
        }
    }
}
