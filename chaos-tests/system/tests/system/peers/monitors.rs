//! Nodes run the monitors and rules of kube-prometheus from a real API server, beside monitors with errors.
mod kubernetes;
pub(super) mod servers;

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};
use trine_test_kit::{ApiServer, Http, now_ms, output_of, until};

use self::kubernetes::{ALERTMANAGERS, Endpoint, Kubernetes, NODE};
use super::{TIMEOUT, data, items, protocol_cluster, text, trine};

/// Pause between two requests to a node. The lists of targets and rules are large, and the nodes need the cores.
const PAUSE: Duration = Duration::from_millis(500);
/// Path that only the monitors with errors name.
const REFUSED_PATH: &str = "/refused";
const ALERTS_PATH: &str = "/api/v2/alerts";
/// The jobs of kube-prometheus: monitor and index, Service, label `job`, scheme, name of the port, path.
const JOBS: &str = "\
alertmanager-main/0       alertmanager-main   alertmanager-main       http  web           /metrics
alertmanager-main/1       alertmanager-main   alertmanager-main       http  reloader-web  /metrics
blackbox-exporter/0       blackbox-exporter   blackbox-exporter       https https         /metrics
coredns/0                 kube-dns            kube-dns                http  metrics       /metrics
grafana/0                 grafana             grafana                 http  http          /metrics
kube-apiserver/0          kubernetes          apiserver               https https         /metrics
kube-apiserver/1          kubernetes          apiserver               https https         /metrics/slis
kube-controller-manager/0 manager             kube-controller-manager https https-metrics /metrics
kube-controller-manager/1 manager             kube-controller-manager https https-metrics /metrics/slis
kube-scheduler/0          scheduler           kube-scheduler          https https-metrics /metrics
kube-scheduler/1          scheduler           kube-scheduler          https https-metrics /metrics/slis
kube-state-metrics/0      kube-state-metrics  kube-state-metrics      https https-main    /metrics
kube-state-metrics/1      kube-state-metrics  kube-state-metrics      https https-self    /metrics
kubelet/0                 kubelet             kubelet                 https https-metrics /metrics
kubelet/1                 kubelet             kubelet                 https https-metrics /metrics/cadvisor
kubelet/2                 kubelet             kubelet                 https https-metrics /metrics/probes
kubelet/3                 kubelet             kubelet                 https https-metrics /metrics/slis
node-exporter/0           node-exporter       node-exporter           https https         /metrics
prometheus-adapter/0      prometheus-adapter  prometheus-adapter      https https         /metrics
prometheus-k8s/0          prometheus-k8s      prometheus-k8s          http  web           /metrics
prometheus-k8s/1          prometheus-k8s      prometheus-k8s          http  reloader-web  /metrics
prometheus-operator/0     prometheus-operator prometheus-operator     https https         /metrics";

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn kube_prometheus_runs_without_the_operator_and_monitors_with_errors_are_left_out() {
    let Some(corpus) = trine_samples::outside("data/kube-prometheus", "left out") else { return };
    let Some(api) = ApiServer::around_test() else { return };
    let kubernetes = Kubernetes::start(api, &corpus).await;
    let refusals = add_bad_monitors(&kubernetes.api).await;
    // Each query of a rule asks all shards, so the usual number of shards would overload a debug build.
    let settings = ["prometheus.object=\"monitoring/k8s\"", "cluster.shards=3"];
    let cluster = protocol_cluster(&settings).await;
    let first = &cluster.http;

    let targets = expected_targets(&kubernetes);
    for node in &cluster.nodes {
        until_up(&node.http, &targets).await;
        let pools = node.http.json("/api/v1/scrape_pools", &[]).await;
        assert_eq!(items(&pools["data"]["scrapePools"]).len(), 22, "{pools}");
    }
    // The Alertmanagers' two jobs have two targets each. Four jobs drop the second series of the page.
    until_value(first, "count(orders_total == 3)", "24").await;
    until_value(first, "count(process_start_time_seconds)", "20").await;
    let scraped_ms = now_ms();
    // Six kinds of the operator, three kinds in each of three namespaces, and the nodes.
    kubernetes.api.watches_are((6 + 3 * 3 + 1) * cluster.nodes.len()).await;

    for node in &cluster.nodes {
        let shown = output_of(&mut trine(node, &["targets"]));
        let warnings: Vec<&str> = shown.lines().filter(|line| line.contains("does not run")).collect();
        assert_eq!(warnings.len(), refusals.len(), "{shown}");
        for (object, reason) in &refusals {
            assert!(warnings.iter().any(|line| line.contains(object) && line.contains(reason)), "{object}: {shown}");
        }
    }

    for node in &cluster.nodes {
        until_alertmanagers_are_known(&node.http, &kubernetes).await;
    }
    until_watchdog_arrives(&kubernetes).await;
    for node in &cluster.nodes {
        until_rules_are_healthy(&node.http, scraped_ms).await;
    }
    // Three jobs for `/metrics/slis` have the labels of the job for `/metrics`, so they share its series `up`.
    until_value(first, "sum(count:up1)", "21").await;
    assert!(kubernetes.servers.requests().iter().all(|request| request.path != REFUSED_PATH));
    kubernetes.api.assert_nothing_forbidden();
}

/// Adds monitors for Grafana's Service whose second endpoint has an error. Returns their names and the reasons.
async fn add_bad_monitors(api: &ApiServer) -> Vec<(String, String)> {
    // The file exists, so that its place is the only reason to refuse it.
    let file = api.write("token", "not for monitors");
    let outside = format!("the file {} is outside", file.display());
    let mut refusals = Vec::new();
    for (name, setting, value, reason) in [
        ("no-secret", "bearerTokenSecret", json!({"name": "absent", "key": "k"}), "monitoring/absent does not exist"),
        ("bad-regex", "metricRelabelings", json!([{"action": "drop", "regex": "("}]), "error parsing regexp"),
        ("other-file", "bearerTokenFile", json!(file), outside.as_str()),
    ] {
        let good = json!({"port": "http", "path": REFUSED_PATH});
        let mut bad = good.clone();
        bad[setting] = value;
        api.apply(json!({
            "kind": "ServiceMonitor",
            "metadata": {"namespace": "monitoring", "name": name},
            "spec": {"selector": {"matchLabels": {"app.kubernetes.io/name": "grafana"}}, "endpoints": [good, bad]},
        }))
        .await;
        refusals.push((format!("serviceMonitor/monitoring/{name}"), reason.to_owned()));
    }
    refusals
}

/// The targets that the operator's configuration would give, in the form of [`describe`].
fn expected_targets(kubernetes: &Kubernetes) -> BTreeSet<String> {
    let mut targets = BTreeSet::new();
    for line in JOBS.lines() {
        let cells: Vec<&str> = line.split_whitespace().collect();
        let [monitor, service, job, scheme, port_name, path] = cells[..] else { panic!("six cells: {line}") };
        for endpoint in kubernetes.endpoints(service, port_name) {
            targets.insert(describe(&json!({
                "scrapePool": format!("serviceMonitor/monitoring/{monitor}"),
                "scrapeUrl": format!("{scheme}://{}{path}", endpoint.address),
                "labels": expected_labels(monitor, job, path, endpoint),
                "health": "up",
            })));
        }
    }
    targets
}

fn expected_labels(monitor: &str, job: &str, path: &str, endpoint: &Endpoint) -> Value {
    let Endpoint { namespace, service, pod, port_name, address } = endpoint;
    // The monitors of kube-state-metrics, the node exporter and the kubelets have their own relabelling.
    if monitor == "kube-state-metrics/0" {
        return json!({"job": job, "instance": address, "container": "main"});
    }
    let instance = if job == "node-exporter" { json!(NODE) } else { json!(address) };
    let mut labels =
        json!({"job": job, "instance": instance, "namespace": namespace, "service": service, "endpoint": port_name});
    let more = match pod {
        Some(pod) => [("pod", pod.as_str()), ("container", "main")],
        None => [("node", NODE), ("metrics_path", path)],
    };
    for (name, value) in more {
        labels[name] = value.into();
    }
    labels
}

/// Job, URL, labels, health and error of a target in one line.
fn describe(target: &Value) -> String {
    let [pool, url, health, error] = ["scrapePool", "scrapeUrl", "health", "lastError"].map(|key| text(&target[key]));
    let labels = target["labels"].as_object().into_iter().flatten();
    let labels: BTreeSet<String> = labels.map(|(name, value)| format!("{name}={}", text(value))).collect();
    format!("{pool} {url} {labels:?} {health} {error}")
}

/// Waits until a node lists exactly these active targets.
async fn until_up(node: &Http, expected: &BTreeSet<String>) {
    until_seldom("the targets of kube-prometheus", || async {
        let targets = data(node, "/api/v1/targets", &[("state", "active")]).await?;
        let active = items(&targets["activeTargets"]);
        let found: BTreeSet<String> = active.iter().map(describe).collect();
        if found == *expected && active.len() == expected.len() {
            return Ok(());
        }
        let [missing, others] = [expected - &found, &found - expected];
        Err(format!("{} targets, without {missing:#?}, with {others:#?}", active.len()))
    })
    .await;
}

async fn until_value(node: &Http, expression: &str, value: &str) {
    until_seldom(&format!("{expression} is {value}"), || async {
        let found = data(node, "/api/v1/query", &[("query", expression)]).await?;
        if found["result"][0]["value"][1] == value { Ok(()) } else { Err(found.to_string()) }
    })
    .await;
}

/// Waits until each rule has been evaluated without an error after `after_ms`, when it can see the samples.
async fn until_rules_are_healthy(node: &Http, after_ms: i64) {
    let is_healthy = |rule: &Value| {
        let evaluated = text(&rule["lastEvaluation"]).parse::<jiff::Timestamp>();
        rule["health"] == "ok" && evaluated.is_ok_and(|time| time.as_millisecond() > after_ms)
    };
    until_seldom("38 groups with 234 healthy rules", || async {
        let answer = data(node, "/api/v1/rules", &[]).await?;
        let groups = items(&answer["groups"]);
        let rules: Vec<&Value> = groups.iter().flat_map(|group| items(&group["rules"])).collect();
        let others = rules.iter().filter(|rule| !is_healthy(rule));
        let others: Vec<_> =
            others.map(|rule| ["name", "health", "lastEvaluation", "lastError"].map(|key| text(&rule[key]))).collect();
        match (groups.len(), rules.len(), others.len()) {
            (38, 234, 0) => Ok(()),
            counts => Err(format!("groups, rules, and rules that are not healthy: {counts:?}: {others:?}")),
        }
    })
    .await;
}

async fn until_alertmanagers_are_known(node: &Http, kubernetes: &Kubernetes) {
    let endpoints = kubernetes.endpoints(ALERTMANAGERS, "web");
    let expected: BTreeSet<_> = endpoints.iter().map(|at| format!("http://{}{ALERTS_PATH}", at.address)).collect();
    until_seldom("the Alertmanagers", || async {
        let known = data(node, "/api/v1/alertmanagers", &[]).await?;
        let urls = items(&known["activeAlertmanagers"]).iter().map(|active| text(&active["url"]).to_owned());
        if urls.collect::<BTreeSet<_>>() == expected { Ok(()) } else { Err(known.to_string()) }
    })
    .await;
}

/// Waits until the alert that always fires has reached the port `web` of both Alertmanagers, and no other server.
async fn until_watchdog_arrives(kubernetes: &Kubernetes) {
    let watchdog = json!({"alertname": "Watchdog", "severity": "none", "prometheus": "monitoring/k8s"});
    let expected: BTreeSet<_> = kubernetes.endpoints(ALERTMANAGERS, "web").iter().map(|at| at.address).collect();
    assert_eq!(expected.len(), 2);
    until("the alert Watchdog", TIMEOUT, || async {
        let mut requests = kubernetes.servers.requests();
        requests.retain(|request| request.path == ALERTS_PATH);
        let reached = requests.iter().filter(|request| items(&request.body).iter().any(|a| a["labels"] == watchdog));
        let reached: BTreeSet<_> = reached.map(|request| request.server).collect();
        if reached == expected { Ok(()) } else { Err(format!("expected at {expected:?}: {requests:?}")) }
    })
    .await;
}

/// Like [`until`], with [`PAUSE`] after each failure.
async fn until_seldom<P: Future<Output = Result<(), String>>>(what: &str, probe: impl Fn() -> P) {
    until(what, TIMEOUT, || async {
        let outcome = probe().await;
        if outcome.is_err() {
            tokio::time::sleep(PAUSE).await;
        }
        outcome
    })
    .await;
}
