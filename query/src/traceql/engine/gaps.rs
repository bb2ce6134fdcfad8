//! Words the warnings about large traces that a search has skipped or shortened.
use std::collections::BTreeSet;

use crate::traceql::eval::lookup::hex;
use crate::traceql::fragment::SizeMessage;

/// Max traces that a warning names. It must fit into a header.
const NAMED_MAX: usize = 6;

/// Some large traces.
#[derive(Default)]
pub(super) struct Gaps {
    named: BTreeSet<String>,
    has_more: bool,
}

impl Gaps {
    pub(super) fn add(&mut self, trace: &SizeMessage) {
        self.named.insert(format!("{} ({} spans)", hex(&trace.id[..trace.id.len().min(16)]), trace.spans));
        if self.named.len() > NAMED_MAX {
            self.named.pop_last();
            self.has_more = true;
        }
    }

    pub(super) fn skipped_warning(&self) -> Option<String> {
        Some(format!(
            "the query cannot be evaluated on these traces within its memory: {}; use a filter without structure and aggregates, or delete them by id",
            self.list()?
        ))
    }

    pub(super) fn shortened_warning(&self) -> Option<String> {
        Some(format!(
            "the answer lists only the first spans and span sets of these traces: {}; narrow the query",
            self.list()?
        ))
    }

    fn list(&self) -> Option<String> {
        let all = Vec::from_iter(self.named.iter().map(String::as_str).chain(self.has_more.then_some("and more")));
        (!all.is_empty()).then(|| all.join(", "))
    }
}
