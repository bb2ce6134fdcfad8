//! A panic stays within its query, rule or shard, and a node can start without rules.
use std::time::Duration;

use serde_json::json;
use trine_test_kit::{Cluster, Http, now_ns, until};

use super::settings::{push, wait_settings};
use crate::backup::trine;

const TIMEOUT: Duration = Duration::from_secs(90);

async fn start(nodes_count: usize) -> Cluster {
    let cluster = Cluster::builder(nodes_count).env("TRINE_TEST_BUG", "panics").start().await;
    wait_settings(&cluster).await;
    cluster
}

/// Returns the sum of the node's metrics whose lines begin with a text.
async fn metric(http: &Http, start: &str) -> f64 {
    let page = http.get("/metrics", &[]).await.text();
    let lines = page.lines().filter(|line| line.starts_with(start));
    lines.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()).sum()
}

async fn wait_text(http: &Http, path: &str, query: &[(&str, &str)], part: &str) {
    until(part, TIMEOUT, || async {
        let text = http.try_get(path, query).await?.text();
        if text.contains(part) { Ok(()) } else { Err(text) }
    })
    .await;
}

async fn store_group(http: &Http, name: &str, rules: &[(&str, &str)]) {
    let rules: Vec<_> = rules.iter().map(|(record, expr)| json!({"record": record, "expr": expr})).collect();
    let group = json!({"name": name, "interval": "1s", "rules": rules});
    http.post("/prometheus/config/v1/rules/space", &[], group.to_string().into()).await.success().unwrap();
}

/// Pushes a line of a time at which a new drop rule applies. Returns whether it was stored.
async fn is_stored(http: &Http, line: &str) -> bool {
    let time_ns = now_ns() + 300_000_000_000;
    let lines = json!({"streams": [{"stream": {"app": "noisy"}, "values": [[time_ns.to_string(), line]]}]});
    let headers = [("Content-Type", "application/json")];
    http.post("/loki/api/v1/push", &headers, lines.to_string().into()).await.success().unwrap();
    let [start, end] = [time_ns, time_ns + 1].map(|ns| ns.to_string());
    let query = [("query", r#"{app="noisy"}"#), ("start", &start), ("end", &end)];
    http.json("/loki/api/v1/query_range", &query).await["data"]["result"][0]["values"][0][1] == line
}

#[tokio::test]
async fn a_query_that_panics_fails_alone() {
    let cluster = start(1).await;
    let http = &cluster.http;
    push(http, "a", "still here").await.unwrap().success().unwrap();
    // More rounds than the pool has slots.
    for _ in 0..20 {
        for (path, query) in [
            ("/api/v1/query", "panic_in_request"),
            ("/api/v1/query", "panic_in_fragment"),
            ("/loki/api/v1/query_range", r#"{app="panic_in_fragment"}"#),
        ] {
            let reply = http.get(path, &[("query", query)]).await;
            assert!(reply.status >= 400 && reply.text().contains("panic"), "{query}: {}", reply.text());
        }
    }
    assert!(http.get("/loki/api/v1/query_range", &[("query", r#"{app="a"}"#)]).await.text().contains("still here"));
    assert!(metric(http, "trine_node_panics_total").await >= 60.0);
}

#[tokio::test]
async fn a_rule_that_panics_fails_alone_and_is_removed_on_a_node_without_rules() {
    let mut cluster = start(1).await;
    let http = &cluster.http.clone();
    store_group(http, "panic_in_plan", &[("never", "vector(1)")]).await;
    store_group(http, "mixed", &[("bad", "panic_in_rule"), ("good", "vector(1)")]).await;
    wait_text(http, "/api/v1/query", &[("query", "good")], "good").await;
    wait_text(http, "/api/v1/rules", &[], "caused a panic").await;
    trine(&cluster, r#"drop add noise --logs {app="noisy"} --force"#, 0, &[]).await;
    assert!(!is_stored(http, "dropped").await);
    assert!(is_stored(http, "panic_in_drop").await);
    trine(&cluster, "keep add errors --traces {status=error} --no-wait", 0, &[]).await;

    cluster.command(0).arguments.push("--no-rules".to_owned());
    cluster.restart(0).await;
    let program = &*cluster.program(0);
    until("the names of the groups", TIMEOUT, || async {
        let log = program.log();
        if log.contains("because of --no-rules") { Ok(()) } else { Err(log) }
    })
    .await;
    assert!(is_stored(http, "not dropped").await);
    trine(&cluster, "status", 0, &["runs no rules"]).await;
    trine(&cluster, "rules get", 0, &["panic_in_rule"]).await;
    assert_eq!(http.json("/api/v1/rules", &[]).await["data"]["groups"], json!([]));
    for line in
        ["rules delete space mixed", "rules delete space panic_in_plan", "drop remove noise", "keep remove errors"]
    {
        trine(&cluster, line, 0, &[]).await;
    }
    assert!(metric(http, "trine_node_panics_total").await < 1.0);
}

#[tokio::test]
async fn an_entry_that_panics_on_all_replicas_closes_only_its_shard_and_loses_nothing() {
    const STREAMS: usize = 20;
    let mut cluster = start(3).await;
    cluster.settle().await;
    let http = &cluster.http.clone();
    for n in 0..STREAMS {
        push(http, &n.to_string(), "before").await.unwrap().success().unwrap();
    }
    assert_eq!(push(http, "0", "panic_in_apply").await.unwrap().status, 503);
    cluster.crash().await;
    // The last replica may never learn that the entry is committed.
    until("panics again and again", TIMEOUT, || async {
        let mut counts = Vec::new();
        for node in &cluster.nodes {
            counts.push(metric(&node.http, r#"trine_raft_replicas_reopened_total{cause="panic"}"#).await);
        }
        if counts.iter().filter(|count| **count >= 5.0).count() >= 2 { Ok(()) } else { Err(format!("{counts:?}")) }
    })
    .await;
    let apps: Vec<String> = (0..STREAMS).map(|n| n.to_string()).collect();
    let writes = apps.iter().map(|app| Box::pin(async move { push(http, app, "after").await?.success() }));
    futures::future::select_ok(writes).await.expect("the other shards take writes");
    for node in &cluster.nodes {
        assert!(metric(&node.http, "trine_replicas_quarantined_total").await < 1.0);
    }

    (0..3).for_each(|n| cluster.command(n).environment.clear());
    cluster.crash().await;
    let query = [("query", r#"{app=~".+"} |= "before""#)];
    let answer = http.get_with("/loki/api/v1/query_range", &query, &[("x-trine-strict", "true")]).await.json();
    assert_eq!(answer["data"]["result"].as_array().unwrap().len(), STREAMS, "{answer}");
}
