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
    /// The changes of the subject itself. Release 0.3.0 sends none.
    #[serde(default)]
    pub verdict: Verdict,
    /// At most three services, the likeliest first.
    #[serde(default)]
    pub suspects: Vec<Suspect>,
    /// In the order of their suspects. With none, nothing stands out.
    pub findings: Vec<Finding>,
    /// Number of further, weaker findings.
    pub left_out: usize,
    /// Probes that did not look at all their data.
    pub unfinished: Vec<Unfinished>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = ExplainVerdict)]
pub struct Verdict {
    pub state: Outcome,
    /// Says what changed, or what was compared, or why Explain cannot judge.
    pub text: String,
    /// The changes of the subject, with their counts.
    pub changes: Vec<Finding>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[schema(as = ExplainOutcome)]
pub enum Outcome {
    Changed,
    Unchanged,
    /// Data is missing, or there are too few requests.
    #[default]
    Unknown,
}

/// A service in which the trouble may begin.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Suspect {
    pub service: String,
    /// The kind of its best evidence, in a few words.
    pub reason: String,
    /// Whether its evidence often occurs without a fault, or in a service that only passes a fault on.
    pub weak: bool,
    /// The services from the subject to the suspect. It has only the suspect if no calls are known between them.
    pub path: Vec<String>,
    /// Positions of its evidence in `findings`, from 0.
    pub evidence: Vec<usize>,
    /// New versions, restarts and Kubernetes events, in the range or shortly before it.
    pub changes: Vec<Finding>,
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

/// One way to look for differences. Clients of 0.3.0 refuse other values, so new checks take one of these.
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
