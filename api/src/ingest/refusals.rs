//! Facts of a request that are refused for what they are: counts for the ledger, and the first ones by name for the client.
use std::collections::BTreeMap;

use trine_store::model::Signal;

use crate::error::ApiError;
use crate::state::Api;

/// Refusals that an answer spells out. The others are only counted.
const TEXTS_MAX: usize = 20;
/// Texts that are made to find different ones. Each may quote long labels.
const TEXTS_MADE_MAX: usize = 200;
/// Longest text of a refusal.
const TEXT_BYTES_MAX: usize = 1 << 10;

/// Reason in the ledger for a fact that cannot be read as one.
pub(crate) const INVALID: &str = "invalid";

/// Refused facts of one request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Refusals {
    /// Number of samples, log lines or spans.
    pub(crate) facts: u64,
    /// The same by reason, as the ledger has them.
    pub(crate) by_reason: BTreeMap<&'static str, u64>,
    /// Reasons in words for the client, each text once.
    pub(crate) texts: Vec<String>,
    /// Texts that were made, equal ones included.
    texts_made: usize,
    /// The text that explains the first wrong time.
    time_text: Option<String>,
    /// The first item, where an original's text does not name it.
    pub(crate) first: Option<String>,
    /// Some facts are over a limit of their tenant, and may pass later.
    pub(crate) passes_later: bool,
    /// Times before which shards have refused log lines, by the hash of the stream.
    pub(crate) cutoffs_ns: BTreeMap<u64, i64>,
}

impl Refusals {
    /// Refuses `facts` for a `reason` of the ledger.
    pub(crate) fn add(&mut self, reason: &'static str, facts: u64, text: impl FnOnce() -> String) {
        self.add_alike(reason, facts);
        if self.texts.len() < TEXTS_MAX && self.texts_made < TEXTS_MADE_MAX {
            self.texts_made += 1;
            let text = shorten(text(), TEXT_BYTES_MAX);
            if !self.texts.contains(&text) {
                self.texts.push(text);
            }
        }
    }

    /// Adds a text about the first fact that is refused for its time.
    pub(crate) fn explain_time(&mut self, text: impl FnOnce() -> String) {
        if self.time_text.is_none() {
            let text = text();
            self.texts.push(text.clone());
            self.time_text = Some(text);
        }
    }

    /// Refuses more `facts` for a `reason` that is named already.
    pub(crate) fn add_alike(&mut self, reason: &'static str, facts: u64) {
        self.facts += facts;
        if facts > 0 {
            *self.by_reason.entry(reason).or_default() += facts;
        }
    }

    /// Adds the refusals of another part of the request.
    pub(crate) fn append(&mut self, other: Self) {
        let Self { facts, by_reason, texts, texts_made, time_text, first, passes_later, cutoffs_ns } = other;
        self.cutoffs_ns.extend(cutoffs_ns);
        self.passes_later |= passes_later;
        self.facts += facts;
        for (reason, facts) in by_reason {
            *self.by_reason.entry(reason).or_default() += facts;
        }
        let room = TEXTS_MAX.saturating_sub(self.texts.len());
        let is_new = |text: &String| {
            let is_second = self.time_text.is_some() && time_text.as_ref() == Some(text);
            !is_second && !self.texts.contains(text)
        };
        let new: Vec<String> = texts.into_iter().filter(is_new).take(room).collect();
        self.texts.extend(new);
        self.texts_made += texts_made;
        self.time_text = self.time_text.take().or(time_text);
        self.first = self.first.take().or(first);
    }

    /// Whether everything was taken.
    pub(crate) fn is_empty(&self) -> bool {
        self.facts == 0 && self.texts.is_empty()
    }

    /// Tells the ledger.
    pub(crate) fn count(&self, api: &Api, tenant: &str, signal: Signal) {
        for (reason, facts) in &self.by_reason {
            api.reject(tenant, signal, reason, *facts);
        }
        if let Some(text) = self.texts.first() {
            api.tell_refused(tenant, signal.as_str(), text);
        }
    }
}

/// The text, or its start if it has more than `bytes_max` bytes.
pub(crate) fn shorten(mut text: String, bytes_max: usize) -> String {
    if text.len() > bytes_max {
        text.truncate(text.floor_char_boundary(bytes_max));
        text.push('…');
    }
    text
}

/// Outcome of a request.
#[derive(Debug, Default)]
pub(crate) struct Stored {
    /// Facts that are stored.
    pub(crate) kept: u64,
    pub(crate) refused: Refusals,
}

/// Facts that an OpenTelemetry exporter is told about although its request succeeded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Partial {
    pub(crate) rejected: i64,
    pub(crate) message: String,
}

impl Stored {
    /// An error if any fact was refused. `facts` is their name, such as "entries".
    pub(crate) fn complete(self, facts: &str) -> Result<(), ApiError> {
        let Self { kept, refused } = self;
        if refused.is_empty() {
            return Ok(());
        }
        let (rejected, passes_later) = (refused.facts, refused.passes_later);
        let error = ApiError::rejected(refused.texts, rejected, kept + rejected, facts);
        Err(if passes_later { error.passing_later() } else { error })
    }

    /// The refused facts of a request that stored others. An error if it stored none.
    pub(crate) fn partial(self) -> Result<Partial, ApiError> {
        let Self { kept, refused } = self;
        if kept == 0 && !refused.is_empty() {
            let error = ApiError::Rejected(refused.texts.join("\n"));
            return Err(if refused.passes_later { error.passing_later() } else { error });
        }
        Ok(Partial::new(refused))
    }
}

impl Partial {
    pub(crate) fn new(refused: Refusals) -> Self {
        let Refusals { facts, mut texts, first, .. } = refused;
        texts.extend(first.map(|item| format!("the first is {item}")));
        Self { rejected: i64::try_from(facts).unwrap_or(i64::MAX), message: texts.join("; ") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_are_counted_and_the_first_are_named() {
        let mut refusals = Refusals::default();
        assert!(refusals.is_empty());
        for i in 0..100 {
            refusals.add(if i % 2 == 0 { INVALID } else { "too_old" }, 1, || format!("line {i}"));
            refusals.add(if i % 2 == 0 { INVALID } else { "too_old" }, 1, || format!("line {i}"));
        }
        assert_eq!((refusals.facts, refusals.texts.len()), (200, TEXTS_MAX));
        assert_eq!(refusals.by_reason, [(INVALID, 100), ("too_old", 100)].into());
        assert_eq!(refusals.texts[19], "line 19");
    }

    #[test]
    fn texts_are_short_and_few_are_made() {
        let (mut refusals, mut made) = (Refusals::default(), 0);
        for _ in 0..1000 {
            refusals.add(INVALID, 1, || {
                made += 1;
                "é".repeat(TEXT_BYTES_MAX)
            });
        }
        assert_eq!((refusals.facts, refusals.texts.len(), made), (1000, 1, TEXTS_MADE_MAX));
        assert_eq!(refusals.texts[0].len(), TEXT_BYTES_MAX + '…'.len_utf8());
    }

    #[test]
    fn a_request_fails_if_nothing_of_it_is_stored() {
        let stored = |kept, facts| {
            let mut refused = Refusals::default();
            (0..facts).for_each(|i| refused.add(INVALID, 1, || format!("bad span {i}")));
            Stored { kept, refused }
        };
        let partial = |rejected, message: &str| Ok(Partial { rejected, message: message.to_owned() });
        assert_eq!(stored(0, 0).partial(), partial(0, ""));
        assert_eq!(stored(1, 2).partial(), partial(2, "bad span 0; bad span 1"));
        assert_eq!(stored(0, 2).partial(), Err(ApiError::Rejected("bad span 0\nbad span 1".to_owned())));
        assert_eq!(stored(1, 0).complete("spans"), Ok(()));
        let text = "bad span 0\n1 of 2 spans rejected, the others are stored";
        assert_eq!(stored(1, 1).complete("spans"), Err(ApiError::Rejected(text.to_owned())));
    }
}
