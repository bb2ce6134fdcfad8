//! A secret in deleted traces leaves every file and every object, and all other traces stay.
mod search;

use std::ops::Range;

use serde_json::{Value, json};
use trine_test_kit::{Cluster, ClusterBuilder, now_ns, until};

use self::search::{SECRET, in_bucket, on_disk};
use super::backups::{TIMEOUT, assert_nothing_was_healed, nodes};
use super::store::Store;
use super::tier::{FAST_SWEEPS, begin, replace_backups};
use crate::backup::trine;
use crate::harness::cold::evict_all;
use crate::peers::deleted_traces::until_deletions;

const DELETIONS: &str = "/trine/v1/deletions";
const TRACES: u64 = 32;

fn has_secret(trace: u64) -> bool {
    trace.is_multiple_of(2)
}

fn id_of(trace: u64) -> String {
    format!("{:032x}", xxhash_rust::xxh3::xxh3_128(&trace.to_le_bytes()))
}

async fn post(cluster: &Cluster, path: &str, body: Value) -> Value {
    let headers = [("content-type", "application/json")];
    cluster.http.post(path, &headers, body.to_string().into_bytes()).await.success().unwrap().json()
}

async fn push(cluster: &Cluster, traces: Range<u64>) {
    let time = (now_ns() - 5_000_000_000).to_string();
    let spans = Vec::from_iter(traces.map(|trace| {
        let password = if has_secret(trace) { SECRET } else { "harmless" };
        json!({
            "traceId": id_of(trace), "spanId": "a".repeat(16), "name": "login",
            "startTimeUnixNano": time, "endTimeUnixNano": time,
            "attributes": [{"key": "password", "value": {"stringValue": password}}],
        })
    }));
    post(cluster, "/v1/traces", json!({"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]})).await;
}

fn on_nodes(cluster: &Cluster, nodes: Range<usize>) -> Vec<String> {
    nodes.flat_map(|n| on_disk(cluster.data_dir(n))).collect()
}

/// Waits until a search finds the secret in each of some places.
async fn finds_in(places: &[&str], search: impl Fn() -> Vec<String>) {
    until("the planted secret", TIMEOUT, || async {
        let found = search().join("\n");
        if places.iter().all(|place| found.contains(*place)) { Ok(()) } else { Err(found) }
    })
    .await;
}

async fn finds_nothing(search: impl Fn() -> Vec<String>) {
    until("the end of the secret", TIMEOUT, || async {
        let found = search();
        if found.is_empty() { Ok(()) } else { Err(found.join("\n")) }
    })
    .await;
}

/// Starts a cluster with half of the traces in blocks, and half in heads.
async fn planted(nodes: ClusterBuilder) -> Cluster {
    let cluster = nodes.settings(&["cluster.shards=2"]).start().await;
    cluster.settle().await;
    until("the settings", TIMEOUT, || async { cluster.http.try_json("/admin/v1/settings", &[]).await }).await;
    trine(&cluster, "admin settings set retention.delay=0s logs.delete_request_cancel_period=0s", 0, &[]).await;
    push(&cluster, 0..TRACES / 2).await;
    cluster.flush().await;
    push(&cluster, TRACES / 2..TRACES).await;
    for n in 0..cluster.nodes.len() {
        finds_in(&[".seg:raw", ".trnb:spans"], || on_disk(cluster.data_dir(n))).await;
    }
    cluster
}

async fn delete(cluster: &Cluster) {
    until_deletions(&cluster.http).await;
    let query = format!(r#"{{ span.password = "{SECRET}" }}"#);
    let receipt = post(cluster, DELETIONS, json!({"signal": "traces", "query": query, "force": true})).await;
    assert_eq!(receipt["amount"]["traces"], TRACES / 2, "{receipt}");
}

async fn is_removed(cluster: &Cluster) -> Result<(), String> {
    let list = cluster.http.try_json(DELETIONS, &[]).await?;
    if list["deletions"][0]["state"] == "removed" { Ok(()) } else { Err(list.to_string()) }
}

/// No disk may have the secret from the moment at which the cluster says so.
async fn assert_erased(cluster: &Cluster) {
    until("the end of the deletion", TIMEOUT, || is_removed(cluster)).await;
    assert_eq!(on_nodes(cluster, 0..cluster.nodes.len()), Vec::<String>::new());
    for trace in 0..TRACES {
        let reply = cluster.http.get(&format!("/api/traces/{}", id_of(trace)), &[]).await;
        assert_eq!(reply.status, if has_secret(trace) { 404 } else { 200 }, "{trace}: {}", reply.text());
    }
    trine(cluster, "admin ledger --verify", 0, &[]).await;
    assert_nothing_was_healed(cluster).await;
}

#[tokio::test]
async fn a_secret_leaves_a_node_that_was_down() {
    let mut cluster = planted(Cluster::builder(3)).await;
    delete(&cluster).await;
    cluster.kill(2);
    finds_nothing(|| on_nodes(&cluster, 0..2)).await;
    assert!(is_removed(&cluster).await.is_err() && !on_nodes(&cluster, 2..3).is_empty());
    cluster.start_missing().await;
    assert_erased(&cluster).await;
}

#[tokio::test]
async fn a_secret_leaves_nodes_that_are_killed_while_they_wipe() {
    let mut cluster = planted(Cluster::builder(3)).await;
    let segment = cluster.data_dir(0).join("wal/wal-0000000000000002.seg");
    assert!(!segment.exists());
    delete(&cluster).await;
    until("a new segment", TIMEOUT, || async { segment.exists().then_some(()).ok_or_else(String::new) }).await;
    cluster.crash().await;
    assert_erased(&cluster).await;
}

#[tokio::test]
async fn a_secret_leaves_through_a_split_and_a_move() {
    let cluster = planted(Cluster::builder(4)).await;
    delete(&cluster).await;
    trine(&cluster, "admin split 0", 0, &[]).await;
    trine(&cluster, "admin drain node-4", 0, &[]).await;
    assert_erased(&cluster).await;
}

#[tokio::test]
async fn a_secret_leaves_the_cache_and_the_bucket() {
    let store = Store::start();
    let cluster = planted(nodes(3, &store.config)).await;
    begin(&cluster).await;
    evict_all(&cluster.http).await;
    cluster.http.get(&format!("/api/traces/{}", id_of(0)), &[]).await.success().unwrap();
    finds_in(&["tier-cache:"], || on_nodes(&cluster, 0..3)).await;
    finds_in(&["objects/", ":spans"], || in_bucket(&store.config)).await;
    delete(&cluster).await;
    assert_erased(&cluster).await;
    replace_backups(&cluster).await;
    trine(&cluster, FAST_SWEEPS, 0, &[]).await;
    finds_nothing(|| in_bucket(&store.config)).await;
    assert_erased(&cluster).await;
}
