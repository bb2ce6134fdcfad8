//! Documents of `/admin/v1/demotions`.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Demoted labels. Trine removes a demoted label from the samples of a metric when it receives them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminDemotions {
    /// Demotions, oldest first. A demotion leaves this list a day after its end.
    pub demotions: Vec<AdminDemotion>,
}

/// Demotion of one label of one metric.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminDemotion {
    pub tenant: String,
    pub metric: String,
    pub label: String,
    /// Time of the first sample without the label, Unix ms.
    pub from_unix_ms: i64,
    /// Time of the first sample that keeps the label again, Unix ms; null while no end is set.
    #[schema(required)]
    pub until_unix_ms: Option<i64>,
    /// Whether current samples lose the label.
    pub in_effect: bool,
}

/// Request to demote a label.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DemotionRequest {
    /// Tenant of the metric; `default` if absent.
    #[serde(default)]
    pub tenant: Option<String>,
    pub metric: String,
    pub label: String,
    /// Only show the effect on the series, and change nothing.
    #[serde(default)]
    pub dry_run: bool,
    /// Demote the label even if series of several active sources would become one, or if no current series has the label.
    #[serde(default)]
    pub force: bool,
}

/// Request to end a demotion, so that samples keep the label again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RestoreRequest {
    /// Tenant of the metric; `default` if absent.
    #[serde(default)]
    pub tenant: Option<String>,
    pub metric: String,
    pub label: String,
}

/// Effect of a demotion on the series of its metric.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DemotionOutcome {
    /// The new demotion; null after a dry run.
    #[schema(required)]
    pub demotion: Option<AdminDemotion>,
    /// Number of series that have the label and a current sample.
    pub series: u64,
    /// Number of series that these become without the label.
    pub series_left: u64,
    /// Number of series among `series_left` that get samples from more than one source.
    pub shared: u64,
    /// Largest number of sources of one such series.
    pub sources_most: u64,
    /// Reason why the request is refused without `force`; null if it is not.
    #[schema(required)]
    pub objection: Option<String>,
    /// Warnings about data that the counts lack.
    pub warnings: Vec<String>,
}
