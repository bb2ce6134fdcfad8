//! Runs Loki's own scripts of metric queries against the engine over the shards' real storage.
mod stored;

use stored::{Stage, StoredEngine};
use trine_conformance::logql::runner;

#[tokio::test]
async fn over_fresh_rows() {
    runner::run_all(&mut StoredEngine::new(Stage::Fresh)).await;
}

#[tokio::test]
async fn over_sealed_rows() {
    runner::run_all(&mut StoredEngine::new(Stage::Sealed)).await;
}

#[tokio::test]
async fn over_merged_rows() {
    runner::run_all(&mut StoredEngine::new(Stage::Merged)).await;
}

/// Wrong answers of an engine are found.
#[tokio::test]
async fn the_comparison_can_fail() {
    let load = "load
  {app=\"a\"} `n={{.i}}` @ 10s [repeat every 10s for 3] [metadata \"odd name\"=\"x\"]
";
    let right = [
        "instant at 30s count_over_time({app=\"a\"}[20s])\n  {app=\"a\", odd_name=\"x\"} 2",
        "range from 10s to 40s step 10s sum(count_over_time({app=\"a\"}[20s]))\n  {} 1 2x1 1",
        "instant at 0 1 + 1\n  2",
        "instant at 0 sum(\n  expect fail msg: syntax error",
        "instant at 0 sum(\n  expect fail regex: ^parse .* error",
        "instant at 0 count_over_time({app=\"b\"}[20s])\n  expect empty",
    ];
    let wrong = [
        "instant at 30s count_over_time({app=\"a\"}[20s])\n  {app=\"a\"} 2",
        "instant at 30s count_over_time({app=\"a\"}[20s])\n  {app=\"a\", odd_name=\"x\"} 3",
        "instant at 30s count_over_time({app=\"a\"}[20s])\n  expect empty",
        "instant at 30s count_over_time({app=\"a\"}[20s])\n  expect fail",
        "range from 10s to 40s step 10s sum(count_over_time({app=\"a\"}[20s]))\n  {} 1 2 2 _",
        "instant at 0 1 + 1\n  3",
        "instant at 0 sum(\n  expect fail msg: something else",
        "instant at 0 sum(\n  expect empty",
    ];
    let mut engine = StoredEngine::new(Stage::Fresh);
    for (evals, passes) in [(&right[..], 1), (&wrong[..], 0)] {
        for eval in evals {
            let tally = runner::run_script(&format!("{load}\neval {eval}\n"), &mut engine).await;
            assert_eq!((tally.passed, tally.wrong.len()), (passes, 1 - passes), "{eval}: {:?}", tally.wrong);
        }
    }
}
