//! Settings of metrics from traces, under the names of Tempo's overrides.
use trine_store::generator::{Feature, Settings};

use super::limit::LimitForm;
use super::list::{ListForm, NONE, PROCESSORS, items};
use super::setting::{Form, SWITCH};
use super::{Setting, SettingsRows};

const SPAN_BUCKETS: &str = "0.002,0.004,0.008,0.016,0.032,0.064,0.128,0.256,0.512,1.024,2.048,4.096,8.192,16.384";
const GRAPH_BUCKETS: &str = "0.1,0.2,0.4,0.8,1.6,3.2,6.4,12.8";
const PEERS: &str = "peer.service,db.name,db.system,db.system.name";

/// Features, each with its setting and the values that turn it on.
const FEATURES: [(Feature, Setting, &[u64]); 9] = [
    (Feature::ClassicHistograms, Setting::GeneratorHistograms, &[0, 2]),
    (Feature::NativeHistograms, Setting::GeneratorHistograms, &[1, 2]),
    (Feature::StatusMessage, Setting::SpanStatusMessage, &[1]),
    (Feature::TargetInfo, Setting::SpanTargetInfo, &[1]),
    (Feature::SpanThreshold, Setting::SpanThreshold, &[1]),
    (Feature::ClientServerPrefix, Setting::GraphPrefix, &[1]),
    (Feature::MessagingLatency, Setting::GraphMessaging, &[1]),
    (Feature::VirtualNodeLabel, Setting::GraphVirtualLabel, &[1]),
    (Feature::GraphThreshold, Setting::GraphThreshold, &[1]),
];

impl Setting {
    /// Settings of metrics from traces. A new cluster's table does not name them.
    pub const GENERATOR: [Self; 23] = [
        Self::GeneratorProcessors,
        Self::GeneratorInterval,
        Self::GeneratorSlack,
        Self::GeneratorSeries,
        Self::GeneratorHistograms,
        Self::GeneratorTraceLabel,
        Self::SpanDimensions,
        Self::SpanBuckets,
        Self::SpanStatusMessage,
        Self::SpanTargetInfo,
        Self::SpanTargetExcluded,
        Self::SpanMultiplier,
        Self::SpanThreshold,
        Self::GraphDimensions,
        Self::GraphBuckets,
        Self::GraphPeers,
        Self::GraphWait,
        Self::GraphPrefix,
        Self::GraphMessaging,
        Self::GraphVirtualLabel,
        Self::GraphMultiplier,
        Self::GraphThreshold,
        Self::HostIdentifiers,
    ];

    /// Name, form and default of one of them.
    pub(super) fn generator_row(self) -> Option<(&'static str, Form, u64)> {
        Some(match self {
            Self::GeneratorProcessors => {
                ("metrics_generator.processors", Form::List(ListForm::Processors, "span-metrics,service-graphs"), 0)
            }
            Self::GeneratorInterval => ("metrics_generator.collection_interval", Form::Time(1_000, 300_000), 15_000),
            Self::GeneratorSlack => {
                ("metrics_generator.ingestion_time_range_slack", Form::Time(1_000, 43_200_000), 30_000)
            }
            Self::GeneratorSeries => {
                ("metrics_generator.max_active_series", Form::Limit(LimitForm::Count(u32::MAX as u64)), 300_000)
            }
            Self::GeneratorHistograms => {
                ("metrics_generator.generate_native_histograms", Form::Word(&["classic", "native", "both"]), 0)
            }
            Self::GeneratorTraceLabel => {
                ("metrics_generator.trace_id_label_name", Form::List(ListForm::Label, "traceID"), 0)
            }
            Self::SpanDimensions => {
                ("metrics_generator.processor.span_metrics.dimensions", Form::List(ListForm::Attributes, NONE), 0)
            }
            Self::SpanBuckets => (
                "metrics_generator.processor.span_metrics.histogram_buckets",
                Form::List(ListForm::Buckets, SPAN_BUCKETS),
                0,
            ),
            Self::SpanStatusMessage => {
                ("metrics_generator.processor.span_metrics.intrinsic_dimensions.status_message", SWITCH, 0)
            }
            Self::SpanTargetInfo => ("metrics_generator.processor.span_metrics.enable_target_info", SWITCH, 0),
            Self::SpanTargetExcluded => (
                "metrics_generator.processor.span_metrics.target_info_excluded_dimensions",
                Form::List(ListForm::Attributes, NONE),
                0,
            ),
            Self::SpanMultiplier => (
                "metrics_generator.processor.span_metrics.span_multiplier_key",
                Form::List(ListForm::Attribute, NONE),
                0,
            ),
            Self::SpanThreshold => {
                ("metrics_generator.processor.span_metrics.enable_tracestate_span_multiplier", SWITCH, 0)
            }
            Self::GraphDimensions => {
                ("metrics_generator.processor.service_graphs.dimensions", Form::List(ListForm::Attributes, NONE), 0)
            }
            Self::GraphBuckets => (
                "metrics_generator.processor.service_graphs.histogram_buckets",
                Form::List(ListForm::Buckets, GRAPH_BUCKETS),
                0,
            ),
            Self::GraphPeers => (
                "metrics_generator.processor.service_graphs.peer_attributes",
                Form::List(ListForm::Attributes, PEERS),
                0,
            ),
            Self::GraphWait => ("metrics_generator.processor.service_graphs.wait", Form::Time(1_000, 600_000), 10_000),
            Self::GraphPrefix => ("metrics_generator.processor.service_graphs.enable_client_server_prefix", SWITCH, 0),
            Self::GraphMessaging => {
                ("metrics_generator.processor.service_graphs.enable_messaging_system_latency_histogram", SWITCH, 0)
            }
            Self::GraphVirtualLabel => {
                ("metrics_generator.processor.service_graphs.enable_virtual_node_label", SWITCH, 0)
            }
            Self::GraphMultiplier => (
                "metrics_generator.processor.service_graphs.span_multiplier_key",
                Form::List(ListForm::Attribute, NONE),
                0,
            ),
            Self::GraphThreshold => {
                ("metrics_generator.processor.service_graphs.enable_tracestate_span_multiplier", SWITCH, 0)
            }
            Self::HostIdentifiers => (
                "metrics_generator.processor.host_info.host_identifiers",
                Form::List(ListForm::Attributes, "k8s.node.name,host.id"),
                0,
            ),
            _ => return None,
        })
    }
}

impl SettingsRows {
    /// Settings of a tenant's metrics from traces, or those of the cluster.
    pub fn generator(&self, tenant: Option<&str>) -> Settings {
        let number = |setting| self.get(tenant, setting);
        let names = |setting| items(&self.text(tenant, setting)).map(str::to_owned).collect::<Vec<_>>();
        let bounds = |setting| names(setting).iter().filter_map(|item| item.parse().ok()).collect();
        let chosen = names(Setting::GeneratorProcessors);
        let processors = PROCESSORS.iter().filter(|(name, _)| chosen.iter().any(|item| item == name));
        let options = FEATURES.iter().filter(|(_, setting, on)| on.contains(&number(*setting)));
        let features = processors.flat_map(|(_, features)| *features).chain(options.map(|(feature, ..)| feature));
        // Metrics from traces are on by default, so they leave half of a tenant's series to its clients.
        let series_bounds = [number(Setting::GeneratorSeries), number(Setting::MetricsSeries).div_ceil(2)];
        Settings {
            features: features.copied().collect(),
            slack_ms: number(Setting::GeneratorSlack) as i64,
            wait_ms: number(Setting::GraphWait) as i64,
            series_max: series_bounds.into_iter().filter(|bound| *bound > 0).min().unwrap_or(0),
            span_dimensions: names(Setting::SpanDimensions),
            graph_dimensions: names(Setting::GraphDimensions),
            peer_attributes: names(Setting::GraphPeers),
            target_excluded: names(Setting::SpanTargetExcluded),
            host_identifiers: names(Setting::HostIdentifiers),
            span_multiplier: names(Setting::SpanMultiplier).concat(),
            graph_multiplier: names(Setting::GraphMultiplier).concat(),
            trace_id_label: names(Setting::GeneratorTraceLabel).concat(),
            span_buckets: bounds(Setting::SpanBuckets),
            graph_buckets: bounds(Setting::GraphBuckets),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::{SettingsChange, import_limits};

    #[test]
    fn span_metrics_and_the_graph_are_on_by_default_with_tempos_buckets() {
        use Feature as F;
        let rows = SettingsRows::default();
        let settings = rows.generator(Some("any"));
        let on = [F::Calls, F::Latency, F::Size, F::Requests, F::RequestLatency, F::ClassicHistograms];
        assert_eq!(settings.features, on.into_iter().collect());
        let doubling = |first: f64, count| (0..count).map(|k| first * f64::from(1 << k)).collect::<Vec<_>>();
        assert_eq!((settings.span_buckets, settings.graph_buckets), (doubling(0.002, 14), doubling(0.1, 8)));
        assert_eq!((settings.slack_ms, settings.wait_ms), (30_000, 10_000));
        for setting in Setting::GENERATOR {
            for text in [&rows.text(None, setting), "default"] {
                let change = SettingsChange::parse(None, [(setting.name(), text)]).unwrap();
                assert_eq!(rows.with(&change).generator(None), rows.generator(None), "{}", setting.name());
            }
        }
    }

    #[test]
    fn tempos_overrides_are_imported_for_their_tenant() {
        let file = "overrides: {a: {metrics_generator: {processors: [span-metrics-count, local-blocks], \
            collection_interval: 1m, ingestion_time_range_slack: 0s, generate_native_histograms: native, \
            processor: {span_metrics: {dimensions: [http.route, b], histogram_buckets: [0.5, 1]}}}}}";
        let found = import_limits(file, None).unwrap();
        assert_eq!(found.unused, ["tenant \"a\": metrics_generator.collection_interval"]);
        let rows = SettingsRows::default().with(&SettingsChange::parse_all(None, [], &found.tenants).unwrap());
        let expected = Settings {
            features: [Feature::Calls, Feature::NativeHistograms].into_iter().collect(),
            span_dimensions: vec!["http.route".to_owned(), "b".to_owned()],
            span_buckets: vec![0.5, 1.0],
            ..rows.generator(Some("other"))
        };
        assert_eq!(rows.generator(Some("a")), expected);
    }

    #[test]
    fn half_of_a_limit_of_series_is_left_to_clients() {
        let change = SettingsChange::parse(Some("a"), [(Setting::MetricsSeries.name(), "150000")]).unwrap();
        let rows = SettingsRows::default().with(&change);
        assert_eq!(["a", "b"].map(|tenant| rows.generator(Some(tenant)).series_max), [75_000, 300_000]);
    }

    #[test]
    fn wrong_values_are_refused_with_the_possible_ones() {
        for (setting, text, part) in [
            (Setting::GeneratorProcessors, "span-metric", "span-metrics-count"),
            (Setting::GeneratorInterval, "5s", "one value for the whole cluster"),
            (Setting::GeneratorSlack, "0s", "from 1s to 12h"),
            (Setting::GeneratorTraceLabel, "", "a label name"),
            (Setting::SpanBuckets, "2,1", "rising"),
            (Setting::SpanBuckets, "1,1", "rising"),
            (Setting::SpanBuckets, "NaN", "rising"),
            (Setting::SpanBuckets, "none", "1 to 64"),
            (Setting::SpanDimensions, "[a, b]", "such as http.route"),
            (Setting::SpanDimensions, &"a,".repeat(65), "up to 64"),
            (Setting::SpanDimensions, &"a".repeat(769), "768 bytes"),
            (Setting::SpanMultiplier, "a,b", "one attribute"),
            (Setting::GraphPrefix, "yes", "false, true"),
        ] {
            let refusal = SettingsChange::parse(Some("a"), [(setting.name(), text)]).unwrap_err().to_string();
            assert!(refusal.contains(setting.name()) && refusal.contains(part), "{refusal}");
        }
    }
}
