//! The tier's schedule of backups beside that of the operator, and folders that have lost their schedule.

use trine_test_kit::mock::reply;
use trine_test_kit::{Cluster, Mock, binary, until};

use super::{FAST_SWEEPS, on_a_directory, push_cold};
use crate::backup::{STREAMS, document, lines, push, trine};
use crate::buckets::backups::TIMEOUT;
use crate::buckets::owners::archived;
use crate::harness::cold::tier_with;

#[tokio::test]
async fn beside_a_second_schedule_the_tier_gets_new_data_and_loses_deleted_data() {
    let [home, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let dir = other.path().to_str().unwrap();
    let old = on_a_directory(1, home.path()).await;
    let object = push_cold(&old, &["first"]).await;
    let tier = document(&old, "admin tier").await;
    let folder = tier["folder"].as_str().unwrap();
    trine(&old, &format!("backup create --to {dir} --every 1h"), 0, &["done", "every 1h", "every 15m"]).await;
    push(&old, "second").await;
    archived(&old, folder).await;

    trine(&old, &format!("backup create --to {folder} --every 3s --keep 1s"), 0, &["done", "every 1h"]).await;
    trine(&old, &format!("{FAST_SWEEPS} retention.delay=0s logs.delete_request_cancel_period=0s"), 0, &[]).await;
    let exception = format!("backups outside of {dir} and {folder}");
    trine(&old, r#"delete logs {app=~"a.+"}|="first""#, 0, &[&exception]).await;
    tier_with(&old.http, "the end of the old object", |_| !object.exists()).await;
    archived(&old, dir).await;
    let new = Cluster::one(&["cluster.shards=1"]).await;
    let plan = trine(&new, &format!("backup restore --from {dir} --dry-run"), 0, &[]).await;
    assert!(!plan.contains("newer backups"), "{plan}");
    drop(new);
    for outcome in [dir, "no schedule"] {
        trine(&old, "backup stop", 0, &[outcome, "The tier's schedule goes on"]).await;
    }
    trine(&old, "backup stop --tier", 0, &[folder, "This was the tier's schedule"]).await;
    drop(old);

    for from in [folder, dir] {
        let new = Cluster::one(&["cluster.shards=1"]).await;
        let printed = trine(&new, &format!("backup restore --from {from}"), 0, &["done"]).await;
        assert_eq!(lines(&new).await, [0, STREAMS], "{printed}");
    }
}

#[tokio::test]
async fn a_folder_without_a_schedule_expires_and_names_its_successor() {
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let [former, newer, single] = dirs.each_ref().map(|dir| dir.path().to_str().unwrap());
    let old = Cluster::one(&["cluster.shards=1"]).await;
    push(&old, "first").await;
    trine(&old, &format!("backup create --to {former} --every 1h --keep 6s"), 0, &["done"]).await;
    let last = document(&old, "backup create").await;
    let ended = format!("ends the schedule of backups to {former}");
    trine(&old, &format!("backup create --to {newer} --every 1h"), 0, &[&ended]).await;
    trine(&old, &format!("backup create --to {single}"), 0, &["done"]).await;
    until("the expiry and the note", TIMEOUT, || async {
        let list = old.http.try_json("/admin/v1/backups", &[("from", former)]).await?;
        let is_done = list["backups"][0]["id"] == last["backup"] && dirs[0].path().join("successors").exists();
        is_done.then_some(()).ok_or_else(|| list.to_string())
    })
    .await;
    let exception = format!("backups in {former}, which has no schedule");
    trine(&old, r#"delete logs {app="a1"} --dry-run"#, 0, &[&exception]).await;

    let new = Cluster::one(&["cluster.shards=1"]).await;
    let warning = format!("newer backups went to {newer}");
    for from in [former, single] {
        trine(&new, &format!("backup restore --from {from} --dry-run"), 0, &[&warning]).await;
    }
}

#[tokio::test]
async fn a_folder_without_a_schedule_fails_its_job_if_it_cannot_be_kept_up() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [former, newer] = dirs.each_ref().map(|dir| dir.path().to_str().unwrap());
    let cluster = Cluster::one(&["cluster.shards=1"]).await;
    push(&cluster, "first").await;
    trine(&cluster, &format!("backup create --to {former} --every 1h"), 0, &["done"]).await;
    // No file can replace a directory, whatever the user's permissions are.
    std::fs::create_dir_all(dirs[0].path().join("successors/obstacle")).unwrap();
    trine(&cluster, &format!("backup create --to {newer} --every 1h"), 0, &["copied", former]).await;
    until("the failure of the job", TIMEOUT, || async {
        let page = cluster.http.get("/metrics", &[]).await.text();
        let lines = Vec::from_iter(page.lines().filter(|line| line.contains("backup_expiry")));
        let has_failed = lines.iter().any(|line| line.starts_with("trine_job_failures_total") && !line.ends_with(" 0"));
        has_failed.then_some(()).ok_or_else(|| lines.join("\n"))
    })
    .await;
}

#[tokio::test]
async fn a_stop_warns_if_the_schedule_of_the_tier_is_unknown() {
    let node = Mock::start(|request| match request.method.as_str() {
        "DELETE" => reply(200, &[], "null"),
        _ => reply(500, &[], "broken"),
    });
    let mut command = tokio::process::Command::new(binary());
    let done = command.args(["backup", "stop", "--url", node.url.as_str()]).output().await.unwrap();
    let warnings = String::from_utf8_lossy(&done.stderr);
    assert!(done.status.success() && warnings.contains("The tier's schedule is unknown"), "{done:?}");
}
