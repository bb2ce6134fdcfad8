//! Backups and restores after a clock was wrong for a moment.

use std::path::PathBuf;

use trine_test_kit::{Cluster, Turn, binary, now_ms, until};

use super::backups::{TIMEOUT, nodes};
use super::owners::archived;
use super::store::Store;
use crate::backup::{STREAMS, document, lines, push, trine};
use crate::releases::kept::Kept;

const HOUR_S: i64 = 3600;
const YEAR_S: i64 = 365 * 24 * HOUR_S;

fn clock_file(cluster: &Cluster, n: usize) -> PathBuf {
    cluster.dir().join(format!("clock-{n}"))
}

fn set_clock(cluster: &Cluster, n: usize, ahead_s: i64) {
    let new = cluster.dir().join("clock");
    std::fs::write(&new, format!("{ahead_s:+}\n")).unwrap();
    std::fs::rename(new, clock_file(cluster, n)).unwrap();
}

/// Restarts all nodes with clocks that [`set_clock`] moves at once.
async fn with_clocks(mut cluster: Cluster) -> Cluster {
    let folders = std::fs::read_dir("/usr/lib").unwrap().flatten();
    let library = folders.map(|folder| folder.path().join("faketime/libfaketimeMT.so.1")).find(|path| path.is_file());
    let library = library.expect("libfaketime is installed");
    for n in 0..cluster.nodes.len() {
        set_clock(&cluster, n, 0);
        let files = [("LD_PRELOAD", library.clone()), ("FAKETIME_TIMESTAMP_FILE", clock_file(&cluster, n))];
        let flags =
            ["FAKETIME_NO_CACHE", "FAKETIME_DONT_FAKE_MONOTONIC", "NO_FAKE_STAT"].map(|name| (name, "1".into()));
        let variables = files.into_iter().chain(flags).map(|(name, value)| (name.to_owned(), value.into_os_string()));
        cluster.command(n).environment.extend(variables);
    }
    cluster.crash().await;
    cluster.settle().await;
    cluster
}

/// Waits for a backup after this time, and returns the time of the newest one. Both are Unix ms.
async fn backup_after(cluster: &Cluster, time_ms: i64) -> i64 {
    until("a backup", TIMEOUT, || async {
        let list = cluster.http.try_json("/admin/v1/backups", &[]).await?;
        let newest = list["backups"].as_array().unwrap().last().and_then(|backup| backup["time_ms"].as_i64());
        newest.filter(|newest_ms| *newest_ms > time_ms).ok_or_else(|| list.to_string())
    })
    .await
}

async fn assert_no_time_is_ahead(cluster: &Cluster) {
    let list = document(cluster, "backup list").await;
    let page = cluster.http.get("/metrics", &[]).await.text();
    let success = page.lines().find_map(|line| line.strip_prefix("trine_backup_success_time_seconds ")).unwrap();
    assert!(success.parse::<f64>().unwrap() as i64 <= now_ms() / 1000, "{success}");
    let next_id = jiff::Timestamp::from_millisecond(now_ms() + 1000).unwrap().strftime("%Y%m%dT%H%M%S").to_string();
    assert!(list["backups"].as_array().unwrap().iter().all(|backup| backup["id"].as_str() < Some(&next_id)), "{list}");
}

#[tokio::test]
async fn each_clock_of_three_goes_a_year_ahead_and_backups_go_on_with_every_write() {
    let _turn = Turn::take(3).await;
    let (dir, store) = (tempfile::tempdir().unwrap(), Store::start());
    let mut old = with_clocks(nodes(3, &store.config).settings(&["cluster.shards=3"]).start().await).await;
    for (round, to) in [(1, dir.path().to_str().unwrap()), (2, &store.config.url)] {
        trine(&old, &format!("backup create --to {to} --every 2s"), 0, &["done"]).await;
        for n in 0..3 {
            old.http = old.nodes[(n + 1) % 3].http.clone();
            set_clock(&old, n, YEAR_S);
            push(&old, "first").await;
            // A store refuses the signatures of such a clock.
            if round == 1 {
                assert!(backup_after(&old, now_ms()).await <= now_ms());
            }
            set_clock(&old, n, 0);
            until("a ready node", TIMEOUT, || async { old.nodes[n].http.get("/ready", &[]).await.success() }).await;
        }
        backup_after(&old, now_ms()).await;
        push(&old, "second").await;
        archived(&old, to).await;
        assert_no_time_is_ahead(&old).await;
        trine(&old, "backup stop", 0, &[]).await;
        let new = nodes(1, &store.config).start().await;
        trine(&new, &format!("backup restore --from {to}"), 0, &["done"]).await;
        assert_eq!(lines(&new).await, [round * 3 * STREAMS, round * STREAMS]);
        old.settle().await;
    }
}

#[tokio::test]
async fn the_wrong_times_of_release_0_3_are_restored_and_mended_after_the_upgrade() {
    let Some(kept) = Kept::of_third_release() else { return };
    let dir = tempfile::tempdir().unwrap();
    let to = dir.path().to_str().unwrap();
    let node = Cluster::builder(1).settings(&["cluster.shards=2"]).binary(kept.binary());
    let mut old = with_clocks(node.start().await).await;
    trine(&old, &format!("backup create --to {to} --every 1h"), 0, &["done"]).await;
    // The node would refuse lines that are ten minutes ahead of its clock.
    for ahead_s in [HOUR_S / 2, 0, -300, 0] {
        set_clock(&old, 0, ahead_s);
        push(&old, "first").await;
    }
    let between = jiff::Timestamp::from_millisecond(archived(&old, to).await).unwrap();
    set_clock(&old, 0, 2 * HOUR_S);
    backup_after(&old, now_ms() + HOUR_S * 1000).await;
    set_clock(&old, 0, 0);
    old.settle().await;
    push(&old, "second").await;
    trine(&old, "backup create", 0, &["done"]).await;
    push(&old, "second").await;

    let restored = async |flags: &str| {
        let new = Cluster::one(&[]).await;
        if flags.is_empty() {
            archived(&new, to).await;
        }
        trine(&new, &format!("backup restore --from {to}{flags}"), 0, &["done"]).await;
        lines(&new).await
    };
    assert_eq!(restored(&format!(" --at {between}")).await, [4 * STREAMS, 0]);
    assert_eq!(restored("").await, [4 * STREAMS, 2 * STREAMS]);

    let upgraded_ms = now_ms();
    old.command(0).binary = binary();
    old.restart(0).await;
    backup_after(&old, upgraded_ms).await;
    old.settle().await;
    assert_no_time_is_ahead(&old).await;
    trine(&old, "admin upgrade finalize", 0, &[]).await;
    trine(&old, "backup create", 0, &["done"]).await;
    trine(&old, "backup verify", 0, &["no damage"]).await;
    assert_eq!(restored(&format!(" --at {between}")).await, [4 * STREAMS, 0]);
}
