//! Trine's client and agent against a real API server, with the rights that the Helm chart gives them.
//!
//! A server needs seconds to start, so each test has several parts.
mod credentials;
mod discovery;
mod node_jobs;
mod operator;
mod pod_logs;
mod promtail_chart;
mod service_accounts;

use serde_json::{Value, json};
use trine_agent::line::Labels;
use trine_test_kit::{ApiServer, until};

use super::{TIMEOUT, text};

const NODE: &str = "node-1";
const NODE_IP: &str = "10.77.0.11";
const POD_IP: &str = "10.77.1.1";
/// Token of the account that [`ApiServer::mount_account`] has mounted.
const TOKEN_FILE: &str = "/run/secrets/kubernetes.io/serviceaccount/token";
/// Kinds of the Prometheus operator, each with its resource and version.
const OPERATOR_KINDS: [[&str; 3]; 6] = [
    ["Prometheus", "prometheuses", "v1"],
    ["PrometheusRule", "prometheusrules", "v1"],
    ["ServiceMonitor", "servicemonitors", "v1"],
    ["PodMonitor", "podmonitors", "v1"],
    ["Probe", "probes", "v1"],
    ["ScrapeConfig", "scrapeconfigs", "v1alpha1"],
];

/// Gives the test the account of a node that may run monitors. Returns its token.
pub(super) async fn become_node(api: &ApiServer) -> String {
    api.install_roles("monitoring", &["rbac.monitors=true"]).await;
    api.mount_account("monitoring", "trine").await
}

/// Defines the operator's kinds, apart from some. They accept any fields, because the schemas are not ours.
pub(super) async fn define_operator_kinds(api: &ApiServer, except: &[&str]) {
    const GROUP: &str = "monitoring.coreos.com";
    let kinds = || OPERATOR_KINDS.iter().filter(|[kind, ..]| !except.contains(kind));
    for [kind, plural, version] in kinds() {
        let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
        let spec = json!({
            "group": GROUP,
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [{"name": version, "served": true, "storage": true, "schema": schema}],
        });
        let metadata = json!({"name": format!("{plural}.{GROUP}")});
        api.apply(json!({"kind": "CustomResourceDefinition", "metadata": metadata, "spec": spec})).await;
    }
    for [_, plural, version] in kinds() {
        api.get(&format!("/apis/{GROUP}/{version}/{plural}?resourceVersion=0")).await;
    }
}

/// Applies objects in YAML, which `---` separates.
async fn apply_yaml(api: &ApiServer, objects: &str) {
    for object in objects.split("---") {
        api.apply(serde_saphyr::from_str(object).unwrap()).await;
    }
}

/// A running pod of the namespace `shop` with the container `main`.
fn pod(name: &str, node: &str) -> Value {
    json!({
        "kind": "Pod",
        "metadata": {"namespace": "shop", "name": name},
        "spec": {"nodeName": node, "containers": [{"name": "main", "image": "shop"}]},
        "status": {"phase": "Running", "podIP": POD_IP, "hostIP": NODE_IP},
    })
}

/// The `ownerReferences` of an object that a ReplicaSet controls.
fn owned_by(replica_set: &str) -> Value {
    json!([{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": replica_set, "uid": "1", "controller": true}])
}

/// Applies an object, and returns the uid that the server has given it.
async fn create(api: &ApiServer, object: Value) -> String {
    text(&api.apply(object).await["metadata"]["uid"]).to_owned()
}

/// Ends a part of a test: waits for the end of its watches, and deletes its pods.
async fn clear(api: &ApiServer) {
    api.watches_are(0).await;
    api.delete_all("Pod", "shop").await;
}

fn lists_count(api: &ApiServer) -> usize {
    api.requests().iter().filter(|request| request.verb == "list" && request.status == 200).count()
}

fn labels(pairs: &[(&str, &str)]) -> Labels {
    pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Looks again and again until there is a value.
async fn eventually<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    until(what, TIMEOUT, || std::future::ready(look().ok_or_else(String::new))).await
}
