//! The requests that read kept data. Rates, counts, sizes, patterns and tails do not, because they would look complete.
use prost::Message;

use crate::error::Result;
use crate::fragment::{Fragment, Language, cutoff};
use crate::logql::fragment as logql;
use crate::memory::{self, Account};
use crate::traceql::fragment as traceql;

/// A fragment that reads kept data.
pub(super) struct Question {
    fragment: Fragment,
    ask: Ask,
    start_ns: i64,
}

#[derive(Clone)]
enum Ask {
    Logs(logql::Ask),
    Traces(traceql::Ask),
}

impl Ask {
    /// The start and the end of a request that reads kept data.
    fn range(&mut self) -> Option<(i64, &mut i64)> {
        let bounds = match self {
            Self::Logs(logql::Ask::Logs(ask)) => return Some((ask.start_ns, &mut ask.end_ns)),
            Self::Logs(logql::Ask::Streams(ask)) => return Some((ask.start_ns, &mut ask.end_ns)),
            Self::Logs(logql::Ask::Values(ask)) => return Some((ask.start_ns, &mut ask.end_ns)),
            Self::Traces(traceql::Ask::Search(ask)) => &mut ask.bounds,
            Self::Traces(traceql::Ask::TagSearch(ask)) => &mut ask.bounds,
            Self::Traces(traceql::Ask::Tags(ask)) => &mut ask.bounds,
            Self::Traces(traceql::Ask::TagValues(ask)) => &mut ask.bounds,
            Self::Traces(traceql::Ask::Values(ask)) => &mut ask.bounds,
            _ => return None,
        };
        Some((bounds.start_ns, &mut bounds.end_ns))
    }

    fn encode(self) -> Vec<u8> {
        match self {
            Self::Logs(ask) => logql::encode_request(ask).payload.into(),
            Self::Traces(ask) => traceql::Request::new(ask).encode_to_vec(),
        }
    }
}

impl Question {
    pub(super) fn of(fragment: &Fragment) -> Option<Self> {
        let mut ask = match fragment.language {
            Language::PromQl => return None,
            Language::LogQl => Ask::Logs(logql::decode_request(&fragment.payload).ok()?),
            Language::TraceQl => Ask::Traces(traceql::Request::read(&fragment.payload).ok()?),
        };
        let start_ns = ask.range()?.0;
        Some(Self { fragment: fragment.clone(), ask, start_ns })
    }

    pub(super) fn language(&self) -> Language {
        self.fragment.language
    }

    pub(super) fn wants_lines(&self) -> bool {
        matches!(self.ask, Ask::Logs(logql::Ask::Logs(_)))
    }

    /// Whether it looks up labels or tags. Such a list offers all that a query can find, so it needs no warning.
    pub(super) fn wants_names(&self) -> bool {
        matches!(
            self.ask,
            Ask::Logs(logql::Ask::Streams(_)) | Ask::Traces(traceql::Ask::Tags(_) | traceql::Ask::TagValues(_))
        )
    }

    /// The fragment with the question for the cut-off.
    pub(super) fn to_tenant(&self, memory: &Account) -> Result<Fragment> {
        self.joined(&self.fragment.payload, &cutoff::encode(self.start_ns), memory)
    }

    /// The fragment for the times up to a cut-off.
    pub(super) fn to_companion(&self, cutoff_ns: i64, memory: &Account) -> Result<Fragment> {
        // The sets of filters across signals follow the request.
        let sets = self.fragment.payload.get(self.ask.clone().encode().len()..).unwrap_or_default();
        let mut ask = self.ask.clone();
        if let Some((_, end_ns)) = ask.range() {
            *end_ns = cutoff_ns.min(*end_ns);
        }
        self.joined(&ask.encode(), sets, memory)
    }

    fn joined(&self, request: &[u8], more: &[u8], account: &Account) -> Result<Fragment> {
        Ok(Fragment { language: self.language(), payload: memory::hold(account, [request, more].concat().into())? })
    }
}
