//! Loki's own scripts of metric queries against three nodes, over HTTP: entries are pushed to one node, and queries go to all
//! of them in turn.
#![expect(clippy::unwrap_used, reason = "a test may panic")]
#[path = "../../../query/tests/logqltest/compare.rs"]
mod compare;
mod engine;
#[allow(dead_code, unused_imports, reason = "shared with other tests, which use all of it")]
#[path = "../common/harness.rs"]
mod harness;
#[path = "../../../query/tests/logqltest/runner.rs"]
mod runner;
#[path = "../../../query/tests/logqltest/script.rs"]
mod script;

use engine::HttpEngine;
use harness::Cluster;

#[tokio::test]
async fn over_a_cluster() {
    let cluster = Cluster::start().await;
    runner::run_all(&mut HttpEngine::new(&cluster)).await;
}
