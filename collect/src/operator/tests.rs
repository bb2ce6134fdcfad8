//! Objects as a configuration, and the targets of its jobs.
mod kube_prometheus;
mod monitors;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::json;
use trine_test_kit::ScriptedApi;

use super::choice::Choice;
use super::references::References;
use super::translate::translate;
use crate::config::{Discovery, Loaded, ScrapeConfig};
use crate::discovery::kubernetes::tests::{Finder, Objects};
use crate::discovery::{ADDRESS, Labels};
use crate::kubernetes::{Access, Kind, Query};
use crate::relabel::{LabelPairs, Rule, relabel};

/// Adds an object to the namespace `monitoring`.
fn apply(objects: &mut Objects, kind: &str, name: &str, spec: &str) {
    objects.put_yaml(&format!("{{kind: {kind}, metadata: {{namespace: monitoring, name: {name}}}, spec: {spec}}}"));
}

/// Adds the `Prometheus` object with these fields in its `spec`.
fn set_server(objects: &mut Objects, fields: &str) {
    apply(objects, "Prometheus", "k8s", &format!("{{{fields}}}"));
}

fn set_secret(objects: &mut Objects, namespace: &str, name: &str, value: &str) {
    let metadata = json!({"namespace": namespace, "name": name});
    objects.put(json!({"kind": "Secret", "metadata": metadata, "data": {"k": BASE64_STANDARD.encode(value)}}));
}

/// Translates the `Prometheus` object and the objects that it chooses.
fn load(objects: &Objects) -> Loaded {
    let servers = objects.store(&Query::new(Kind::Prometheus, "")).objects;
    let server = &servers["monitoring/k8s"];
    let choice = Choice::read(server).unwrap();
    let stores: Vec<_> = choice.queries().iter().map(|query| (query.kind, objects.store(query))).collect();
    let mut references = References::default();
    loop {
        let loaded = translate(server, &choice.choose(&stores), &references, None);
        let unread = references.finish();
        if unread.is_empty() {
            return loaded.unwrap();
        }
        for name in unread {
            let data = objects.get(name.0, &name.1, &name.2).map(|data| serde_json::from_value(data.clone()).unwrap());
            references.insert(name, data.ok_or_else(|| "does not exist".into()));
        }
    }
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
fn relabelled(found: Vec<Labels>, rules: &[Rule], defaults: &[(&str, &str)]) -> Vec<String> {
    let describe = |mut labels: Labels| {
        labels.extend(defaults.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
        let mut labels: LabelPairs<'_> = labels.into_iter().collect();
        relabel(rules, &mut labels).then(|| {
            let shown = labels.iter().filter(|(name, _)| !name.starts_with("__") || *name == "__param_target");
            let mut shown: Vec<_> = shown.map(|(name, value)| format!("{name}={value}")).collect();
            shown.sort();
            format!("{} {}", labels.get("__address__"), shown.join(" ")).trim().to_owned()
        })
    };
    found.into_iter().filter_map(describe).collect()
}

fn discovered(objects: &Objects, discovery: &Discovery) -> Vec<Labels> {
    let mut found = Vec::new();
    for group in &discovery.static_configs {
        let target = |address: &String| group.labels.clone().into_iter().chain([(ADDRESS.to_owned(), address.clone())]);
        found.extend(group.targets.iter().map(target).map(Labels::from_iter));
    }
    found.extend(discovery.kubernetes_sd_configs.iter().flat_map(|source| Finder::new(source).targets(objects)));
    found
}

fn targets(objects: &Objects, job: &ScrapeConfig) -> Vec<String> {
    let defaults = [("job", job.job_name.as_str()), ("__metrics_path__", &job.metrics_path)];
    relabelled(discovered(objects, &job.discovery), &job.relabel_configs, &defaults)
}

#[tokio::test]
async fn a_secret_outlasts_a_failing_server() {
    let server = ScriptedApi::start().await;
    let access = Access::Kubeconfig(server.kubeconfig.clone());
    let mut references = References::default();
    for (status, body) in [(200, json!({"data": {"k": BASE64_STANDARD.encode("first")}})), (503, json!({}))] {
        let read = references.read(&access, vec![(Kind::Secret, "shop".to_owned(), "token".to_owned())]);
        let answer = async { server.expect("/shop/secrets/token").await.answer(status, &body).await };
        assert_eq!(tokio::join!(read, answer).0, status == 200);
        assert_eq!(references.value(Kind::Secret, "shop", &json!({"name": "token", "key": "k"})).unwrap(), "first");
    }
}
