//! Type, unit and help of the shop's metrics.
use trine_protocol::remote_write::Metadata;

use super::shop::{CPU, DURATION, MEMORY};

// Numbers of the types in remote write.
const COUNTER: i32 = 1;
const GAUGE: i32 = 2;
const HISTOGRAM: i32 = 3;

pub(super) fn all() -> Vec<Metadata> {
    let all = [
        (MEMORY, GAUGE, "bytes", "Memory that the container uses."),
        (CPU, COUNTER, "seconds", "CPU time that the container has used."),
        (DURATION, HISTOGRAM, "seconds", "Time that the server took to answer a request."),
        ("traces_spanmetrics_calls_total", COUNTER, "", "Spans by service, name, kind and status."),
        ("traces_spanmetrics_latency", HISTOGRAM, "seconds", "Duration of spans."),
        ("traces_service_graph_request_total", COUNTER, "", "Requests between two services."),
        ("traces_service_graph_request_failed_total", COUNTER, "", "Failed requests between two services."),
        ("traces_service_graph_request_client_seconds", HISTOGRAM, "seconds", "Duration of requests at the client."),
        ("traces_service_graph_request_server_seconds", HISTOGRAM, "seconds", "Duration of requests at the server."),
    ];
    all.map(|(name, kind, unit, help)| Metadata { kind, name: name.into(), help: help.into(), unit: unit.into() })
        .into()
}
