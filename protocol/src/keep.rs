//! Documents of `/trine/v1/keep`. Times are in Unix ms, and shares run from 0 to 1.
use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::text::plural::counted;

/// A rule to add. An unknown field is an error, because a misspelt `dry_run` must add nothing.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NewKeepRule {
    pub name: String,
    /// A search in TraceQL.
    pub traces: String,
    /// A LogQL query. Its lines with the id of a kept trace are kept, too.
    pub with_logs: Option<String>,
    /// Share of the matching traces. The default is all.
    pub share: Option<f64>,
    pub dry_run: bool,
    /// Whether the rule may keep more than is likely meant.
    pub force: bool,
}

/// The answer to a new rule or its dry run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct KeepReceipt {
    pub name: String,
    pub tenant: String,
    pub dry_run: bool,
    /// Null if the rule was forced, and the estimate has failed.
    #[schema(required)]
    pub estimate: Option<KeepEstimate>,
    pub needs_force: bool,
    /// Whether the tenant had the same rule before.
    pub existed: bool,
    /// Signs that the rule keeps less than is meant.
    pub warnings: Vec<String>,
    /// The setting `retention.kept`; 0 for ever.
    pub retention_ms: u64,
}

/// The part of the last day's traces that a rule keeps. Log lines do not count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct KeepEstimate {
    pub traces: u64,
    pub spans: u64,
    /// Bytes of these spans before compression.
    pub bytes: u64,
    /// Share of the bytes of all spans.
    pub share: f64,
}

impl fmt::Display for KeepEstimate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (traces, spans) = (counted(self.traces, "trace[s]"), counted(self.spans, "span[s]"));
        write!(f, "about {:.1} % of the last day's bytes ({traces} with {spans})", self.share * 100.0)
    }
}

/// A tenant's rules, by name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct KeepRuleList {
    pub rules: Vec<ListedKeepRule>,
    /// Stored copies of all rules and single traces, from the ledger.
    pub spans: u64,
    pub lines: u64,
    /// The setting `retention.kept`; 0 for ever.
    pub retention_ms: u64,
}

/// A rule and its progress.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ListedKeepRule {
    pub name: String,
    pub traces: String,
    #[schema(required)]
    pub with_logs: Option<String>,
    pub share: f64,
    pub made_ms: u64,
    /// Finished share of the pass over the traces that were stored before the rule.
    pub progress: f64,
    /// Time up to which all shards have copied. Null while a shard has not begun, or does not answer.
    #[schema(required)]
    pub copied_until_ms: Option<u64>,
    /// Reason for which the copying does not advance.
    #[schema(required)]
    pub error: Option<String>,
}

/// The optional body of a request to keep one trace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct KeepTrace {
    /// A LogQL query. Its lines with the id of the trace are kept, too. The default is the queries of the rules.
    pub with_logs: Option<String>,
}

/// The copy of one trace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct KeptTrace {
    pub trace_id: String,
    /// Whether the trace was kept before, and only its copy is left.
    pub has_expired: bool,
    pub spans: u64,
    /// Lines that this request has copied.
    pub lines: u64,
    /// The setting `retention.kept`; 0 for ever.
    pub retention_ms: u64,
}
