//! The ready jobs, against mocks of the API server and of a kubelet.
use serde_json::{Value, json};

use super::*;
use crate::targets::mock::{ApiServer, TOKEN};
use crate::targets::tests::{host_in, pod};

const READY_JOBS: &str = include_str!("../../../../../deploy/agents/node-jobs.yml");

fn node(name: &str, port: u16) -> Value {
    let status = json!({
        "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": port}},
    });
    json!({"kind": "Node", "metadata": {"name": name}, "status": status})
}

/// Job and URL of all targets, once there are so many.
async fn targets(board: &Board, count: usize) -> Vec<String> {
    let sources = eventually("the targets", || Some(board.status().sources).filter(|all| all.len() >= count)).await;
    sources.iter().map(|source| format!("{} {}", source.job, source.name)).collect()
}

#[tokio::test]
async fn the_ready_jobs_scrape_the_kubelet_the_exporter_and_the_annotated_pods_of_this_node() {
    let (dir, server, board) = (outbox_dir(), ApiServer::start().await, Board::default());
    let page = |request: &site::Request| (200, TEXT, format!("page{{path=\"{}\"}} 1\n", request.path()));
    let kubelet = Site::secure(move |request| match request.header("authorization") {
        Some(given) if given == format!("Bearer {TOKEN}") => page(request),
        _ => (401, TEXT, String::new()),
    })
    .await;
    let site = Site::plain(move |request| match request.header("authorization") {
        None => page(request),
        Some(_) => panic!("a pod has got the agent's token"),
    })
    .await;
    let pod = |name: &str, uid: &str, node: &str| {
        let mut pod = pod(name, uid, node);
        pod["status"]["hostIP"] = json!("127.0.0.1");
        pod
    };
    for name in [NODE, "node-2"] {
        let mut annotated = pod(&format!("web-on-{name}"), &format!("web-{name}"), name);
        annotated["metadata"]["labels"] = json!({"app": "web", "job": "own", "instance": "own"});
        annotated["metadata"]["annotations"] = json!({
            "prometheus.io/scrape": "true", "prometheus.io/port": site.port.to_string(), "prometheus.io/path": "/web",
        });
        annotated["spec"]["containers"][0]["ports"] =
            json!([{"containerPort": site.port}, {"containerPort": kubelet.port}]);
        server.apply(annotated);
        let mut exporter = pod(&format!("exporter-on-{name}"), &format!("exporter-{name}"), name);
        exporter["metadata"]["labels"] = json!({"app.kubernetes.io/name": "prometheus-node-exporter"});
        exporter["metadata"]["annotations"] = json!({"prometheus.io/scrape": "true"});
        exporter["spec"]["containers"][0]["ports"] = json!([{"name": "metrics", "containerPort": site.port}]);
        server.apply(exporter);
    }
    server.apply(pod("silent", "silent", NODE));
    server.write_account(dir.path(), "monitoring");
    std::fs::write(dir.path().join("token"), "expired").unwrap();
    let file = READY_JOBS.replace("/var/run/secrets/kubernetes.io/serviceaccount", dir.path().to_str().unwrap());
    let file =
        file.replace("scrape_interval: 30s", "scrape_interval: 1s").replace(":10250", &format!(":{}", kubelet.port));
    let (_scrapes, receiver) = start_one(dir.path(), &file, &host_in(dir.path(), &server), &board).await;

    let (secure, plain) = (format!("https://127.0.0.1:{}", kubelet.port), format!("127.0.0.1:{}", site.port));
    let expected = [
        format!("cadvisor {secure}/metrics/cadvisor"),
        format!("kubelet {secure}/metrics"),
        format!("kubernetes-pods http://{plain}/web"),
        format!("node-exporter http://{plain}/metrics"),
        format!("probes {secure}/metrics/probes"),
    ];
    assert_eq!(targets(&board, expected.len()).await, expected);
    let refusal =
        |source: &crate::board::SourceState| source.last_error.as_ref().is_some_and(|why| why.contains("401"));
    eventually("the kubelet's refusal", || board.status().sources.into_iter().find(refusal)).await;
    server.write_account(dir.path(), "monitoring");

    let of_kubelet = |path| vec![("path", path), ("metrics_path", path), ("job", "kubelet"), ("instance", NODE)];
    let of_pod = [("app", "web"), ("namespace", "shop"), ("pod", "web-on-node-1"), ("instance", &*plain)];
    for own in [
        of_kubelet("/metrics"),
        of_kubelet("/metrics/cadvisor"),
        of_kubelet("/metrics/probes"),
        vec![("path", "/metrics"), ("job", "node-exporter"), ("instance", NODE)],
        [&of_pod[..], &[("path", "/web"), ("job", "kubernetes-pods")]].concat(),
    ] {
        let expected = labels(&[&own[..], &[("__name__", "page"), ("node", NODE)]].concat());
        receiver.first(&format!("{expected:?}"), |series| series.labels() == expected).await;
    }
    let is_restricted = |path: &String| path.starts_with("/api/v1/pods?fieldSelector=spec.nodeName%3Dnode-1");
    assert!(server.requests().iter().all(is_restricted), "{:?}", server.requests());
}

#[tokio::test]
async fn only_this_node_and_the_endpoints_on_it_are_scraped() {
    let (dir, server, board) = (outbox_dir(), ApiServer::start().await, Board::default());
    let site = Site::plain(|_| (200, TEXT, String::new())).await;
    let port = json!([{"port": site.port}]);
    [NODE, "node-2"].into_iter().for_each(|name| server.apply(node(name, site.port)));
    for (name, node_name, behind) in [
        ("here", NODE, json!({})),
        ("there", "node-10", json!({"kind": "Pod", "name": NODE})),
        ("nowhere", "", json!({})),
        ("kubelet-here", "", json!({"kind": "Node", "name": NODE})),
        ("kubelet-there", "", json!({"kind": "Node", "name": "node-2"})),
    ] {
        let metadata = json!({"namespace": "shop", "name": name});
        let address =
            json!({"ip": "127.0.0.1", "addresses": ["127.0.0.1"], "nodeName": node_name, "targetRef": behind});
        server.apply(
            json!({"kind": "Endpoints", "metadata": metadata, "subsets": [{"addresses": [address], "ports": port}]}),
        );
        server.apply(json!({"kind": "EndpointSlice", "metadata": metadata, "endpoints": [address], "ports": port}));
    }
    let file = format!(
        "scrape_configs:
- job_name: j
  static_configs: [{{targets: ['127.0.0.1:{}']}}]
  kubernetes_sd_configs: [{{role: endpoints}}, {{role: endpointslice}}, {{role: node}}]
  relabel_configs:
  - source_labels: [__meta_kubernetes_endpoints_name, __meta_kubernetes_endpointslice_name]
    separator: _
    target_label: __metrics_path__
  - {{source_labels: [__meta_kubernetes_node_name], regex: (.+), target_label: __metrics_path__}}",
        site.port
    );
    let _running = start_one(dir.path(), &file, &host_in(dir.path(), &server), &board).await;
    let expected = ["_", "_here", "_kubelet-here", "here_", "kubelet-here_", NODE];
    assert_eq!(
        targets(&board, expected.len()).await,
        expected.map(|path| format!("j http://127.0.0.1:{}/{path}", site.port))
    );
}
