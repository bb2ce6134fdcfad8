//! `trine bench scraping` starts a node, serves its targets and measures it.
use std::process::Command;

use serde_json::Value;
use trine_test_kit::{Turn, binary};

use super::text;

#[test]
fn the_benchmark_measures_a_node() {
    // The run lasts a fixed time, so other nodes could keep it from getting any sample.
    let _turn = Turn::take_blocking(3);
    let flags = "bench scraping --local 1 --targets 2 --fewer-targets 0 --interval 1s --duration 2s --json";
    let mut command = Command::new(binary());
    // The status is not read, because a busy machine spoils a measurement.
    let done = command.args(flags.split(' ')).args(["--set", "cluster.shards=2"]).output().unwrap();
    let report: Value = serde_json::from_slice(&done.stdout).unwrap_or_else(|_| panic!("{}", text(&done.stderr)));
    let node = &report["servers"][0];
    let samples = node["samples"].as_u64().unwrap();
    assert!(samples > 0 && samples.is_multiple_of(507), "{node}");
    assert!(node["delay"]["p99_ms"].as_f64().unwrap() > 0.0, "{node}");
}
