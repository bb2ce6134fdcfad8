//! Keep rules under the work of operators: restores, pauses, cancellations and outages.
use trine_test_kit::{Cluster, now_ns, until};

use super::shop::{Shop, items};
use super::{
    ERRORS, EXPIRE, HOUR_NS, add_rule, block_bytes, copies, reads, started, until_copied, until_expired, until_shrunk,
};
use crate::backup::trine;
use crate::buckets::backups::{TIMEOUT, behind_a_proxy, nodes};
use crate::buckets::tier::begin;
use crate::harness::cold::evict_all;
use crate::peers::until_in_force;

#[tokio::test]
async fn a_restore_brings_back_copies_and_rules() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path().display();
    let (old, shop) = started(Cluster::builder(1)).await;
    shop.fill(0..200, now_ns() - 4 * HOUR_NS).await;
    let spans = shop.failed_spans(0..200).await;
    add_rule(&shop, "errors", ERRORS).await;
    trine(&old, "drop add noise --metrics go_gc_seconds --force --tenant a", 0, &[]).await;
    trine(&old, EXPIRE, 0, &[]).await;
    until_expired(&shop, 0..200).await;
    trine(&old, &format!("backup create --to {dir}"), 0, &["done"]).await;
    drop(old);

    let new = Cluster::one(&["cluster.shards=1"]).await;
    trine(&new, &format!("backup restore --from {dir}"), 0, &[]).await;
    let shop = Shop { http: new.http.clone(), ..shop };
    until_copied(&shop).await;
    until_expired(&shop, 0..200).await;
    assert_eq!(shop.failed_spans(0..200).await, spans);
    trine(&new, "drop list --tenant a", 0, &["noise", "go_gc_seconds"]).await;
    trine(&new, "admin ledger --verify", 0, &[]).await;
}

async fn steer_pass(cluster: &Cluster, shop: &Shop, flag: &str) {
    let id = until("the pass", TIMEOUT, || async {
        let list = cluster.http.try_json("/admin/v1/operations", &[]).await?;
        let rule = format!("{}/errors", shop.tenant);
        let pass = items(&list["operations"]).iter().find(|operation| operation["keep_rule"] == rule);
        pass.and_then(|pass| pass["id"].as_str().map(str::to_owned)).ok_or_else(|| list.to_string())
    })
    .await;
    trine(cluster, &format!("admin operations {id} {flag}"), 0, &[]).await;
}

/// The outage keeps the passes open, and the restart ends the windows that have begun.
#[tokio::test]
async fn a_paused_pass_holds_the_expiry_and_a_cancelled_one_does_not() {
    let (store, proxy) = behind_a_proxy();
    let (mut cluster, paused) = started(nodes(1, &store.config)).await;
    let [cancelled, running] = ["b", "c"].map(|tenant| Shop { tenant, ..paused.clone() });
    begin(&cluster).await;
    for shop in [&paused, &cancelled, &running] {
        shop.fill(0..200, now_ns() - 40 * HOUR_NS).await;
    }
    evict_all(&cluster.http).await;
    proxy.faults().outage = Some("objects/");
    futures::future::join_all([&paused, &cancelled, &running].map(|shop| add_rule(shop, "errors", ERRORS))).await;
    steer_pass(&cluster, &paused, "--pause").await;
    steer_pass(&cluster, &cancelled, "--cancel").await;
    trine(&cluster, EXPIRE, 0, &[]).await;
    cluster.crash().await;
    proxy.faults().outage = None;
    until_expired(&running, 0..200).await;
    until_expired(&cancelled, 0..0).await;
    trine(&cluster, "keep list --tenant b", 0, &["cancelled"]).await;
    assert_eq!(copies(&paused).await, [0, 0]);
    steer_pass(&cluster, &paused, "--resume").await;
    until_expired(&paused, 0..200).await;
}

/// All traces are beyond the retention, and only the open pass holds them.
#[tokio::test]
async fn a_restore_finishes_an_open_pass_before_the_expiry() {
    let (store, proxy) = behind_a_proxy();
    let (mut old, shop) = started(nodes(1, &store.config)).await;
    begin(&old).await;
    shop.fill(0..200, now_ns() - 40 * HOUR_NS).await;
    evict_all(&old.http).await;
    proxy.faults().outage = Some("objects/");
    add_rule(&shop, "errors", ERRORS).await;
    steer_pass(&old, &shop, "--pause").await;
    trine(&old, EXPIRE, 0, &[]).await;
    // A restore leaves out a change that still waits.
    until_in_force(&old).await;
    old.crash().await;
    proxy.faults().outage = None;
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path().display();
    trine(&old, &format!("backup create --to {dir}"), 0, &["done"]).await;
    assert_eq!(copies(&shop).await, [0, 0]);
    drop(old);

    let new = Cluster::one(&["cluster.shards=1"]).await;
    trine(&new, &format!("backup restore --from {dir}"), 0, &[]).await;
    // Nothing expires before this.
    trine(&new, "backup confirm", 0, &[]).await;
    until_expired(&Shop { http: new.http.clone(), ..shop }, 0..200).await;
    trine(&new, "admin ledger --verify", 0, &[]).await;
}

#[tokio::test]
async fn copies_outlive_an_expiry_of_their_cold_blocks_during_an_outage() {
    let (store, proxy) = behind_a_proxy();
    let (mut cluster, shop) = started(nodes(1, &store.config)).await;
    begin(&cluster).await;
    shop.fill(0..2_500, now_ns() - 4 * HOUR_NS).await;
    add_rule(&shop, "errors", ERRORS).await;
    until_copied(&shop).await;
    evict_all(&cluster.http).await;
    let before = block_bytes(&cluster).await.unwrap();
    proxy.faults().outage = Some("objects/");
    trine(&cluster, EXPIRE, 0, &[]).await;
    until("a failed read of the bucket", TIMEOUT, || async {
        let has_failed = reads(&cluster, "failures").await > 0;
        if has_failed { Ok(()) } else { Err("none so far".to_owned()) }
    })
    .await;
    cluster.crash().await;
    proxy.faults().outage = None;
    until_shrunk(&cluster, before).await;
    until_expired(&shop, 0..2_500).await;
    trine(&cluster, "admin ledger --verify --cold", 0, &[]).await;
}
