//! Backups meet damage, and restores meet the archive behind the newest backup and later deletions.

use std::path::{Path, PathBuf};

use serde_json::json;
use trine_test_kit::{Cluster, now_ms, now_ns, until};

use crate::backup::{PATIENCE, STREAMS, document, files, lines, push, trine};

/// Damages a file, and returns its sound bytes.
fn damage(path: &Path) -> Vec<u8> {
    let sound = std::fs::read(path).unwrap();
    let mut bytes = sound.clone();
    bytes[sound.len() / 2..][..6].iter_mut().for_each(|byte| *byte = !*byte);
    std::fs::write(path, bytes).unwrap();
    sound
}

fn block_of_lines(dir: &Path) -> PathBuf {
    let is_it = |name: &str| name.contains("logs") && name.ends_with(".trnb");
    let all = files(dir);
    all.iter()
        .find(|path| is_it(path.file_name().unwrap().to_str().unwrap()))
        .unwrap_or_else(|| panic!("{all:?}"))
        .clone()
}

async fn every_node_shows(cluster: &Cluster, path: &str, text: &str) {
    for node in &cluster.nodes {
        until(text, PATIENCE, || async {
            node.http.get(path, &[]).await.text().contains(text).then_some(()).ok_or_else(String::new)
        })
        .await;
    }
}

#[tokio::test]
async fn damage_on_a_leader_and_in_the_directory_is_mended_or_named() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path().display();
    let mut old = Cluster::three(&["cluster.shards=1"]).await;
    old.settle().await;
    push(&old, "first").await;
    old.flush().await;
    let shards = old.http.json("/admin/v1/shards", &[]).await;
    let leader = (0..3).find(|n| shards[0]["leader"] == format!("node-{}", n + 1)).unwrap();
    damage(&block_of_lines(&old.data_dir(leader).join("shards")));
    trine(&old, &format!("backup create --to {dir}"), 0, &["done"]).await;
    every_node_shows(&old, "/admin/v1/healing", "\"healed\"").await;
    let again: usize = (0..3).map(|n| old.program(n).log().matches("see `trine admin healing`").count()).sum();
    assert!(again <= 1, "the backup began again {again} times for one block");

    let block = block_of_lines(&temporary.path().join("blocks"));
    let name = block.file_name().unwrap().to_str().unwrap();
    let sound = damage(&block);
    trine(&old, "backup verify", 1, &[name]).await;
    every_node_shows(&old, "/metrics", "trine_backup_damaged_files 1\n").await;
    every_node_shows(&old, "/api/v1/notifications", "trine backup list").await;
    assert!(!trine(&old, "backup list", 0, &["DAMAGED: backup", name]).await.contains("restorable: "));
    trine(&old, "backup create", 0, &["done"]).await;
    every_node_shows(&old, "/metrics", "trine_backup_damaged_files 0\n").await;
    trine(&old, "backup verify", 0, &["done"]).await;

    push(&old, "second").await;
    trine(&old, "backup create --every 2s", 0, &["done"]).await;
    damage(&block);
    until("the schedule to replace the block", PATIENCE, || async {
        (std::fs::read(&block).unwrap() == sound).then_some(()).ok_or_else(String::new)
    })
    .await;
    drop(old);

    damage(&block);
    let new = Cluster::one(&["cluster.shards=1"]).await;
    let restore = format!("backup restore --from {dir}");
    trine(&new, &restore, 1, &[name, "--allow-missing"]).await;
    trine(&new, &format!("{restore} --allow-missing"), 0, &[", done", "log lines from", name]).await;
    let partial = new.http.get("/loki/api/v1/query_range", &[("query", r#"{app=~"a.+"}"#)]).await.text();
    assert!(partial.contains("\"second\"") && partial.contains("warnings"), "{partial}");
    every_node_shows(&new, "/admin/v1/cluster", "Blocks are damaged or missing").await;
    // A lost block does not keep the other data out of backups.
    trine(&new, &format!("backup create --to {}/own", new.dir().display()), 1, &["lacks a block"]).await;
    trine(&new, "backup list", 0, &["DAMAGED: backup"]).await;
}

/// Waits until the present can be restored, and returns it.
async fn archived_now(node: &Cluster) -> i64 {
    let at_ms = now_ms();
    until("the archive", PATIENCE, || async {
        let list = node.http.json("/admin/v1/backups", &[]).await;
        (list["archived_until_ms"].as_i64() >= Some(at_ms)).then_some(()).ok_or_else(|| list.to_string())
    })
    .await;
    at_ms
}

#[tokio::test]
async fn a_restore_reaches_the_end_of_the_archive_and_repeats_later_deletions() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path().display();
    let old = Cluster::one(&["cluster.shards=2", "metrics.admin_api=true"]).await;
    push(&old, "first").await;
    let gauge =
        json!({"name": "user", "gauge": {"dataPoints": [{"timeUnixNano": now_ns().to_string(), "asDouble": 1}]}});
    let body = json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": [gauge]}]}]}).to_string();
    old.http.post("/v1/metrics", &[("content-type", "application/json")], body.into()).await.success().unwrap();
    trine(&old, &format!("backup create --to {dir}"), 0, &["done"]).await;
    trine(&old, "admin split 1 --into 4", 0, &["done"]).await;
    // These lines are too many for the tail of a log.
    let long: Vec<_> = (0..40).map(|n| json!([(now_ns() + n).to_string(), "x".repeat(32 << 10)])).collect();
    let body = json!({"streams": [{"stream": {"app": "long"}, "values": long}]}).to_string();
    old.http.post("/loki/api/v1/push", &[("content-type", "application/json")], body.into()).await.success().unwrap();
    push(&old, "second").await;
    let before = jiff::Timestamp::from_millisecond(archived_now(&old).await).unwrap();
    let delete = format!("/loki/api/v1/delete?query=%7Bapp%3D%22a1%22%7D&start={}", now_ms() / 1000 - 3600);
    for path in [delete.as_str(), "/api/v1/admin/tsdb/delete_series?match[]=user"] {
        old.http.post(path, &[], Vec::new()).await.success().unwrap();
    }
    push(&old, "second").await;
    archived_now(&old).await;
    let at_end = lines(&old).await;
    drop(old);

    // Flags, then the listed deletions, lines, series and delete requests.
    for (flags, expected) in [
        (String::new(), (0, at_end, 0, 1)),
        (format!(" --at {before}"), (2, [STREAMS - 1; 2], 0, 1)),
        (format!(" --at {before} --skip-deletion all"), (2, [STREAMS; 2], 1, 0)),
    ] {
        let new = Cluster::one(&["cluster.shards=1"]).await;
        let restore = format!("backup restore --from {dir}{flags}");
        trine(&new, &format!("{restore} --skip-deletion 7"), 1, &["no deletion \"7\""]).await;
        let plan = trine(&new, &format!("{restore} --dry-run"), 0, &["5 shards"]).await;
        assert!(plan.contains(r#"{app="a1"}"#) && plan.contains("keeps it open") == (expected.0 == 0), "{plan}");
        let done = document(&new, &restore).await;
        let series = new.http.json("/api/v1/query", &[("query", "user")]).await;
        let requests = new.http.json("/loki/api/v1/delete", &[]).await;
        let [listed, series, requests] =
            [&done["deletions"], &series["data"]["result"], &requests].map(|list| list.as_array().map_or(0, Vec::len));
        assert_eq!((listed, lines(&new).await, series, requests), expected, "{restore}");
    }
}

#[tokio::test]
async fn a_restore_repeats_a_cancellation_and_lists_and_skips_open_requests() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path().display();
    let old = Cluster::one(&["cluster.shards=2"]).await;
    push(&old, "first").await;
    let mut ids = Vec::new();
    for apps in ["a1", "a2|a3"] {
        let receipt = document(&old, &format!(r#"delete logs {{app=~"{apps}"}}"#)).await;
        ids.push(receipt["id"].as_str().unwrap().to_owned());
    }
    trine(&old, &format!("backup create --to {dir}"), 0, &["done"]).await;
    let at_ms = document(&old, "backup list").await["backups"][0]["time_ms"].as_i64().unwrap();
    trine(&old, &format!("delete cancel {}", ids[0]), 0, &[]).await;
    trine(&old, "backup create", 0, &["done"]).await;
    drop(old);

    let at = jiff::Timestamp::from_millisecond(at_ms).unwrap();
    let skip = format!(" --skip-deletion {} --skip-deletion {}", ids[0], ids[1]);
    for (flags, action, count) in [("", "keeps it open", STREAMS - 2), (skip.as_str(), "skips it", STREAMS)] {
        let new = Cluster::one(&["cluster.shards=1"]).await;
        let restore = format!("backup restore --from {dir} --at {at}{flags}");
        let printed = trine(&new, &restore, 0, &["done", "cancels it", action, &ids[0], &ids[1]]).await;
        assert_eq!(lines(&new).await, [count, 0], "{printed}");
        let requests = trine(&new, "delete list", 0, &[]).await;
        assert_eq!([0, 1].map(|n: usize| requests.contains(&ids[n])), [false, flags.is_empty()], "{requests}");
    }
}
