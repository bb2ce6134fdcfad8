//! The limits of a tenant in the words of the API surfaces.
use trine_actors::ingest::limits;
use trine_actors::meta::Setting;
use trine_api::backend::TenantLimits;

pub(super) fn numbers(limits: &limits::TenantLimits) -> TenantLimits {
    let rejects_old = limits.logs().is_none_or(|logs| logs.rejects_old);
    TenantLimits {
        series_labels: limits.get(Setting::MetricsLabels),
        series_label_name_bytes: limits.get(Setting::MetricsLabelNameBytes),
        series_label_value_bytes: limits.get(Setting::MetricsLabelValueBytes),
        stream_labels: limits.get(Setting::LogsLabels),
        stream_label_name_bytes: limits.get(Setting::LogsLabelNameBytes),
        stream_label_value_bytes: limits.get(Setting::LogsLabelValueBytes),
        line_bytes: limits.get(Setting::LogsLineBytes),
        metrics_range_ms: limits.get(Setting::MetricsQueryRange),
        metrics_query_series: limits.get(Setting::MetricsQuerySeries),
        metrics_query_samples: limits.get(Setting::MetricsQuerySamples),
        metrics_query_bytes: limits.get(Setting::MetricsQueryBytes),
        metadata_bytes: limits.get(Setting::LogsMetadataBytes),
        metadata_entries: limits.get(Setting::LogsMetadataEntries),
        line_age_ms: if rejects_old { limits.get(Setting::LogsAge) } else { 0 },
        line_future_ms: limits.get(Setting::LogsGrace),
        logs_lookback_ms: limits.get(Setting::LogsQueryLookback),
        logs_interval_ms: limits.get(Setting::LogsQueryInterval),
        logs_timeout_ms: limits.get(Setting::LogsQueryTimeout),
        logs_range_ms: limits.get(Setting::LogsQueryRange),
        logs_query_series: limits.get(Setting::LogsQuerySeries),
        logs_query_bytes: limits.get(Setting::LogsQueryBytes),
        logs_query_entries: limits.get(Setting::LogsQueryEntries),
        search_range_ms: limits.get(Setting::TracesSearchRange),
        traces_metrics_range_ms: limits.get(Setting::TracesMetricsRange),
        is_strict: limits.get(Setting::QueryStrict) == 1,
    }
}
