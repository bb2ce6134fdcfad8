//! Documents of `/trine/v1/drop/rules`. Times are in Unix ms.
use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::text::plural::counted;

/// A request for a rule. An unknown field is an error, because a misspelt `dry_run` must drop nothing.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NewDropRule {
    pub name: String,
    /// `metrics` or `logs`.
    pub signal: String,
    /// A selector of series, or a LogQL selector with filters and parsers.
    pub query: String,
    /// Share of the matching lines that is stored all the same, from 0 to below 1.
    pub keep: f64,
    pub dry_run: bool,
    /// Whether the rule may match data that has readers, or more than is likely meant.
    pub force: bool,
}

/// A rule, which applies to facts whose own time is in `from_ms..until_ms`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ListedDropRule {
    pub name: String,
    pub signal: String,
    pub query: String,
    pub keep: f64,
    pub from_ms: i64,
    /// Null until the rule is removed.
    #[schema(required)]
    pub until_ms: Option<i64>,
    /// Facts that rules of this name have dropped, since the start of each node.
    pub dropped: u64,
}

/// A tenant's rules, oldest first. Removed ones stay for the warnings of queries.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct DropRuleList {
    pub rules: Vec<ListedDropRule>,
}

/// The effect of a new rule, or of a dry run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct DropReceipt {
    pub name: String,
    pub dry_run: bool,
    /// First time of the facts that are dropped. Null for a dry run.
    #[schema(required)]
    pub from_ms: Option<i64>,
    /// Null if a forced rule's data could not be counted.
    #[schema(required)]
    pub amount: Option<DropAmount>,
    /// Stored rules that read the data, and its readers of the last 30 days, in words.
    pub readers: Vec<String>,
    /// Reasons for which the rule needs `force`, in words.
    pub objections: Vec<String>,
    /// Gaps in the knowledge of readers, in words.
    pub warnings: Vec<String>,
}

/// The stored data of the last hour that a rule matches, before `keep`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "unit", rename_all = "lowercase")]
pub enum DropAmount {
    #[default]
    Nothing,
    Series {
        matched: u64,
        all: u64,
    },
    Lines {
        matched: u64,
        all: u64,
    },
}

impl fmt::Display for DropAmount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (matched, all, words) = match *self {
            Self::Nothing => return f.write_str("nothing of the last hour"),
            Self::Series { matched, all } => (matched, all, "series"),
            Self::Lines { matched, all } => (matched, all, "log line[s]"),
        };
        let percent = matched as f64 * 100.0 / all.max(1) as f64;
        write!(f, "{} of the last hour, {percent:.1} % of the tenant's", counted(matched, words))
    }
}
