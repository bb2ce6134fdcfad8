//! The tier's schedule of backups beside that of the operator, and folders that have lost their schedule.

use trine_test_kit::{Cluster, until};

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
