//! Discovery against the mock API server: changes of objects, and trouble with watches.
mod roles;

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};

use crate::collect::discovery::tests::{addresses, start, until};
use crate::collect::discovery::{Discoverer, Found};
use crate::collect::kubernetes::counters;
use crate::collect::kubernetes::mock::{ApiServer, Fault, TOKEN};

/// Starts a job with one source, which has these settings beside those for the server.
fn discover(server: &ApiServer, mut source: Value) -> Discoverer {
    source["api_server"] = server.url().into();
    source["authorization"] = json!({"credentials": TOKEN});
    source["tls_config"] = json!({"ca": server.authority()});
    start(&json!({"job_name": "job", "kubernetes_sd_configs": [source]}).to_string())
}

fn pod(name: &str, ip: &str) -> Value {
    json!({
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "shop", "labels": {"app": name}},
        "spec": {"nodeName": "n1", "containers": [{"name": "main"}]},
        "status": {"podIP": ip},
    })
}

async fn finds(discoverer: &Discoverer, expected: &[&str]) -> Found {
    until(discoverer, |found| found.is_complete() && addresses(found) == expected).await
}

/// Number of the lists that began so far.
fn lists(server: &ApiServer) -> usize {
    server.requests().iter().filter(|path| path.contains("limit=") && !path.contains("continue=")).count()
}

#[tokio::test]
async fn pods_come_change_and_go_and_the_others_keep_their_groups() {
    let server = ApiServer::start().await;
    for name in ["a", "b", "c", "d"] {
        server.apply(pod(name, &format!("ip-{name}")));
    }
    let discoverer = discover(&server, json!({"role": "pod"}));
    let first = finds(&discoverer, &["ip-a", "ip-b", "ip-c", "ip-d"]).await;
    assert!(server.requests()[1].contains("continue="), "the list has two pages");

    let mut unread = pod("a", "ip-a");
    unread["status"]["qosClass"] = "Burstable".into();
    let mut annotated = pod("b", "ip-b");
    annotated["metadata"]["annotations"] = json!({"prometheus.io/scrape": "true"});
    for object in [unread, annotated, pod("c", "ip-new"), pod("e", ""), pod("f", "ip-f")] {
        server.apply(object);
    }
    server.delete("Pod", "shop", "d");
    let last = finds(&discoverer, &["ip-a", "ip-b", "ip-new", "ip-f"]).await;
    let kept = first.shared_groups().zip(last.shared_groups()).map(|((_, old), (_, new))| Arc::ptr_eq(old, new));
    assert_eq!(kept.collect::<Vec<_>>(), [true, false, false, false]);
    let group = last.groups().nth(1).unwrap();
    assert_eq!(group.source, "pod/shop/b");
    assert_eq!(group.labels["__meta_kubernetes_pod_annotation_prometheus_io_scrape"], "true");
    assert!(counters::events().any(|(role, event, count)| (role, event) == ("pod", "delete") && count > 0));
}

#[tokio::test]
async fn a_watch_that_ends_or_breaks_continues_without_a_list() {
    let server = ApiServer::start().await;
    let discoverer = discover(&server, json!({"role": "pod"}));
    for (fault, ip) in [(Fault::End, "one"), (Fault::Break, "two")] {
        server.watches_are(1).await;
        server.inject(fault);
        server.apply(pod("a", ip));
        finds(&discoverer, &[ip]).await;
    }
    assert_eq!(lists(&server), 1);
}

#[tokio::test]
async fn a_new_watch_begins_at_the_last_bookmark() {
    let server = ApiServer::start().await;
    let pods = discover(&server, json!({"role": "pod"}));
    let services = discover(&server, json!({"role": "service"}));
    server.watches_are(2).await;
    server.apply_yaml("{kind: Service, metadata: {name: s, namespace: shop}, spec: {ports: [{port: 1}]}}");
    let version = server.bookmark();
    finds(&services, &["s.shop.svc:1"]).await;
    server.inject(Fault::End);
    server.apply(pod("a", "one"));
    finds(&pods, &["one"]).await;
    let last = server.requests().into_iter().rfind(|path| path.contains("/pods")).unwrap();
    assert!(last.contains(&format!("resourceVersion={version}&")), "{last}");
}

#[tokio::test]
async fn a_list_after_410_finds_the_changes_that_no_watch_saw() {
    let server = ApiServer::start().await;
    server.apply(pod("a", "one"));
    let discoverer = discover(&server, json!({"role": "pod"}));
    server.watches_are(1).await;
    server.inject(Fault::Gone);
    server.delete("Pod", "shop", "a");
    server.apply(pod("b", "two"));
    assert_eq!(finds(&discoverer, &["two"]).await.errors().count(), 0);
    assert_eq!(lists(&server), 2);
}

#[tokio::test]
async fn a_silent_watch_is_replaced() {
    let server = ApiServer::start().await;
    let discoverer = discover(&server, json!({"role": "pod"}));
    server.watches_are(1).await;
    server.apply(pod("a", "one"));
    finds(&discoverer, &["one"]).await;
    server.inject(Fault::Silence);
    server.apply(pod("a", "two"));
    server.watches_are(0).await;
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(61)).await;
    tokio::time::resume();
    finds(&discoverer, &["two"]).await;
    assert_eq!(lists(&server), 2);
}

#[tokio::test]
async fn targets_stay_while_the_server_refuses() {
    let server = ApiServer::start().await;
    server.apply(pod("a", "one"));
    let discoverer = discover(&server, json!({"role": "pod", "namespaces": {"names": ["shop"]}}));
    finds(&discoverer, &["one"]).await;
    server.watches_are(1).await;
    server.refuse("Pod", Some(403));
    server.inject(Fault::Break);
    server.apply(pod("a", "two"));
    let found = until(&discoverer, |found| found.errors().count() > 0).await;
    let error = "kubernetes_sd_configs: list and watch pods in the namespace shop: the API server answered 403: \
                 refused by the test";
    assert_eq!((found.errors().collect::<Vec<_>>(), addresses(&found)), (vec![error], vec!["one".to_owned()]));
    assert!(counters::failures() > 0);
    server.refuse("Pod", None);
    until(&discoverer, |found| found.errors().count() == 0 && addresses(found) == ["two"]).await;
}

#[tokio::test]
async fn jobs_share_a_watch_until_the_last_one_ends() {
    let server = ApiServer::start().await;
    let first = discover(&server, json!({"role": "pod"}));
    let second = discover(&server, json!({"role": "endpoints"}));
    server.watches_are(3).await;
    drop(second);
    server.watches_are(1).await;
    server.apply(pod("a", "one"));
    finds(&first, &["one"]).await;
    assert_eq!(lists(&server), 3);
    drop(first);
    server.watches_are(0).await;
}

#[tokio::test]
async fn namespaces_and_selectors_narrow_the_targets() {
    let server = ApiServer::start().await;
    let mut elsewhere = pod("a", "elsewhere");
    elsewhere["metadata"]["namespace"] = "bank".into();
    let mut other_node = pod("c", "other-node");
    other_node["spec"]["nodeName"] = "n2".into();
    for object in [pod("a", "one"), pod("b", "two"), elsewhere, other_node] {
        server.apply(object);
    }
    server.apply_yaml("{kind: Node, metadata: {name: n1}}");
    server.apply_yaml("{kind: Node, metadata: {name: n2, labels: {pool: gpu}}}");
    let selectors = json!([{"role": "pod", "label": "app!=b", "field": "spec.nodeName=n1"}]);
    let narrow =
        discover(&server, json!({"role": "pod", "namespaces": {"names": ["shop", "x"]}, "selectors": selectors}));
    finds(&narrow, &["one"]).await;
    let selectors = json!([{"role": "node", "label": "pool=gpu"}]);
    let by_node = discover(&server, json!({"role": "pod", "attach_metadata": {"node": true}, "selectors": selectors}));
    finds(&by_node, &["other-node"]).await;
    server.apply_yaml("{kind: Node, metadata: {name: n2}}");
    finds(&by_node, &[]).await;
}

#[tokio::test]
async fn jobs_with_equal_configurations_share_their_groups() {
    let server = ApiServer::start().await;
    server.apply(pod("a", "one"));
    let group = |found: Found| found.shared_groups().next().unwrap().1.clone();
    let first = discover(&server, json!({"role": "pod"}));
    let of_first = group(finds(&first, &["one"]).await);
    let second = discover(&server, json!({"role": "pod"}));
    assert!(Arc::ptr_eq(&of_first, &group(finds(&second, &["one"]).await)));
    drop(first);
    server.apply(pod("a", "two"));
    finds(&second, &["two"]).await;
}
