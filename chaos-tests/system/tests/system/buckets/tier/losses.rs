//! Blocks without a copy fail only the queries of their tenants and times. They expire, or an operator gives them up.
use serde_json::{Value, json};

use super::*;
use crate::moving::data::{self, HOUR_MS};
use crate::moving::refusals::write_files;
use crate::moving::{self, assert_has};

const OLD_MS: i64 = 20 * 24 * HOUR_MS;

/// Imports a sample, a line and a trace of an age.
async fn import(cluster: &Cluster, tenant: &str, age_ms: i64) {
    let dir = cluster.dir().join(age_ms.to_string());
    if !dir.exists() {
        write_files(&dir, &[now_ms() - age_ms]);
    }
    moving::run(moving::trine(cluster.dir(), &format!("import {age_ms} --tenant {tenant} --url {}", cluster.url)), 0)
        .await;
}

async fn is_whole(cluster: &Cluster, tenant: &str, path: &str, query: &[(&str, &str)]) -> bool {
    let headers = [("x-trine-strict", "true"), ("x-scope-orgid", tenant), ("x-trine-ignore-usage", "1")];
    [200, 404].contains(&cluster.http.get_with(path, query, &headers).await.status)
}

/// Whether strict queries around an age work, by signal.
async fn reads(cluster: &Cluster, tenant: &str, age_ms: i64) -> Vec<bool> {
    let [start, end] = [-600, 600].map(|seconds| ((now_ms() - age_ms) / 1000 + seconds).to_string());
    let mut outcomes = Vec::new();
    for (path, query) in [
        ("/api/v1/query_range", ("query", "up")),
        ("/loki/api/v1/query_range", ("query", "{service_name=`shop`}")),
        ("/api/search", ("q", "{}")),
    ] {
        outcomes
            .push(is_whole(cluster, tenant, path, &[query, ("start", &start), ("end", &end), ("step", "60")]).await);
    }
    outcomes
}

/// Waits until a column of a tenant's rows in the ledger has one import.
async fn ledger_has(cluster: &Cluster, tenant: &str, column: &str) {
    until(column, TIMEOUT, || async {
        let ledger = document(cluster, &format!("admin ledger --tenant {tenant}")).await;
        let counts: Value = ledger["ledger"]["facts"]
            .as_array()
            .unwrap()
            .iter()
            .map(|row| (row["signal"].as_str().unwrap(), row[column].clone()))
            .collect();
        (counts == json!({"metrics": 1, "logs": 1, "traces": 15})).then_some(()).ok_or(ledger.to_string())
    })
    .await;
}

async fn until_no_damage_is_open(cluster: &Cluster) {
    until("the end of the damage", TIMEOUT, || async {
        let healing = document(cluster, "admin healing").await;
        let is_closed = healing["records"].as_array().unwrap().iter().all(|record| record["state"] == "healed");
        is_closed.then_some(()).ok_or(healing.to_string())
    })
    .await;
}

#[tokio::test]
async fn lost_objects_spare_other_queries_and_expire_or_are_given_up() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = on_a_directory(3, dir.path()).await;
    let known = objects_in(&evict_all(&cluster.http).await);
    import(&cluster, "a", OLD_MS).await;
    evict_all(&cluster.http).await;
    import(&cluster, "b", OLD_MS / 4).await;
    let mut lost = objects_in(&evict_all(&cluster.http).await);
    lost.retain(|object| !known.contains(object));
    lost.iter().for_each(|object| std::fs::remove_file(object).unwrap());
    assert_eq!([reads(&cluster, "a", OLD_MS).await, reads(&cluster, "b", OLD_MS / 4).await], [[false; 3]; 2]);
    trine(&cluster, "admin healing give-up", 0, &["lost", "nothing was changed"]).await;
    let healing = trine(&cluster, "admin healing", 0, &[]).await;
    lost.iter().for_each(|object| assert_has(&healing, &[&format!("put the object {} back", object.display())]));

    import(&cluster, "c", 60_000).await;
    for (tenant, age_ms) in [("c", 0), ("c", OLD_MS), ("a", 0)] {
        assert_eq!(reads(&cluster, tenant, age_ms).await, [true; 3], "{tenant} {age_ms}");
    }
    let id = data::trace(1, now_ms()).resource_spans[0].scope_spans[0].spans[0].trace_id.clone();
    let id = u128::from_be_bytes(id.try_into().unwrap());
    for (tenant, id, expected) in [("c", id, true), ("a", id + 1, true), ("a", id, false)] {
        assert_eq!(is_whole(&cluster, tenant, &format!("/api/traces/{id:032x}"), &[]).await, expected, "{tenant}");
    }
    trine(&cluster, "delete traces {} --since 1h --tenant c", 0, &[]).await;

    trine(&cluster, "admin settings set retention.delay=0s", 0, &[]).await;
    trine(&cluster, "admin settings set retention.metrics=7d retention.logs=7d retention.traces=7d", 0, &[]).await;
    ledger_has(&cluster, "a", "expired").await;
    trine(&cluster, "admin healing give-up --confirm", 0, &["given up"]).await;
    ledger_has(&cluster, "b", "lost").await;
    until_no_damage_is_open(&cluster).await;
    assert_eq!(reads(&cluster, "b", OLD_MS / 4).await, [true; 3]);
    trine(&cluster, "backup create", 0, &["done"]).await;
    trine(&cluster, "admin ledger --verify --cold", 0, &["15 in lost blocks"]).await;
    trine(&cluster, "admin tier disable --watch", 0, &[]).await;
}

#[tokio::test]
async fn the_lost_files_of_a_single_node_are_given_up_and_imported_again() {
    let mut cluster = Cluster::one(&["cluster.shards=1"]).await;
    import(&cluster, "a", OLD_MS).await;
    cluster.flush().await;
    cluster.kill(0);
    let blocks =
        files(cluster.data_dir(0)).into_iter().filter(|file| file.extension().is_some_and(|own| own == "trnb"));
    blocks.for_each(|block| std::fs::remove_file(block).unwrap());
    cluster.start_missing().await;
    assert_eq!([reads(&cluster, "a", OLD_MS).await, reads(&cluster, "b", OLD_MS).await], [[false; 3], [true; 3]]);
    trine(&cluster, "admin healing give-up --confirm", 0, &["given up"]).await;
    cluster.crash().await;
    until_no_damage_is_open(&cluster).await;
    import(&cluster, "a", OLD_MS).await;
    trine(&cluster, "admin ledger --verify", 0, &[]).await;
    ledger_has(&cluster, "a", "lost").await;
    ledger_has(&cluster, "a", "readable").await;
}
