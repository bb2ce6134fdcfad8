//! Clusters back up into a bucket, and are restored from it alone.
use std::process::Command;
use std::time::Duration;

use serde_json::json;
use trine_bucket::ObjectStoreConfig;
use trine_test_kit::mock::{json_reply, reply};
use trine_test_kit::{Cluster, ClusterBuilder, Mock, installed, now_ms, output_of, until};

use super::proxy::Proxy;
use super::store::{SECRET, Store};
use crate::backup::{STREAMS, document, files, lines, push, trine};

pub(super) const TIMEOUT: Duration = Duration::from_secs(120);

pub(super) fn nodes(count: usize, config: &ObjectStoreConfig) -> ClusterBuilder {
    let section = toml::Table::try_from(config).unwrap();
    section
        .iter()
        .fold(Cluster::builder(count), |nodes, (key, value)| nodes.settings(&[&format!("object_store.{key}={value}")]))
}

pub(super) fn behind_a_proxy() -> (Store, Proxy) {
    let mut store = Store::start();
    let proxy = Proxy::start(store.address);
    store.config.endpoint =
        store.config.endpoint.replace(&store.address.to_string(), &proxy.server.address.to_string());
    (store, proxy)
}

pub(super) async fn shows(cluster: &Cluster, path: &str, text: &str) {
    until(text, TIMEOUT, || async {
        let page = cluster.http.get(path, &[]).await.text();
        if page.contains(text) { Ok(()) } else { Err(page) }
    })
    .await;
}

pub(super) async fn logs(cluster: &mut Cluster, text: &str) {
    let mut has_text = || (0..cluster.nodes.len()).any(|n| cluster.program(n).log().contains(text));
    until(text, TIMEOUT, || std::future::ready(has_text().then_some(()).ok_or_else(String::new))).await;
}

/// Begins an operation while the bucket refuses all blocks, and ends the outage once a node has logged `text`.
async fn through_an_outage(cluster: &mut Cluster, proxy: &Proxy, command: &str, text: &str) {
    proxy.faults().outage = Some("/blocks/");
    let id = document(cluster, &format!("{command} --no-wait")).await["id"].take();
    logs(cluster, text).await;
    proxy.faults().outage = None;
    shows(cluster, &format!("/admin/v1/operations/{}", id.as_str().unwrap()), r#""state":"done""#).await;
}

pub(super) async fn assert_nothing_was_healed(cluster: &Cluster) {
    let healing = cluster.http.get("/admin/v1/healing", &[]).await.success().unwrap().text();
    assert!(!healing.contains(".trnb"), "{healing}");
}

#[tokio::test]
async fn a_cluster_backs_up_through_faults_and_is_restored_from_the_bucket_alone() {
    let (store, proxy) = behind_a_proxy();
    let mut old = nodes(3, &store.config).start().await;
    old.settle().await;
    push(&old, "first").await;
    assert!(proxy.server.requests().is_empty(), "a cluster without backups has used its bucket");
    through_an_outage(&mut old, &proxy, "backup create", "503 SlowDown").await;

    proxy.faults().outage = Some("");
    shows(&old, "/metrics", "trine_backup_archive_failed 1\n").await;
    old.crash_one(1, async {}).await;
    push(&old, "second").await;
    assert_eq!(lines(&old).await, [STREAMS; 2]);
    trine(&old, "backup verify", 1, &["503 SlowDown"]).await;
    proxy.faults().outage = None;

    proxy.faults().is_flaky = true;
    trine(&old, "backup create --keep 1s", 0, &["done"]).await;
    trine(&old, "backup verify", 0, &["no damage"]).await;
    assert!(proxy.faults().spoilt.len() > 20);
    assert_eq!(document(&old, "backup list").await["backups"].as_array().unwrap().len(), 1);
    push(&old, "second").await;
    let at_ms = now_ms();
    until("the archive", TIMEOUT, || async {
        let list = old.http.json("/admin/v1/backups", &[]).await;
        (list["archived_until_ms"].as_i64() >= Some(at_ms)).then_some(()).ok_or_else(|| list.to_string())
    })
    .await;
    assert_nothing_was_healed(&old).await;
    (0..3).for_each(|n| old.kill(n));
    for file in (0..3).flat_map(|n| files(old.data_dir(n))).chain(files(old.dir())) {
        assert_eq!(memchr::memmem::find(&std::fs::read(&file).unwrap(), SECRET.as_bytes()), None, "{file:?}");
    }
    drop(old);

    for count in [5, 1] {
        proxy.faults().spoilt.clear();
        let new = nodes(count, &store.config).start().await;
        new.settle().await;
        trine(&new, &format!("backup restore --from {}", store.config.url), 0, &["done"]).await;
        assert_eq!(lines(&new).await, [STREAMS, 2 * STREAMS]);
        trine(&new, "admin ledger --verify", 0, &[]).await;
    }
}

#[tokio::test]
async fn a_restore_waits_for_its_bucket_and_gives_up_no_block() {
    let (store, proxy) = behind_a_proxy();
    let old = nodes(1, &store.config).settings(&["cluster.shards=1"]).start().await;
    push(&old, "first").await;
    trine(&old, "backup create", 0, &["done"]).await;
    drop(old);
    let mut new = nodes(1, &store.config).start().await;
    // The check before the restore reads the only block once.
    proxy.faults().spared_count = 1;
    let restore = format!("backup restore --allow-missing --from {}", store.config.url);
    through_an_outage(&mut new, &proxy, &restore, "the restore waits for its bucket").await;
    assert_eq!(lines(&new).await, [STREAMS, 0]);
    assert_nothing_was_healed(&new).await;
}

#[tokio::test]
async fn one_node_with_a_wrong_key_is_named_before_anything_is_written() {
    let store = Store::start();
    let mut cluster = nodes(3, &store.config).start().await;
    let name = if store.config.account.is_empty() { "secret_access_key_file" } else { "account_key_file" };
    cluster.command(2).set(&[&format!("object_store.{name}={}", store.file("third", "d3Jvbmcta2V5"))]);
    cluster.restart(2).await;
    cluster.settle().await;
    trine(&cluster, "backup create", 1, &["node node-3", "answered 403", "check the"]).await;
    trine(&cluster, &format!("backup list --from {}", store.config.url), 1, &["is not a backup directory"]).await;
    trine(&cluster, "backup create --to gs://other", 1, &["name a bucket of that store"]).await;
    store.file("third", SECRET);
    trine(&cluster, "backup create", 0, &["done"]).await;
    shows(&cluster, "/metrics", "trine_object_store_bytes_total{operation=\"write\"}").await;
}

/// Google has no emulator, so a mock shows only that both sources of credentials reach the store.
#[tokio::test]
async fn gcs_gets_the_token_of_a_service_account_or_of_the_metadata_service() {
    let key = output_of(Command::new(installed("openssl", "openssl")).args(["genrsa", "2048"]));
    let account = tempfile::NamedTempFile::new().unwrap();
    let content = json!({"private_key": key, "private_key_id": "1", "client_email": "trine@example.com"});
    std::fs::write(&account, content.to_string()).unwrap();
    for (credentials, file, token) in [("keys", account.path().to_str().unwrap(), "ey"), ("metadata", "", "granted")] {
        let store = Mock::start(|_| reply(404, &[], "<Error><Code>NoSuchBucket</Code></Error>"));
        let identity = Mock::start(|_| json_reply(200, &json!({"access_token": "granted", "expires_in": 3600})));
        let config = ObjectStoreConfig {
            url: "gs://telemetry".into(),
            endpoint: store.url.clone(),
            credentials: credentials.into(),
            service_account_file: file.into(),
            ..ObjectStoreConfig::default()
        };
        // The home of the user may have credentials of Google's tools.
        let home = tempfile::tempdir().unwrap();
        let address = identity.address.to_string();
        let node = nodes(1, &config).env("GCE_METADATA_HOST", &address).env("GCE_METADATA_IP", &address);
        trine(&node.env("HOME", home.path()).start().await, "backup create", 1, &["create the bucket"]).await;
        assert!(store.requests()[0].header("authorization").starts_with(&format!("Bearer {token}")));
        assert_eq!(identity.requests().len(), usize::from(credentials == "metadata"));
    }
}
