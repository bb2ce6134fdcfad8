//! Metrics of the surfaces. [`METRICS`] defines them once, for `/metrics` and for `docs/metrics.md`.
//!
//! [`Registry`] counts, and a scrape reads a [`Snapshot`] of it. Nothing here counts per fact. The tenant is the only
//! label with user text, and its values are bounded in number.
mod definition;
mod registry;
mod text;

use MetricKind::Counter;
pub use definition::{Definition, Label, Metric, MetricFamily, MetricKind, MetricSample, MetricsSource, Reading};
use trine_query::memory::QueryMemory;

pub(crate) use registry::{Registry, Snapshot, TenantCount};
pub use text::push_quoted;
pub(crate) use text::render;

pub use crate::text::number::push_float;

/// Metrics that this crate defines.
const METRICS: &[Metric<Snapshot>] = &[
    Metric::labelled(
        Counter,
        "trine_api_requests_total",
        &[("operation", ""), ("code", "")],
        "Requests answered, by operation and HTTP status.",
        |s| by_request(s, |count| count.requests as f64),
    ),
    Metric::labelled(
        Counter,
        "trine_api_request_seconds_total",
        &[("operation", ""), ("code", "")],
        "Time spent on requests, in seconds, by operation and HTTP status.",
        |s| by_request(s, |count| count.seconds),
    ),
    Metric::counter("trine_api_body_bytes_total", "Bytes of request bodies received, before decompression.", |s| {
        s.body_bytes as f64
    }),
    Metric::gauge(
        "trine_api_inflight_bytes",
        "Memory held by the bodies of requests in progress, encoded and decoded, in bytes.",
        |s| s.inflight_bytes as f64,
    ),
    Metric::counter(
        "trine_api_request_peaks_bytes_total",
        "Sum of the peak memory of the bodies of all requests, encoded and decoded, in bytes.",
        |s| s.request_peaks_bytes as f64,
    ),
    Metric::gauge("trine_api_query_bytes", "Memory held by running queries, without those of rules, in bytes.", |s| {
        s.query_bytes as f64
    }),
    Metric::gauge(
        "trine_api_query_bytes_max",
        "Memory that all running queries may hold together, in bytes. Small tenants have a reserve beyond it.",
        |s| s.query_bytes_max as f64,
    ),
    Metric::counter(
        "trine_api_query_refusals_total",
        "Times that a query was refused memory, because the query or the node had reached its limit.",
        |s| s.query_refusals as f64,
    ),
    Metric::counter(
        "trine_query_memory_peaks_bytes_total",
        "Sum of the peak memory of all queries that have ended, in bytes.",
        |s| s.query_peaks_bytes as f64,
    ),
    Metric::labelled(
        Counter,
        "trine_api_facts_total",
        &[("outcome", "accepted, repeated, conflict, demoted_conflict")],
        "Samples, log lines and spans that reached the shards, by outcome. Repeated ones were stored before. A conflict is \
         a sample whose series has another value at the same time. It is a demoted conflict if a demoted label told the two \
         series apart.",
        |s| s.outcomes.iter().map(|(outcome, count)| (vec![(*outcome).to_owned()], *count as f64)).collect(),
    ),
    Metric::labelled(
        Counter,
        "trine_api_rejected_facts_total",
        &[
            ("signal", "metrics, logs, traces"),
            (
                "reason",
                "invalid, invalid_histogram, invalid_series, invalid_span_id, invalid_stream, invalid_trace_id, \
                 line_too_long, metadata_too_large, resource_too_large, series_too_large, span_too_large, \
                 too_far_in_future, too_old, unsupported",
            ),
        ],
        "Samples, log lines and spans refused before they reached a shard, by signal and reason.",
        |s| {
            let row = |((signal, reason), count): (&(&str, &str), &u64)| {
                (vec![(*signal).to_owned(), (*reason).to_owned()], *count as f64)
            };
            s.rejected.iter().map(row).collect()
        },
    ),
    Metric::labelled(
        Counter,
        "trine_api_dropped_packets_total",
        &[
            ("listener", "jaeger_compact, jaeger_binary, syslog_udp"),
            ("reason", "not_thrift, truncated, too_deep, invalid, no_tenant, over_limit, unavailable"),
        ],
        "UDP packets whose spans or lines were not all stored, by port and reason.",
        |s| s.packets.iter().map(|(labels, count)| (labels.map(str::to_owned).to_vec(), *count as f64)).collect(),
    ),
    Metric::counter(
        "trine_api_cut_attributes_total",
        "Attribute keys and values of spans that were longer than `limits.span_attribute_bytes` and were cut.",
        |s| s.cut as f64,
    ),
    // Names of the old stack, for dashboards that watch it. Each counts what the original counts.
    Metric::labelled(
        Counter,
        "loki_distributor_bytes_received_total",
        &[("tenant", "")],
        "Bytes of log lines and their structured metadata received, after decompression, by tenant. Named as in Loki.",
        |s| by_tenant(s, |tenant| tenant.line_bytes),
    ),
    Metric::labelled(
        Counter,
        "loki_distributor_lines_received_total",
        &[("tenant", "")],
        "Log lines received, by tenant. Named as in Loki.",
        |s| by_tenant(s, |tenant| tenant.lines),
    ),
    Metric::labelled(
        Counter,
        "tempo_distributor_spans_received_total",
        &[("tenant", "")],
        "Spans received, by tenant. Named as in Tempo.",
        |s| by_tenant(s, |tenant| tenant.spans),
    ),
    Metric::labelled(
        Counter,
        "cortex_ingester_ingested_samples_total",
        &[("user", "")],
        "Samples and native histograms stored, by tenant. Named as in Mimir, but counted once and not once per replica.",
        |s| by_tenant(s, |tenant| tenant.samples),
    ),
];

fn by_request(snapshot: &Snapshot, value: fn(&registry::RequestCount) -> f64) -> Vec<Reading> {
    let requests = snapshot.requests.iter();
    requests.map(|((operation, code), count)| (vec![(*operation).to_owned(), code.to_string()], value(count))).collect()
}

/// Rows of the tenants with any such data.
fn by_tenant(snapshot: &Snapshot, value: fn(&TenantCount) -> u64) -> Vec<Reading> {
    let counted = snapshot.tenants.iter().map(|(tenant, count)| (tenant, value(count))).filter(|(_, count)| *count > 0);
    counted.map(|(tenant, count)| (vec![tenant.to_string()], count as f64)).collect()
}

/// Definitions of all metrics of this crate.
pub fn definitions() -> impl Iterator<Item = Definition> {
    METRICS.iter().map(|metric| metric.definition)
}

impl Registry {
    /// Families of this crate; `inflight_bytes` is what the budget of request bodies holds now.
    pub(crate) fn families(
        &self,
        inflight_bytes: usize,
        request_peaks_bytes: u64,
        queries: &QueryMemory,
    ) -> Vec<MetricFamily> {
        let snapshot = self.snapshot(inflight_bytes, request_peaks_bytes, queries);
        METRICS.iter().map(|metric| metric.family(&snapshot)).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn text_format() {
        let r = Registry::default();
        r.count_request("push", 204, Duration::from_millis(500));
        r.count_rejected("logs", "line_too_long", 2);
        r.count_tenant("a\"b", TenantCount { spans: 3, ..TenantCount::default() });
        let text = render(&r.families(1024, 0, &QueryMemory::unbounded()));
        assert!(text.contains(
            "# TYPE trine_api_requests_total counter\ntrine_api_requests_total{operation=\"push\",code=\"204\"} 1\n"
        ));
        assert!(text.contains("trine_api_rejected_facts_total{signal=\"logs\",reason=\"line_too_long\"} 2\n"));
        assert!(text.contains("trine_api_inflight_bytes 1024\n"));
        assert!(text.contains("tempo_distributor_spans_received_total{tenant=\"a\\\"b\"} 3\n"));
        assert!(!text.contains("loki_distributor_lines_received_total{"), "no logs came");
    }
}
