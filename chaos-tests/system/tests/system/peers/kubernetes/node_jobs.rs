//! The agent scrapes the kubelet, the pods and the endpoints of its own node.
use std::net::SocketAddr;
use std::path::Path;

use prost::Message;
use serde_json::{Value, json};
use trine_agent::line::Labels;
use trine_protocol::remote_write::WriteRequest;
use trine_test_kit::mock::reply;
use trine_test_kit::{ApiServer, Mock, Program};

use super::{NODE, NODE_IP, POD_IP, TOKEN_FILE, eventually, labels, pod};
use crate::harness::Agent;
use crate::peers::monitors::servers::Servers;
use crate::peers::{items, text};

const READY_JOBS: &str = include_str!("../../../../../../deploy/agents/node-jobs.yml");

#[tokio::test]
async fn the_agent_scrapes_the_targets_of_its_node() {
    let Some(api) = ApiServer::around_test() else { return };
    api.install_roles("monitoring", &["agent.enabled=true", "agent.metrics.enabled=true", "rbac.monitors=true"]).await;
    let site = Mock::start_at(SocketAddr::new(POD_IP.parse().unwrap(), 0), |request| async move {
        let page = format!("orders_total{{path={:?}}} 1\n", request.path);
        reply(200, &[("content-type", "text/plain; version=0.0.4")], page)
    });
    the_ready_jobs_scrape_the_kubelet_the_exporter_and_the_annotated_pods(&api, site.address).await;
    only_this_node_and_the_endpoints_on_it_are_scraped(&api, site.address).await;
    assert!(
        site.requests().iter().all(|request| request.header("authorization").is_empty()),
        "a pod has got the token"
    );
    api.assert_nothing_forbidden();
}

/// Starts the agent with these jobs, and returns the receiver of its samples.
async fn start(agent: &Agent, jobs: &str, kubeconfig: &Path) -> (Program, Mock) {
    let receiver = Mock::start(|_| reply(200, &[], ""));
    agent.write("jobs.yml", jobs);
    let cluster = format!("--kubeconfig={}", kubeconfig.display());
    let arguments = ["--url", &receiver.url, "--scrape-config-file", "jobs.yml", "--node-name", NODE, &cluster];
    (agent.start(&arguments).await, receiver)
}

/// Waits until the targets have exactly these jobs and URLs.
async fn has_targets(agent: &Agent, expected: &[String]) {
    let describe = |source: &Value| format!("{} {}", text(&source["job"]), text(&source["name"]));
    let holds = |status: &Value| items(&status["sources"]).iter().map(describe).eq(expected.iter().cloned());
    agent.status(&format!("the targets {expected:?}"), holds).await;
}

fn series(receiver: &Mock) -> Vec<Labels> {
    let messages = receiver.requests().into_iter().map(|sent| snap::raw::Decoder::new().decompress_vec(&sent.body));
    let series = messages.flat_map(|message| WriteRequest::decode(&message.unwrap()[..]).unwrap().timeseries);
    series.map(|series| series.labels.into_iter().map(|label| (label.name, label.value)).collect()).collect()
}

async fn the_ready_jobs_scrape_the_kubelet_the_exporter_and_the_annotated_pods(api: &ApiServer, site: SocketAddr) {
    let token = api.mount_account("monitoring", "trine-agent").await;
    let mut servers = Servers::new(api, &token);
    let kubelet = servers.start_kubelet(NODE_IP).await;
    for name in [NODE, "node-2"] {
        let mut annotated = pod(&format!("web-on-{name}"), name);
        annotated["metadata"]["labels"] = json!({"app": "web", "job": "own", "instance": "own"});
        annotated["metadata"]["annotations"] = json!({
            "prometheus.io/scrape": "true", "prometheus.io/port": site.port().to_string(), "prometheus.io/path": "/web",
        });
        annotated["spec"]["containers"][0]["ports"] =
            json!([{"containerPort": site.port()}, {"containerPort": kubelet.port()}]);
        api.apply(annotated).await;
        let mut exporter = pod(&format!("exporter-on-{name}"), name);
        exporter["metadata"]["labels"] = json!({"app.kubernetes.io/name": "prometheus-node-exporter"});
        exporter["metadata"]["annotations"] = json!({"prometheus.io/scrape": "true"});
        exporter["spec"]["containers"][0]["ports"] = json!([{"name": "metrics", "containerPort": site.port()}]);
        api.apply(exporter).await;
    }
    api.apply(pod("silent", NODE)).await;
    std::fs::write(TOKEN_FILE, "expired").unwrap();
    let (agent, jobs) = (Agent::new(), READY_JOBS.replace("scrape_interval: 30s", "scrape_interval: 1s"));
    let (_program, receiver) = start(&agent, &jobs, &api.kubeconfig("monitoring", "trine-agent").await).await;

    let (secure, plain) = (format!("https://{kubelet}"), site.to_string());
    let expected = [
        format!("cadvisor {secure}/metrics/cadvisor"),
        format!("kubelet {secure}/metrics"),
        format!("kubernetes-pods http://{plain}/web"),
        format!("node-exporter http://{plain}/metrics"),
        format!("probes {secure}/metrics/probes"),
    ];
    has_targets(&agent, &expected).await;
    let is_refused = |source: &Value| text(&source["last_error"]).contains("401");
    agent.status("the kubelet's refusal", |status| items(&status["sources"]).iter().any(is_refused)).await;
    std::fs::write(TOKEN_FILE, token).unwrap();

    let of_kubelet = |path| vec![("path", path), ("metrics_path", path), ("job", "kubelet"), ("instance", NODE)];
    let of_pod = [("app", "web"), ("namespace", "shop"), ("pod", "web-on-node-1"), ("instance", &*plain)];
    for own in [
        of_kubelet("/metrics"),
        of_kubelet("/metrics/cadvisor"),
        of_kubelet("/metrics/probes"),
        vec![("path", "/metrics"), ("job", "node-exporter"), ("instance", NODE)],
        [&of_pod[..], &[("path", "/web"), ("job", "kubernetes-pods")]].concat(),
    ] {
        let expected = labels(&[&own[..], &[("__name__", "orders_total"), ("node", NODE)]].concat());
        eventually(&format!("{expected:?}"), || series(&receiver).contains(&expected).then_some(())).await;
    }
    for request in api.requests() {
        assert!(request.target.starts_with("/api/v1/pods?fieldSelector=spec.nodeName%3Dnode-1"), "{request:?}");
    }
}

async fn only_this_node_and_the_endpoints_on_it_are_scraped(api: &ApiServer, site: SocketAddr) {
    for name in [NODE, "node-2"] {
        let status = json!({
            "addresses": [{"type": "InternalIP", "address": site.ip()}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": site.port()}},
        });
        api.apply(json!({"kind": "Node", "metadata": {"name": name}, "status": status})).await;
    }
    let ports = json!([{"port": site.port()}]);
    for (name, mut address) in [
        ("here", json!({"nodeName": NODE})),
        ("there", json!({"nodeName": "node-10", "targetRef": {"kind": "Pod", "name": NODE}})),
        ("nowhere", json!({})),
        ("kubelet-here", json!({"targetRef": {"kind": "Node", "name": NODE}})),
        ("kubelet-there", json!({"targetRef": {"kind": "Node", "name": "node-2"}})),
    ] {
        let metadata = json!({"namespace": "shop", "name": name});
        let mut slice = json!({
            "kind": "EndpointSlice", "metadata": metadata, "addressType": "IPv4", "endpoints": [address], "ports": ports,
        });
        slice["endpoints"][0]["addresses"] = json!([site.ip()]);
        api.apply(slice).await;
        address["ip"] = json!(site.ip());
        let subsets = json!([{"addresses": [address], "ports": ports}]);
        api.apply(json!({"kind": "Endpoints", "metadata": metadata, "subsets": subsets})).await;
    }
    let file = format!(
        "scrape_configs:
- job_name: j
  static_configs: [{{targets: ['{site}']}}]
  kubernetes_sd_configs: [{{role: endpoints}}, {{role: endpointslice}}, {{role: node}}]
  relabel_configs:
  - source_labels: [__meta_kubernetes_endpoints_name, __meta_kubernetes_endpointslice_name]
    separator: _
    target_label: __metrics_path__
  - {{source_labels: [__meta_kubernetes_node_name], regex: (.+), target_label: __metrics_path__}}"
    );
    // The agent's own role has no right to read nodes and endpoints.
    let agent = Agent::new();
    let _running = start(&agent, &file, &api.kubeconfig("monitoring", "trine").await).await;
    let paths = ["_", "_here", "_kubelet-here", "here_", "kubelet-here_", NODE];
    has_targets(&agent, &paths.map(|path| format!("j http://{site}/{path}"))).await;
}
