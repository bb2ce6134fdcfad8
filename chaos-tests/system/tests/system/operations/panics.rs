//! A panic stays within its query, rule, job or shard, and a node can start without rules.
use std::time::Duration;

use serde_json::{Value, json};
use trine_test_kit::mock::reply;
use trine_test_kit::{Cluster, Http, Mock, now_ms, now_ns, until};

use super::settings::{push, wait_settings};
use crate::backup::trine;
use crate::harness::cold::{enable, evict_all, sum, tier_with};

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
    trine(&cluster, "rules list", 0, &["--no-rules"]).await;
    trine(&cluster, "rules get", 0, &["panic_in_rule"]).await;
    assert_eq!(http.json("/api/v1/rules", &[]).await["data"]["groups"], json!([]));
    for line in
        ["rules delete space mixed", "rules delete space panic_in_plan", "drop remove noise", "keep remove errors"]
    {
        trine(&cluster, line, 0, &[]).await;
    }
    assert!(metric(http, "trine_node_panics_total").await < 1.0);
}

/// Waits until all jobs of the only node meet a condition, and returns them.
async fn wait_jobs(http: &Http, what: &str, is_met: impl Fn(&str, &Value) -> bool) -> Vec<Value> {
    until(what, TIMEOUT, || async {
        let all = http.try_json("/admin/v1/jobs", &[]).await?;
        let jobs = all["nodes"][0]["jobs"].as_array().cloned().unwrap_or_default();
        let left: Vec<Value> = jobs.iter().filter(|job| !is_met(job["name"].as_str().unwrap(), job)).cloned().collect();
        if left.is_empty() && !jobs.is_empty() { Ok(jobs) } else { Err(Value::Array(left).to_string()) }
    })
    .await
}

#[tokio::test]
async fn each_job_works_again_after_a_panic_and_the_reconciler_ends_the_process() {
    // These jobs end a round every few seconds.
    const BUSY: [&str; 16] = [
        "backfills",
        "configuration",
        "forward",
        "forward_receivers",
        "hand_over",
        "keep",
        "keep_progress",
        "leaders",
        "membership",
        "outages",
        "readiness",
        "rules",
        "scale_in",
        "scraper",
        "settings",
        "span_metrics",
    ];
    let target = Mock::start(|_| reply(200, &[("content-type", "text/plain; version=0.0.4")], "probe 1\n"));
    let receiver = Mock::start(|_| reply(204, &[], ""));
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("prometheus.yml");
    let config = json!({
        "global": {"scrape_interval": "1s"},
        "scrape_configs": [{"job_name": "a", "static_configs": [{"targets": [target.url.replace("http://", "")]}]}],
        "remote_write": [{
            "url": receiver.url,
            "queue_config": {"batch_send_deadline": "1s"},
            "write_relabel_configs": [{"source_labels": ["__name__"], "regex": "fresh", "action": "keep"}],
        }],
    });
    std::fs::write(&file, config.to_string()).unwrap();
    let builder = Cluster::builder(1).settings(&[&format!("prometheus.config_file={file:?}")]);
    let mut cluster = builder.env("TRINE_TEST_BUG", "panics").start().await;
    wait_settings(&cluster).await;
    let http = &cluster.http.clone();
    let quick = "admin settings set remote_write.delay=2s retention.delay=0s logs.delete_request_cancel_period=0s";
    trine(&cluster, quick, 0, &[]).await;
    trine(&cluster, "keep add errors --traces {status=error} --no-wait", 0, &[]).await;
    push(http, "a", "secret").await.unwrap().success().unwrap();
    wait_text(http, "/api/v1/query", &[("query", "probe")], "probe").await;
    let before = wait_jobs(http, "busy jobs", |name, job| !BUSY.contains(&name) || job["state"] == "running").await;
    assert!(BUSY.iter().all(|name| before.iter().any(|job| job["name"] == *name)), "{before:?}");

    // Running tasks panic now, and those of the backup and the deletion once they have begun.
    store_group(http, "panic_in_job", &[("one", "vector(1)")]).await;
    wait_jobs(http, "a panic in each running job", |_, job| job["tasks"] == 0 || job["panics"] != 0).await;
    trine(&cluster, &format!("backup create --to {}", dir.path().join("backups").display()), 0, &["done"]).await;
    trine(&cluster, r#"delete logs {app="a"}"#, 0, &[]).await;
    // The remaining jobs have no work, so they panic while they look for some.
    store_group(http, "panic_in_keys", &[("two", "vector(2)")]).await;
    let all = wait_jobs(http, "a panic in each job", |_, job| job["panics"] != 0).await;
    assert!(metric(http, "trine_job_panics_total").await >= all.len() as f64);

    let since_ms = now_ms();
    // The receiver gets this series only if scrapes, rules and forwarding all work.
    store_group(http, "after", &[("fresh", &format!("timestamp(probe) * 1000 > {since_ms}"))]).await;
    until("a forwarded result of a new scrape", TIMEOUT, || async {
        let sent = metric(http, "prometheus_remote_storage_samples_total").await;
        if sent > 0.0 { Ok(()) } else { Err(http.get("/api/v1/rules", &[]).await.text()) }
    })
    .await;
    wait_text(http, "/loki/api/v1/delete", &[], "processed").await;
    wait_jobs(http, "jobs that work again", |name, job| {
        let was_running =
            name != "founding" && before.iter().any(|old| old["name"] == name && old["state"] == "running");
        let has_succeeded = job["last_success_unix_ms"].as_i64() > Some(since_ms);
        job["problem"].is_null()
            && (!was_running || job["state"] == "running")
            && (has_succeeded || !BUSY.contains(&name))
    })
    .await;
    trine(&cluster, "admin jobs", 0, &["PANICS", "forward", "running"]).await;

    let group = json!({"name": "panic_in_reconciler", "rules": [{"record": "three", "expr": "vector(3)"}]});
    // The process may end before it answers.
    drop(http.try_post("/prometheus/config/v1/rules/space", &[], group.to_string().into()).await);
    let program = cluster.program(0);
    let status = until("the end of the process", TIMEOUT, || {
        std::future::ready(program.status().unwrap().ok_or_else(|| program.log()))
    })
    .await;
    assert_eq!(status.code(), Some(70), "{}", program.log());
}

/// Waits until each of the named jobs meets a condition.
async fn wait_named(http: &Http, what: &str, names: &[&str], is_met: impl Fn(&Value) -> bool) {
    let all = wait_jobs(http, what, |name, job| !names.contains(&name) || is_met(job)).await;
    assert!(names.iter().all(|name| all.iter().any(|job| job["name"] == *name)), "{names:?} in {all:?}");
}

#[tokio::test]
async fn the_removal_of_a_tenant_and_the_tier_go_on_after_a_panic() {
    let dir = tempfile::tempdir().unwrap();
    let url = format!("object_store.url=file://{}", dir.path().display());
    let builder = Cluster::builder(1).settings(&["cluster.shards=1", "telemetry.ingest_own=false", &url]);
    let cluster = builder.env("TRINE_TEST_BUG", "panics").start().await;
    wait_settings(&cluster).await;
    let http = &cluster.http;
    trine(&cluster, "admin settings set retention.delay=0s logs.delete_request_cancel_period=0s", 0, &[]).await;
    let lines = json!({"streams": [{"stream": {"app": "a"}, "values": [[now_ns().to_string(), "line"]]}]});
    for tenant in ["gone", "default"] {
        let headers = [("Content-Type", "application/json"), ("x-scope-orgid", tenant)];
        http.post("/loki/api/v1/push", &headers, lines.to_string().into()).await.success().unwrap();
    }

    // From now on, each job panics at the first wait of its first task. So all results below come after the panic.
    store_group(http, "panic_in_job", &[("nothing", "missing")]).await;
    trine(&cluster, "delete tenant gone --force", 0, &[]).await;
    wait_text(http, "/admin/v1/tenant-deletions", &[], r#""state":"removed""#).await;
    enable(&cluster).await;
    until("the first backup", TIMEOUT, || async {
        let time_s = metric(http, "trine_backup_success_time_seconds").await;
        if time_s > 0.0 { Ok(()) } else { Err(http.get("/admin/v1/jobs", &[]).await.text()) }
    })
    .await;
    tier_with(http, "the first sweep", |tier| tier["last_sweep"].is_object()).await;
    let tier = evict_all(http).await;
    assert!(sum(&tier, "cold_blocks") > 0, "{tier}");

    let rare = ["backup_operations", "tenant_deletions", "tier_announce", "tier_disk", "wiper"];
    let busy = ["archive", "backup_schedule", "tier_suspects", "tier_sweep", "tier_upload"];
    wait_named(http, "one panic in each job", &[rare, busy].concat(), |job| job["panics"] == 1).await;
    wait_named(http, "an announcement", &["tier_announce"], |job| job["last_success_unix_ms"].is_u64()).await;
    let since_ms = now_ms();
    wait_named(http, "jobs that work again", &busy, |job| job["last_success_unix_ms"].as_i64() > Some(since_ms)).await;
}

#[tokio::test]
async fn an_entry_that_panics_on_all_replicas_closes_only_its_shard_and_loses_nothing() {
    const STREAMS: usize = 20;
    let mut cluster = start(3).await;
    cluster.settle().await;
    until("the jobs of all nodes", TIMEOUT, || async {
        let all = cluster.http.try_json("/admin/v1/jobs", &[]).await?;
        if (0..3usize).all(|n| all["nodes"][n]["jobs"][0].is_object()) { Ok(()) } else { Err(all.to_string()) }
    })
    .await;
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
