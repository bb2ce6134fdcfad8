//! Prometheus' own PromQL test scripts against three nodes, over HTTP: samples are written by remote write 2.0 to one node,
//! questions go to all of them in turn.
mod engine;
mod write;

use trine_conformance::promql::runner;
use trine_test_kit::Cluster;

use self::engine::HttpEngine;
use crate::harness::cold;

/// Settings that the scripts need: their samples are of 1970, and some have start timestamps.
const SETTINGS: [&str; 2] = ["storage.retention_s=3153600000", "metrics.start_timestamps=true"];

#[tokio::test]
async fn over_a_cluster() {
    let cluster = cold::prepare(Cluster::three(&SETTINGS).await).await;
    cluster.settle().await;
    runner::run_all(&mut HttpEngine::new(&cluster)).await;
}
