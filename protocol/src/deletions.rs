//! Documents of `/trine/v1/deletions`. Times are in Unix ms.
use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::text::plural::counted;

/// A request to delete data. An unknown field is an error, because a misspelt `dry_run` must delete nothing.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NewDeletion {
    /// `metrics`, `logs` or `traces`.
    pub signal: String,
    /// A selector of series, a LogQL query or a TraceQL query. It may hold a secret.
    pub query: Option<String>,
    /// Ids in hex, in place of a query and its range.
    pub trace_ids: Vec<String>,
    /// Range of the query, with both ends. The default is all stored data.
    pub start_ms: Option<i64>,
    pub end_ms: Option<i64>,
    pub dry_run: bool,
    /// Whether the query may match more than is likely meant.
    pub force: bool,
    /// Whether to delete as many traces as one request holds, if the query matches more.
    pub in_parts: bool,
    /// Whether to delete expired data, on the disks and after a restore, even if nothing else matches.
    pub expired: bool,
}

/// The part of a request that names its lines or traces. A query has a range in Unix ns.
#[derive(Clone, Copy)]
pub enum Selection<'a> {
    LogQl(&'a str, (i64, i64)),
    TraceQl(&'a str, (i64, i64)),
    TraceIds(&'a BTreeSet<[u8; 16]>),
}

/// The data that a request has deleted, or that a dry run would delete.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Receipt {
    /// Null for series, for a dry run, and if nothing matches.
    #[schema(required)]
    pub id: Option<String>,
    pub signal: String,
    pub tenant: String,
    pub dry_run: bool,
    pub amount: Amount,
    /// Lines or spans that were copied for kept traces, whether or not their originals have expired.
    pub kept_copies: u64,
    /// Whether the query matches further traces, which need another request.
    pub has_more: bool,
    pub needs_force: bool,
    pub trace_ids: Vec<String>,
    /// Ids of the request that have no span. Only a request with `expired` covers them.
    pub unknown_trace_ids: Vec<String>,
    /// Open requests with the same query or ids, if nothing matches. The data that they hide is not counted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub same_requests: Vec<String>,
    /// Null if the deletion cannot be cancelled.
    #[schema(required)]
    pub cancel_until_ms: Option<u64>,
    /// Null if nothing matches.
    #[schema(required)]
    pub copies: Option<Copies>,
}

impl Receipt {
    pub fn is_empty(&self) -> bool {
        self.amount.is_empty() && self.kept_copies == 0
    }

    /// Words the amount with its kept copies.
    pub fn summary(&self) -> String {
        match self.kept_copies {
            0 => self.amount.to_string(),
            count if self.amount.lines.is_some() => format!("{} and {}", self.amount, counted(count, "kept line[s]")),
            count => format!("{} ({count} of them with a kept copy)", self.amount),
        }
    }
}

/// The counts that apply to a signal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Amount {
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub series: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub lines: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub traces: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub spans: Option<u64>,
}

impl Amount {
    pub fn of_traces(traces: usize, spans: u64) -> Self {
        Self { traces: Some(traces as u64), spans: Some(spans), ..Self::default() }
    }

    pub fn is_empty(&self) -> bool {
        self.series.or(self.lines).or(self.traces).unwrap_or(0) == 0
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all =
            [(self.series, "series"), (self.lines, "log line[s]"), (self.traces, "trace[s]"), (self.spans, "span[s]")];
        let texts: Vec<_> = all.into_iter().filter_map(|(count, words)| Some(counted(count?, words))).collect();
        f.write_str(&texts.join(" with "))
    }
}

/// Times by which a healthy cluster has removed the copies of deleted data, unless its settings change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Copies {
    /// Time for the nodes' disks.
    pub disks_ms: u64,
    /// Time for the bucket and the scheduled backups, too. Null if backups do not expire, or if a bucket keeps deleted objects.
    #[schema(required)]
    pub last_copy_ms: Option<u64>,
    /// Copies to which these times do not apply.
    pub outside: Vec<String>,
}

/// A tenant's requests for log lines and traces, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DeletionList {
    pub deletions: Vec<ListedDeletion>,
}

/// A request and its progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ListedDeletion {
    pub id: String,
    pub signal: String,
    /// `hiding`, `hidden`, `removing`, `erasing`, `removed` or `cancelling`.
    pub state: String,
    pub made_ms: u64,
    pub cancel_until_ms: u64,
    /// Query of a request for log lines.
    #[schema(required)]
    pub query: Option<String>,
    /// Hash of the query of a request for traces.
    #[schema(required)]
    pub query_hash: Option<String>,
    /// Amount of a request for traces.
    #[schema(required)]
    pub amount: Option<Amount>,
    /// Ids of the traces that the request still hides, with the spans that arrive for them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hidden_trace_ids: Vec<String>,
    /// Nodes that have not erased their copies yet.
    pub waits_for: Vec<String>,
}

/// Prints the id of a request.
pub fn id_text(id: u64) -> String {
    format!("{id:016x}")
}

/// Reads an id in the form of [`id_text`].
pub fn id_of(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok().filter(|id| id_text(*id) == text)
}
