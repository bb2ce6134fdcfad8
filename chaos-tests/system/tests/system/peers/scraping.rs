//! Three nodes scrape targets on loopback: beside Debian's Prometheus, in place of it, and where targets misbehave.
mod bad_targets;
mod jobs;
mod kubernetes;
mod migration;
mod same_series;
mod site;

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use crate::harness::{Cluster, Http, Program, installed, output_of, until};

/// Time limit of each wait. A debug build on two busy cores is slow.
const PATIENCE: Duration = Duration::from_secs(60);
/// The start of every configuration.
const GLOBAL: &str = "global: {scrape_interval: 1s, scrape_timeout: 1s, evaluation_interval: 1s}\n";

/// Replaces a file in one step, so that no program reads half of it.
fn write(path: &Path, text: &str) {
    let new = path.with_extension("new");
    let written = std::fs::write(&new, text).and_then(|()| std::fs::rename(&new, path));
    written.unwrap_or_else(|e| panic!("write {}: {e}", path.display()));
}

/// Starts three nodes with a configuration of Prometheus, and with further settings. Waits until they share the leaders,
/// because a target that goes during a change of its owner gets no stale markers.
async fn cluster_with(file: &Path, settings: &[&str]) -> Cluster {
    let config_file = format!("prometheus.config_file={file:?}");
    let cluster = Cluster::start_with(&[&[config_file.as_str()], settings].concat()).await;
    until("an even share of the leaders", PATIENCE, || async {
        let shards = cluster.first().http.try_get("/admin/v1/shards", &[]).await?.success()?.json();
        let shards = items(&shards);
        let led_by = |n: usize| shards.iter().filter(|shard| shard["leader"] == format!("node-{n}")).count();
        let counts = [1, 2, 3].map(led_by);
        let is_even = counts.iter().sum::<usize>() == shards.len() && counts.iter().all(|n| *n >= shards.len() / 3);
        ensure(is_even, shards)
    })
    .await;
    cluster
}

/// Starts Debian's Prometheus at `address`, with its data and log in `dir`.
fn start_prometheus(file: &Path, address: &str, dir: &Path) -> Program {
    let mut command = Command::new(installed("prometheus", "prometheus"));
    command
        .arg(format!("--config.file={}", file.display()))
        .arg(format!("--storage.tsdb.path={}", dir.join("prometheus-data").display()))
        .arg(format!("--web.listen-address={address}"))
        // Version 3 adds no default port.
        .arg("--enable-feature=no-default-scrape-port")
        .arg("--scrape.discovery-reload-interval=100ms");
    Program::start("prometheus", &mut command, dir)
}

/// Standard output of `trine targets` for a node.
fn trine_targets(node: &Http, arguments: &[&str]) -> String {
    output_of(Command::new(env!("CARGO_BIN_EXE_trine")).args(["targets", "--url", node.base()]).args(arguments))
}

/// The field `data` of an answer.
async fn data(server: &Http, path: &str, query: &[(&str, &str)]) -> Result<Value, String> {
    Ok(server.try_get(path, query).await?.success()?.json()["data"].take())
}

/// The series of an instant query.
async fn query(server: &Http, expression: &str) -> Result<Vec<Value>, String> {
    Ok(items(&data(server, "/api/v1/query", &[("query", expression)]).await?["result"]).to_vec())
}

/// Waits until an instant query has exactly `count` series.
async fn until_series(server: &Http, expression: &str, count: usize) {
    until(expression, PATIENCE, || async {
        let found = query(server, expression).await?;
        ensure(found.len() == count, &found)
    })
    .await;
}

/// Waits until a server has exactly `count` active targets and all are up. Returns the field `data` of its answer.
async fn until_up(server: &Http, count: usize) -> Value {
    until(&format!("{count} targets of {} are up", server.base()), PATIENCE, || async {
        let targets = data(server, "/api/v1/targets", &[]).await?;
        let active = items(&targets["activeTargets"]);
        ensure(active.len() == count && active.iter().all(|target| target["health"] == "up"), active)?;
        Ok(targets)
    })
    .await
}

/// Turns a condition into an outcome for [`until`], which shows `found` if it never holds.
fn ensure(holds: bool, found: &[Value]) -> Result<(), String> {
    if holds { Ok(()) } else { Err(Value::from(found).to_string()) }
}

fn items(array: &Value) -> &[Value] {
    array.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
