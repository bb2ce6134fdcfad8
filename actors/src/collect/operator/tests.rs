//! Objects on the mock API server, as the configuration that a node follows.
mod kube_prometheus;
mod monitors;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::json;
use tokio::task::JoinSet;

use super::OperatorSource;
use crate::collect::config::{Discovery, Loaded, ScrapeConfig};
use crate::collect::discovery::tests::until;
use crate::collect::discovery::{Discoverer, Found, TargetGroup};
use crate::collect::kubernetes::mock::ApiServer;
use crate::collect::live::Configuration;
use crate::collect::relabel::{LabelPairs, Rule, relabel};

const PATIENCE: Duration = Duration::from_secs(60);

/// An API server, and a configuration that follows the object `monitoring/k8s` on it.
struct Cluster {
    server: ApiServer,
    directory: tempfile::TempDir,
    task: JoinSet<()>,
}

impl Cluster {
    /// Starts a server with objects in YAML, which `---` separates.
    async fn start(objects: &str) -> Self {
        let server = ApiServer::start().await;
        objects.split("---").filter(|object| !object.is_empty()).for_each(|object| server.apply_yaml(object));
        Self { server, directory: tempfile::tempdir().unwrap(), task: JoinSet::new() }
    }

    /// Applies the `Prometheus` object with these fields in its `spec`.
    fn set_server(&self, spec: &str) {
        let metadata = "{namespace: monitoring, name: k8s}";
        self.server.apply_yaml(&format!("{{kind: Prometheus, metadata: {metadata}, spec: {{{spec}}}}}"));
    }

    fn set_secret(&self, namespace: &str, name: &str, value: &str) {
        let metadata = json!({"namespace": namespace, "name": name});
        self.server
            .apply(json!({"kind": "Secret", "metadata": metadata, "data": {"k": BASE64_STANDARD.encode(value)}}));
    }

    fn follow(&mut self, file: Option<PathBuf>) -> Arc<Configuration> {
        let kubeconfig_file = Some(self.server.write_kubeconfig(self.directory.path()));
        let source = OperatorSource { prometheus: "monitoring/k8s".to_owned(), kubeconfig_file };
        let configuration = Arc::new(Configuration::new(file).with_kubernetes(source));
        let followed = configuration.clone();
        self.task.spawn(async move { followed.follow().await });
        configuration
    }
}

async fn loaded(configuration: &Configuration, holds: impl Fn(&Loaded) -> bool) -> Arc<Loaded> {
    let mut changes = configuration.subscribe();
    let waited = tokio::time::timeout(PATIENCE, changes.wait_for(|loaded| loaded.digest != 0 && holds(loaded))).await;
    let failed =
        |_| panic!("{:?} {:?} {:?}", configuration.error(), configuration.unsupported(), configuration.scrape_jobs());
    waited.unwrap_or_else(failed).unwrap().clone()
}

/// Waits until the error of the configuration meets a condition. An error has no channel, so the function asks again.
async fn error(configuration: &Configuration, holds: impl Fn(Option<&str>) -> bool) {
    let mut looks = tokio::time::interval(Duration::from_millis(10));
    let waiting = async {
        while !holds(configuration.error().as_deref()) {
            looks.tick().await;
        }
    };
    tokio::time::timeout(PATIENCE, waiting).await.unwrap_or_else(|_| panic!("{:?}", configuration.error()));
}

fn names(loaded: &Loaded) -> Vec<&str> {
    loaded.config.scrape_configs.iter().map(|job| job.job_name.as_str()).collect()
}

fn job<'l>(loaded: &'l Loaded, name: &str) -> &'l ScrapeConfig {
    loaded
        .config
        .scrape_configs
        .iter()
        .find(|job| job.job_name == name)
        .unwrap_or_else(|| panic!("{:?}", loaded.unsupported))
}

/// Address, probed target and public labels of each target that the rules keep.
fn relabelled(found: &Found, rules: &[Rule], defaults: &[(&str, &str)]) -> Vec<String> {
    let describe = |mut labels: crate::collect::discovery::Labels| {
        labels.extend(defaults.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
        let mut labels: LabelPairs<'_> = labels.into_iter().collect();
        relabel(rules, &mut labels).then(|| {
            let shown = labels.iter().filter(|(name, _)| !name.starts_with("__") || *name == "__param_target");
            let mut shown: Vec<_> = shown.map(|(name, value)| format!("{name}={value}")).collect();
            shown.sort();
            format!("{} {}", labels.get("__address__"), shown.join(" ")).trim().to_owned()
        })
    };
    found.groups().flat_map(TargetGroup::targets).filter_map(describe).collect()
}

async fn discovered(discovery: &Discovery) -> Found {
    until(&Discoverer::start(discovery), Found::is_complete).await
}

async fn targets(job: &ScrapeConfig) -> Vec<String> {
    let defaults = [("job", job.job_name.as_str()), ("__metrics_path__", &job.metrics_path)];
    relabelled(&discovered(&job.discovery).await, &job.relabel_configs, &defaults)
}

#[tokio::test]
async fn selectors_choose_the_objects_while_they_change() {
    let mut cluster = Cluster::start("{kind: Namespace, metadata: {name: shop, labels: {watched: 'yes'}}}").await;
    for (namespace, name, team) in [("monitoring", "a", "red"), ("shop", "b", "red"), ("shop", "c", "blue")] {
        let metadata = json!({"namespace": namespace, "name": name, "labels": {"team": team}});
        cluster
            .server
            .apply(json!({"kind": "PodMonitor", "metadata": metadata, "spec": {"podMetricsEndpoints": [{}]}}));
    }
    // The cluster has no definition of Probes.
    cluster.server.refuse("Probe", Some(404));
    let configuration = cluster.follow(None);
    error(&configuration, |error| error == Some("the Prometheus object monitoring/k8s: it does not exist")).await;
    let not_red = "{matchExpressions: [{key: team, operator: NotIn, values: [red]}]}";
    for (spec, expected) in [
        ("podMonitorSelector: {}, probeSelector: {}", &["podMonitor/monitoring/a/0"][..]),
        ("podMonitorNamespaceSelector: {}", &[]),
        (&format!("podMonitorSelector: {not_red}, podMonitorNamespaceSelector: {{}}"), &["podMonitor/shop/c/0"]),
        (
            "podMonitorSelector: {matchLabels: {team: red}}, \
             podMonitorNamespaceSelector: {matchLabels: {watched: 'yes'}}",
            &["podMonitor/shop/b/0"],
        ),
    ] {
        cluster.set_server(spec);
        loaded(&configuration, |loaded| names(loaded) == expected).await;
        assert_eq!(configuration.error(), None);
    }
    cluster.set_server("scrapeInterval: soon");
    error(&configuration, |error| error.is_some_and(|error| error.contains("soon"))).await;
    assert_eq!(configuration.scrape_jobs(), ["podMonitor/shop/b/0"], "the old configuration stays in force");
}

#[tokio::test]
async fn a_file_and_objects_are_in_force_together() {
    let mut cluster = Cluster::start(
        "{kind: ScrapeConfig, metadata: {namespace: monitoring, name: a}, spec: {}}
         ---{kind: ScrapeConfig, metadata: {namespace: monitoring, name: b}, spec: {}}",
    )
    .await;
    cluster.set_server("scrapeConfigSelector: {}, externalLabels: {zone: object, team: red}");
    let path = cluster.directory.path().join("prometheus.yml");
    let file = "{global: {evaluation_interval: 7s, external_labels: {zone: file}}, rule_files: [r.yml], \
                scrape_configs: [{job_name: scrapeConfig/monitoring/a}]}";
    std::fs::write(&path, file).unwrap();
    std::fs::write(path.with_file_name("r.yml"), "groups: [{name: g, rules: [{record: a, expr: up}]}]").unwrap();
    let configuration = cluster.follow(Some(path.clone()));

    // The first configuration is the whole one, because alerts would otherwise begin with other labels.
    let first = loaded(&configuration, |_| true).await;
    let jobs = first.config.scrape_configs.iter().map(|job| (job.job_name.as_str(), job.scrape_interval.0));
    assert_eq!(
        jobs.collect::<Vec<_>>(),
        [("scrapeConfig/monitoring/a", 60_000), ("scrapeConfig/monitoring/b", 30_000)]
    );
    assert_eq!(first.unsupported[0].0, "scrapeConfig/monitoring/a");
    assert_eq!(first.rule_files[0].groups[0].interval_ms, Some(7000));
    let labels = json!(first.config.global.external_labels);
    assert_eq!(labels, json!({"prometheus": "monitoring/k8s", "team": "red", "zone": "file"}));

    std::fs::write(&path, "scrape_configs: [{job_name: own}]").unwrap();
    configuration.reload().await.unwrap();
    assert_eq!(configuration.scrape_jobs(), ["own", "scrapeConfig/monitoring/a", "scrapeConfig/monitoring/b"]);
}

#[tokio::test]
async fn a_file_is_in_force_alone_while_the_objects_cannot_be_read() {
    let mut cluster = Cluster::start("").await;
    cluster.server.refuse("Prometheus", Some(403));
    let path = cluster.directory.path().join("prometheus.yml");
    std::fs::write(&path, "scrape_configs: [{job_name: own}]").unwrap();
    let configuration = cluster.follow(Some(path));
    loaded(&configuration, |loaded| names(loaded) == ["own"]).await;
    error(&configuration, |error| error.is_some_and(|error| error.contains("prometheuses") && error.contains("403")))
        .await;
}
