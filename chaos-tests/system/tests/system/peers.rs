//! End-to-end tests of the binary with programs that are not ours: Debian's Prometheus, its node exporter and promtool,
//! OpenTelemetry's Python SDK, clients of Jaeger and Zipkin, and recorded or published data sent as their agents send it.
//!
//! Each test starts three nodes, writes through node 1, and asks every node.
mod access;
mod deletion;
mod grafana_first_contact;
mod ha_pairs;
#[allow(dead_code, unused_imports, reason = "shared with other tests, which use all of it")]
#[path = "../common/harness.rs"]
mod harness;
mod limits;
mod log_agents;
mod log_clients;
mod loghub_push;
#[path = "../../../actors/src/collect/kubernetes/mock.rs"]
mod mock;
mod monitors;
mod otel_sdk_traces;
mod patterns;
mod prometheus_reads;
mod prometheus_remote_write;
mod promtool;
mod receivers;
mod scraping;
mod service_graph;
mod shop_jsonl;
mod syslog;
mod tail;
mod traceql;
