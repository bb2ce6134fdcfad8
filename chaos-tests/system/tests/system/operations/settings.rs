//! Settings and counts as an operator meets them: values of earlier releases, an empty node, and the ledger's total.
use std::time::{Duration, Instant};

use serde_json::json;
use trine_test_kit::{Cluster, Http, Reply, now_ns, until};

use crate::backup::trine;

const TIMEOUT: Duration = Duration::from_secs(90);

pub(super) async fn push(http: &Http, app: &str, line: &str) -> Result<Reply, String> {
    let lines = json!({"streams": [{"stream": {"app": app}, "values": [[now_ns().to_string(), line]]}]});
    http.try_post("/loki/api/v1/push", &[("Content-Type", "application/json")], lines.to_string().into()).await
}

pub(super) async fn wait_settings(cluster: &Cluster) {
    until("settings", TIMEOUT, || cluster.http.try_json("/admin/v1/settings", &[])).await;
}

#[tokio::test]
async fn small_values_of_the_second_release_are_taken_with_a_warning() {
    let cluster = Cluster::one(&[]).await;
    wait_settings(&cluster).await;
    for command in [
        "settings set split.bytes=32MiB",
        "settings set split.load=512KiB",
        "settings set balance.rate=8KiB",
        "rebalance --bytes-per-s 1000",
    ] {
        trine(&cluster, &format!("admin {command}"), 0, &["warning: ", "check the unit"]).await;
    }
}

#[tokio::test]
async fn a_verification_counts_sealed_lines_once() {
    let cluster = Cluster::one(&["telemetry.ingest_own=false"]).await;
    for n in 0..44 {
        push(&cluster.http, &n.to_string(), "line").await.unwrap().success().unwrap();
        if n == 40 {
            cluster.flush().await;
        }
    }
    trine(&cluster, "admin ledger --verify", 0, &["counted 44 copies"]).await;
}

#[tokio::test]
async fn an_empty_node_never_applies_default_limits() {
    let mut cluster = Cluster::three(&[]).await;
    cluster.settle().await;
    wait_settings(&cluster).await;
    trine(&cluster, "admin settings set logs.max_line_size=600000", 0, &[]).await;
    let line = "x".repeat(330_000);
    push(&cluster.http, "a", &line).await.unwrap().success().expect("a setting applies at once");

    cluster.kill(2);
    std::fs::remove_dir_all(cluster.data_dir(2)).unwrap();
    let http = cluster.nodes[2].http.clone();
    let sending = async {
        let began = Instant::now();
        loop {
            match push(&http, "a", &line).await {
                Ok(reply) if reply.status == 204 => break,
                Ok(reply) => assert_eq!(reply.status, 503, "{}", reply.text()),
                Err(_not_listening) => {}
            }
            assert!(began.elapsed() < TIMEOUT, "the node takes no line");
        }
    };
    tokio::join!(cluster.start_missing(), sending);
}
