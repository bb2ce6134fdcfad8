//! Documents of `/admin/v1/cardinality`.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Numbers of series by tenant, metric and label.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminCardinality {
    /// Tenants with the most series, largest first.
    pub tenants: Vec<AdminTenantCardinality>,
    /// Number of tenants that were left out, because they have fewer samples. Name a tenant in the request to see its series.
    pub tenants_left_out: u64,
}

/// Series of a tenant that have samples in the last two hours.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminTenantCardinality {
    pub tenant: String,
    pub series: u64,
    /// Growth: series with samples in the last hour, minus those with samples in the hour before.
    pub growth: i64,
    /// Number of different label names.
    pub label_names: u64,
    /// Number of different pairs of a label and a value.
    pub label_pairs: u64,
    /// Label that has the most values within one metric.
    #[schema(required)]
    pub offender: Option<AdminOffender>,
    /// Metrics with the most series.
    pub metrics: Vec<AdminMetricCardinality>,
    /// Labels with the most values.
    pub labels: Vec<AdminLabelCardinality>,
    /// Pairs of a label and a value with the most series.
    pub pairs: Vec<AdminPairCardinality>,
    /// Warnings about data that the counts lack.
    pub warnings: Vec<String>,
}

/// A label of a metric.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminOffender {
    pub metric: String,
    pub label: String,
    /// Values of the label in series of the metric.
    pub values: u64,
    /// Series of the metric.
    pub series: u64,
}

/// Series of a metric.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminMetricCardinality {
    pub metric: String,
    pub series: u64,
    /// Growth: series with samples in the last hour, minus those with samples in the hour before.
    pub growth: i64,
    /// Label of the metric that has the most values; empty for a metric without labels.
    pub label: String,
    /// Number of these values.
    pub values: u64,
}

/// Values of a label.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminLabelCardinality {
    pub label: String,
    pub values: u64,
    pub series: u64,
}

/// Series with a value of a label.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminPairCardinality {
    pub label: String,
    pub value: String,
    pub series: u64,
}
