//! The tier through outages, crashes, damage and copied disks. `TRINE_OUTAGE_S` sets the length of the outage.

use std::path::Path;
use std::process::Command;

use trine_test_kit::output_of;

use super::*;
use crate::buckets::backups::logs;
use crate::harness::setting;

const QUERY: &str = "/loki/api/v1/query";
const COUNT: [(&str, &str); 1] = [("query", r#"sum(count_over_time({app=~"a.+"} |~ "first|second" [1h]))"#)];
const STRICT: [(&str, &str); 1] = [("x-trine-strict", "true")];

async fn has_pushes(cluster: &Cluster, pushes: usize) {
    let whole =
        until("a whole answer", TIMEOUT, || async { cluster.http.get_with(QUERY, &COUNT, &STRICT).await.success() })
            .await;
    assert_eq!(whole.json()["data"]["result"][0]["value"][1], (pushes * STREAMS).to_string());
}

#[tokio::test]
async fn an_outage_fails_no_write_and_no_start_and_queries_name_the_times_that_they_lack() {
    let (store, proxy) = behind_a_proxy();
    let mut cluster = nodes(3, &store.config).settings(&["cluster.shards=2"]).start().await;
    cluster.settle().await;
    proxy.faults().outage = Some("");
    trine(&cluster, "admin tier enable", 1, &["503 SlowDown"]).await;
    proxy.faults().outage = None;
    begin(&cluster).await;
    push(&cluster, "first").await;
    let time = format!("{}000000", now_ms() - 5000);
    let span = serde_json::json!({"traceId": "a".repeat(32), "spanId": "a".repeat(16), "name": "x", "startTimeUnixNano": time, "endTimeUnixNano": time});
    let spans = serde_json::json!({"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]}).to_string();
    cluster.http.post("/v1/traces", &[("content-type", "application/json")], spans.into()).await.success().unwrap();
    evict_all(&cluster.http).await;

    proxy.faults().outage = Some("");
    cluster.crash().await;
    let began_ms = now_ms();
    let mut pushes = 0;
    while now_ms() < began_ms + 1000 * setting("TRINE_OUTAGE_S").unwrap_or(3) {
        push(&cluster, "second").await;
        if pushes % 1000 == 0 {
            cluster.flush().await;
        }
        pushes += 1;
    }
    let recent = [("query", r#"{app="a1"}"#), ("start", &format!("{began_ms}000000"))];
    cluster.http.get_with("/loki/api/v1/query_range", &recent, &STRICT).await.success().unwrap();
    let partial = cluster.http.json(QUERY, &COUNT).await;
    assert_eq!(partial["data"]["result"][0]["value"][1], (pushes * STREAMS).to_string());
    let warning = partial["warnings"][0].as_str().unwrap();
    assert!(warning.contains("its logs from 2") && warning.contains("503 SlowDown"), "{warning}");
    assert_eq!(cluster.http.get_with(QUERY, &COUNT, &STRICT).await.status, 503);
    trine(&cluster, "query traceql {}", 0, &["its traces from 2"]).await;
    trine(&cluster, "admin tier", 0, &["503 SlowDown"]).await;

    proxy.faults().outage = None;
    evict_all(&cluster.http).await;
    // The first read of each object is now cut, or has a flipped bit.
    proxy.faults().is_flaky = true;
    has_pushes(&cluster, 1 + pushes).await;
    trine(&cluster, "admin ledger --verify", 0, &[]).await;
    assert_nothing_was_healed(&cluster).await;
}

#[tokio::test]
async fn a_crash_at_each_step_of_an_upload_loses_nothing_and_leaves_no_object() {
    let (store, proxy) = behind_a_proxy();
    let mut cluster = nodes(3, &store.config).settings(&["cluster.shards=1"]).start().await;
    cluster.settle().await;
    begin(&cluster).await;
    evict_all(&cluster.http).await;
    // Before the object, behind it, while it is read back, and while an outline is fetched behind the entry.
    let steps = [(("PUT", false), 0), (("PUT", true), 0), (("GET", true), 0), (("GET", true), 1)];
    for (step, (trap, spared_count)) in steps.into_iter().enumerate() {
        {
            let mut faults = proxy.faults();
            (faults.trap, faults.spared_count) = (Some(trap), spared_count);
        }
        push(&cluster, "first").await;
        cluster.flush().await;
        until("the step", TIMEOUT, || async { proxy.faults().trap.is_none().then_some(()).ok_or_else(String::new) })
            .await;
        cluster.crash().await;
        evict_all(&cluster.http).await;
        has_pushes(&cluster, step + 1).await;
    }
    // Behind the eviction, while the old file is still there.
    cluster.crash().await;
    assert!(
        files(&cluster.data_dir(0).join("shards"))
            .iter()
            .all(|file| file.extension().is_none_or(|ending| ending != "trnb"))
    );

    trine(&cluster, FAST_SWEEPS, 0, &[]).await;
    tier_with(&cluster.http, "one object a block", |tier| {
        sum(tier, "local_bytes") == 0
            && tier["last_sweep"]["objects"] == sum(tier, "cold_blocks") / 3
            && tier["last_sweep"]["unused_bytes"] == 0
    })
    .await;
    has_pushes(&cluster, steps.len()).await;
    trine(&cluster, "admin ledger --verify --cold", 0, &[]).await;
    assert_nothing_was_healed(&cluster).await;
}

fn spoil(path: &Path) {
    let bytes = std::fs::read(path).unwrap();
    std::fs::write(path, vec![7; bytes.len()]).unwrap();
}

async fn crash_and_spoil(cluster: &mut Cluster, ending: &str) {
    cluster.kill(0);
    let spoilt = files(cluster.data_dir(0))
        .into_iter()
        .filter(|file| file.extension().is_some_and(|own| own == ending))
        .inspect(|file| spoil(file))
        .count();
    assert!(spoilt > 0);
    cluster.start_missing().await;
}

#[tokio::test]
async fn the_bucket_heals_an_outline_and_a_damaged_object_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = on_a_directory(1, dir.path()).await;
    let object = push_cold(&cluster, &["first"]).await;
    let known = objects_in(&evict_all(&cluster.http).await);
    crash_and_spoil(&mut cluster, "trno").await;
    has_pushes(&cluster, 1).await;

    // The only copy is damaged, until the operator puts it back.

    let sound = std::fs::read(&object).unwrap();
    spoil(&object);
    cluster.crash().await;
    assert!(cluster.http.json(QUERY, &COUNT).await["warnings"].to_string().contains("damaged"));
    logs(&mut cluster, "an object is damaged").await;
    std::fs::write(&object, sound).unwrap();
    has_pushes(&cluster, 1).await;

    tier_with(&cluster.http, "a new object", |tier| objects_in(tier).len() > known.len()).await;
    trine(&cluster, "admin ledger --verify --cold", 0, &[]).await;
}

#[tokio::test]
async fn a_missing_object_is_uploaded_again_from_a_backup() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = on_a_directory(3, dir.path()).await;
    let known = objects_in(&evict_all(&cluster.http).await);
    trine(&cluster, "admin settings set tier.local.logs=1h", 0, &[]).await;
    push(&cluster, "first").await;
    trine(&cluster, "backup create", 0, &["done"]).await;
    enable(&cluster).await;
    let object =
        only_new_object(&known, &tier_with(&cluster.http, "the eviction", |tier| sum(tier, "local_bytes") == 0).await);
    std::fs::remove_file(&object).unwrap();
    let digest = object.to_str().unwrap().rsplit('-').nth(1).unwrap();
    trine(&cluster, FAST_SWEEPS, 0, &[]).await;
    tier_with(&cluster.http, "a new object", |tier| {
        tier["last_sweep"]["missing"] == 0
            && objects_in(tier).iter().any(|path| path.to_string_lossy().contains(digest))
    })
    .await;
    evict_all(&cluster.http).await;
    has_pushes(&cluster, 1).await;
    trine(&cluster, "admin ledger --verify --cold", 0, &[]).await;
}

#[tokio::test]
async fn a_cluster_on_copied_disks_halts_until_it_is_resumed() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = on_a_directory(1, dir.path()).await;
    let cold_blocks = sum(&evict_all(&cluster.http).await, "cold_blocks");
    cluster.kill(0);
    let copy = cluster.dir().join("copy");
    output_of(Command::new("cp").arg("-a").arg(cluster.data_dir(0)).arg(&copy));
    cluster.start_missing().await;
    let copied_ms = now_ms();
    trine(&cluster, FAST_SWEEPS, 0, &[]).await;
    tier_with(&cluster.http, "a sweep", |tier| tier["last_sweep"]["time_ms"].as_i64() > Some(copied_ms)).await;

    cluster.command(0).data_dir = copy;
    cluster.crash().await;
    push(&cluster, "first").await;
    cluster.flush().await;
    let halted = tier_with(&cluster.http, "the halt", |tier| tier["state"] == "halted").await;
    assert_eq!(sum(&halted, "cold_blocks"), cold_blocks);
    shows(&cluster, "/metrics", "trine_tier_halted 1\n").await;
    trine(&cluster, "admin tier resume --confirm-cluster other", 1, &["this cluster has the id"]).await;
    trine(
        &cluster,
        &format!("admin tier resume --confirm-cluster {}", halted["cluster"].as_str().unwrap()),
        0,
        &["is on"],
    )
    .await;
    evict_all(&cluster.http).await;
    has_pushes(&cluster, 1).await;
}

#[tokio::test]
async fn a_cluster_goes_on_in_a_new_folder_after_the_loss_of_its_bucket() {
    let (lost, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut cluster = on_a_directory(1, lost.path()).await;
    push_cold(&cluster, &["first"]).await;
    cluster.kill(0);
    lost.close().unwrap();
    cluster.set(&[&format!("object_store.url=file://{}", new.path().display())]);
    cluster.start_missing().await;
    enable(&cluster).await;
    let began_ms = now_ms();
    push(&cluster, "second").await;
    assert!(objects_in(&evict_all(&cluster.http).await)[0].starts_with(&new));
    let all = cluster.http.json(QUERY, &COUNT).await;
    assert!(all["warnings"][0].is_string(), "{all}");
    let recent = [("query", r#"{app="a1"}"#), ("start", &format!("{began_ms}000000"))];
    assert!(
        cluster
            .http
            .get_with("/loki/api/v1/query_range", &recent, &STRICT)
            .await
            .success()
            .unwrap()
            .text()
            .contains("second")
    );
}
