//! The owner of a folder: clusters on copied disks, a lost marker, and a folder inside another.

use std::process::Command;

use trine_test_kit::{Cluster, ClusterBuilder, now_ms, output_of, until};

use super::backups::{TIMEOUT, nodes, shows};
use super::store::Store;
use super::tier::{FAST_SWEEPS, begin, replace_backups};
use crate::backup::{STREAMS, document, lines, push, trine};
use crate::harness::cold::{evict_all, tier_with};

/// Waits until the present can be restored. Returns it, in Unix ms.
pub(super) async fn archived(cluster: &Cluster, from: &str) -> i64 {
    let at_ms = now_ms();
    until("the archive", TIMEOUT, || async {
        let list = cluster.http.try_json("/admin/v1/backups", &[("from", from)]).await?;
        let newest = list["backups"].as_array().unwrap().last().and_then(|backup| backup["time_ms"].as_i64());
        let until_ms = list["archived_until_ms"].as_i64().max(newest).unwrap_or(0);
        (at_ms..=now_ms()).contains(&until_ms).then_some(()).ok_or_else(|| list.to_string())
    })
    .await;
    at_ms
}

/// Runs a test with the tier in a directory, and then in a bucket. It also gets the way to remove a file of a folder.
async fn in_both(test: impl AsyncFn(&dyn Fn() -> ClusterBuilder, &dyn Fn(&str, &str))) {
    let dir = tempfile::tempdir().unwrap();
    let url = format!("object_store.url=file://{}", dir.path().display());
    let remove = |folder: &str, file: &str| std::fs::remove_file(format!("{folder}/{file}")).unwrap();
    test(&|| Cluster::builder(1).settings(&["cluster.shards=1", &url]), &remove).await;

    let store = Store::start();
    let remove = |folder: &str, file: &str| {
        let config = &store.config;
        let remove = || {
            let client = trine_bucket::Client::new(config, Default::default(), 0).unwrap().unwrap();
            trine_bucket::Bucket::new(&client, folder.parse().unwrap()).unwrap().remove(file).unwrap();
        };
        // The client blocks, so it needs a thread outside of the test's runtime.
        std::thread::scope(|scope| scope.spawn(remove).join().unwrap());
    };
    test(&|| nodes(1, &store.config).settings(&["cluster.shards=1"]), &remove).await;
}

/// Stops a node, and returns another stopped one with a copy of its disk.
async fn copy_of(original: &mut Cluster, node: ClusterBuilder) -> Cluster {
    let mut copy = node.start().await;
    copy.kill(0);
    original.kill(0);
    std::fs::remove_dir_all(copy.data_dir(0)).unwrap();
    output_of(Command::new("cp").arg("-a").arg(original.data_dir(0)).arg(copy.data_dir(0)));
    copy
}

/// The worst order: the copy starts first, so the folder has its history when the original returns.
#[tokio::test]
async fn both_clusters_halt_and_the_resumed_one_is_restored_and_spares_the_objects_of_the_other() {
    in_both(async |node, _| {
        let mut original = node().start().await;
        begin(&original).await;
        push(&original, "first").await;
        let tier = evict_all(&original.http).await;
        let (id, folder) = (tier["cluster"].as_str().unwrap(), tier["folder"].as_str().unwrap());
        let mut copy = copy_of(&mut original, node()).await;
        copy.start_missing().await;
        push(&copy, "second").await;
        evict_all(&copy.http).await;
        trine(&copy, "backup create", 0, &["done"]).await;

        original.start_missing().await;
        push(&original, "first").await;
        for cluster in [&original, &copy] {
            shows(cluster, "/metrics", "trine_backup_halted 1\n").await;
            trine(cluster, "admin status", 0, &["trine backup resume"]).await;
            trine(cluster, "admin tier", 0, &["HALTED"]).await;
            trine(cluster, "backup create", 1, &["another cluster with this id"]).await;
        }
        trine(&original, "backup verify", 1, &["two clusters with one id"]).await;
        let new = node().start().await;
        let restore = format!("backup restore --from {folder}");
        trine(&new, &restore, 1, &["two clusters with one id", "--at"]).await;

        trine(&original, &format!("backup resume --confirm-cluster {id}"), 0, &["resumed"]).await;
        archived(&original, folder).await;
        original.settle().await;
        replace_backups(&original).await;
        trine(&original, FAST_SWEEPS, 0, &[]).await;
        push(&original, "first").await;
        for _ in 0..2 {
            let after_ms = now_ms();
            tier_with(&original.http, "a sweep", |tier| {
                tier["last_sweep"]["time_ms"].as_i64() > Some(after_ms) && tier["last_sweep"]["problem"].is_null()
            })
            .await;
        }
        assert_eq!(lines(&copy).await, [STREAMS; 2], "the first read of its objects");
        assert!(document(&original, "admin tier").await["pins"][0].as_str().unwrap().starts_with("copy-"));
        archived(&original, folder).await;
        assert!(!trine(&new, &restore, 0, &["done"]).await.contains("WARNING"));
        assert_eq!(lines(&new).await, [3 * STREAMS, 0]);
    })
    .await;
}

#[tokio::test]
async fn a_copy_without_a_tier_halts_and_goes_on_in_a_directory_of_its_own() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [shared, own] = dirs.each_ref().map(|dir| format!("backup create --to {}", dir.path().display()));
    let mut original = Cluster::one(&["cluster.shards=1"]).await;
    trine(&original, &shared, 0, &["done"]).await;
    let mut copy = copy_of(&mut original, Cluster::builder(1)).await;
    original.start_missing().await;
    trine(&original, &shared, 0, &["done"]).await;
    copy.start_missing().await;
    for cluster in [&copy, &original] {
        trine(cluster, &shared, 1, &["another cluster with this id"]).await;
    }
    trine(&copy, &own, 0, &["done"]).await;
    shows(&copy, "/metrics", "trine_backup_halted 0\n").await;
    let id = document(&original, "admin tier").await["cluster"].take();
    trine(&original, &format!("backup resume --confirm-cluster {}", id.as_str().unwrap()), 0, &[]).await;
    trine(&original, &shared, 0, &["done"]).await;
    trine(&original, "backup verify", 0, &["no damage"]).await;
}

#[tokio::test]
async fn a_folder_without_its_marker_is_restored_and_mended_and_takes_no_other_folder() {
    in_both(async |node, remove| {
        let old = node().start().await;
        begin(&old).await;
        push(&old, "first").await;
        let tier = evict_all(&old.http).await;
        let folder = tier["folder"].as_str().unwrap();
        trine(&old, "backup create", 0, &["done"]).await;
        remove(folder, "trine-backup");
        trine(&old, "backup list", 1, &["trine-backup is missing", "trine backup create"]).await;

        let new = node().start().await;
        trine(&new, &format!("backup create --to {folder}/backups/new"), 1, &["lies inside"]).await;
        trine(&new, &format!("backup create --to {folder}"), 1, &["has the backups of cluster"]).await;
        let home = folder.rsplit_once('/').unwrap().0;
        trine(&new, &format!("backup restore --from {home}"), 0, &["trine-backup is missing", "done"]).await;
        assert_eq!(lines(&new).await, [STREAMS, 0]);

        trine(&old, "backup create", 0, &["done"]).await;
        remove(folder, "trine-backup");
        trine(&old, "admin tier enable", 0, &["is on"]).await;
        trine(&old, "backup verify", 0, &["no damage"]).await;
    })
    .await;
}
