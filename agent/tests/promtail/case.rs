//! One case: its files, an agent, and the comparison. A difference is a panic.
use std::collections::BTreeMap;
use std::io::Write;
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use jiff::Timestamp;
use serde_json::{Value, json};
use trine_agent::config::{Options, Plan};
use trine_agent::line::now_ns;
use trine_agent::run::Agent;
use trine_agent::status::{SourceState, Status};
use trine_conformance::receiver::{Entry, Key, Receiver};
use trine_test_kit::Http;

const PATIENCE: Duration = Duration::from_secs(60);

pub(crate) async fn run(case: Value) {
    let folder = tempfile::tempdir().expect("a folder");
    let dir = folder.path().canonicalize().expect("a folder");
    let receiver = Receiver::start();
    let text = case.to_string().replace("@DIR@", &dir.to_string_lossy()).replace("@URL@", &receiver.url);
    let case: Value = serde_json::from_str(&text).expect("JSON");
    let expected = &case["expected"];
    let steps = list(&case["input"]);
    let (before, after) =
        steps.split_at(steps.iter().position(|step| step.get("wait").is_some()).unwrap_or(steps.len()));
    before.iter().for_each(|step| change(&dir, step));

    let file = dir.join("promtail.yaml");
    std::fs::write(&file, string(&case["config"])).expect("room on the disk");
    let listen = "127.0.0.1:0".parse().ok();
    let options = Options { config_file: Some(file), listen, node_name: Some("node".into()), ..Options::default() };
    let plan = Plan::load(&options).and_then(|plan| plan.require_client().map(|()| plan));
    if expected.get("refused").is_some() {
        let error = plan.expect_err("the file was accepted").to_string();
        return assert!(error.contains("line ") || error.contains("clients"), "no place in: {error}");
    }
    let start_ns = now_ns();
    let agent = Agent::start(plan.expect("the file was refused")).await.expect("the agent did not start");
    let lines: usize = list(&expected["streams"]).iter().map(|stream| list(&stream["entries"]).len()).sum();
    let is_read = || has_read_all(&agent.board().status(), lines > 0);
    let has_lines = |count| receiver.entries().len() >= count;
    let has_timeout = string(&case["config"]).contains("max_wait_time");
    let mut pauses = 0;
    for step in after {
        match step["wait"].as_f64() {
            // The pause is a part of the input. It begins when the agent has the lines before it.
            Some(seconds) => {
                until("the end of the files", is_read).await;
                tokio::time::sleep(Duration::from_secs_f64(seconds)).await;
                // Each pause cuts a block. A reader that got no CPU would join it with the next lines.
                pauses += 1;
                until("the block before the pause", || !has_timeout || has_lines(pauses)).await;
            }
            None => change(&dir, step),
        }
    }
    if let Some(held) = expected["after_removal"].as_u64() {
        until("the whole lines", || is_read() && has_lines(lines - held as usize)).await;
        std::fs::remove_file(dir.join("app.log")).expect("a file");
    } else {
        until("the end of the files", is_read).await;
    }
    until("the lines", || has_lines(lines)).await;
    compare_metrics(&agent, expected).await;
    // The stop sends all that was read, so a line too many shows.
    agent.stop().await;

    let read = start_ns..=now_ns();
    let shown = |(key, entries): (Key, Vec<Entry>)| (key, entries.iter().map(|entry| recorded(entry, &read)).collect());
    let mut found: BTreeMap<Key, Vec<Value>> = receiver.streams().into_iter().map(shown).collect();
    let mut wanted = streams(expected, start_ns);
    // An empty label is the same as none. Streams that differ only in one are joined, and have no common order.
    if wanted.len() < list(&expected["streams"]).len() {
        found
            .values_mut()
            .chain(wanted.values_mut())
            .for_each(|entries| entries.sort_by_key(|entry| entry["line"].to_string()));
    }
    assert_eq!(found, wanted);
}

/// Appends to a file, or renames it.
fn change(dir: &Path, step: &Value) {
    if let Some(from) = step["rename"].as_str() {
        return std::fs::rename(dir.join(from), dir.join(string(&step["to"]))).expect("a file");
    }
    let bytes = match step["text"].as_str() {
        Some(text) => text.as_bytes().to_vec(),
        None => BASE64_STANDARD.decode(string(&step["base64"])).expect("base64"),
    };
    let file = std::fs::OpenOptions::new().create(true).append(true).open(dir.join(string(&step["file"])));
    file.and_then(|mut file| file.write_all(&bytes)).expect("room on the disk");
}

/// Whether each file is read up to its last line feed. Static targets are known from the start on.
fn has_read_all(status: &Status, expects_lines: bool) -> bool {
    let has_targets = status.samples.iter().any(|sample| sample.family == "trine_agent_targets" && sample.value > 0.0);
    let is_at_end = |source: &SourceState| {
        let Ok(bytes) = std::fs::read(&source.name) else { return true };
        let end = bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1);
        let position = source.position.as_ref().and_then(|position| position.parse::<usize>().ok());
        position.is_some_and(|position| position >= end || source.name.ends_with(".gz"))
    };
    !(status.sources.is_empty() && (has_targets || expects_lines)) && status.sources.iter().all(is_at_end)
}

async fn until(what: &str, holds: impl Fn() -> bool) {
    let probe = || std::future::ready(holds().then_some(()).ok_or_else(String::new));
    trine_test_kit::until(what, PATIENCE, probe).await;
}

async fn compare_metrics(agent: &Agent, expected: &Value) {
    let Some(samples) = expected["metrics"].as_array() else { return };
    let url = format!("http://{}", agent.address().expect("a server"));
    let page = Http::new(&url).get("/metrics", &[]).await.text();
    for sample in samples.iter().map(string) {
        assert!(page.lines().any(|line| line == sample), "no {sample} in:\n{page}");
    }
}

/// An entry in the form of the corpus.
fn recorded(entry: &Entry, read_ns: &RangeInclusive<i64>) -> Value {
    let time = Timestamp::new(entry.time.seconds, entry.time.nanos).expect("a time");
    let is_now = i64::try_from(time.as_nanosecond()).is_ok_and(|time_ns| read_ns.contains(&time_ns));
    let line = str::from_utf8(&entry.line)
        .map_or_else(|_| json!({"base64": BASE64_STANDARD.encode(&entry.line)}), Value::from);
    let mut value = json!({"timestamp": if is_now { "now".to_owned() } else { time.to_string() }, "line": line});
    if !entry.metadata.is_empty() {
        value["structured_metadata"] = json!(entry.metadata);
    }
    value
}

fn streams(expected: &Value, now_ns: i64) -> BTreeMap<Key, Vec<Value>> {
    let now = Timestamp::from_nanosecond(now_ns.into()).expect("a time").to_string();
    let mut streams: BTreeMap<Key, Vec<Value>> = BTreeMap::new();
    for stream in list(&expected["streams"]) {
        let mut labels: BTreeMap<String, String> = serde_json::from_value(stream["labels"].clone()).expect("labels");
        labels.retain(|_, value| !value.is_empty());
        let entries = streams.entry((stream["tenant"].as_str().map(str::to_owned), labels)).or_default();
        for mut entry in list(&stream["entries"]).iter().cloned() {
            entry["timestamp"] = string(&entry["timestamp"]).replace("YYYY", &now[..4]).into();
            entries.push(entry);
        }
    }
    streams
}

fn list(value: &Value) -> &[Value] {
    value.as_array().expect("a list")
}

fn string(value: &Value) -> &str {
    value.as_str().expect("a text")
}
