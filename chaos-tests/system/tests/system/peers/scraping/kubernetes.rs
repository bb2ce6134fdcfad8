//! The usual job `kubernetes-pods` follows the pods of a real API server.
//!
//! Debian's Prometheus has no Kubernetes discovery, so it gets the same meta labels from files. Its relabelling must
//! lead to the same targets.
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;

use serde_json::{Value, json};
use trine_test_kit::{ApiServer, Http, Mock, own_address, until};

use super::{GLOBAL, config_file, ensure, page, start_prometheus, until_series, write};
use crate::peers::{TIMEOUT, data, items, protocol_cluster, text};

/// The discovery of the job. Prometheus gets files in its place.
const DISCOVERY: &str = "  kubernetes_sd_configs:\n    - role: pod\n";

/// A running pod with one container. `annotations` lack their prefix `prometheus.io/`.
fn pod(name: &str, address: SocketAddr, ports: &[u16], annotations: &[(&str, &str)]) -> Value {
    let annotations: Value = annotations.iter().map(|(key, value)| (format!("prometheus.io/{key}"), *value)).collect();
    let ports: Vec<Value> = ports.iter().map(|port| json!({"containerPort": port, "protocol": "TCP"})).collect();
    json!({
        "kind": "Pod",
        "metadata": {"namespace": "shop", "name": name, "annotations": annotations},
        "spec": {"nodeName": "worker", "containers": [{"name": "main", "image": "shop:1", "ports": ports}]},
        "status": {"phase": "Running", "podIP": address.ip()},
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_job_kubernetes_pods_has_the_targets_of_prometheus_while_pods_change() {
    let Some(seed) = trine_samples::outside("data/seeds/prometheus.yml", "left out") else { return };
    let Some(api) = ApiServer::around_test() else { return };
    let job = std::fs::read_to_string(&seed).unwrap();
    assert!(job.contains(DISCOVERY), "{job}");
    let site = |n| Mock::start_at(([10, 77, 1, n], 0).into(), |_| async { page("orders_total 3\n") });
    let sites = [2, 3, 4].map(site);
    let [a, b, c] = sites.each_ref().map(|site| site.address);
    let [b_port, c_port] = [b, c].map(|address| address.port().to_string());
    let scrape = ("scrape", "true");
    api.install_roles("monitoring", &["rbac.monitors=true"]).await;
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("trine.yml");
    write(&file, &format!("{GLOBAL}scrape_config_files: [{:?}]\n", std::path::absolute(seed).unwrap()));
    let kubeconfig = format!("prometheus.kubeconfig_file={:?}", api.kubeconfig("monitoring", "trine").await);

    api.apply(pod("plain", a, &[a.port()], &[scrape])).await;
    api.apply(pod("two-ports", b, &[b.port(), b.port() - 1], &[scrape, ("port", &b_port), ("path", "/stats")])).await;
    api.apply(pod("no-port", c, &[], &[scrape, ("port", &c_port)])).await;
    api.apply(pod("unwatched", c, &[c.port()], &[])).await;
    let cluster = protocol_cluster(&[&config_file(&file), &kubeconfig]).await;
    let node = &cluster.http;
    let mut stages = vec![until_urls(node, &[(a, "/metrics"), (b, "/stats"), (c, "/metrics")], 1).await];
    until_series(node, "orders_total{job='kubernetes-pods'}", 3).await;

    api.apply(pod("plain", a, &[a.port()], &[scrape, ("path", "/other")])).await;
    api.apply(pod("no-port", c, &[], &[("scrape", "false"), ("port", &c_port)])).await;
    stages.push(until_urls(node, &[(a, "/other"), (b, "/stats")], 2).await);

    api.restart();
    api.delete("Pod", "shop", "plain").await;
    api.delete("Pod", "shop", "two-ports").await;
    api.apply(pod("plain", c, &[c.port()], &[scrape, ("path", "/other")])).await;
    stages.push(until_urls(node, &[(c, "/other")], 2).await);

    prometheus_agrees(&job, &stages, dir.path()).await;
    until_series(node, "orders_total", 1).await;
}

/// Waits until exactly these URLs are up. Returns the field `data` of `/api/v1/targets`.
async fn until_urls(node: &Http, urls: &[(SocketAddr, &str)], dropped_count: usize) -> Value {
    let urls: Vec<String> = urls.iter().map(|(address, path)| format!("http://{address}{path}")).collect();
    until(&format!("the targets {urls:?}"), TIMEOUT, || async {
        let targets = data(node, "/api/v1/targets", &[]).await?;
        let [active, dropped] = ["activeTargets", "droppedTargets"].map(|kind| items(&targets[kind]));
        ensure(active.iter().map(|target| text(&target["scrapeUrl"])).eq(&urls), active)?;
        ensure(active.iter().all(|target| target["health"] == "up"), active)?;
        ensure(dropped.len() == dropped_count, dropped)?;
        Ok(targets)
    })
    .await
}

/// Gives Prometheus a copy of the job for each stage, because it takes a changed file only every 5 s. The label `job`
/// is among the discovered ones, and Prometheus keeps it.
async fn prometheus_agrees(job: &str, stages: &[Value], dir: &Path) {
    let mut config = format!("{GLOBAL}scrape_configs:\n");
    for (n, stage) in stages.iter().enumerate() {
        let all = items(&stage["activeTargets"]).iter().chain(items(&stage["droppedTargets"]));
        let group = |labels: &Value| json!({"targets": [labels["__address__"]], "labels": labels});
        let groups: Value = all.map(|target| group(&target["discoveredLabels"])).collect();
        write(&dir.join(format!("{n}.json")), &groups.to_string());
        let copy = job.replace(DISCOVERY, &format!("  file_sd_configs: [{{files: [{n}.json]}}]\n"));
        config += &copy.replace("scrape_configs:\n", "").replace("kubernetes-pods", &format!("stage-{n}"));
    }
    let file = dir.join("prometheus.yml");
    write(&file, &config);
    let address = own_address();
    let _program = start_prometheus(&file, address, dir);
    let prometheus = Http::new(&format!("http://{address}"));
    let scraped = |targets: &Value| -> BTreeSet<String> {
        items(&targets["activeTargets"]).iter().map(|t| format!("{} {}", t["scrapeUrl"], t["labels"])).collect()
    };
    for (n, stage) in stages.iter().enumerate() {
        until(&format!("the targets of stage {n} in Prometheus"), TIMEOUT, || async {
            let expected =
                scraped(&data(&prometheus, "/api/v1/targets", &[("scrapePool", &format!("stage-{n}"))]).await?);
            if scraped(stage) == expected { Ok(()) } else { Err(format!("{:?}, not {expected:?}", scraped(stage))) }
        })
        .await;
    }
}
