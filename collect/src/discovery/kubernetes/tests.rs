//! Changes of objects, and trouble with watches that a real API server cannot be made to give.
mod objects;
mod roles;

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use trine_test_kit::ScriptedApi;

pub(crate) use self::objects::{Finder, Objects};
use crate::discovery::tests::{addresses, start, until};
use crate::discovery::{Discoverer, Found};
use crate::kubernetes::counters;

fn discover_pods(server: &ScriptedApi) -> Discoverer {
    let source = json!({"role": "pod", "kubeconfig_file": server.kubeconfig});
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

#[test]
fn only_a_pod_whose_labels_change_gets_a_new_group() {
    let mut objects = Objects::default();
    ["a", "b", "c"].into_iter().for_each(|name| objects.put(pod(name, name)));
    let mut finder = Finder::from_json(&json!({"role": "pod"}));
    let first = finder.groups(&objects);

    let mut unread = pod("a", "a");
    unread["status"]["qosClass"] = "Burstable".into();
    let mut annotated = pod("b", "b");
    annotated["metadata"]["annotations"] = json!({"prometheus.io/scrape": "true"});
    [unread, annotated, pod("c", "new"), pod("pending", "")].into_iter().for_each(|pod| objects.put(pod));
    let last = finder.groups(&objects);
    let kept: Vec<_> = last.iter().map(|new| first.iter().any(|old| Arc::ptr_eq(old, new))).collect();
    assert_eq!(kept, [true, false, false]);
    assert_eq!(last[1].source, "pod/shop/b");
    assert_eq!(last[1].labels["__meta_kubernetes_pod_annotation_prometheus_io_scrape"], "true");
}

#[tokio::test]
async fn a_watch_continues_at_its_last_bookmark_or_whole_event() {
    let server = ScriptedApi::start().await;
    let discoverer = discover_pods(&server);
    let mut events = server.list_and_watch(1, &[pod("a", "one")]).await;
    events.send("BOOKMARK", 5, json!({})).await;
    events.end().await;

    let mut events = server.expect_watch(5).await.open().await;
    events.send("ADDED", 6, pod("b", "two")).await;
    finds(&discoverer, &["one", "two"]).await;
    events.send_piece(r#"{"type": "DELETED", "obj"#).await;
    drop(events);

    let mut events = server.expect_watch(6).await.open().await;
    events.send("DELETED", 7, pod("a", "one")).await;
    finds(&discoverer, &["two"]).await;
    assert!(counters::events().any(|(role, event, count)| (role, event) == ("pod", "delete") && count > 0));
}

#[tokio::test]
async fn a_silent_watch_is_replaced() {
    let server = ScriptedApi::start().await;
    let discoverer = discover_pods(&server);
    let mut silent = server.list_and_watch(1, &[]).await;
    silent.send("ADDED", 2, pod("a", "one")).await;
    finds(&discoverer, &["one"]).await;
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(61)).await;
    tokio::time::resume();
    let _events = server.list_and_watch(3, &[pod("a", "two")]).await;
    finds(&discoverer, &["two"]).await;
    assert!(counters::failures() > 0);
}
