//! Tests of the binary with programs that are not ours: Debian's Prometheus, its node exporter and promtool,
//! OpenTelemetry's Python SDK, clients of Jaeger and Zipkin, and recorded or published data sent as their agents send it.
//!
//! A test writes through the first node and asks every node. Tests of a protocol have one node, or as many as
//! `TRINE_PEER_NODES` says. Tests of the cluster always have three.
mod access;
mod across;
mod by_label;
mod deleted_tenants;
pub(crate) mod deleted_traces;
mod deletion;
pub(crate) mod drop_rules;
mod grafana_clients;
mod grafana_first_contact;
mod ha_pairs;
mod kept_reads;
mod kubernetes;
mod kubernetes_events;
mod limits;
mod log_agents;
mod log_clients;
mod loghub_push;
mod long_traces;
mod mcp;
mod monitors;
mod on_call;
mod otel_sdk_traces;
mod outages;
mod patterns;
mod prometheus;
mod prometheus_reads;
mod prometheus_remote_write;
mod promtool;
mod receivers;
mod saving_commands;
mod scraping;
mod service_graph;
mod shop_jsonl;
mod slow_rules;
mod syslog;
mod tail;
mod traceql;
mod usage;

use std::ffi::OsStr;
use std::process::Command;
use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};
use trine_test_kit::{Cluster, Http, Node, binary, judges_time, until};

/// The directory with the clients in Python and JavaScript.
const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/system/peers");
/// Time limit of each wait. A debug build on two busy cores is slow.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Starts the nodes for a test of a protocol.
async fn protocol_cluster(settings: &[&str]) -> Cluster {
    let count = std::env::var("TRINE_PEER_NODES").map_or(1, |n| n.parse().expect("TRINE_PEER_NODES is a count"));
    let cluster = Cluster::builder(count).settings(settings).start().await;
    cluster.settle().await;
    cluster
}

/// Starts three nodes, and waits until the balancer has nothing left to do.
async fn settled_cluster(settings: &[&str]) -> Cluster {
    let cluster = Cluster::three(settings).await;
    cluster.settle().await;
    cluster
}

/// Returns the last node. In a cluster of several, clients do not write to it.
fn last(cluster: &Cluster) -> &Node {
    cluster.nodes.last().expect("a cluster has a node")
}

/// Returns the time within which every node must know a change of settings or tokens.
fn spread_timeout() -> Duration {
    if judges_time() { Duration::from_secs(5) } else { TIMEOUT }
}

/// Returns the command of a client. It uses no proxy, because the usual exceptions lack the addresses of nodes.
fn client(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    command.env("no_proxy", "*").env("NO_PROXY", "*");
    command
}

/// Returns a command of the binary under test that asks `node`.
fn trine(node: &Node, arguments: &[&str]) -> Command {
    let mut command = client(binary());
    command.args(arguments).env("TRINE_URL", &node.url);
    command
}

/// Begins a request with any method.
fn request(of: &Http, method: Method, path: &str) -> reqwest::RequestBuilder {
    let client = reqwest::Client::builder().no_proxy().build().expect("an HTTP client can be built");
    client.request(method, format!("{}{path}", of.base()))
}

/// Calls the admin API with a token.
pub(crate) async fn admin(of: &Http, token: &str, method: Method, path: &str, body: Value) -> Value {
    let reply = request(of, method, path).bearer_auth(token).json(&body).send().await.expect("the node answers");
    let (status, text) = (reply.status(), reply.text().await.expect("a body"));
    assert!(status.is_success(), "{path}: {status} {text}");
    serde_json::from_str(&text).expect("JSON")
}

/// Waits until a new cluster has agreed on its settings.
pub(crate) async fn until_settings(cluster: &Cluster) {
    for node in &cluster.nodes {
        until("settings of the new cluster", TIMEOUT, || node.http.try_json("/admin/v1/settings", &[])).await;
    }
}

/// Waits until every change of the settings is past its delay.
pub(crate) async fn until_in_force(cluster: &Cluster) {
    until("the changed settings", TIMEOUT, || async {
        let changes = cluster.http.json("/admin/v1/settings", &[]).await["changes"].take();
        let is_waiting = items(&changes).iter().any(|change| change["state"] == "waiting");
        if is_waiting { Err(changes.to_string()) } else { Ok(()) }
    })
    .await;
}

/// Changes the settings of a tenant.
async fn set(cluster: &Cluster, tenant: &str, settings: Value) {
    until_settings(cluster).await;
    let request = json!({"tenant": tenant, "settings": settings});
    admin(&cluster.http, "", Method::PATCH, "/admin/v1/settings", request).await;
}

/// Returns the field `data` of an answer.
async fn data(server: &Http, path: &str, query: &[(&str, &str)]) -> Result<Value, String> {
    Ok(server.try_json(path, query).await?["data"].take())
}

fn items(array: &Value) -> &[Value] {
    array.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
