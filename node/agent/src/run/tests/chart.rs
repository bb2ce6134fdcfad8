//! The file that Promtail's Helm chart makes by default, and the default job, against the same pods.
use std::collections::BTreeMap;

use clap::Parser;
use serde_json::json;

use super::*;
use crate::targets::mock::ApiServer;
use crate::targets::tests::{NODE, labels, pod};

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

#[derive(Parser)]
enum Line {
    Agent(Options),
}

/// Makes the pods with their logs, and returns the labels that each line must get.
fn create_pods(site: &Site, api: &ApiServer) -> BTreeMap<String, crate::line::Labels> {
    let mut named = pod("web-0", "u1", NODE);
    named["metadata"]["labels"] =
        json!({"app.kubernetes.io/name": "web", "app": "old", "instance": "blue", "component": "ui"});
    let mut deployed = pod("cart-5d9f8c7b6d-x1", "u2", NODE);
    deployed["metadata"]["ownerReferences"] =
        json!([{"kind": "ReplicaSet", "name": "cart-5d9f8c7b6d", "controller": true}]);
    let mut mirror = pod("etcd", "u3", NODE);
    mirror["metadata"]["annotations"] = json!({"kubernetes.io/config.hash": "hash"});
    [named, deployed, mirror, pod("elsewhere", "u4", "node-2")].into_iter().for_each(|pod| api.apply(pod));
    let mut expected = BTreeMap::new();
    for (name, uid, app, more) in [
        ("web-0", "u1", "web", &[("instance", "blue"), ("component", "ui")][..]),
        ("cart-5d9f8c7b6d-x1", "u2", "cart", &[]),
        ("etcd", "hash", "etcd", &[]),
    ] {
        let file = site.path(&format!("pods/shop_{name}_{uid}/main/0.log"));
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

fn by_text(lines: Vec<Received>) -> BTreeMap<String, crate::line::Labels> {
    lines.into_iter().map(|line| (String::from_utf8(line.text).unwrap(), line.labels)).collect()
}

#[tokio::test]
async fn the_chart_and_the_default_job_give_the_same_labels() {
    let (site, api) = (Site::new(), ApiServer::start().await);
    let expected = create_pods(&site, &api);
    let kubeconfig = Some(api.write_kubeconfig(site.0.path()));
    let pods_dir = Some(site.path("pods"));
    let variables = |name: &str| (name == "HOSTNAME").then(|| NODE.to_owned());

    let receiver = Mock::start();
    let text = CHART.replace("@URL@", &receiver.url()).replace("@DIR@", site.0.path().to_str().unwrap());
    std::fs::write(site.path("promtail.yaml"), text.replace("@POD@", "__meta_kubernetes_pod")).unwrap();
    let flag = format!("-config.file={}", site.path("promtail.yaml").display());
    let Line::Agent(options) = Line::parse_from(crate::arguments(vec!["trine".into(), flag.into()]));
    let mut plan =
        Plan::load_with(&Options { kubeconfig: kubeconfig.clone(), pods_dir: pods_dir.clone(), ..options }, &variables)
            .unwrap();
    assert_eq!(plan.server.address.take().map(|address| (address.host, address.port)), Some((String::new(), 3101)));
    assert!(plan.state_dir.starts_with(site.path("run")), "the chart has no other folder that can be written");
    let agent = Agent::start(plan).await.unwrap();
    receiver.until_lines(3).await;
    agent.stop().await;
    assert_eq!((receiver.lines().len(), &by_text(receiver.lines())), (3, &expected));

    let receiver = Mock::start();
    let options = Options { url: vec![receiver.url()], config_file: None, kubeconfig, pods_dir, ..site.options() };
    let agent = Agent::start(Plan::load_with(&options, &variables).unwrap()).await.unwrap();
    receiver.until_lines(3).await;
    agent.stop().await;
    assert_eq!((receiver.lines().len(), &by_text(receiver.lines())), (3, &expected));
}
