//! The bound that applies while a limit is off.
use trine_actors::meta::Setting;
use trine_api::ApiConfig;

/// Returns the node's own bound, in the unit of the setting.
pub(crate) fn own_bound(setting: Setting, config: &ApiConfig, query_memory_bytes: u64) -> Option<u64> {
    let bound = match setting {
        Setting::MetricsQuerySamples => config.query_samples_max,
        Setting::MetricsQueryBytes => query_memory_bytes >> 20 << 20,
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
