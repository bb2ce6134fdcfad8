//! Clusters whose blocks are all cold: their answers, their upkeep, and their rebuilding from the bucket alone.

mod faults;
mod losses;
mod schedules;

use std::path::PathBuf;

use trine_test_kit::{Cluster, now_ms, until};

use super::backups::{TIMEOUT, assert_nothing_was_healed, behind_a_proxy, nodes, shows};
use super::proxy::Proxy;
use crate::backup::{STREAMS, document, files, lines, push, trine};
use crate::harness::cold::{enable, evict_all, sum, tier_with};
use crate::one_answer::{Answers, SETTINGS};

pub(super) const FAST_SWEEPS: &str = "admin settings set tier.sweep_interval=1s tier.delete_delay=0s";

/// The paths of all requests for objects with this method.
fn requested(proxy: &Proxy, method: &str) -> Vec<String> {
    proxy
        .server
        .requests()
        .iter()
        .filter(|request| request.method == method && request.path.contains("/objects/"))
        .map(|request| request.path.clone())
        .collect()
}

/// Enables the tier, and waits for the first backup and sweep. Both seal the audit trail's lines.
pub(super) async fn begin(cluster: &Cluster) {
    enable(cluster).await;
    until("the first backup", TIMEOUT, || async {
        let page = cluster.http.get("/metrics", &[]).await.text();
        (!page.contains("trine_backup_success_time_seconds 0\n")).then_some(()).ok_or_else(String::new)
    })
    .await;
    tier_with(&cluster.http, "the first sweep", |tier| tier["last_sweep"].is_object()).await;
}

/// Makes backups until all older ones have expired.
pub(super) async fn replace_backups(cluster: &Cluster) {
    let began_ms = now_ms();
    until("new backups only", TIMEOUT, || async {
        trine(cluster, "backup create --keep 1s", 0, &["done"]).await;
        let list = document(cluster, "backup list").await;
        (list["backups"][0]["time_ms"].as_i64() >= Some(began_ms)).then_some(()).ok_or_else(|| list.to_string())
    })
    .await;
}

#[tokio::test]
async fn cold_blocks_give_the_same_answers_after_a_split_and_a_move_and_come_back() {
    let (store, proxy) = behind_a_proxy();
    let mut cluster = nodes(4, &store.config).settings(&SETTINGS).start().await;
    cluster.settle().await;
    let mut answers = Answers::record(&cluster).await;
    begin(&cluster).await;
    let cold_blocks = sum(&evict_all(&cluster.http).await, "cold_blocks");
    let objects = requested(&proxy, "PUT");
    assert!(objects.len() >= 2 * 3 && cold_blocks == 3 * objects.len() as u64, "{cold_blocks} blocks in {objects:?}");
    let reads = || requested(&proxy, "GET").iter().filter(|path| objects.contains(path)).count();

    let before = reads();
    for path in ["/loki/api/v1/labels?since=1d", "/api/v1/label/__name__/values", "/api/v2/traces/abc123"] {
        cluster.http.get_with(path, &[], &[("x-scope-orgid", "behind")]).await.success().unwrap();
    }
    trine(&cluster, "admin ledger --verify", 0, &[]).await;
    assert_eq!(reads(), before, "outlines are enough");
    answers.assert_same(&cluster, "cold").await;
    let before = reads();
    answers.assert_same(&cluster, "cached").await;
    trine(&cluster, "admin split 0", 0, &[]).await;
    trine(&cluster, "admin drain node-4", 0, &[]).await;
    assert!(sum(&evict_all(&cluster.http).await, "cold_blocks") >= cold_blocks + 3 * 3);
    assert_eq!(reads(), before, "repeated queries, a split and moves need no object");
    answers.assert_same(&cluster, "split").await;
    trine(&cluster, "admin ledger --verify --cold", 0, &[]).await;
    trine(&cluster, "admin scrub", 0, &[]).await;

    trine(&cluster, "admin tier disable --watch", 0, &["disabled"]).await;
    replace_backups(&cluster).await;
    trine(&cluster, FAST_SWEEPS, 0, &[]).await;
    tier_with(&cluster.http, "an empty bucket", |tier| tier["state"] == "off").await;
    proxy.faults().outage = Some("");
    cluster.restart(0).await;
    answers.assert_same(&cluster, "back").await;
    assert_nothing_was_healed(&cluster).await;
}

#[tokio::test]
async fn a_cluster_is_rebuilt_from_the_bucket_and_then_needs_only_its_own_folder() {
    let (store, proxy) = behind_a_proxy();
    let old = nodes(3, &store.config).settings(&SETTINGS).start().await;
    old.settle().await;
    let mut answers = Answers::record(&old).await;
    begin(&old).await;
    let tier = evict_all(&old.http).await;
    let (id, folder) = (tier["cluster"].as_str().unwrap().to_owned(), tier["folder"].as_str().unwrap());
    replace_backups(&old).await;
    trine(&old, "backup verify", 0, &["no damage"]).await;
    let copy = tempfile::tempdir().unwrap();
    trine(&old, &format!("backup create --to {}", copy.path().display()), 0, &["done"]).await;
    drop(old);

    proxy.faults().outage = Some("/blocks/");
    let drill = nodes(5, &store.config).start().await;
    drill.settle().await;
    trine(&drill, &format!("backup restore --from {}", store.config.url), 0, &["done"]).await;
    answers.assert_same(&drill, "five nodes").await;
    trine(&drill, "admin ledger --verify --cold", 0, &[]).await;
    let drill_id = document(&drill, "admin tier").await["cluster"].as_str().unwrap().to_owned();
    drop(drill);

    let mut new = nodes(1, &store.config).start().await;
    trine(&new, &format!("backup restore --from {folder}"), 0, &["done"]).await;
    answers.assert_same(&new, "one node").await;
    trine(&new, &format!("admin tier forget {id}"), 1, &["this cluster or its backups need it"]).await;
    trine(&new, "backup confirm", 0, &[]).await;
    tier_with(&new.http, "the copies", |tier| sum(tier, "borrowed_bytes") == 0).await;
    new.settle().await;
    replace_backups(&new).await;
    trine(&new, FAST_SWEEPS, 0, &[]).await;
    tier_with(&new.http, "the end of the pin", |tier| tier["borrows_from"][0].is_null()).await;
    trine(&new, &format!("admin tier forget {id}"), 1, &[&format!("cluster {drill_id} has a pin")]).await;
    trine(&new, &format!("admin tier unpin {drill_id} --folder {id}"), 0, &[]).await;
    trine(&new, &format!("admin tier forget {id}"), 1, &["in the last week"]).await;
    proxy.faults().outage = Some(id.leak());
    new.restart(0).await;
    answers.assert_same(&new, "own folder").await;
    trine(&new, "admin ledger --verify --cold", 0, &[]).await;
    assert_nothing_was_healed(&new).await;
    drop(new);

    let without_bucket = Cluster::one(&[]).await;
    trine(&without_bucket, &format!("backup restore --from {}", copy.path().display()), 0, &["done"]).await;
    answers.assert_same(&without_bucket, "whole copies").await;
}

/// Starts a cluster with one shard, whose tier is a directory.
async fn on_a_directory(count: usize, dir: &std::path::Path) -> Cluster {
    let cluster = Cluster::builder(count)
        .settings(&["cluster.shards=1", &format!("object_store.url=file://{}", dir.display())])
        .start()
        .await;
    cluster.settle().await;
    begin(&cluster).await;
    cluster
}

fn objects_in(tier: &serde_json::Value) -> Vec<PathBuf> {
    files(&std::path::Path::new(tier["folder"].as_str().unwrap()).join("objects"))
}

/// Pushes lines, and returns the object that has them.
async fn push_cold(cluster: &Cluster, texts: &[&str]) -> PathBuf {
    let known = objects_in(&evict_all(&cluster.http).await);
    for text in texts {
        push(cluster, text).await;
    }
    only_new_object(&known, &evict_all(&cluster.http).await)
}

fn only_new_object(known: &[PathBuf], tier: &serde_json::Value) -> PathBuf {
    let new = Vec::from_iter(objects_in(tier).into_iter().filter(|path| !known.contains(path)));
    let [object] = new.try_into().unwrap();
    object
}

#[tokio::test]
async fn deleted_and_expired_data_leaves_the_bucket() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = on_a_directory(3, dir.path()).await;
    let start_s = now_ms() / 1000 - 1;
    let object = push_cold(&cluster, &["first", "second"]).await;
    let end_s = now_ms() / 1000 + 1;

    trine(&cluster, "backup create", 0, &["done"]).await;
    trine(&cluster, &format!("{FAST_SWEEPS} retention.delay=0s logs.delete_request_cancel_period=0s"), 0, &[]).await;
    let delete = format!("/loki/api/v1/delete?query={{app=~%22a.%2B%22}}|=%22first%22&start={start_s}&end={end_s}");
    until("a range that is over", TIMEOUT, || async { cluster.http.post(&delete, &[], Vec::new()).await.success() })
        .await;
    shows(&cluster, "/loki/api/v1/delete", "processed").await;
    evict_all(&cluster.http).await;
    assert_eq!(lines(&cluster).await, [0, STREAMS]);
    for _ in 0..3 {
        let after_ms = now_ms();
        tier_with(&cluster.http, "a sweep", |tier| {
            tier["last_sweep"]["time_ms"].as_i64() > Some(after_ms) && tier["last_sweep"]["problem"].is_null()
        })
        .await;
    }
    assert!(object.exists(), "a backup names it");
    replace_backups(&cluster).await;
    tier_with(&cluster.http, "the end of the old object", |_| !object.exists()).await;

    let objects = objects_in(&evict_all(&cluster.http).await);
    trine(&cluster, "admin settings set retention.logs=1s", 0, &[]).await;
    until("the end of the expired object", TIMEOUT, || async {
        replace_backups(&cluster).await;
        objects.iter().find(|path| !path.exists()).ok_or_else(String::new)
    })
    .await;
    assert_eq!(lines(&cluster).await, [0, 0]);
    trine(&cluster, "admin ledger --verify", 0, &[]).await;
    assert_nothing_was_healed(&cluster).await;
}

#[tokio::test]
async fn a_size_limit_evicts_and_deleted_series_stay_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let url = format!("object_store.url=file://{}", dir.path().display());
    let mut cluster =
        Cluster::one(&[&SETTINGS[..], &[&url, "object_store.enable_tier=true", "metrics.admin_api=true"]].concat())
            .await;
    tier_with(&cluster.http, "the tier", |tier| tier["state"] == "on").await;
    let mut answers = Answers::record(&cluster).await;
    cluster.set(&["retention.bytes=1000"]);
    cluster.restart(0).await;
    tier_with(&cluster.http, "the eviction", |tier| sum(tier, "cold_blocks") >= 2 * 3).await;
    answers.assert_same(&cluster, "evicted").await;

    let known = objects_in(&tier_with(&cluster.http, "the objects", |_| true).await);
    let tenant = [("x-scope-orgid", "behind")];
    for route in ["delete_series?match[]={__name__=~%22.%2B%22}", "clean_tombstones"] {
        cluster.http.post(&format!("/api/v1/admin/tsdb/{route}"), &tenant, Vec::new()).await.success().unwrap();
    }
    let is_rewritten = |path: &PathBuf| !known.contains(path) && path.to_string_lossy().contains("-metrics-");
    tier_with(&cluster.http, "new objects", |tier| objects_in(tier).into_iter().filter(is_rewritten).count() == 2)
        .await;
    assert!(cluster.http.get_with("/api/v1/labels", &[], &tenant).await.success().unwrap().json()["data"][0].is_null());
    trine(&cluster, "admin ledger --verify --cold", 0, &[]).await;
}
