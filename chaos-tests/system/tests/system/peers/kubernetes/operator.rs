//! A configuration follows the objects of the Prometheus operator, with and without a `Prometheus` object.
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tokio::task::JoinSet;
use trine_collect::config::Loaded;
use trine_collect::live::{Configuration, OperatorSource, Selection, Selectors};
use trine_test_kit::{ApiServer, until};

use super::{TIMEOUT, apply_yaml, become_node, define_operator_kinds};

#[tokio::test]
async fn the_configuration_follows_the_objects() {
    let Some(api) = ApiServer::around_test() else { return };
    become_node(&api).await;
    // A cluster may lack the definition of a kind.
    define_operator_kinds(&api, &["Probe"]).await;
    apply_yaml(&api, "{kind: Namespace, metadata: {name: shop, labels: {watched: 'yes'}}}").await;
    for (namespace, name, team) in [("monitoring", "a", "red"), ("shop", "b", "red"), ("shop", "c", "blue")] {
        let metadata = json!({"namespace": namespace, "name": name, "labels": {"team": team}});
        let monitor = json!({"selector": {}, "podMetricsEndpoints": [{}]});
        api.apply(json!({"kind": "PodMonitor", "metadata": metadata, "spec": monitor})).await;
        let rules = json!({"groups": [{"name": "g", "rules": [{"record": "r", "expr": "up"}]}]});
        api.apply(json!({"kind": "PrometheusRule", "metadata": metadata, "spec": rules})).await;
    }
    selectors_need_no_prometheus_object(&api).await;
    the_prometheus_object_chooses_while_it_changes(&api).await;
    api.watches_are(0).await;
    a_file_and_objects_are_in_force_together(&api).await;
    api.watches_are(0).await;
    api.assert_nothing_forbidden();
    secrets_are_read_again_and_only_in_the_own_namespace(&api).await;
    api.watches_are(0).await;
    a_file_is_in_force_alone_while_the_objects_cannot_be_read(&api).await;
}

/// Returns a configuration, and the task that keeps it up to date.
fn follow(selection: Selection, file: Option<PathBuf>) -> (Arc<Configuration>, JoinSet<()>) {
    let source = OperatorSource { selection, kubeconfig_file: None };
    let configuration = Arc::new(Configuration::new(file).with_kubernetes(source));
    let followed = configuration.clone();
    (configuration, JoinSet::from_iter([async move { followed.follow(|| ()).await }]))
}

fn by_object() -> Selection {
    Selection::Object("monitoring/k8s".into())
}

/// Applies the `Prometheus` object with these fields in its `spec`.
async fn set_server(api: &ApiServer, spec: &str) {
    let metadata = "{namespace: monitoring, name: k8s}";
    apply_yaml(api, &format!("{{kind: Prometheus, metadata: {metadata}, spec: {{{spec}}}}}")).await;
}

async fn loaded(configuration: &Configuration, holds: impl Fn(&Loaded) -> bool) -> Arc<Loaded> {
    let mut changes = configuration.subscribe();
    let waited = tokio::time::timeout(TIMEOUT, changes.wait_for(|loaded| loaded.digest != 0 && holds(loaded))).await;
    let failed =
        |_| panic!("{:?} {:?} {:?}", configuration.error(), configuration.unsupported(), configuration.scrape_jobs());
    waited.unwrap_or_else(failed).unwrap().clone()
}

async fn error_with(configuration: &Configuration, words: &str) {
    until(words, TIMEOUT, || async {
        let error = configuration.error().unwrap_or_default();
        if error.contains(words) { Ok(()) } else { Err(error) }
    })
    .await;
}

fn names(loaded: &Loaded) -> Vec<&str> {
    loaded.config.scrape_configs.iter().map(|job| job.job_name.as_str()).collect()
}

async fn selectors_need_no_prometheus_object(api: &ApiServer) {
    let [monitors, rules, namespaces] = ["all", "team in (red,green)", "watched"].map(|text| text.parse().unwrap());
    let (configuration, _task) = follow(Selection::Selectors(Selectors { monitors, rules, namespaces }), None);
    let first = loaded(&configuration, |_| true).await;
    assert_eq!(names(&first), ["podMonitor/shop/b/0", "podMonitor/shop/c/0"]);
    let files: Vec<_> = first.rule_files.iter().map(|file| file.path.to_str().unwrap()).collect();
    assert_eq!((files, configuration.error()), (vec!["prometheusRule/shop/b"], None));
    api.delete("PrometheusRule", "shop", "b").await;
    loaded(&configuration, |loaded| loaded.rule_files.is_empty()).await;
}

async fn the_prometheus_object_chooses_while_it_changes(api: &ApiServer) {
    let (configuration, _task) = follow(by_object(), None);
    error_with(&configuration, "the Prometheus object monitoring/k8s: it does not exist").await;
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
        set_server(api, spec).await;
        loaded(&configuration, |loaded| names(loaded) == expected).await;
        assert_eq!(configuration.error(), None);
    }
    set_server(api, "podMonitorSelector: {matchExpressions: [{key: team, operator: Near}]}").await;
    error_with(&configuration, "Near").await;
    assert_eq!(configuration.scrape_jobs(), ["podMonitor/shop/b/0"], "the old configuration stays in force");
}

async fn a_file_and_objects_are_in_force_together(api: &ApiServer) {
    for name in ["a", "b"] {
        let metadata = json!({"namespace": "monitoring", "name": name});
        api.apply(json!({"kind": "ScrapeConfig", "metadata": metadata, "spec": {}})).await;
    }
    set_server(api, "scrapeConfigSelector: {}, externalLabels: {zone: object, team: red}").await;
    let path = api.dir().join("prometheus.yml");
    let file = "{global: {evaluation_interval: 7s, external_labels: {zone: file}}, rule_files: [r.yml], \
                scrape_configs: [{job_name: scrapeConfig/monitoring/a}]}";
    std::fs::write(&path, file).unwrap();
    std::fs::write(path.with_file_name("r.yml"), "groups: [{name: g, rules: [{record: a, expr: up}]}]").unwrap();
    let (configuration, _task) = follow(by_object(), Some(path.clone()));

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

async fn secrets_are_read_again_and_only_in_the_own_namespace(api: &ApiServer) {
    api.delete_all("ScrapeConfig", "monitoring").await;
    set_server(api, "scrapeConfigSelector: {}, scrapeConfigNamespaceSelector: {}").await;
    let key = json!({"name": "access", "key": "k"});
    let spec = json!({"authorization": {"credentials": key}, "tlsConfig": {"ca": {"configMap": key}}});
    let [own, other] = ["monitoring", "shop"].map(|namespace| json!({"namespace": namespace, "name": "access"}));
    for metadata in [&own, &other] {
        api.apply(json!({"kind": "ScrapeConfig", "metadata": metadata, "spec": spec})).await;
        api.apply(json!({"kind": "ConfigMap", "metadata": metadata, "data": {"k": "one"}})).await;
    }
    let (configuration, _task) = follow(by_object(), None);
    let first = loaded(&configuration, |loaded| loaded.unsupported.len() == 2).await;
    for ((_, reason), words) in first.unsupported.iter().zip(["monitoring/access does not exist", "answered 403"]) {
        assert!(reason.contains(words), "{reason}");
    }

    api.apply(json!({"kind": "ConfigMap", "metadata": own, "data": {"k": "two"}})).await;
    api.apply(json!({"kind": "Secret", "metadata": own, "stringData": {"k": "hidden\n"}})).await;
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(31)).await;
    tokio::time::resume();
    let last = loaded(&configuration, |loaded| names(loaded) == ["scrapeConfig/monitoring/access"]).await;
    let http = &last.config.scrape_configs[0].http;
    assert_eq!(http.authorization.as_ref().unwrap().credentials.expose(), "hidden");
    assert_eq!(http.tls_config.as_ref().unwrap().ca, "two");
    assert!(!last.config.to_yaml().unwrap().contains("hidden"));
}

async fn a_file_is_in_force_alone_while_the_objects_cannot_be_read(api: &ApiServer) {
    api.mount_account("monitoring", "default").await;
    let file = api.write("prometheus.yml", "scrape_configs: [{job_name: own}]");
    let (configuration, _task) = follow(by_object(), Some(file));
    loaded(&configuration, |loaded| names(loaded) == ["own"]).await;
    error_with(&configuration, "prometheuses in the namespace monitoring: the API server answered 403").await;
}
