//! Span metrics and the service graph for the shop's history.
//!
//! The cluster counts only spans that have just ended. The shop therefore counts its older spans itself, with the
//! cluster's names and default buckets, as if it were one more shard.
use super::meter::Meter;
use super::visit::{Kind, Span};

/// Age from which on the cluster does not count a span: the default of `ingestion_time_range_slack`.
pub(super) const SLACK_MS: i64 = 30_000;
const INSTANCE: (&str, &str) = ("__metrics_gen_instance", "demo-history");
const SPAN_BOUNDS: [f64; 14] =
    [0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512, 1.024, 2.048, 4.096, 8.192, 16.384];
const EDGE_BOUNDS: [f64; 8] = [0.1, 0.2, 0.4, 0.8, 1.6, 3.2, 6.4, 12.8];

/// Counts the spans of one trace.
pub(super) fn count(meter: &mut Meter, trace: &[Span]) {
    for span in trace {
        count_span(meter, span);
        let service = span.pod.service;
        let caller = trace.iter().find(|other| Some(other.id) == span.parent);
        match (span.kind, caller) {
            (Kind::Server { .. }, Some(caller)) => count_edge(meter, [caller.pod.service, service, ""], caller, span),
            (Kind::Server { .. }, None) => count_edge(meter, ["user", service, "virtual_node"], span, span),
            (Kind::Database { system, .. }, _) => count_edge(meter, [service, system, "database"], span, span),
            (Kind::Client { .. }, _) => {}
        }
    }
}

fn count_span(meter: &mut Meter, span: &Span) {
    let name = span.name();
    let labels = [
        INSTANCE,
        ("service", span.pod.service),
        ("span_name", name.as_str()),
        ("span_kind", if matches!(span.kind, Kind::Server { .. }) { "SPAN_KIND_SERVER" } else { "SPAN_KIND_CLIENT" }),
        ("status_code", if span.error.is_some() { "STATUS_CODE_ERROR" } else { "STATUS_CODE_UNSET" }),
    ];
    meter.add("traces_spanmetrics_calls_total", &labels, 1.0);
    meter.observe("traces_spanmetrics_latency", &labels, &SPAN_BOUNDS, span, Some("traceID"));
}

fn count_edge(meter: &mut Meter, [client, server, connection]: [&str; 3], calling: &Span, serving: &Span) {
    let labels = [INSTANCE, ("client", client), ("server", server), ("connection_type", connection)];
    let labels = if connection.is_empty() { &labels[..3] } else { &labels[..] };
    meter.add("traces_service_graph_request_total", labels, 1.0);
    if serving.error.is_some() {
        meter.add("traces_service_graph_request_failed_total", labels, 1.0);
    }
    meter.observe("traces_service_graph_request_client_seconds", labels, &EDGE_BOUNDS, calling, None);
    meter.observe("traces_service_graph_request_server_seconds", labels, &EDGE_BOUNDS, serving, None);
}
