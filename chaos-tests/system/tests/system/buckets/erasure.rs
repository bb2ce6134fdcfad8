//! A secret in deleted traces and their kept copies leaves every file and every object, and all other traces stay.
mod search;

use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use serde_json::{Value, json};
use trine_test_kit::{Cluster, ClusterBuilder, now_ms, now_ns, until};

use self::search::{SECRET, in_bucket, on_disk};
use super::backups::{TIMEOUT, assert_nothing_was_healed, nodes};
use super::store::Store;
use super::tier::{FAST_SWEEPS, begin, replace_backups};
use crate::backup::{document, trine};
use crate::harness::cold::evict_all;
use crate::peers::deleted_traces::{keep, until_deletions};

const DELETIONS: &str = "/trine/v1/deletions";
const TRACES: u64 = 32;
const SECOND_NS: i64 = 1_000_000_000;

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

async fn push(cluster: &Cluster, traces: Range<u64>, age_s: i64) {
    let time = (now_ns() - age_s * SECOND_NS).to_string();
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

async fn started(nodes: ClusterBuilder) -> Cluster {
    let cluster = nodes.settings(&["cluster.shards=2"]).start().await;
    cluster.settle().await;
    until("the settings", TIMEOUT, || async { cluster.http.try_json("/admin/v1/settings", &[]).await }).await;
    trine(&cluster, "admin settings set retention.delay=0s logs.delete_request_cancel_period=0s", 0, &[]).await;
    until_deletions(&cluster.http).await;
    cluster
}

fn query() -> String {
    format!("{{span.password=`{SECRET}`}}")
}

/// Starts a cluster with half of the traces in blocks, and half in heads. Two of each half are kept.
async fn planted(nodes: ClusterBuilder) -> Cluster {
    let cluster = started(nodes).await;
    for first in [0, TRACES / 2] {
        push(&cluster, first..first + TRACES / 2, 5).await;
        for trace in [first, first + 1] {
            keep(&cluster.http, "default", &id_of(trace)).await;
        }
        if first == 0 {
            cluster.flush().await;
        }
    }
    for n in 0..cluster.nodes.len() {
        finds_in(&[".seg:raw", ".trnb:spans"], || on_disk(cluster.data_dir(n))).await;
    }
    cluster
}

async fn delete(cluster: &Cluster) {
    until_deletions(&cluster.http).await;
    let receipt = post(cluster, DELETIONS, json!({"signal": "traces", "query": query(), "force": true})).await;
    assert_eq!(receipt["amount"]["traces"], TRACES / 2, "{receipt}");
    assert_eq!(receipt["kept_copies"], 2, "{receipt}");
}

async fn is_removed(cluster: &Cluster) -> Result<(), String> {
    let list = cluster.http.try_json(DELETIONS, &[]).await?;
    let all = list["deletions"].as_array().unwrap();
    if !all.is_empty() && all.iter().all(|deletion| deletion["state"] == "removed") {
        Ok(())
    } else {
        Err(list.to_string())
    }
}

/// No disk may have the secret from the moment at which the cluster says so.
async fn assert_gone(cluster: &Cluster) {
    until("the end of the deletion", TIMEOUT, || is_removed(cluster)).await;
    assert_eq!(on_nodes(cluster, 0..cluster.nodes.len()), Vec::<String>::new());
}

async fn assert_erased(cluster: &Cluster) {
    assert_gone(cluster).await;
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
    assert_eq!(repeats(&mut cluster), 0);
}

/// Counts the finished repeats of deletions for late copies.
fn repeats(cluster: &mut Cluster) -> usize {
    let logs: String = (0..cluster.nodes.len()).map(|n| cluster.program(n).log()).collect();
    logs.lines().filter(|line| line.contains("erased from all nodes") && line.contains("~kept")).count()
}

/// The writer of this copy repeats no removal, like one that is killed right after its write.
#[tokio::test]
async fn a_deletion_ends_only_after_the_copies_that_have_missed_its_removal() {
    let mut cluster = planted(Cluster::builder(3)).await;
    delete(&cluster).await;
    cluster.kill(2);
    finds_nothing(|| on_nodes(&cluster, 0..2)).await;
    push(&cluster, 0..1, 5).await;
    keep(&cluster.http, "default", &id_of(0)).await;
    cluster.start_missing().await;
    until("the end of the deletion", TIMEOUT, || is_removed(&cluster)).await;
    assert_eq!(cluster.http.json(DELETIONS, &[]).await["deletions"].as_array().unwrap().len(), 1);
    assert!(repeats(&mut cluster) > 0);
    let left = document(&cluster, &format!("delete traces {} --dry-run", query())).await;
    assert_eq!(left["kept_copies"].as_u64().unwrap_or(0), 0, "{left}");
    assert_eq!(document(&cluster, "delete traces {} --dry-run").await["kept_copies"], 2);
    // A copy that is only hidden does not count as deleted.
    let ledger = cluster.http.json("/admin/v1/ledger", &[]).await;
    let kept = ledger["facts"].as_array().unwrap().iter().find(|row| row["tenant"] == "default~kept");
    assert_eq!(kept.unwrap()["deleted"], 3, "{ledger}");
    trine(&cluster, "admin ledger --verify", 0, &[]).await;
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
async fn a_secret_leaves_the_cache_and_the_bucket_through_a_kill_a_split_and_a_move() {
    let store = Store::start();
    let mut cluster = planted(nodes(4, &store.config)).await;
    begin(&cluster).await;
    evict_all(&cluster.http).await;
    cluster.http.get(&format!("/api/traces/{}", id_of(0)), &[]).await.success().unwrap();
    finds_in(&["tier-cache:"], || on_nodes(&cluster, 0..4)).await;
    finds_in(&["objects/", ":spans"], || in_bucket(&store.config)).await;
    delete(&cluster).await;
    cluster.crash_one(1, async {}).await;
    cluster.settle().await;
    trine(&cluster, "admin split 0", 0, &[]).await;
    trine(&cluster, "admin drain node-4", 0, &[]).await;
    assert_erased(&cluster).await;
    replace_backups(&cluster).await;
    trine(&cluster, FAST_SWEEPS, 0, &[]).await;
    finds_nothing(|| in_bucket(&store.config)).await;
    assert_erased(&cluster).await;
}

#[tokio::test]
async fn a_secret_leaves_a_cluster_that_is_restored_to_a_time_after_searches_for_it() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path().display();
    let mut old = planted(Cluster::builder(1)).await;
    old.http.json("/api/search", &[("q", query().as_str())]).await;
    let lines = format!("{{app=`login`}} |= `{SECRET}` | password=`{SECRET}`");
    old.http.json("/loki/api/v1/query_range", &[("query", lines.as_str())]).await;
    // A node stores its notes of usage when it stops.
    old.restart(0).await;
    old.settle().await;
    trine(&old, &format!("backup create --to {dir}"), 0, &["done"]).await;
    let before = jiff::Timestamp::from_millisecond(now_ms()).unwrap();
    delete(&old).await;
    trine(&old, "backup create", 0, &["done"]).await;
    assert!(!old.program(0).log().contains(SECRET));
    drop(old);
    let new = Cluster::one(&["cluster.shards=1"]).await;
    trine(&new, &format!("backup restore --from {dir} --at {before}"), 0, &[]).await;
    trine(&new, "delete list", 0, &["hidden"]).await;
    trine(&new, "backup confirm", 0, &[]).await;
    assert_erased(&new).await;
}

#[tokio::test]
async fn a_secret_leaves_the_quarantine_early() {
    let cluster = planted(Cluster::builder(3)).await;
    let found = on_disk(cluster.data_dir(1));
    let block = found.iter().find_map(|place| place.strip_suffix(":spans")).unwrap();
    std::fs::File::options().write(true).open(block).unwrap().write_all_at(b"?", 0).unwrap();
    trine(&cluster, "admin scrub", 1, &["damaged"]).await;
    finds_in(&["/quarantine/"], || on_disk(cluster.data_dir(1))).await;
    delete(&cluster).await;
    assert_gone(&cluster).await;
}

/// Whether a find is in a block that its replica's manifest no longer names.
fn is_replaced(place: &str) -> bool {
    let (dir, file) = place.split_once("/blocks/").expect(place);
    let manifest = trine_store::shard::read_manifest(Path::new(dir)).unwrap().unwrap();
    !manifest.blocks.iter().any(|block| file.starts_with(block.file.as_str()))
}

/// Starts a node with the traces 0 to 3 and a line of the first. These have expired, but newer data keeps their blocks.
async fn expired(kept: &[u64]) -> Cluster {
    let cluster = started(Cluster::builder(1)).await;
    push(&cluster, 0..4, 4_000).await;
    for trace in (5..TRACES).filter(|trace| !has_secret(*trace)) {
        push(&cluster, trace..trace + 1, 5).await;
    }
    let line = json!([(now_ns() - 4_000 * SECOND_NS).to_string(), SECRET, {"trace_id": id_of(0)}]);
    let values = json!([line, [now_ns().to_string(), "harmless"]]);
    let body = json!({"streams": [{"stream": {"app": "login"}, "values": values}]}).to_string();
    cluster
        .http
        .post("/loki/api/v1/push", &[("content-type", "application/json")], body.into())
        .await
        .success()
        .unwrap();
    for trace in kept {
        keep(&cluster.http, "default", &id_of(*trace)).await;
    }
    cluster.flush().await;
    trine(&cluster, "admin settings set retention.traces=1h retention.logs=1h", 0, &[]).await;
    for (what, unit, left) in [("traces {}", "traces", kept.len()), ("logs {app=`login`}", "lines", 0)] {
        until("the expiry", TIMEOUT, || async {
            let receipt = document(&cluster, &format!("delete {what} --end -1h --dry-run")).await;
            if receipt["amount"][unit] == left { Ok(()) } else { Err(receipt.to_string()) }
        })
        .await;
    }
    finds_in(&[".trnb:spans", "-logs.trnb:"], || on_disk(cluster.data_dir(0))).await;
    cluster
}

#[tokio::test]
async fn a_secret_leaves_expired_data_and_the_copies_that_have_outlived_it() {
    let erase = async |kept: &[u64], flags: &str, copies: u64| {
        let cluster = expired(kept).await;
        for what in ["logs {app=`login`} --end -1h".to_owned(), format!("traces {}", query())] {
            assert_eq!(document(&cluster, &format!("delete {what}{flags}")).await["kept_copies"], copies);
            trine(&cluster, &format!("delete {what}"), 1, &["nothing matches"]).await;
        }
        until("the end of the deletions", TIMEOUT, || is_removed(&cluster)).await;
        // Replaced blocks of lines stay for a minute.
        let found = on_disk(cluster.data_dir(0));
        assert!(found.iter().all(|place| place.contains("-logs") && is_replaced(place)), "{found:?}");
        let ledger = cluster.http.json("/admin/v1/ledger", &[]).await;
        let sum = |signal: &str, count: &str| {
            let rows = ledger["facts"].as_array().unwrap().iter().filter(|row| row["signal"] == signal);
            rows.filter_map(|row| row[count].as_u64()).sum::<u64>()
        };
        let counts = [sum("traces", "deleted"), sum("logs", "deleted"), sum("logs", "expired")];
        assert_eq!(counts, [copies, copies, 1], "{ledger}");
        cluster.http.get(&format!("/api/traces/{}", id_of(1)), &[]).await.status
    };
    let (kept, other) = tokio::join!(erase(&[0, 1], "", 1), erase(&[], " --expired", 0));
    assert!(kept == 200 && other == 404, "{kept} {other}");
}

#[tokio::test]
async fn a_secret_leaves_although_rules_copy_during_its_deletion() {
    // The rule runs into the removal, or within the cancel window.
    let erase = async |window: &str| {
        let cluster = started(Cluster::builder(1)).await;
        trine(&cluster, &format!("admin settings set logs.delete_request_cancel_period={window}"), 0, &[]).await;
        push(&cluster, 0..TRACES, 7_200).await;
        cluster.flush().await;
        trine(&cluster, &format!("delete traces {}", query()), 0, &["16 traces"]).await;
        trine(&cluster, "keep add all --traces {} --force", 0, &[]).await;
        assert_erased(&cluster).await;
        assert_eq!(document(&cluster, "delete traces {} --dry-run").await["kept_copies"], TRACES / 2);
    };
    tokio::join!(erase("0s"), erase("20s"));
}
