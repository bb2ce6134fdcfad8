//! Loki's own scripts of metric queries against three nodes, over HTTP: entries are pushed to one node, and queries go to all
//! of them in turn.
mod engine;

use trine_conformance::logql::runner;
use trine_test_kit::Cluster;

use self::engine::HttpEngine;
use crate::harness::cold;

#[tokio::test]
async fn over_a_cluster() {
    let cluster = cold::prepare(Cluster::three(&[]).await).await;
    cluster.settle().await;
    runner::run_all(&mut HttpEngine::new(&cluster)).await;
}
