//! Size limits that come with a restart.
use trine_test_kit::Cluster;

use super::{DAY_S, let_expiry_run, push, start, until_lines, until_notified};
use crate::backup::trine;
use crate::harness::cold::{sum, tier_with};

async fn with_history(nodes_count: usize) -> Cluster {
    let cluster = start(Cluster::builder(nodes_count)).await;
    for (tenant, days) in [("a", 2), ("a", 20), ("probe", 2)] {
        push(&cluster.http, tenant, days * DAY_S).await.unwrap();
    }
    cluster.flush().await;
    cluster
}

#[tokio::test]
async fn a_new_size_limit_waits_and_can_be_undone_or_confirmed() {
    let mut cluster = with_history(1).await;
    cluster.set(&["retention.bytes=1"]);
    cluster.restart(0).await;
    until_notified(&cluster.http, "A new size limit", true).await;
    println!("{}", trine(&cluster, "admin expiry", 0, &["waiting for"]).await);
    trine(&cluster, "admin expiry undo-size", 0, &["undone"]).await;
    trine(&cluster, "admin settings set retention.delay=0s", 0, &[]).await;
    cluster.crash().await;
    until_notified(&cluster.http, "it was undone", true).await;
    let_expiry_run(&cluster, "probe").await;
    until_lines(&cluster.http, "a", 2).await;
    trine(&cluster, "admin expiry confirm-size", 0, &["in force"]).await;
    until_lines(&cluster.http, "a", 0).await;
}

#[tokio::test]
async fn a_size_limit_that_comes_with_the_tier_deletes_nothing() {
    let bucket = tempfile::tempdir().unwrap();
    let url = format!("object_store.url=file://{}", bucket.path().display());
    let mut cluster = with_history(3).await;
    trine(&cluster, "admin settings set retention.delay=0s", 0, &[]).await;
    cluster.set(&[&url, "object_store.enable_tier=true", "retention.bytes=1"]);
    cluster.restart(0).await;
    trine(&cluster, "admin expiry confirm-size", 0, &["(tier)"]).await;
    until_notified(&cluster.http, "It deletes nothing", true).await;
    let_expiry_run(&cluster, "probe").await;
    cluster.restart(1).await;
    cluster.restart(2).await;
    tier_with(&cluster.http, "the eviction", |tier| sum(tier, "cold_blocks") > 0).await;
    until_lines(&cluster.http, "a", 2).await;
}
