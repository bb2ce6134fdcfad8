//! Imports that are refused, lack some data, or meet a limit, and both commands at feature level 1.
use std::path::Path;

use prost::Message;
use serde_json::json;
use trine_protocol::deletions::DeletionList;
use trine_test_kit::{Cluster, Http, binary, now_ms, until};

use super::data::{self, HOUR_MS};
use super::{PATIENCE, assert_has, run, trine};
use crate::releases::kept::{Kept, Nodes};

const DAY_MS: i64 = 24 * HOUR_MS;

fn log_line(time_ms: i64, line: &str) -> String {
    let timestamp = jiff::Timestamp::from_millisecond(time_ms).unwrap().to_string();
    format!("{}\n", json!({"timestamp": timestamp, "labels": {"service_name": "shop"}, "line": line}))
}

/// Writes a file of each signal into a new directory, with a sample, a line and a trace at each of the times.
pub(crate) fn write_files(dir: &Path, times_ms: &[i64]) {
    std::fs::create_dir(dir).unwrap();
    let samples: String = times_ms.iter().map(|time_ms| format!("up 1 {}\n", time_ms / 1000)).collect();
    std::fs::write(dir.join("a.om"), samples + "# EOF\n").unwrap();
    std::fs::write(dir.join("b.jsonl"), times_ms.iter().map(|time_ms| log_line(*time_ms, "x")).collect::<String>())
        .unwrap();
    let traces = (1..).zip(times_ms).flat_map(|(number, time_ms)| data::trace(number, *time_ms).encode_to_vec());
    std::fs::write(dir.join("c.pb"), traces.collect::<Vec<_>>()).unwrap();
}

async fn metric_names(http: &Http) -> serde_json::Value {
    http.json("/api/v1/label/__name__/values", &[]).await["data"].take()
}

#[tokio::test]
async fn bad_input_is_refused_or_counted() {
    let node = Cluster::one(&[]).await;
    let (dir, now_ms) = (node.dir(), now_ms());
    let import = |words: &str| trine(dir, &format!("import {words} --url {}", node.url));
    write_files(&dir.join("new"), &[now_ms - HOUR_MS]);
    write_files(&dir.join("old"), &[now_ms - 40 * DAY_MS, now_ms - 2 * HOUR_MS]);
    std::fs::write(dir.join("notes\u{1b}.csv"), "time,value\n1,2\n").unwrap();
    assert_has(
        &run(import("new notes\u{1b}.csv"), 1).await,
        &["notes\\u{1b}.csv is a file of an unknown kind", "OpenMetrics text"],
    );
    for (file, signal) in [("old/a.om", "metrics"), ("old/b.jsonl", "logs"), ("old/c.pb", "traces")] {
        let text = run(import(&format!("new {file}")), 1).await;
        assert_has(&text, &[file, &format!("the retention of {signal} is 30d"), "--start -30d"]);
    }
    assert_eq!(metric_names(&node.http).await, json!([]), "a refused import has written");
    assert_eq!(run(import("old --start -30d"), 0).await, "imported 1 sample, 0 exemplars, 1 line and 15 spans\n");
    assert_eq!(metric_names(&node.http).await, json!(["up"]));

    let now_s = now_ms / 1000;
    std::fs::write(
        dir.join("bad.om"),
        format!("a 1 {now_s}\nb{{ 2 {now_s}\nc 3 {}\nd 4 {now_s}\n# EOF\n", now_s + 86_400),
    )
    .unwrap();
    std::fs::write(dir.join("bad.jsonl"), log_line(now_ms, &"x".repeat(300_000)) + "{\"cut\n" + &log_line(now_ms, "y"))
        .unwrap();
    let parts = [
        "bad.om: line 2: expected a name",
        "bad.om: the cluster refused 1 sample: out of bounds",
        "bad.jsonl: the cluster refused 1 line: max entry size",
        "imported 2 samples, 0 exemplars, 1 line and 0 spans\nmissing: 2 damaged lines\nmissing: 1 line that the cluster refused",
    ];
    assert_has(&run(import("bad.om bad.jsonl"), 1).await, &parts);
    assert_eq!(metric_names(&node.http).await, json!(["a", "d", "up"]));

    run(trine(dir, &format!("admin limits set metrics.ingestion_rate=8000 --tenant slow --url {}", node.url)), 0).await;
    let samples: String = (0..21_000).map(|n| format!("many {n} {}\n", now_s - 21_000 + n)).collect();
    std::fs::write(dir.join("many.om"), samples + "# EOF\n").unwrap();
    // The limit is in force a moment after it is set.
    until("an import that meets the limit", PATIENCE, || async {
        let text = run(import("many.om --tenant slow"), 0).await;
        assert_has(&text, &["imported 21000 samples"]);
        if text.contains("waiting, and slowing down") { Ok(()) } else { Err(text) }
    })
    .await;
    let count = node
        .http
        .get_with("/api/v1/query", &[("query", "count_over_time(many[1d])")], &[("x-scope-orgid", "slow")])
        .await;
    assert_eq!(count.json()["data"]["result"][0]["value"][1], "21000");
}

#[tokio::test]
async fn a_longer_retention_makes_room_for_history_unless_the_tenant_has_expired_data() {
    let node = Cluster::one(&["cluster.shards=1", "storage.retention_s=3600"]).await;
    let (dir, began_ms) = (node.dir(), now_ms());
    let command = |words: &str| trine(dir, &format!("{words} --url {}", node.url));
    let count = async |tenant: &str, path: &str, query: &str| {
        let reply = node.http.get_with(path, &[("query", query)], &[("x-scope-orgid", tenant)]).await;
        reply.success().unwrap().json()["data"]["result"][0]["value"][1].clone()
    };
    let lines =
        async |tenant| count(tenant, "/loki/api/v1/query", r#"sum(count_over_time({service_name="shop"}[3d]))"#).await;
    write_files(&dir.join("recent"), &[began_ms]);
    write_files(&dir.join("history"), &[began_ms - 2 * DAY_MS]);
    run(command("import recent --tenant young"), 0).await;
    // A slow machine may need several tries to store a line in the last seconds of its retention.
    until("a line that is about to expire", PATIENCE, || async {
        let entry = [format!("{}000000", now_ms() - HOUR_MS + 2_000), "x".to_owned()];
        let push = json!({"streams": [{"stream": {"service_name": "shop"}, "values": [entry]}]}).to_string();
        let headers = [("content-type", "application/json"), ("x-scope-orgid", "old")];
        node.http.post("/loki/api/v1/push", &headers, push.into_bytes()).await.success().map(drop)
    })
    .await;
    until("the expiry of that line", PATIENCE, || async {
        let left = lines("old").await;
        if left.is_null() { Ok(()) } else { Err(left.to_string()) }
    })
    .await;

    run(command("admin settings set retention.metrics=90d retention.logs=90d retention.traces=90d"), 0).await;
    run(command("import history --tenant young"), 0).await;
    assert_eq!(count("young", "/api/v1/query", "count_over_time(up[3d])").await, "2");
    assert_eq!(lines("young").await, "2");
    assert_has(&run(command("import history/b.jsonl --tenant old"), 1).await, &["the cluster refused 1 line"]);
}

#[tokio::test]
async fn both_commands_work_at_level_1() {
    let Some(kept) = Kept::of_first_release() else { return };
    let nodes = Nodes::start(&kept, "one-node", &binary());
    let (url, scratch) = (&nodes.urls[0], tempfile::tempdir().unwrap());
    assert_eq!(Http::new(url).get("/admin/v1/settings", &[]).await.status, 409, "the cluster is not at level 1");
    let dir = scratch.path();
    write_files(&dir.join("in"), &[now_ms() - HOUR_MS]);
    let counts = "1 sample, 0 exemplars, 1 line and 15 spans\n";
    assert_eq!(
        run(trine(dir, &format!("import in --tenant first --url {url}")), 0).await,
        format!("imported {counts}")
    );
    let export = format!("export --signal all --start -1d --url {url}");
    run(trine(dir, &format!("{export} --tenant first --to {url} --to-header X-Scope-OrgID:second")), 0).await;
    run(trine(dir, &format!("{export} --tenant second --output out")), 0).await;
    assert_has(&run(trine(dir, "import out --dry-run"), 0).await, &[&format!("would import {counts}")]);
}

#[tokio::test]
async fn hidden_data_counts_as_missing_and_comes_back_after_its_deletion() {
    let mut node = Cluster::three(&["cluster.shards=2", "metrics.admin_api=true"]).await;
    let (dir, url) = (node.dir().to_owned(), node.url.clone());
    let command = async |words: &str, status| run(trine(&dir, &format!("{words} --url {url}")), status).await;
    let times_ms = [3, 2, 1].map(|hours| now_ms() - hours * HOUR_MS);
    let queries = ["metrics up", "logs {service_name=`shop`}", "traces {}"];
    let whole = "imported 3 samples, 0 exemplars, 3 lines and 45 spans\n";
    write_files(&dir.join("data"), &times_ms);
    assert_eq!(command("import data", 0).await, whole);

    // The old values stay, whether they are in a head or in a block.
    let samples = std::fs::read_to_string(dir.join("data/a.om")).unwrap();
    std::fs::write(dir.join("corrected.om"), samples.replacen("up 1 ", "up 2 ", 2)).unwrap();
    for _ in 0..2 {
        assert_has(&command("import corrected.om", 1).await, &["imported 1 sample,", "missing: 2 samples whose time"]);
        node.flush().await;
    }

    for query in queries {
        command(&format!("delete {query}"), 0).await;
    }
    assert_has(
        &command("import data", 1).await,
        &["3 samples, 0 exemplars, 0 lines and 0 spans", "3 lines that an open deletion", "45 spans that an open"],
    );
    let list =
        async || serde_json::from_str::<DeletionList>(&command("delete list --json", 0).await).unwrap().deletions;
    for open in list().await {
        command(&format!("delete cancel {}", open.id), 0).await;
    }

    // Only the oldest item of each signal goes, so the others must not be doubled.
    command("admin settings set retention.delay=0s logs.delete_request_cancel_period=0s", 0).await;
    for query in queries {
        command(&format!("delete {query} --end -150m"), 0).await;
    }
    until("the removals", PATIENCE, || async {
        let all = list().await;
        all.iter().all(|one| ["erasing", "removed"].contains(&&*one.state)).then_some(()).ok_or(format!("{all:?}"))
    })
    .await;
    node.restart(1).await;
    assert_eq!(command("import data", 0).await, whole);
    let count = node.http.json("/api/v1/query", &[("query", "sum_over_time(up[1d])")]).await;
    assert_eq!(count["data"]["result"][0]["value"][1], "3");
    for (query, amount) in queries[1..].iter().zip(["3 log lines", "3 traces with 45 spans"]) {
        assert_has(&command(&format!("delete {query} --dry-run"), 0).await, &[amount]);
    }
    command("admin ledger --verify", 0).await;
}
