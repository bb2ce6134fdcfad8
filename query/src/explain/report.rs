//! The answer of Explain. Its texts quote stored values, so a client must show them as text.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Differences between a time range and its baseline. Times are in Unix ms.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Explanation {
    pub start_ms: i64,
    pub end_ms: i64,
    pub baseline_start_ms: i64,
    pub baseline_end_ms: i64,
    /// The subject's services, and those that their traces pass through.
    pub services: Vec<String>,
    /// Signals in which the subject has data. With none, its name, the tenant or the time is probably wrong.
    pub signals: Vec<Signal>,
    /// Best first. With none, nothing stands out.
    pub findings: Vec<Finding>,
    /// Number of further, weaker findings.
    pub left_out: usize,
    /// Probes that did not look at all their data.
    pub unfinished: Vec<Unfinished>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Signal {
    Spans,
    Logs,
    Metrics,
}

impl Signal {
    pub fn name(self) -> &'static str {
        match self {
            Self::Spans => "spans",
            Self::Logs => "logs",
            Self::Metrics => "metrics",
        }
    }
}

/// One way to look for differences.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Probe {
    Attributes,
    Origin,
    Patterns,
    Fields,
    Breakdown,
    Neighbours,
}

impl Probe {
    pub fn name(self) -> &'static str {
        match self {
            Self::Attributes => "attributes",
            Self::Origin => "origin",
            Self::Patterns => "patterns",
            Self::Fields => "fields",
            Self::Breakdown => "breakdown",
            Self::Neighbours => "neighbours",
        }
    }
}

/// One difference. It need not be the cause.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Finding {
    pub signal: Signal,
    pub probe: Probe,
    /// The finding as one sentence.
    pub text: String,
    /// Strength from 0 to 1.
    pub score: f64,
    /// The values that stand out. Several select the same rows. A log pattern has the name `pattern`.
    pub labels: Vec<Label>,
    /// Shows the spans, lines or series.
    pub show: Query,
    pub counts: Vec<Figure>,
    /// The finding over time. Only the first findings have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub plot: Option<Plot>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[schema(as = FindingLabel)]
pub struct Label {
    pub name: String,
    pub value: String,
}

/// A query in the language of the finding's signal, and its time range.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Query {
    pub query: String,
    pub start_ms: i64,
    pub end_ms: i64,
}

/// A number of a finding, with the instant query that returns it. An empty result means 0.
///
/// PromQL and LogQL are evaluated at `end_ms`. TraceQL metrics take both times.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Figure {
    pub name: String,
    pub value: f64,
    #[serde(flatten)]
    pub query: Query,
}

/// Values at `start_ms`, `start_ms + step_ms` and so on.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Plot {
    /// Such as "lines per step".
    pub title: String,
    pub start_ms: i64,
    pub step_ms: i64,
    pub values: Vec<Option<f64>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Unfinished {
    pub probe: Probe,
    pub reason: String,
}
