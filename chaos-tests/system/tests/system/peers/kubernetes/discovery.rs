//! Discovery of targets: each role, selectors, shared watches, and a server that has lost its history.
use std::sync::Arc;

use serde_json::{Value, json};
use trine_collect::config::ScrapeConfig;
use trine_collect::discovery::{ADDRESS, Discoverer, Found, TargetGroup};
use trine_test_kit::ApiServer;

use super::{NODE, POD_IP, TIMEOUT, apply_yaml, become_node, clear, eventually, lists_count, pod};

const OBJECTS: &str = "
{kind: Namespace, metadata: {name: shop, labels: {team: red}}}
---
kind: Node
metadata: {name: node-1, labels: {pool: cpu}}
status: {addresses: [{type: InternalIP, address: 10.77.0.11}], daemonEndpoints: {kubeletEndpoint: {Port: 10250}}}
---
kind: Pod
metadata: {name: p, namespace: shop}
spec: {nodeName: node-1, containers: [{name: main, image: i, ports: [{name: web, containerPort: 80}]}]}
status: {phase: Running, podIP: 10.77.1.1, conditions: [{type: Ready, status: 'True'}]}
---
{kind: Service, metadata: {name: s, namespace: shop}, spec: {clusterIP: 10.79.0.8, ports: [{name: http, port: 8}]}}
---
kind: Endpoints
metadata: {name: s, namespace: shop}
subsets: [{addresses: [{ip: 10.77.1.1, targetRef: {kind: Pod, namespace: shop, name: p}}], ports: [{port: 80}]}]
---
kind: EndpointSlice
metadata: {name: s-4, namespace: shop, labels: {kubernetes.io/service-name: s}}
addressType: IPv4
ports: [{port: 80}]
endpoints: [{addresses: [10.77.1.1], zone: z, targetRef: {kind: Pod, namespace: shop, name: p}}]
---
{kind: EndpointSlice, metadata: {name: empty, namespace: shop}, addressType: IPv4}
---
{kind: Ingress, metadata: {name: i, namespace: shop}, spec: {tls: [{hosts: [a.test]}], rules: [{host: a.test}]}}";
/// Each role with the address and some labels of its target. The protocols and the type are the server's defaults.
const ROLES: [[&str; 3]; 6] = [
    ["node", "10.77.0.11:10250", "node_name=node-1 node_label_pool=cpu"],
    ["pod", "10.77.1.1:80", "pod_ready=true pod_container_port_protocol=TCP namespace_label_team=red"],
    ["service", "s.shop.svc:8", "service_type=ClusterIP service_cluster_ip=10.79.0.8"],
    ["endpoints", "10.77.1.1:80", "endpoint_port_protocol=TCP service_name=s pod_container_port_name=web"],
    ["endpointslice", "10.77.1.1:80", "endpointslice_endpoint_zone=z service_name=s pod_name=p"],
    ["ingress", "a.test", "ingress_scheme=https ingress_path=/"],
];

#[tokio::test]
async fn targets_follow_the_objects() {
    let Some(api) = ApiServer::around_test() else { return };
    become_node(&api).await;
    each_role_has_its_target(&api).await;
    clear(&api).await;
    namespaces_and_selectors_narrow_the_targets(&api).await;
    clear(&api).await;
    jobs_share_watches_and_groups(&api).await;
    clear(&api).await;
    api.assert_nothing_forbidden();
    let mut lists = api.requests().into_iter().filter(|request| request.verb == "list");
    assert!(lists.all(|list| list.target.ends_with("resourceVersion=0")), "a first list must spare etcd");
    a_list_after_410_finds_the_changes_that_no_watch_saw(&api).await;
    targets_stay_while_the_account_lacks_its_rights(&api).await;
}

pub(super) fn discover(source: &Value) -> Discoverer {
    let job = json!({"job_name": "job", "kubernetes_sd_configs": [source]});
    let job: ScrapeConfig = trine_query::go::yaml::read(&job.to_string()).unwrap();
    Discoverer::start_for(&job.job_name, &job.discovery)
}

pub(super) async fn until(discoverer: &Discoverer, holds: impl FnMut(&Found) -> bool) -> Found {
    let mut found = discoverer.found();
    let waited = tokio::time::timeout(TIMEOUT, found.wait_for(holds)).await;
    waited.unwrap_or_else(|_| panic!("found {:#?}", discoverer.found().borrow())).unwrap().clone()
}

/// Waits until the targets are exactly these pods of the namespace `shop`, without an error.
pub(super) async fn finds(discoverer: &Discoverer, pods: &[&str]) -> Found {
    until(discoverer, |found| {
        let names = found.groups().map(|group| group.source.trim_start_matches("pod/shop/"));
        found.is_complete() && found.errors().count() == 0 && names.eq(pods.iter().copied())
    })
    .await
}

async fn each_role_has_its_target(api: &ApiServer) {
    apply_yaml(api, OBJECTS).await;
    for [role, address, labels] in ROLES {
        let source = json!({"role": role, "namespaces": {"names": ["shop"]}, "attach_metadata": {"namespace": true}});
        let found = until(&discover(&source), Found::is_complete).await;
        let targets: Vec<_> = found.groups().flat_map(TargetGroup::targets).collect();
        assert_eq!(targets.iter().map(|target| &target[ADDRESS]).collect::<Vec<_>>(), [address], "{role}");
        for (name, value) in labels.split(' ').filter_map(|pair| pair.split_once('=')) {
            let label = targets[0].get(&format!("__meta_kubernetes_{name}"));
            assert_eq!(label.map(String::as_str), Some(value), "{name} of {targets:?}");
        }
    }
}

async fn namespaces_and_selectors_narrow_the_targets(api: &ApiServer) {
    let pods = [("shop", "a", NODE), ("shop", "b", NODE), ("shop", "c", "node-2"), ("monitoring", "d", NODE)];
    for (namespace, name, node) in pods {
        let mut pod = pod(name, node);
        pod["metadata"] = json!({"namespace": namespace, "name": name, "labels": {"app": name}});
        api.apply(pod).await;
    }
    finds(&discover(&json!({"role": "pod", "namespaces": {"own_namespace": true}})), &["pod/monitoring/d"]).await;
    let selectors = json!([{"role": "pod", "label": "app notin (b, x)", "field": "spec.nodeName=node-1"}]);
    let narrow = discover(&json!({"role": "pod", "namespaces": {"names": ["shop", "x"]}, "selectors": selectors}));
    finds(&narrow, &["a"]).await;
    api.apply(pod("b", NODE)).await;
    api.delete("Pod", "shop", "a").await;
    finds(&narrow, &["b"]).await;

    apply_yaml(api, "{kind: Node, metadata: {name: node-2, labels: {pool: gpu}}}").await;
    let selectors = json!([{"role": "node", "label": "pool=gpu"}]);
    let by_node = discover(&json!({"role": "pod", "attach_metadata": {"node": true}, "selectors": selectors}));
    finds(&by_node, &["c"]).await;
    apply_yaml(api, "{kind: Node, metadata: {name: node-2}}").await;
    finds(&by_node, &[]).await;

    let unknown = discover(&json!({"role": "pod", "selectors": [{"role": "pod", "field": "spec.colour=red"}]}));
    until(&unknown, |found| found.errors().any(|error| error.contains("400") && error.contains("spec.colour"))).await;
    api.delete_all("Pod", "monitoring").await;
}

async fn jobs_share_watches_and_groups(api: &ApiServer) {
    let lists_before = lists_count(api);
    api.apply(pod("a", NODE)).await;
    let [first, second, other] = ["pod", "pod", "endpoints"].map(|role| discover(&json!({"role": role})));
    let group = |found: Found| found.shared_groups().next().unwrap().1.clone();
    assert!(Arc::ptr_eq(&group(finds(&first, &["a"]).await), &group(finds(&second, &["a"]).await)));
    api.watches_are(3).await;
    drop([first, other]);
    api.watches_are(1).await;
    api.apply(pod("b", NODE)).await;
    finds(&second, &["a", "b"]).await;
    assert_eq!(lists_count(api) - lists_before, 3);
}

async fn a_list_after_410_finds_the_changes_that_no_watch_saw(api: &ApiServer) {
    api.apply(pod("a", NODE)).await;
    api.apply(pod("b", NODE)).await;
    let discoverer = discover(&json!({"role": "pod"}));
    finds(&discoverer, &["a", "b"]).await;
    api.watches_are(1).await;
    let (lists_before, requests_before) = (lists_count(api), api.requests().len());
    // The cluster's version moves on. The calls block the runtime's only thread, so the client sees none of this.
    api.kubectl(&["create", "configmap", "later"]);
    api.restart();
    api.kubectl(&["delete", "pod", "--namespace=shop", "a", "--force"]);
    finds(&discoverer, &["b"]).await;
    eventually("a second list", || (lists_count(api) == lists_before + 1).then_some(())).await;

    let resumed = &api.requests()[requests_before];
    assert_eq!(resumed.verb, "watch", "a broken connection alone is no reason for a list");
    assert_eq!(api.get(&resumed.target).await["object"]["code"], 410);
}

async fn targets_stay_while_the_account_lacks_its_rights(api: &ApiServer) {
    let discoverer = discover(&json!({"role": "pod", "namespaces": {"names": ["shop"]}}));
    finds(&discoverer, &["b"]).await;
    // A watch that has only read its token so far would reach the next server with it.
    let is_watched = || api.requests().iter().any(|request| request.is_open && request.target.contains("/shop/pods"));
    eventually("the watch", || is_watched().then_some(())).await;
    api.mount_account("monitoring", "default").await;
    api.restart();
    api.apply(pod("c", NODE)).await;
    let refusal = "kubernetes_sd_configs: list and watch pods in the namespace shop: the API server answered 403";
    let found = until(&discoverer, |found| found.errors().any(|error| error.starts_with(refusal))).await;
    assert_eq!(found.groups().map(|group| &group.targets[0][ADDRESS]).collect::<Vec<_>>(), [POD_IP]);
    api.mount_account("monitoring", "trine").await;
    finds(&discoverer, &["b", "c"]).await;
}
