//! The file that Promtail's Helm chart makes by default, and the default job, against the same pods.
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use serde_json::json;
use trine_agent::line::Labels;
use trine_conformance::receiver::Receiver;
use trine_test_kit::{ApiServer, Http, Program, binary};

use super::{NODE, create, eventually, labels, owned_by, pod};

/// The chart's settings and rules, with the places of this test for its addresses and folders.
const CHART: &str = r"
server:
  log_level: info
  log_format: logfmt
  http_listen_port: 3101

clients:
  - url: @URL@/loki/api/v1/push
positions:
  filename: @DIR@/run/positions.yaml
scrape_configs:
  - job_name: kubernetes-pods
    pipeline_stages:
      - cri: {}
    kubernetes_sd_configs:
      - role: pod
    relabel_configs:
      - {source_labels: [@POD@_controller_name], regex: '([0-9a-z-.]+?)(-[0-9a-f]{8,10})?', target_label: __tmp_controller_name}
      - source_labels: [@POD@_label_app_kubernetes_io_name, @POD@_label_app, __tmp_controller_name, @POD@_name]
        regex: ^;*([^;]+)(;.*)?$
        target_label: app
      - source_labels: [@POD@_label_app_kubernetes_io_instance, @POD@_label_instance]
        regex: ^;*([^;]+)(;.*)?$
        target_label: instance
      - source_labels: [@POD@_label_app_kubernetes_io_component, @POD@_label_component]
        regex: ^;*([^;]+)(;.*)?$
        target_label: component
      - {action: replace, source_labels: [@POD@_node_name], target_label: node_name}
      - {action: replace, source_labels: [__meta_kubernetes_namespace], target_label: namespace}
      - {action: replace, source_labels: [namespace, app], separator: /, replacement: $1, target_label: job}
      - {action: replace, source_labels: [@POD@_name], target_label: pod}
      - {action: replace, source_labels: [@POD@_container_name], target_label: container}
      - source_labels: [@POD@_uid, @POD@_container_name]
        separator: /
        replacement: @DIR@/pods/*$1/*.log
        target_label: __path__
      - source_labels:
          - @POD@_annotationpresent_kubernetes_io_config_hash
          - @POD@_annotation_kubernetes_io_config_hash
          - @POD@_container_name
        separator: /
        regex: true/(.*)
        replacement: @DIR@/pods/*$1/*.log
        target_label: __path__

limits_config:

tracing:
  enabled: false
";

/// Makes the pods with their logs, and returns the labels that each line must get.
async fn create_pods(dir: &Path, api: &ApiServer) -> BTreeMap<String, Labels> {
    let mut named = pod("web-0", NODE);
    named["metadata"]["labels"] =
        json!({"app.kubernetes.io/name": "web", "app": "old", "instance": "blue", "component": "ui"});
    let mut deployed = pod("cart-5d9f8c7b6d-x1", NODE);
    deployed["metadata"]["ownerReferences"] = owned_by("cart-5d9f8c7b6d");
    let mut mirror = pod("etcd", NODE);
    mirror["metadata"]["annotations"] = json!({"kubernetes.io/config.hash": "hash"});
    let (named, deployed) = (create(api, named).await, create(api, deployed).await);
    api.apply(mirror).await;
    api.apply(pod("elsewhere", "node-2")).await;
    let mut expected = BTreeMap::new();
    for (name, uid, app, more) in [
        ("web-0", named.as_str(), "web", &[("instance", "blue"), ("component", "ui")][..]),
        ("cart-5d9f8c7b6d-x1", deployed.as_str(), "cart", &[]),
        ("etcd", "hash", "etcd", &[]),
    ] {
        let file = dir.join(format!("pods/shop_{name}_{uid}/main/0.log"));
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(&file, format!("2026-01-02T03:04:05Z stderr P from \n2026-01-02T03:04:05Z stderr F {name}\n"))
            .unwrap();
        let job = format!("shop/{app}");
        let own = [("pod", name), ("app", app), ("job", &job), ("filename", file.to_str().unwrap())];
        let common = [("namespace", "shop"), ("container", "main"), ("node_name", NODE), ("stream", "stderr")];
        expected.insert(format!("from {name}"), labels(&[&own[..], &common, more].concat()));
    }
    expected
}

/// Starts an agent that reads only in `dir`, and waits for three lines.
async fn start(arguments: &[&str], dir: &Path, receiver: &Receiver) -> Program {
    let mut command = Command::new(binary());
    command.args(arguments).env("HOSTNAME", NODE).current_dir(dir);
    for name in ["pods", "journal", "docker"] {
        command.arg(format!("--{name}-dir")).arg(dir.join(name));
    }
    let agent = Program::start("agent", &mut command, dir);
    eventually("three lines", || (receiver.entries().len() >= 3).then_some(())).await;
    agent
}

fn by_text(receiver: &Receiver) -> Vec<(String, Labels)> {
    let entries = receiver.entries().into_iter();
    let mut lines: Vec<_> =
        entries.map(|((_, labels), entry)| (String::from_utf8(entry.line).unwrap(), labels)).collect();
    lines.sort();
    lines
}

pub(super) async fn the_chart_and_the_default_job_give_the_same_labels(api: &ApiServer) {
    let dir = api.dir().join("host");
    let expected = Vec::from_iter(create_pods(&dir, api).await);

    let receiver = Receiver::start();
    let text = CHART.replace("@URL@", &receiver.url).replace("@DIR@", dir.to_str().unwrap());
    std::fs::write(dir.join("promtail.yaml"), text.replace("@POD@", "__meta_kubernetes_pod")).unwrap();
    let mut agent = start(&["-config.file=promtail.yaml"], &dir, &receiver).await;
    assert_eq!(Http::new(&format!("http://{}:3101", super::POD_IP)).get("/metrics", &[]).await.status, 200);
    agent.stop().await;
    assert!(dir.join("run").is_dir(), "the chart has no other folder that can be written");
    assert_eq!(by_text(&receiver), expected);

    let receiver = Receiver::start();
    start(&["agent", "--url", &receiver.url, "--state-dir", "state"], &dir, &receiver).await.stop().await;
    assert_eq!(by_text(&receiver), expected);
}
