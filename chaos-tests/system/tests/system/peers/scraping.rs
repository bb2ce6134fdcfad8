//! Nodes scrape targets on loopback: beside Debian's Prometheus, in place of it, and where targets misbehave.
mod bad_targets;
mod certificates;
mod daemons;
mod drop_rules;
mod forwarding;
mod honoured_labels;
mod jobs;
mod kubernetes;
mod migration;
mod same_series;

use std::net::SocketAddr;
use std::path::Path;

use serde_json::Value;
use trine_test_kit::mock::{Response, reply};
use trine_test_kit::{Http, Program, binary, output_of, until};

use super::{TIMEOUT, client, data, items, prometheus};

/// The start of every configuration.
const GLOBAL: &str = "global: {scrape_interval: 1s, scrape_timeout: 1s, evaluation_interval: 1s}\n";

/// Replaces a file in one step, so that no program reads half of it.
fn write(path: &Path, text: &str) {
    let new = path.with_extension("new");
    let written = std::fs::write(&new, text).and_then(|()| std::fs::rename(&new, path));
    written.unwrap_or_else(|e| panic!("write {}: {e}", path.display()));
}

/// Returns the setting that gives the nodes a configuration of Prometheus. Such nodes must settle before a test goes on,
/// because a target that goes during a change of its owner gets no stale markers.
fn config_file(file: &Path) -> String {
    format!("prometheus.config_file={file:?}")
}

/// Starts Debian's Prometheus at `address`, with its data and log in `dir`.
fn start_prometheus(file: &Path, address: SocketAddr, dir: &Path) -> Program {
    // Version 3 adds no default port.
    prometheus::start(file, address, dir, &["--enable-feature=no-default-scrape-port"])
}

/// Returns an answer with a page in Prometheus' text format.
fn page(text: &str) -> Response {
    reply(200, &[("content-type", "text/plain; version=0.0.4")], text.to_owned())
}

/// Standard output of `trine targets` for a node.
fn trine_targets(node: &Http, arguments: &[&str]) -> String {
    output_of(client(binary()).args(["targets", "--url", node.base()]).args(arguments))
}

/// The series of an instant query.
async fn query(server: &Http, expression: &str) -> Result<Vec<Value>, String> {
    Ok(items(&data(server, "/api/v1/query", &[("query", expression)]).await?["result"]).to_vec())
}

/// Waits until an instant query has exactly `count` series.
async fn until_series(server: &Http, expression: &str, count: usize) {
    until(expression, TIMEOUT, || async {
        let found = query(server, expression).await?;
        ensure(found.len() == count, &found)
    })
    .await;
}

/// Waits until a server has exactly `count` active targets and all are up. Returns the field `data` of its answer.
async fn until_up(server: &Http, count: usize) -> Value {
    until(&format!("{count} targets of {} are up", server.base()), TIMEOUT, || async {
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
