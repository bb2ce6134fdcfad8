//! Drop rules in a cluster whose blocks move into a bucket.
use super::backups::nodes;
use super::store::Store;
use super::tier::begin;
use crate::backup::{document, trine};
use crate::harness::cold::evict_all;
use crate::peers::drop_rules::{change_under_retries, stored};

#[tokio::test]
async fn cold_lines_keep_their_warning_and_count_in_a_dry_run() {
    let store = Store::start();
    let cluster = nodes(1, &store.config).settings(&["cluster.shards=2"]).start().await;
    cluster.settle().await;
    let (from_ms, kept) = change_under_retries(&cluster).await;
    cluster.flush().await;
    begin(&cluster).await;
    evict_all(&cluster.http).await;
    assert_eq!(stored(&cluster.http, from_ms).await, (kept, true));
    let receipt = document(&cluster, "drop add again --logs {app=`cart`}|=`ping` --dry-run").await;
    assert!(receipt["amount"]["matched"].as_u64() > Some(kept), "{receipt}");
    trine(&cluster, "admin ledger --verify", 0, &["dropped by rule pings"]).await;
}
