//! The program `trine agent` sends to a real node: signals, refused lines and scraped samples.
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::process::Command;

use rustix::process::Signal;
use serde_json::{Value, json};
use trine_test_kit::{Cluster, Http, Program, installed, now_ms, own_address, until};

use super::PATIENCE;
use crate::harness::Agent;

/// A job that reads `app.log` in the agent's folder. Its stages are on line 4.
pub(crate) fn files_config(job: &str, stages: &str) -> String {
    format!(
        "scrape_configs:
- job_name: files
  static_configs: [{{labels: {{job: {job}, __path__: app.log}}}}]
  pipeline_stages: {stages}
"
    )
}

/// Waits until the node has exactly these lines, each as `job:text`.
async fn wait_stored(node: &Cluster, expected: &[&str]) {
    until("the lines", PATIENCE, || async {
        let answer = node.http.json("/loki/api/v1/query_range", &[("query", r#"{job=~".+"}"#)]).await;
        let mut lines = Vec::new();
        for stream in answer["data"]["result"].as_array().unwrap() {
            let job = stream["stream"]["job"].as_str().unwrap();
            let texts = stream["values"].as_array().unwrap().iter().map(|entry| entry[1].as_str().unwrap());
            lines.extend(texts.map(|text| format!("{job}:{text}")));
        }
        lines.sort();
        if lines == expected { Ok(()) } else { Err(format!("{lines:?}")) }
    })
    .await;
}

pub(crate) fn append(path: &Path, text: &str) {
    File::options().append(true).open(path).unwrap().write_all(text.as_bytes()).unwrap();
}

/// Sends SIGTERM, and requires an end without an error.
pub(crate) async fn stop(program: &mut Program) {
    let status = program.stop().await;
    assert!(status.success(), "{status}");
}

#[tokio::test]
async fn signals_reload_and_stop_the_agent_without_a_gap_or_a_repeat() {
    let (node, agent) = (Cluster::one(&["cluster.shards=2"]).await, Agent::new());
    let log = agent.write("app.log", "1\n");
    agent.write("config.yml", &files_config("first", "[]"));
    let mut program = agent.start(&["--url", &node.url]).await;
    wait_stored(&node, &["first:1"]).await;

    agent.write("config.yml", &files_config("broken", "[{regex: {}}]"));
    let checked = agent.command(&["--url", &node.url, "--check"]).output().unwrap();
    let error = String::from_utf8(checked.stderr).unwrap();
    assert!(!checked.status.success() && error.contains("line 4") && error.contains("expression"), "{error}");
    program.signal(Signal::HUP);
    agent.status("a refused reload", |status| status["problems"].to_string().contains("line 4")).await;
    append(&log, "2\n");
    wait_stored(&node, &["first:1", "first:2"]).await;

    agent.write("config.yml", &files_config("second", "[]"));
    program.signal(Signal::HUP);
    agent.status("a reload", |status| !status["problems"].to_string().contains("line 4")).await;
    append(&log, "3\n");
    wait_stored(&node, &["first:1", "first:2", "second:3"]).await;

    stop(&mut program).await;
    append(&log, "4\n");
    let _program = agent.start(&["--url", &node.url]).await;
    wait_stored(&node, &["first:1", "first:2", "second:3", "second:4"]).await;
    assert!(agent.tables().contains("app.log"), "{}", agent.tables());
}

#[tokio::test]
async fn only_the_lines_that_a_node_refuses_are_set_aside_with_their_reasons() {
    let (node, agent) = (Cluster::one(&["cluster.shards=2"]).await, Agent::new());
    let stages = r"[{regex: {expression: '^(?P<time>\d+) (?P<tag>\S+) (?P<text>.*)'}}, {labels: {tag: }},
        {timestamp: {source: time, format: Unix}}, {output: {source: text}}]";
    agent.write("config.yml", &files_config("app", stages));
    let now_s = now_ms() / 1000 - 1;
    let lines = [
        format!("{now_s} a before"),
        "1000000000 a too old".to_owned(),
        format!("{} a too new", now_s + 86_400),
        format!("{now_s} {} long label", "x".repeat(5000)),
        "1000000001 b too old".to_owned(),
        format!("{now_s} b behind"),
    ];
    agent.write("app.log", &(lines.join("\n") + "\n"));
    let mut program = agent.start(&["--url", &node.url]).await;
    wait_stored(&node, &["app:before", "app:behind"]).await;
    let status = agent.status("an empty outbox", |status| status["clients"][0]["waiting_bytes"] == 0).await;
    let losses = status["losses"].as_array().unwrap().iter();
    let counts: BTreeMap<&str, &Value> =
        losses.map(|loss| (loss["reason"].as_str().unwrap(), &loss["lines"])).collect();
    assert_eq!(json!(counts), json!({"invalid_labels": 1, "too_new": 1, "too_old": 2}));
    assert_eq!(status["clients"][0]["acknowledged_lines"], 2);

    stop(&mut program).await;
    let _program = agent.start(&["--url", &node.url]).await;
    agent.status("the losses of the last run", |later| later["losses"] == status["losses"]).await;
}

#[tokio::test]
async fn equal_lines_of_four_files_and_a_long_line_in_latin_1_are_stored() {
    let (node, agent) = (Cluster::one(&["cluster.shards=2"]).await, Agent::new());
    let stages = r"[{labeldrop: [filename]}, {regex: {expression: '^(?P<time>\d+)'}},
        {timestamp: {source: time, format: Unix}}]";
    agent.write("config.yml", &files_config("app", stages).replace("app.log", "'[a-e].log'"));
    let line = format!("{} GET /health 200", now_ms() / 1000 - 1);
    for name in ["a.log", "b.log", "c.log", "d.log"] {
        agent.write(name, &format!("{line}\n"));
    }
    let _program = agent.start(&["--url", &node.url]).await;
    wait_stored(&node, &[format!("app:{line}").as_str(); 4]).await;

    let long = [&b"gr\xfc\xdfe ".repeat(50_000)[..260_000], b"\n"].concat();
    std::fs::write(agent.write("e.log", ""), long).unwrap();
    let status = agent.status("two pieces", |status| status["clients"][0]["acknowledged_lines"] == 6).await;
    assert_eq!(status["losses"], json!([]));
}

#[tokio::test]
async fn scrapes_of_the_time_without_a_node_are_stored_later() {
    let (node, agent) = (Cluster::one(&["cluster.shards=2"]).await, Agent::new());
    let address = own_address().to_string();
    let mut command = Command::new(installed("prometheus-node-exporter", "prometheus-node-exporter"));
    command.args(["--collector.disable-defaults", "--collector.loadavg", "--web.listen-address", &address]);
    let _exporter = Program::start("exporter", &mut command, node.dir());
    let exporter = Http::new(&format!("http://{address}"));
    until("the exporter", PATIENCE, || async { exporter.try_get("/metrics", &[]).await?.success() }).await;
    let job = format!("{{job_name: node, scrape_interval: 1s, static_configs: [{{targets: ['{address}']}}]}}");
    agent.write("jobs.yml", &format!("scrape_configs: [{job}]"));

    // The node refuses every request below this path, so the samples stay in the outbox.
    let nowhere = format!("{}/nowhere/loki/api/v1/push", node.url);
    let mut program = agent.start(&["--url", &nowhere, "--scrape-config-file", "jobs.yml"]).await;
    let is_refused = |status: &Value| status["clients"][0]["last_error"].to_string().contains("404");
    agent.status("a scrape", |status| is_refused(status) && status["sources"][0]["last_error"].is_null()).await;
    stop(&mut program).await;

    let _program = agent.start(&["--url", &node.url]).await;
    let status = agent.status("an empty outbox", |status| status["clients"][0]["waiting_bytes"] == 0).await;
    assert_eq!(status["losses"], json!([]));
    let answer = node.http.json("/api/v1/query", &[("query", "last_over_time(node_load1[10m])")]).await;
    let labels = json!({"__name__": "node_load1", "instance": address, "job": "node"});
    assert_eq!(answer["data"]["result"][0]["metric"], labels, "{answer}");
    let metadata = node.http.json("/api/v1/metadata", &[("metric", "node_load1")]).await;
    assert_eq!(metadata["data"]["node_load1"][0]["type"], "gauge", "{metadata}");
}
