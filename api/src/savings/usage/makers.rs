//! Metrics that Trine makes itself. Drop rules spare them, so their rows offer other commands.
use std::collections::{BTreeSet, HashMap};

use trine_query::rules::status::GroupStatus;

/// Processors with the starts of their metrics' names. The first that fits counts.
const PROCESSORS: [(&str, &str); 8] = [
    ("span-metrics-count", "traces_spanmetrics_calls_total"),
    ("span-metrics-latency", "traces_spanmetrics_latency"),
    ("span-metrics-size", "traces_spanmetrics_size_total"),
    ("service-graphs-request", "traces_service_graph_request_total"),
    ("service-graphs-request", "traces_service_graph_request_failed_total"),
    ("service-graphs-latency", "traces_service_graph_request_"),
    ("service-graphs-connection-info", "traces_service_graph_connection_info"),
    ("host-info", "traces_host_info"),
];

#[derive(Clone)]
pub(crate) struct Makers {
    /// The tenant's processors, each in its parts.
    processors: BTreeSet<String>,
    /// Groups by the metrics that they record.
    groups: HashMap<String, String>,
}

impl Makers {
    /// `processors` is the value of `metrics_generator.processors`.
    pub(crate) fn new(processors: &str, groups: &[GroupStatus]) -> Self {
        let parts = processors.split(',').flat_map(|name| match name.trim() {
            "span-metrics" => vec!["span-metrics-count", "span-metrics-latency", "span-metrics-size"],
            "service-graphs" => vec!["service-graphs-request", "service-graphs-latency"],
            other => vec![other],
        });
        let recorded = groups.iter().flat_map(|group| {
            let rules = group.rules.iter().filter(|rule| rule.alerting.is_none());
            rules.map(move |rule| (rule.name.clone(), group.name.clone()))
        });
        Self { processors: parts.map(str::to_owned).collect(), groups: recorded.collect() }
    }

    /// Returns the arguments of a command and its effect, if Trine makes the metric.
    pub(crate) fn offer(&self, metric: &str) -> Option<(String, String)> {
        let list = |advice: &str| Some(("rules list".to_owned(), format!("It only lists the rules. {advice}.")));
        if let Some(group) = self.groups.get(metric) {
            return list(&format!("Remove the one that records this metric from the group {group:?}"));
        }
        if matches!(metric, "ALERTS" | "ALERTS_FOR_STATE") {
            return list("This metric has a series for each alert, so narrow the rules with many alerts");
        }
        if metric == "traces_target_info" {
            let command = "admin settings set metrics_generator.processor.span_metrics.enable_target_info=false";
            return Some((command.to_owned(), "It stops making this metric from traces.".to_owned()));
        }
        let (processor, _) = PROCESSORS.into_iter().find(|(_, start)| metric.starts_with(start))?;
        let others: Vec<&str> = self.processors.iter().map(String::as_str).filter(|name| *name != processor).collect();
        let value = if others.is_empty() { "none".to_owned() } else { others.join(",") };
        let effect =
            format!("It turns off the processor {processor} with all its metrics, so check their readers, too.");
        self.processors
            .contains(processor)
            .then(|| (format!("admin settings set metrics_generator.processors={value}"), effect))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_processor_of_a_metric_is_turned_off() {
        for (processors, expected) in [
            ("span-metrics,host-info", Some("host-info,span-metrics-count,span-metrics-size")),
            ("span-metrics-latency", Some("none")),
            // Then a client sends the metric, and a drop rule applies.
            ("service-graphs", None),
        ] {
            let offer = Makers::new(processors, &[]).offer("traces_spanmetrics_latency_bucket");
            assert_eq!(offer.as_ref().and_then(|(command, _)| command.rsplit('=').next()), expected);
        }
    }
}
