//! Makes every block of a cluster cold. With `TRINE_COLD=1`, the conformance suites do that after each of their loads.

use std::time::Duration;

use serde_json::Value;
use trine_test_kit::{Cluster, Http, until};

use crate::backup::trine;

const TIMEOUT: Duration = Duration::from_secs(120);

fn is_wanted() -> bool {
    std::env::var_os("TRINE_COLD").is_some_and(|value| value == "1")
}

/// Enables the tier, and keeps nothing on the disks. A full disk of the machine changes nothing.
pub(crate) async fn enable(cluster: &Cluster) {
    until("the settings", TIMEOUT, || async { cluster.http.try_json("/admin/v1/settings", &[]).await }).await;
    trine(
        cluster,
        "admin settings set tier.disk=100 tier.local.metrics=0s tier.local.logs=0s tier.local.traces=0s",
        0,
        &[],
    )
    .await;
    trine(cluster, "admin tier enable", 0, &["The tier is on"]).await;
}

/// Waits until all nodes answer, and the state of the tier passes a test.
pub(crate) async fn tier_with(http: &Http, what: &str, passes: impl Fn(&Value) -> bool) -> Value {
    until(what, TIMEOUT, || async {
        let tier = http.try_json("/admin/v1/tier", &[]).await?;
        let is_whole = tier["nodes"].as_array().unwrap().iter().all(|node| node["reachable"] == true);
        if is_whole && passes(&tier) { Ok(tier) } else { Err(tier.to_string()) }
    })
    .await
}

/// Adds up a figure of all nodes.
pub(crate) fn sum(tier: &Value, figure: &str) -> u64 {
    tier["nodes"].as_array().unwrap().iter().map(|node| node[figure].as_u64().unwrap()).sum()
}

/// Seals all data, and waits until no node has a whole block.
pub(crate) async fn evict_all(http: &Http) -> Value {
    http.post("/admin/v1/flush", &[], Vec::new()).await.success().unwrap();
    tier_with(http, "only cold blocks", |tier| sum(tier, "local_bytes") == 0).await
}

/// Gives a suite's cluster a tier in a directory, if that is wanted.
pub(crate) async fn prepare(mut cluster: Cluster) -> Cluster {
    if is_wanted() {
        cluster.set(&[&format!("object_store.url=file://{}", cluster.dir().display())]);
        cluster.crash().await;
        cluster.settle().await;
        enable(&cluster).await;
    }
    cluster
}

pub(crate) async fn after_load(http: &Http) {
    if is_wanted() {
        evict_all(http).await;
    }
}
