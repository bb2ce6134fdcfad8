//! The limits of a tenant in the words of the API surfaces.
use trine_actors::ingest::limits;
use trine_actors::meta::{self, AttributeAction, LogSettings, Setting};
use trine_api::backend::{AttributeRule, BlockedQuery, LogPolicy, OtlpRules, Place, TenantLimits};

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
    }
}

pub(super) fn log_policy(logs: &LogSettings) -> LogPolicy {
    let blocked = |query: &meta::BlockedQuery| {
        let meta::BlockedQuery { text, hash, types, tags } = query.clone();
        BlockedQuery { text, hash, types, tags }
    };
    LogPolicy {
        truncation_mark: logs.truncation_mark.clone(),
        allows_metadata: logs.allows_metadata,
        service_labels: logs.service_labels.clone(),
        discovers_levels: logs.discovers_levels,
        level_fields: logs.level_fields.clone(),
        enforced_labels: logs.enforced_labels.clone(),
        required_labels: logs.required_labels.clone(),
        matchers_min: logs.matchers_min,
        blocked_queries: logs.blocked_queries.iter().map(blocked).collect(),
        otlp: OtlpRules {
            ignores_defaults: logs.otlp.ignores_defaults,
            resource: rules(&logs.otlp.resource),
            scope: rules(&logs.otlp.scope),
            record: rules(&logs.otlp.record),
            severity_is_label: logs.otlp.severity_is_label,
            json: logs.otlp.json.clone(),
        },
        syslog: rules(&logs.syslog),
        stream_retention: logs.stream_retention.clone(),
    }
}

fn rules(rules: &[meta::AttributeRule]) -> Vec<AttributeRule> {
    let place = |action| match action {
        AttributeAction::IndexLabel => Place::Label,
        AttributeAction::StructuredMetadata => Place::Metadata,
        AttributeAction::Drop => Place::Nowhere,
    };
    rules.iter().map(|rule| AttributeRule { place: place(rule.action), names: rule.names.clone() }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_and_the_surfaces_have_the_same_defaults() {
        assert_eq!(log_policy(&LogSettings::from(&meta::Row::new())), LogPolicy::default());
    }
}
