//! A cluster with the objects of kube-prometheus, and with pods behind their Services.
//!
//! An object gets an address or a port only after a server of the test listens there.
use std::net::SocketAddr;
use std::path::Path;

use serde_json::{Value, json};
use trine_test_kit::ApiServer;

use super::servers::Servers;
use super::{items, text};
use crate::peers::kubernetes::{become_node, define_operator_kinds};

/// Name of the only node.
pub(super) const NODE: &str = "worker";
/// The only Service with two pods.
pub(super) const ALERTMANAGERS: &str = "alertmanager-main";
const SCRAPE_INTERVAL: &str = "3s";
/// A debug build needs this time for all rules on a busy machine. A group that falls behind sends no new alerts.
const EVALUATION_INTERVAL: &str = "10s";
/// Services that the monitors expect from Kubernetes itself.
const CONTROL_PLANE: [&str; 4] = [
    "{metadata: {namespace: default, name: kubernetes}, spec: {ports: [{name: https}]}}",
    "{metadata: {namespace: kube-system, name: kube-dns, labels: {k8s-app: kube-dns}},
      spec: {ports: [{name: metrics}]}}",
    "{metadata: {namespace: kube-system, name: manager, labels: {app.kubernetes.io/name: kube-controller-manager}},
      spec: {ports: [{name: https-metrics}]}}",
    "{metadata: {namespace: kube-system, name: scheduler, labels: {app.kubernetes.io/name: kube-scheduler}},
      spec: {ports: [{name: https-metrics}]}}",
];

/// One port of a pod or of the kubelet.
pub(super) struct Endpoint {
    pub(super) namespace: String,
    pub(super) service: String,
    pub(super) pod: Option<String>,
    pub(super) port_name: String,
    pub(super) address: SocketAddr,
}

pub(super) struct Kubernetes {
    pub(super) api: ApiServer,
    pub(super) servers: Servers,
    endpoints: Vec<Endpoint>,
}

impl Kubernetes {
    /// Starts the servers, and applies the files of `corpus` with shorter intervals.
    pub(super) async fn start(api: ApiServer, corpus: &Path) -> Self {
        define_operator_kinds(&api, &[]).await;
        let servers = Servers::new(&api, &become_node(&api).await);
        let mut this = Self { api, servers, endpoints: Vec::new() };
        this.add_node().await;
        for service in CONTROL_PLANE {
            this.add_service(parse(service)).await;
        }
        for entry in std::fs::read_dir(corpus).expect("the corpus is a directory") {
            let path = entry.expect("the corpus can be listed").path();
            if path.extension().is_some_and(|extension| extension == "yaml") {
                this.add(parse(&std::fs::read_to_string(path).expect("the corpus can be read"))).await;
            }
        }
        this
    }

    /// Endpoints of a Service at the port with this name.
    pub(super) fn endpoints(&self, service: &str, port_name: &str) -> Vec<&Endpoint> {
        self.endpoints.iter().filter(|at| at.service == service && at.port_name == port_name).collect()
    }

    async fn add(&mut self, mut object: Value) {
        let kind = text(&object["kind"]).to_owned();
        let spec = &mut object["spec"];
        match kind.as_str() {
            "Service" => return self.add_service(object).await,
            "ServiceMonitor" => items_mut(&mut spec["endpoints"]).for_each(adapt_endpoint),
            "PrometheusRule" => items_mut(&mut spec["groups"]).for_each(|group| drop(remove(group, "interval"))),
            "Prometheus" => {
                spec["scrapeInterval"] = SCRAPE_INTERVAL.into();
                spec["evaluationInterval"] = EVALUATION_INTERVAL.into();
            }
            other => panic!("an object of the kind {other} may lead to an address that is not the test's"),
        }
        self.api.apply(object).await;
    }

    /// Adds the node, but not the Service that the operator would maintain for its kubelet.
    async fn add_node(&mut self) {
        let address = self.servers.start_kubelet("10.77.0.11").await;
        let status = json!({
            "addresses": [{"type": "InternalIP", "address": address.ip()}],
            "conditions": [{"type": "Ready", "status": "True"}],
        });
        self.api.apply(json!({"kind": "Node", "metadata": {"name": NODE}, "status": status})).await;
        let [namespace, service, port_name] = ["kube-system", "kubelet", "https-metrics"].map(str::to_owned);
        self.endpoints.push(Endpoint { namespace, service, pod: None, port_name, address });
    }

    async fn add_service(&mut self, mut service: Value) {
        let name = text(&service["metadata"]["name"]).to_owned();
        for replica in 0..if name == ALERTMANAGERS { 2 } else { 1 } {
            service["spec"]["ports"] = self.add_pod(&service, &format!("{name}-{replica}")).await;
        }
        service["kind"] = "Service".into();
        // The API server maintains this one itself.
        if name != "kubernetes" {
            self.api.apply(service).await;
        }
    }

    /// Adds a pod with a server for each port of the Service, and a slice for this pod. Returns the ports.
    async fn add_pod(&mut self, service: &Value, pod: &str) -> Value {
        let [namespace, name] = ["namespace", "name"].map(|key| text(&service["metadata"][key]));
        let mut ports = Vec::new();
        let mut container_ports = Vec::new();
        for port_name in items(&service["spec"]["ports"]).iter().map(|port| text(&port["name"])) {
            let address = self.servers.start().await;
            ports.push(json!({"name": port_name, "port": address.port()}));
            container_ports.push(json!({"name": port_name, "containerPort": address.port()}));
            let [namespace, service, port_name] = [namespace, name, port_name].map(str::to_owned);
            self.endpoints.push(Endpoint { namespace, service, pod: Some(pod.to_owned()), port_name, address });
        }
        let ip = self.endpoints.last().map(|endpoint| endpoint.address.ip());
        self.api
            .apply(json!({
                "kind": "Pod",
                "metadata": {"namespace": namespace, "name": pod},
                "spec": {"nodeName": NODE, "containers": [{"name": "main", "image": "shop", "ports": container_ports}]},
                "status": {"phase": "Running", "podIP": ip},
            }))
            .await;
        self.api
            .apply(json!({
                "kind": "EndpointSlice",
                "metadata": {"namespace": namespace, "name": pod, "labels": {"kubernetes.io/service-name": name}},
                "addressType": "IPv4",
                "ports": ports,
                "endpoints": [{"addresses": [ip], "targetRef": {"kind": "Pod", "namespace": namespace, "name": pod}}],
            }))
            .await;
        ports.into()
    }
}

/// Gives an endpoint of a monitor the common interval.
fn adapt_endpoint(endpoint: &mut Value) {
    remove(endpoint, "interval");
    remove(endpoint, "scrapeTimeout");
}

fn parse(yaml: &str) -> Value {
    serde_saphyr::from_str(yaml).unwrap_or_else(|e| panic!("{e}: {yaml}"))
}

fn remove(object: &mut Value, key: &str) -> Option<Value> {
    object.as_object_mut()?.remove(key)
}

fn items_mut(array: &mut Value) -> impl Iterator<Item = &mut Value> {
    array.as_array_mut().into_iter().flatten()
}
