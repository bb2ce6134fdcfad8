//! A bucket of MinIO with versions and Object Lock: backups work, and a receipt promises no time for the last copy.
use super::backups::nodes;
use super::client::{bucket, round_trip};
use super::store::Store;
use crate::backup::{document, push, trine};

const VERSIONING: &str = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
const RETENTION: &str = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>\
    <Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>";
const DELETE: &str = r#"delete logs {app="a1"} --dry-run"#;

#[tokio::test]
async fn a_receipt_has_no_last_time_once_the_bucket_keeps_versions() {
    let store = Store::plain_minio();
    let mut node = nodes(1, &store.config).settings(&["cluster.shards=1"]).start().await;
    push(&node, "first").await;
    trine(&node, "backup create --every 1h --keep 1d", 0, &["done"]).await;
    trine(
        &node,
        DELETE,
        0,
        &["is gone by", "old versions, soft-deleted objects and replicas of s3://telemetry/trine/"],
    )
    .await;

    // A new process has seen no answer of the bucket yet.
    store.put("telemetry?versioning=", VERSIONING, &[]);
    node.crash().await;
    node.settle().await;
    let text = trine(&node, DELETE, 0, &["whose bucket keeps them"]).await;
    assert!(!text.contains("is gone by"), "{text}");
    let receipt = document(&node, DELETE).await;
    assert!(receipt["copies"]["last_copy_ms"].is_null() && receipt["copies"]["disks_ms"].is_u64(), "{receipt}");
}

#[tokio::test]
async fn a_bucket_with_a_default_retention_takes_parts_and_backups() {
    let mut store = Store::plain_minio();
    store.put("locked", "", &["x-amz-bucket-object-lock-enabled: true"]);
    store.put("locked?object-lock=", RETENTION, &[]);
    store.config.url = "s3://locked/parts".into();
    let parts = bucket(&store.config);
    tokio::task::spawn_blocking(move || round_trip(&parts, (16 << 20) + 1)).await.unwrap();

    store.config.url = "s3://locked/trine".into();
    let mut node = nodes(1, &store.config).settings(&["cluster.shards=1"]).start().await;
    push(&node, "first").await;
    trine(&node, "backup create", 0, &["done"]).await;
    trine(&node, "backup verify", 0, &["no damage"]).await;
    assert!(node.program(0).log().contains("the bucket keeps deleted objects"));
}
