//! Limits of a tenant as the surfaces need them.
use std::time::Duration;

/// Limits that an operator has set for a tenant. 0 stands for none; the node's own configuration counts then, where it has one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct TenantLimits {
    /// Labels of a metric's series.
    pub series_labels: u64,
    pub series_label_name_bytes: u64,
    pub series_label_value_bytes: u64,
    /// Labels of a log stream.
    pub stream_labels: u64,
    pub stream_label_name_bytes: u64,
    pub stream_label_value_bytes: u64,
    pub line_bytes: u64,
    /// Structured metadata of a line.
    pub metadata_bytes: u64,
    pub metadata_entries: u64,
    /// Age from which on a new line is refused.
    pub line_age_ms: u64,
    /// Time by which a line may lie in the future.
    pub line_future_ms: u64,
    /// Time range of a PromQL query.
    pub metrics_range_ms: u64,
    pub metrics_query_series: u64,
    pub metrics_query_samples: u64,
    /// Memory of a query, in any language, on the node that was asked.
    pub metrics_query_bytes: u64,
    /// Time range of a LogQL query.
    pub logs_range_ms: u64,
    /// Age of the oldest lines that LogQL queries see.
    pub logs_lookback_ms: u64,
    /// Range of a range aggregation in LogQL.
    pub logs_interval_ms: u64,
    /// Running time of a LogQL query.
    pub logs_timeout_ms: u64,
    pub logs_query_series: u64,
    /// Bytes of the streams that a LogQL query selects.
    pub logs_query_bytes: u64,
    pub logs_query_entries: u64,
    /// Time range of a search of traces.
    pub search_range_ms: u64,
    /// Time range of a TraceQL metrics query.
    pub traces_metrics_range_ms: u64,
    /// Whether queries fail instead of giving a partial answer.
    pub is_strict: bool,
}

/// The lower one of two limits, where 0 stands for none.
fn stricter(a: u64, b: u64) -> u64 {
    match (a, b) {
        (0, limit) | (limit, 0) => limit,
        (a, b) => a.min(b),
    }
}

impl TenantLimits {
    /// Limits of a query over the data of two tenants.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self {
            series_labels: stricter(self.series_labels, other.series_labels),
            series_label_name_bytes: stricter(self.series_label_name_bytes, other.series_label_name_bytes),
            series_label_value_bytes: stricter(self.series_label_value_bytes, other.series_label_value_bytes),
            stream_labels: stricter(self.stream_labels, other.stream_labels),
            stream_label_name_bytes: stricter(self.stream_label_name_bytes, other.stream_label_name_bytes),
            stream_label_value_bytes: stricter(self.stream_label_value_bytes, other.stream_label_value_bytes),
            line_bytes: stricter(self.line_bytes, other.line_bytes),
            metrics_range_ms: stricter(self.metrics_range_ms, other.metrics_range_ms),
            metrics_query_series: stricter(self.metrics_query_series, other.metrics_query_series),
            metrics_query_samples: stricter(self.metrics_query_samples, other.metrics_query_samples),
            metrics_query_bytes: stricter(self.metrics_query_bytes, other.metrics_query_bytes),
            metadata_bytes: stricter(self.metadata_bytes, other.metadata_bytes),
            metadata_entries: stricter(self.metadata_entries, other.metadata_entries),
            line_age_ms: stricter(self.line_age_ms, other.line_age_ms),
            line_future_ms: stricter(self.line_future_ms, other.line_future_ms),
            logs_lookback_ms: stricter(self.logs_lookback_ms, other.logs_lookback_ms),
            logs_interval_ms: stricter(self.logs_interval_ms, other.logs_interval_ms),
            logs_timeout_ms: stricter(self.logs_timeout_ms, other.logs_timeout_ms),
            logs_range_ms: stricter(self.logs_range_ms, other.logs_range_ms),
            logs_query_series: stricter(self.logs_query_series, other.logs_query_series),
            logs_query_bytes: stricter(self.logs_query_bytes, other.logs_query_bytes),
            logs_query_entries: stricter(self.logs_query_entries, other.logs_query_entries),
            search_range_ms: stricter(self.search_range_ms, other.search_range_ms),
            traces_metrics_range_ms: stricter(self.traces_metrics_range_ms, other.traces_metrics_range_ms),
            is_strict: self.is_strict || other.is_strict,
        }
    }
}

/// A request that is over its tenant's rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OverRate {
    /// Samples a second for metrics, bytes a second for logs and traces.
    pub per_second: u64,
    pub burst: u64,
    pub retry_after: Duration,
}
