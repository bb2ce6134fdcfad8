//! Finds services that have come near a limit of CPU, memory, disk or open files. It knows metrics by their usual names.
use std::collections::BTreeSet;

use trine_store::index::Matcher;

use super::ask::Asker;
use super::names::{has_word, is_host, is_opaque, preference, service_named};
use super::rank::Candidate;
use super::report::{Finding, Label, Probe, Signal};
use super::rows::{self, is_reserved, matchers_of, one_of, selector};
use super::scope::{Named, Scope};
use super::steps::{Labels, Steps, best, get, label, quantile};
use super::suspects::Evidence;
use super::times::duration;
use super::words;
use crate::error::Result;

/// Share of its limit that a resource must reach in a quarter of the range, and by which it must have risen.
const USE_MIN: f64 = 0.75;
const RISE_MIN: f64 = 0.25;
const FINDINGS_MAX: usize = 3;
/// Gauges of utilization that are read for one label.
const GAUGES_MAX: usize = 12;
/// Resources, each with the words for it in the names of metrics.
const RESOURCES: [(&str, &[&str]); 4] = [
    ("CPU", &["cpu"]),
    ("memory", &["memory", "mem", "heap"]),
    ("disk", &["filesystem", "fs", "disk", "volume"]),
    ("pool", &["pool", "connection", "connections", "thread", "threads", "queue"]),
];

/// The ratios of cAdvisor, kube-state-metrics, the node exporter, Prometheus' clients and OpenTelemetry: the resource,
/// the metric that must exist, and the formula. `{}` stands for the matchers of the series, and `[]` for a window.
const RATIOS: [(&str, &str, &str); 11] = [
    (
        "CPU",
        "container_cpu_usage_seconds_total",
        r#"rate(container_cpu_usage_seconds_total{}[]) / on (namespace, pod, container) group_left () max by (namespace, pod, container) (kube_pod_container_resource_limits{resource="cpu"})"#,
    ),
    (
        "CPU",
        "container_cpu_cfs_throttled_periods_total",
        "rate(container_cpu_cfs_throttled_periods_total{}[]) / rate(container_cpu_cfs_periods_total{}[])",
    ),
    (
        "memory",
        "container_spec_memory_limit_bytes",
        "container_memory_working_set_bytes{} / (container_spec_memory_limit_bytes{} > 0)",
    ),
    (
        "memory",
        "container_memory_working_set_bytes",
        r#"container_memory_working_set_bytes{} / on (namespace, pod, container) group_left () max by (namespace, pod, container) (kube_pod_container_resource_limits{resource="memory"})"#,
    ),
    (
        "memory",
        "container_memory_usage_limit_bytes",
        "container_memory_usage_total_bytes{} / container_memory_usage_limit_bytes{}",
    ),
    (
        "CPU",
        "node_cpu_seconds_total",
        r#"1 - avg without (cpu, mode) (rate(node_cpu_seconds_total{}[]) and on (mode) label_replace(vector(1), "mode", "idle", "", ""))"#,
    ),
    ("memory", "node_memory_MemAvailable_bytes", "1 - node_memory_MemAvailable_bytes{} / node_memory_MemTotal_bytes{}"),
    ("disk", "node_filesystem_avail_bytes", "1 - node_filesystem_avail_bytes{} / node_filesystem_size_bytes{}"),
    ("disk", "node_disk_io_time_seconds_total", "rate(node_disk_io_time_seconds_total{}[])"),
    ("open files", "process_max_fds", "process_open_fds{} / process_max_fds{}"),
    ("memory", "jvm_memory_limit_bytes", "jvm_memory_used_after_last_gc_bytes{} / jvm_memory_limit_bytes{}"),
];

/// The use of one resource, as a share of its limit.
#[derive(Debug, PartialEq)]
enum Use {
    Ratio { resource: &'static str, metric: &'static str, formula: &'static str },
    Gauge { resource: &'static str, metric: String },
}

impl Use {
    fn all(metrics: &BTreeSet<String>) -> Vec<Self> {
        let known = RATIOS.iter().filter(|(_, metric, _)| metrics.contains(*metric));
        let ratios = known.map(|(resource, metric, formula)| Self::Ratio { resource, metric, formula });
        ratios.chain(metrics.iter().filter_map(|metric| Self::of_gauge(metric)).take(GAUGES_MAX)).collect()
    }

    fn of_gauge(metric: &str) -> Option<Self> {
        let (resource, _) = RESOURCES.iter().find(|(_, words)| has_word(metric, words))?;
        let is_share = has_word(metric, &["utilization", "utilisation", "saturation"])
            || has_word(metric, &["usage", "used"]) && has_word(metric, &["ratio", "percent"]);
        // A request is no limit. Without "limit", the CPU utilization of a container, pod, node or runtime counts cores.
        let is_of_limit = !has_word(metric, &["request", "total"])
            && (*resource != "CPU"
                || has_word(metric, &["limit", "percent"])
                || !has_word(metric, &["container", "pod", "node", "runtime"]));
        (is_share && is_of_limit).then(|| Self::Gauge { resource, metric: metric.to_owned() })
    }

    fn names(&self) -> (&'static str, &str) {
        match self {
            Self::Ratio { resource, metric, .. } => (resource, metric),
            Self::Gauge { resource, metric } => (resource, metric),
        }
    }

    /// Whether it is a host's, which the SDK of each service on that host may report.
    fn is_of_host(&self) -> bool {
        self.names().1.starts_with("system_")
    }

    fn query(&self, matchers: &[Matcher], window: &str) -> String {
        match self {
            Self::Ratio { formula, .. } => {
                formula.replace("[]", &format!("[{window}]")).replace("{}", &selector(matchers))
            }
            Self::Gauge { metric, .. } => {
                let all = [&[Matcher::equal("__name__", metric)], matchers].concat();
                selector(&all) + if has_word(metric, &["percent"]) { " / 100" } else { "" }
            }
        }
    }
}

/// `labels` name the scope's services.
pub(super) async fn probe(ask: &Asker<'_>, scope: &Scope, labels: &Named) -> Result<()> {
    let mut reported = BTreeSet::new();
    for (name, values) in labels {
        let own = [one_of(name, values)?];
        let metrics = ask.metric_names(&own).await?;
        let uses = Use::all(&metrics);
        let mut found = Vec::new();
        for used in &uses {
            let mut table = ask.table(Signal::Metrics, &used.query(&own, &ask.times.window())).await?;
            table.retain(|labels, _| !labels.iter().any(is_unused));
            found.extend(table.into_iter().filter_map(|(labels, steps)| Some((rise(&steps)?, used, labels, steps))));
        }
        for (rise, used, labels, steps) in best(found, usize::MAX, |(rise, ..)| *rise) {
            let Some(service) = service_named(&scope.services, get(&labels, name)) else { continue };
            if reported.len() < FINDINGS_MAX && reported.insert((service, used.names().0, used.is_of_host())) {
                // Any program on the host may have used it, so it only supports a suspect.
                let evidence = if used.is_of_host() { Evidence::Metric } else { Evidence::Saturation };
                let found = Candidate::new(finding(ask, service, used, labels, &steps).await?, evidence, rise);
                ask.report([Candidate { key: used.names().0.to_owned(), ..found.against(service) }]);
            }
        }
    }
    Ok(())
}

/// Whether a label marks the part of a resource that is not in use.
fn is_unused(label: &Label) -> bool {
    has_word(&label.name, &["state", "mode"])
        && ["idle", "free", "cached", "buffered", "reserved", "available"].contains(&label.value.as_str())
}

/// The rise of a use that is near its limit now. A far larger value is no share of a limit.
fn rise(steps: &Steps) -> Option<f64> {
    let (before, now) = (quantile(&steps.before, 0.75), quantile(&steps.now, 0.75));
    ((USE_MIN..2.0).contains(&now) && now - before >= RISE_MIN).then_some(now - before)
}

async fn finding(ask: &Asker<'_>, service: &str, used: &Use, mut labels: Labels, steps: &Steps) -> Result<Finding> {
    let (times, (resource, metric)) = (ask.times, used.names());
    labels.retain(|label| !is_reserved(&label.name));
    let series = used.query(&matchers_of(&labels), &times.window());
    let over = |ms: i64| format!("max({series})[{}:{}]", duration(ms), duration(times.step_ms));
    let median = format!("quantile_over_time(0.5, {})", over(times.before.ms()));
    let before = ask.figure("median share of the limit in the baseline", Signal::Metrics, median, times.before).await?;
    let max = format!("max_over_time({})", over(times.now.ms()));
    let now = ask.figure("max share of the limit", Signal::Metrics, max, times.now).await?;
    labels.retain(|label| is_host(&label.name) || has_word(&label.name, &["mountpoint", "device", "pool"]));
    labels.retain(|label| !is_opaque(&label.value));
    labels.sort_by_key(|label| preference(&label.name));
    labels.truncate(2);
    let text = format!(
        "{}{} has reached {} of its limit of {resource}{}, against {} in the baseline, by {}",
        if used.is_of_host() { "the host of " } else { "" },
        words::name(service),
        words::ratio(now.value),
        if labels.is_empty() { String::new() } else { format!(" ({})", words::labels(&labels)) },
        words::ratio(before.value),
        words::name(metric),
    );
    Ok(Finding {
        signal: Signal::Metrics,
        probe: Probe::Neighbours,
        text,
        score: 0.9,
        labels: [labels, vec![label("__name__", metric)]].concat(),
        show: rows::query(series, times.now),
        counts: vec![before, now],
        plot: Some(steps.plot(times, format!("share of the limit of {resource}"))),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::promql::parser::parse;

    #[test]
    fn gauges_count_by_the_words_of_their_names() {
        let resource = |metric: &str| Use::of_gauge(metric).map(|used| used.names().0);
        assert_eq!(resource("k8s_container_cpu_limit_utilization_ratio"), Some("CPU"));
        assert_eq!(resource("system_filesystem_utilization_ratio"), Some("disk"));
        assert_eq!(resource("mem_used_percent"), Some("memory"));
        for other in [
            "k8s_pod_cpu_utilization",
            "k8s_pod_memory_request_utilization",
            "process_runtime_cpython_cpu_utilization_ratio",
            "cache_hit_ratio",
            "cpu_usage",
        ] {
            assert_eq!(resource(other), None, "{other}");
        }
    }

    #[test]
    fn each_formula_is_a_query_also_with_odd_values() {
        let mut metrics = BTreeSet::from_iter(RATIOS.map(|(_, metric, _)| metric.to_owned()));
        metrics.insert("mem.used percent".to_owned());
        let uses = Use::all(&metrics);
        assert_eq!(uses.len(), RATIOS.len() + 1);
        for used in uses {
            let query = used.query(&[Matcher::equal("job", "a{}[]\"")], "2m");
            assert!(parse(&query).is_ok() && query.contains(r#"job="a{}[]\"""#), "{query}");
        }
    }

    #[test]
    fn only_a_use_that_is_high_and_new_counts() {
        let rises = |before: f64, now: [f64; 4]| rise(&Steps { before: vec![before; 20], now: now.into() }).is_some();
        assert!(rises(0.1, [0.1, 0.1, 0.9, 0.9]));
        assert!(
            !rises(0.8, [0.95; 4]) && !rises(0.1, [0.6; 4]) && !rises(f64::NAN, [0.9; 4]) && !rises(1.0, [40.0; 4])
        );
    }
}
