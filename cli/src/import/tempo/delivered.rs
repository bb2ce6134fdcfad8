//! The delivered traces that later windows may list again. No trace may count twice, or the cluster would seem to lack spans.
use std::collections::HashMap;

use crate::transfer::traces::SpanKey;

/// Max traces that are kept from one window to the next. Each takes about 100 bytes.
const TRACES_MAX: usize = 300_000;

#[derive(Default)]
pub(super) struct Delivered {
    /// The end of the last span in ns, by trace id.
    ends_ns: HashMap<String, u64>,
    /// Start and id up to which traces may be delivered although they are not in `ends_ns`.
    unknown: (u64, String),
}

impl Delivered {
    /// The state after an interruption behind a trace.
    pub(super) fn unknown_up_to(start_ns: u64, id: &str) -> Self {
        Self { ends_ns: HashMap::new(), unknown: (start_ns, id.to_owned()) }
    }

    pub(super) fn has(&self, id: &str) -> bool {
        self.ends_ns.contains_key(id)
    }

    /// Notes a trace. Returns whether it is certainly delivered for the first time.
    pub(super) fn add(&mut self, id: &str, spans: &[SpanKey]) -> bool {
        self.ends_ns.insert(id.to_owned(), spans.iter().map(|span| span.end_ns).max().unwrap_or(0));
        spans.iter().all(|span| (span.start_ns, id) > (self.unknown.0, self.unknown.1.as_str()))
    }

    /// Forgets the traces that end before the next window, or all if too many remain.
    pub(super) fn forget_before(&mut self, time_ns: u64) {
        self.ends_ns.retain(|_, end_ns| *end_ns >= time_ns);
        if self.ends_ns.len() > TRACES_MAX {
            *self = Self::unknown_up_to(time_ns, "");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn traces_that_do_not_fit_are_read_again_but_not_counted() {
        let span = |start_ns, end_ns| [SpanKey { start_ns, end_ns, ..SpanKey::default() }];
        let mut delivered = Delivered::default();
        assert!(delivered.add("a", &span(0, 9)) && delivered.add("b", &span(1, 10)));
        delivered.forget_before(10);
        assert!(!delivered.has("a") && delivered.has("b"));
        assert!((0..=TRACES_MAX).all(|id| delivered.add(&id.to_string(), &span(15, 99))));
        delivered.forget_before(20);
        assert!(!delivered.has("7") && !delivered.add("7", &span(15, 99)) && delivered.add("c", &span(20, 21)));
    }
}
