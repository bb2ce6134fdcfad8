//! The agent beside a limit on streams: known streams go on, and refused ones arrive once the limit is raised.
//!
//! The long form sends to a real Loki, too, if `TRINE_LOKI` names its program.
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use trine_test_kit::{Cluster, Http, binary, judges_time, now_ns, output_of, until};

use super::PATIENCE;
use super::agent::{append, stop};
use crate::differential_logs::peer as loki;
use crate::harness::{Agent, optional_program};

const REFUSED: usize = 40;
/// Lines of the known file that arrive one by one, before and after a restart.
const TIMED_LINES: usize = 30;
const DELAY_MAX: Duration = Duration::from_secs(2);
const CONFIG: &str = "scrape_configs: [{job_name: files, static_configs: [{labels: {job: app, __path__: '*.txt'}}]}]";

/// Waits until a receiver has exactly so many lines that contain a text.
async fn wait_stored(receiver: &Http, text: &str, count: usize) {
    let query = format!(r#"{{job="app"}} |= "{text}""#);
    until("the lines", PATIENCE, || async {
        let end = (now_ns() + 60_000_000_000).to_string();
        let pairs = [("query", query.as_str()), ("limit", "5000"), ("end", &end)];
        let answer = receiver.try_json("/loki/api/v1/query_range", &pairs).await?;
        let streams = answer["data"]["result"].as_array().unwrap().iter();
        let found: usize = streams.map(|stream| stream["values"].as_array().unwrap().len()).sum();
        if found == count { Ok(()) } else { Err(format!("{found} of {count} lines with {text:?}")) }
    })
    .await;
}

/// Sends to a receiver that has room for one stream, until `raise` gives it more. Returns the number of all lines.
async fn refuse_and_raise(receiver: &Http, raise: impl FnOnce()) -> usize {
    let (agent, arguments) = (Agent::new(), ["--url", receiver.base()]);
    agent.write("config.yml", CONFIG);
    let known = agent.write("a.txt", "known\n");
    let mut program = agent.start(&arguments).await;
    wait_stored(receiver, "known", 1).await;
    let refused: Vec<_> = (0..REFUSED).map(|number| agent.write(&format!("{number}.txt"), "refused\n")).collect();

    let mut longest = Duration::ZERO;
    for number in 1..=2 * TIMED_LINES {
        // The refused streams stay busy, so each push of the known one has lines of them, too.
        refused.iter().for_each(|path| append(path, &format!("refused {number}\n")));
        append(&known, &format!("known {number}\n"));
        let written = Instant::now();
        wait_stored(receiver, "known", 1 + number).await;
        longest = longest.max(written.elapsed());
        if number % TIMED_LINES == 0 {
            let problem = format!("no room for {REFUSED} of the streams");
            let status = agent.status("the refusal", |status| status["problems"].to_string().contains(&problem)).await;
            assert_eq!(status["losses"], json!([]));
            assert!(agent.tables().contains("max_global_streams_per_user"), "{}", agent.tables());
            stop(&mut program).await;
            program = agent.start(&arguments).await;
        }
    }
    println!("beside {REFUSED} refused streams, a line of a known file took at most {longest:?}");
    assert!(!judges_time() || longest <= DELAY_MAX, "a line took {longest:?}");
    wait_stored(receiver, "refused", 0).await;

    raise();
    let refused_lines = REFUSED * (1 + 2 * TIMED_LINES);
    wait_stored(receiver, "refused", refused_lines).await;
    // These lines are larger than Loki's burst in the long form.
    append(&known, &(0..2000).map(|number| format!("bulk {number:0300}\n")).collect::<String>());
    wait_stored(receiver, "bulk", 2000).await;
    let status = agent.status("an empty outbox", |status| status["clients"][0]["waiting_bytes"] == 0).await;
    assert_eq!([&status["losses"], &status["clients"][0]["last_error"]], [&json!([]), &Value::Null]);
    assert_eq!(status["clients"][0]["acknowledged_lines"], refused_lines + 2000);
    1 + 2 * TIMED_LINES + refused_lines + 2000
}

#[tokio::test]
async fn a_node_stores_known_streams_at_once_and_refused_ones_later() {
    let node = Cluster::one(&["cluster.shards=2"]).await;
    until("the settings", PATIENCE, || node.http.try_json("/admin/v1/settings", &[])).await;
    let set_limit = |limit: usize| {
        let mut command = Command::new(binary());
        command.args(["admin", "limits", "set", &format!("logs.max_global_streams_per_user={limit}")]);
        output_of(command.env("TRINE_URL", &node.url).env("no_proxy", "*"));
    };
    set_limit(1);
    // A node reads its limits once a second. Another tenant shows when this one applies.
    until("the limit in force", PATIENCE, || async {
        let now = now_ns().to_string();
        let push = json!({"streams": [{"stream": {"new": now}, "values": [[now, "probe"]]}]}).to_string();
        let headers = [("content-type", "application/json"), ("x-scope-orgid", "probe")];
        let status = node.http.post("/loki/api/v1/push", &headers, push.into_bytes()).await.status;
        if status == 429 { Ok(()) } else { Err(status.to_string()) }
    })
    .await;
    let lines = refuse_and_raise(&node.http, || set_limit(100)).await;

    node.http.post("/admin/v1/ledger/verify", &[], Vec::new()).await.success().unwrap();
    let row = until("the recount", PATIENCE, || async {
        let ledger = node.http.json("/admin/v1/ledger", &[]).await;
        let row = ledger["facts"]
            .as_array()
            .unwrap()
            .iter()
            .find(|row| row["signal"] == "logs" && row["tenant"] == "default");
        row.filter(|row| row["readable"].is_u64()).cloned().ok_or_else(|| ledger.to_string())
    })
    .await;
    println!("{row}");
    let count = |column: &str| row[column].as_u64().unwrap();
    assert_eq!((count("readable"), count("applied") - count("shadowed")), (lines as u64, lines as u64));
    assert_eq!(count("received"), count("acknowledged") + count("rejected") + count("unclear"));
}

#[tokio::test]
async fn a_real_loki_with_a_small_burst_does_the_same() {
    let Some(program) = optional_program(loki::PROGRAM, "the agent's delivery to a real Loki") else { return };
    let dir = tempfile::tempdir().unwrap();
    let overrides = dir.path().join("overrides.yaml");
    let set_limit = |limit: usize| {
        // Loki reads the file each second, and must never see half of it.
        let text = format!("overrides: {{fake: {{max_global_streams_per_user: {limit}}}}}");
        std::fs::write(overrides.with_extension("new"), text).unwrap();
        std::fs::rename(overrides.with_extension("new"), &overrides).unwrap();
    };
    set_limit(1);
    let settings = format!(
        "limits_config: {{ingestion_rate_mb: 1, ingestion_burst_size_mb: 0.1, shard_streams: {{enabled: false}}}}
runtime_config: {{file: {}, period: 1s}}",
        overrides.display()
    );
    let (http, _loki) = loki::start_with(&program, dir.path(), &settings).await;
    refuse_and_raise(&http, || set_limit(100)).await;
}
