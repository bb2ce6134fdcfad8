//! `trine backup`, `trine admin split` and `recover-shard` against single nodes: the drill of the manual, and its refusals.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::process::Command;
use trine_test_kit::{Cluster, binary, now_ms, now_ns, until};

pub(crate) const PATIENCE: Duration = Duration::from_secs(30);
/// Streams of each push. They reach all shards.
pub(crate) const STREAMS: usize = 20;

/// Runs a command that must end with `status` and print all `parts`. Returns its standard output.
pub(crate) async fn trine(node: &Cluster, line: &str, status: i32, parts: &[&str]) -> String {
    let mut command = Command::new(binary());
    command.args(line.split(' ')).env("TRINE_URL", &node.url).kill_on_drop(true);
    let done = tokio::time::timeout(PATIENCE, command.output()).await.expect(line).unwrap();
    let printed = String::from_utf8_lossy(&done.stdout).into_owned();
    let all = printed.clone() + &String::from_utf8_lossy(&done.stderr);
    assert_eq!(done.status.code(), Some(status), "{line}: {all}");
    for part in parts {
        assert!(all.contains(part), "{line}: {part:?} is not in:\n{all}");
    }
    if parts.contains(&"done") {
        assert!(all.lines().last().is_some_and(|last| last.contains("done")), "{line}: the result is not last:\n{all}");
    }
    printed
}

pub(crate) async fn document(node: &Cluster, line: &str) -> Value {
    serde_json::from_str(&trine(node, &format!("{line} --json"), 0, &[]).await).unwrap()
}

pub(crate) async fn push(node: &Cluster, line: &str) {
    let stream = |n: usize| json!({"stream": {"app": format!("a{n}")}, "values": [[now_ns().to_string(), line]]});
    let body = json!({"streams": (0..STREAMS).map(stream).collect::<Vec<_>>()}).to_string();
    node.http.post("/loki/api/v1/push", &[("content-type", "application/json")], body.into()).await.success().unwrap();
}

/// Numbers of the stored lines of the first and of the second push.
pub(crate) async fn lines(node: &Cluster) -> [usize; 2] {
    let query = [("query", r#"{app=~"a.+"}"#), ("limit", "1000")];
    let answer = node.http.get_with("/loki/api/v1/query_range", &query, &[("x-trine-strict", "true")]).await.json();
    let streams = answer["data"]["result"].as_array().unwrap();
    let values = || streams.iter().flat_map(|stream| stream["values"].as_array().unwrap());
    ["first", "second"].map(|line| values().filter(|value| value[1] == line).count())
}

pub(crate) fn files(dir: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// Makes two backups with a push before each. Returns a time between the pushes, in Unix ms.
async fn back_up(node: &Cluster, dir: &str) -> i64 {
    push(node, "first").await;
    trine(node, &format!("backup create --to {dir} --dry-run"), 0, &["planned"]).await;
    let plan = document(node, &format!("backup create --to {dir} --dry-run")).await;
    assert!(plan["bytes"].as_u64() > Some(0), "the line in memory is not counted: {plan}");
    assert_eq!(files(Path::new(dir)), Vec::<PathBuf>::new(), "a dry run has written");
    trine(node, &format!("backup list --from {dir}"), 1, &[dir]).await;
    trine(node, &format!("backup create --to {dir} --every 1h --keep 7d"), 0, &["done", "copied"]).await;
    let between_ms = now_ms();
    until("a later time", PATIENCE, || async { (now_ms() > between_ms + 1).then_some(()).ok_or_else(String::new) })
        .await;
    push(node, "second").await;
    let second = document(node, "backup create").await;
    let listed = document(node, "backup list").await;
    assert_eq!(listed["backups"].as_array().unwrap().len(), 2, "{listed}");
    assert_eq!(listed["backups"][1]["id"], second["backup"], "{listed} {second}");
    trine(node, "backup list", 0, &["every 1h", "●━", "restorable: "]).await;
    let metrics = node.http.get("/metrics", &[]).await.text();
    assert!(metrics.contains("trine_backup_interval_seconds 3600\n"), "{metrics}");
    trine(node, "backup stop", 0, &["ended the schedule"]).await;
    assert_eq!(document(node, "backup list").await["schedule"], Value::Null);
    trine(node, &format!("backup verify {}", second["backup"].as_str().unwrap()), 0, &["no damage"]).await;
    between_ms
}

async fn damage_is_named(node: &Cluster, dir: &Path) {
    let is_block = |path: &PathBuf| path.strip_prefix(dir).unwrap().to_string_lossy().contains("block");
    let block = files(dir).into_iter().find(is_block).unwrap();
    let sound = std::fs::read(&block).unwrap();
    let mut damaged = sound.clone();
    damaged[sound.len() / 2] ^= 1;
    std::fs::write(&block, damaged).unwrap();
    trine(node, "backup verify", 1, &["failed", block.file_name().unwrap().to_str().unwrap()]).await;
    std::fs::write(&block, sound).unwrap();
}

#[tokio::test]
async fn a_backup_is_restored_to_a_time_and_its_shards_are_split() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path().to_str().unwrap();
    let old = Cluster::one(&["cluster.shards=2"]).await;
    trine(&old, "admin token create agents --scope write --tenant a", 0, &[]).await;
    let view = old.http.post("/trine/v1/views", &[], br#"{"name": "All", "address": "ui/logs"}"#.to_vec()).await.json();
    let between_ms = back_up(&old, dir).await;
    damage_is_named(&old, temporary.path()).await;
    let cluster = old.http.json("/admin/v1/cluster", &[]).await["id"].as_str().unwrap().to_owned();
    trine(&old, &format!("backup restore --from {dir}"), 1, &[&cluster]).await;
    trine(&old, "backup confirm", 1, &["restore"]).await;
    trine(&old, &format!("admin recover-shard 1 --confirm-cluster {cluster}"), 1, &["shard 1", "majority"]).await;
    trine(&old, "admin recover-shard all", 0, &["every shard has its majority"]).await;
    trine(&old, "admin split 1 --into 3000", 1, &["shard 1", "slot"]).await;
    assert_eq!(lines(&old).await, [STREAMS, STREAMS]);
    drop(old);

    let new = Cluster::one(&["cluster.shards=1"]).await;
    let elsewhere = new.dir().to_str().unwrap();
    trine(&new, &format!("backup restore --from {elsewhere}"), 1, &[elsewhere]).await;
    let at = jiff::Timestamp::from_millisecond(between_ms).unwrap();
    let day = at.strftime("%F").to_string();
    trine(&new, &format!("backup restore --from {dir} --at 2020-12-01T14:05Z"), 1, &[&day]).await;
    let restore = format!("backup restore --from {dir} --at {at}");
    trine(&new, &format!("{restore} --dry-run"), 0, &["planned", "2 shards"]).await;
    assert_eq!(lines(&new).await, [0, 0]);
    trine(&new, &restore, 0, &["done", "trine backup confirm"]).await;
    assert_eq!(lines(&new).await, [STREAMS, 0]);
    trine(&new, "admin status", 0, &["WARNING: This cluster was restored"]).await;
    let held = new.http.json("/admin/v1/restore", &[]).await;
    assert_eq!(
        (&held["confirmed"], &held["held_tokens"], &held["at_ms"]),
        (&json!(false), &json!(1), &json!(between_ms))
    );
    assert_eq!(document(&new, "backup confirm").await["confirmed"], true);
    trine(&new, "admin token list", 0, &["agents"]).await;
    assert_eq!(new.http.json("/trine/v1/views", &[]).await["views"], json!([view]));
    assert!(!trine(&new, "admin status", 0, &[]).await.contains("was restored"));

    let split = document(&new, "admin split 1 --into 3").await;
    assert_eq!(split["new_shards"].as_array().unwrap().len(), 2, "{split}");
    trine(&new, "admin status", 0, &["4 shards"]).await;
    push(&new, "second").await;
    assert_eq!(lines(&new).await, [STREAMS, STREAMS]);
}
