//! A node finds targets and Alertmanagers in mocks of Docker and Consul. Debian's Prometheus lacks Consul's discovery.
use std::collections::BTreeSet;

use serde_json::{Value, json};
use trine_test_kit::{ConsulMock, DockerMock, Http, Mock, own_address, until};

use super::{GLOBAL, config_file, ensure, page, start_prometheus, until_series, until_up, write};
use crate::peers::{TIMEOUT, data, items, last, protocol_cluster};

/// Labels that Prometheus 2.42 does not have yet.
const NEWER_LABELS: [&str; 2] = ["__meta_docker_container_image", "__meta_docker_container_image_id"];

/// The discovered labels of all active targets, apart from the empty ones that Prometheus 2 keeps.
fn discovered(targets: &Value) -> BTreeSet<Vec<(String, String)>> {
    let labels = |target: &Value| {
        let all = target["discoveredLabels"].as_object().into_iter().flatten();
        let known = all.filter(|(name, value)| !NEWER_LABELS.contains(&name.as_str()) && *value != "");
        let mut labels: Vec<_> = known.map(|(name, value)| (name.clone(), value.to_string())).collect();
        labels.sort();
        labels
    };
    items(&targets["activeTargets"]).iter().map(labels).collect()
}

#[tokio::test]
async fn containers_have_the_labels_that_prometheus_gives_them() {
    let (docker, site) = (DockerMock::start(), Mock::start(|_| page("orders_total 3\n")));
    let port = site.address.port();
    let labels = json!({"scrape": "yes", "com.docker.compose.service": "web"});
    let shop = json!({"Networks": {"shop": {"NetworkID": "shop-id", "IPAddress": "127.0.0.1"}}});
    let ports = json!([{"IP": "0.0.0.0", "PrivatePort": port, "PublicPort": 1, "Type": "tcp"}]);
    docker.run("published", json!({"Labels": labels, "Ports": ports, "NetworkSettings": shop}));
    docker.run("udp", json!({"Labels": labels, "Ports": [{"PrivatePort": 53, "Type": "udp"}]}));
    let host = json!({"Networks": {"host": {"NetworkID": "host-id", "IPAddress": ""}}});
    docker.run("host", json!({"Labels": labels, "HostConfig": {"NetworkMode": "host"}, "NetworkSettings": host}));
    docker.run("filtered", json!({}));
    let source = json!({
        "host": docker.host, "port": port, "host_networking_host": site.address, "refresh_interval": "1s",
        "filters": [{"name": "label", "values": ["scrape=yes"]}],
    });
    let rule = json!({"source_labels": ["__meta_docker_container_name"], "target_label": "name"});
    let job = json!({"job_name": "docker", "docker_sd_configs": [source], "relabel_configs": [rule]});
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("prometheus.yml");
    write(&file, &format!("{GLOBAL}scrape_configs: [{job}]"));
    let cluster = protocol_cluster(&[&config_file(&file)]).await;
    let node = &last(&cluster).http;
    let prometheus_at = own_address();
    let _prometheus = start_prometheus(&file, prometheus_at, dir.path());

    let expected = until_up(&Http::new(&format!("http://{prometheus_at}")), 3).await;
    assert_eq!(discovered(&until_up(node, 3).await), discovered(&expected));
    until_series(node, "orders_total", 3).await;
    docker.stop("udp");
    until_series(node, "orders_total", 2).await;
}

#[tokio::test]
async fn consul_gives_targets_and_both_daemons_give_alertmanagers() {
    let (consul, docker) = (ConsulMock::start(), DockerMock::start());
    let [site, first, second] = [(); 3].map(|()| Mock::start(|_| page("orders_total 3\n")));
    for (name, mock) in [("shop", &site), ("alertmanager", &first)] {
        let service = json!({"ID": name, "Service": name, "Port": mock.address.port()});
        consul.register(json!({"Node": {"Node": "n1", "Address": "127.0.0.1"}, "Service": service, "Checks": []}));
    }
    docker.run("alertmanager", json!({}));
    let service = |name: &str| json!([{"server": consul.server.address, "services": [name], "refresh_interval": "1s"}]);
    let rule = json!({"source_labels": ["__meta_consul_service"], "target_label": "service"});
    let job = json!({"job_name": "consul", "consul_sd_configs": service("shop"), "relabel_configs": [rule]});
    let containers = json!([{"host": docker.host, "port": second.address.port()}]);
    let alertmanagers = json!({"consul_sd_configs": service("alertmanager"), "docker_sd_configs": containers});
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("prometheus.yml");
    write(&file, &format!("{GLOBAL}scrape_configs: [{job}]\nalerting: {{alertmanagers: [{alertmanagers}]}}"));
    let cluster = protocol_cluster(&[&config_file(&file)]).await;
    let node = &last(&cluster).http;

    until_series(node, "orders_total{service='shop'}", 1).await;
    until("both Alertmanagers", TIMEOUT, || async {
        let found = data(node, "/api/v1/alertmanagers", &[]).await?;
        let active = items(&found["activeAlertmanagers"]);
        let is_listed = |mock: &Mock| active.iter().any(|one| one["url"] == format!("{}/api/v2/alerts", mock.url));
        ensure(is_listed(&first) && is_listed(&second), active)
    })
    .await;
    // The series may be from an earlier owner. A target that goes during a change of owner gets no stale markers.
    until_up(node, 1).await;
    consul.deregister("shop");
    until_series(node, "orders_total", 0).await;
}
