//! The meaning of each limit, and the bound that applies while it is off.
use trine_actors::meta::Setting;
use trine_api::ApiConfig;
use trine_query::memory::QueryMemory;

/// Returns the node's own bound, in the unit of the setting.
pub(super) fn own_bound(setting: Setting, config: &ApiConfig, memory: &QueryMemory) -> Option<u64> {
    let bound = match setting {
        Setting::MetricsQuerySamples => config.query_samples_max,
        Setting::MetricsQueryBytes => memory.account().bytes_max() >> 20 << 20,
        Setting::LogsLabels => config.stream_labels_max as u64,
        Setting::LogsLabelNameBytes => config.label_name_bytes_max as u64,
        Setting::LogsLabelValueBytes => config.label_value_bytes_max as u64,
        Setting::LogsLineBytes => config.line_bytes_max as u64,
        Setting::LogsMetadataBytes => config.structured_metadata_bytes_max as u64,
        Setting::LogsMetadataEntries => config.structured_metadata_entries_max as u64,
        Setting::LogsGrace => config.future_ms_max as u64,
        Setting::LogsQuerySeries => config.log_series_max as u64,
        Setting::LogsQueryEntries => config.log_entries_max as u64,
        Setting::LogsQueryRange => config.log_query_range_ms_max as u64,
        Setting::LogsQueryTimeout => config.query_timeout(None).as_millis() as u64,
        Setting::TracesSearchRange => config.trace_search_range_s_max as u64 * 1000,
        _ => 0,
    };
    (bound > 0).then_some(bound)
}

pub(super) fn description(setting: Setting) -> &'static str {
    match setting {
        Setting::MetricsRate => "Samples per second",
        Setting::MetricsBurst => "Samples that may arrive at once",
        Setting::MetricsSeries => "Active series",
        Setting::MetricsSeriesOfMetric => "Active series of one metric",
        Setting::MetricsLabels => "Labels of a series",
        Setting::MetricsLabelNameBytes | Setting::LogsLabelNameBytes => "Bytes of a label name",
        Setting::MetricsLabelValueBytes | Setting::LogsLabelValueBytes => "Bytes of a label value",
        Setting::MetricsQueryRange | Setting::LogsQueryRange => "Time range of a query",
        Setting::MetricsQuerySeries => "Series that a query reads",
        Setting::MetricsQuerySamples => "Samples that a query holds at a time",
        Setting::MetricsQueryBytes => "Memory of a query, in any language",
        Setting::LogsRate => "Megabytes of logs per second",
        Setting::LogsBurst => "Megabytes of logs that may arrive at once",
        Setting::LogsStreams => "Active streams",
        Setting::LogsLabels => "Labels of a stream",
        Setting::LogsLineBytes => "Size of a line",
        Setting::LogsMetadataBytes => "Size of a line's structured metadata",
        Setting::LogsMetadataEntries => "Entries of a line's structured metadata",
        Setting::LogsAge => "Age of a new line",
        Setting::LogsGrace => "Time by which a line may lie in the future",
        Setting::LogsQueryLookback => "Age of the oldest lines that a query sees",
        Setting::LogsQueryInterval => "Range in brackets, such as [1d]",
        Setting::LogsQueryTimeout => "Running time of a query",
        Setting::LogsQuerySeries => "Series in the answer of a query",
        Setting::LogsQueryBytes => "Size of the streams that a query selects",
        Setting::LogsQueryEntries => "Lines in the answer of a query",
        Setting::TracesRate => "Bytes of spans per second",
        Setting::TracesBurst => "Bytes of spans that may arrive at once",
        Setting::TracesSearchRange => "Time range of a search",
        Setting::TracesMetricsRange => "Time range of a metrics query",
        Setting::QueryStrict => "Fail a query instead of giving a partial answer",
        Setting::LogsTruncate => "Cut long lines instead of refusing them",
        Setting::LogsTruncateMark => "Text at the end of a line that was cut",
        Setting::LogsMetadata => "Accept structured metadata",
        Setting::LogsRejectOld => "Refuse lines above the max age",
        Setting::LogsServiceLabels => "Labels that give a stream its service_name",
        Setting::LogsLevels => "Give each line a detected_level",
        Setting::LogsLevelFields => "Fields that hold the level of a line",
        Setting::LogsEnforcedLabels => "Labels that each stream must have",
        Setting::LogsRequiredLabels => "Labels that each selector must name",
        Setting::LogsMatchers => "Min number of matchers in a selector",
        Setting::LogsBlockedQueries => "Queries that are refused",
        Setting::LogsOtlpRules => "OTLP attributes that become labels or are dropped",
        Setting::LogsSyslogRules => "Syslog fields that become labels or are dropped",
        Setting::LogsStreamRetention => "Retention of selected streams",
        Setting::LogsCancelPeriod => "Time to cancel a delete request",
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_limit_has_a_description() {
        assert_eq!(Setting::limits().find(|limit| description(*limit).is_empty()), None);
    }
}
