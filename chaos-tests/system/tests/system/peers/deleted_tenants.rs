//! `trine delete tenant` locks a tenant, and then leaves nothing of it, also through faults and restores.
use serde_json::{Value, json};
use trine_test_kit::{Cluster, Http, now_ms, now_ns, until};

use super::deleted_traces::{keep, until_deletions};
use super::{TIMEOUT, items, set, settled_cluster, until_settings};
use crate::backup::{document, files, trine};
use crate::harness::cold::{enable, evict_all, sum, tier_with};

const PATH: &str = "/admin/v1/tenant-deletions";
const JSON: (&str, &str) = ("content-type", "application/json");
/// Each item of a tenant has this word, followed by the tenant's name.
const MARK: &str = "Zq7mark";
/// Reads that show the mark, each with its query.
const READS: [(&str, &str); 9] = [
    ("/api/v1/query", "{__name__=~`.+`}"),
    ("/api/v1/query_exemplars", "{__name__=~`.+`}"),
    ("/api/v1/metadata", ""),
    ("/loki/api/v1/query_range", "{app=`login`}"),
    ("/api/traces/1", ""),
    ("/trine/v1/views", ""),
    ("/trine/v1/keep/rules", ""),
    ("/trine/v1/drop/rules", ""),
    ("/prometheus/config/v1/rules", ""),
];

/// Gives a tenant all signals, a kept trace, a view, a keep rule, a drop rule, and a rule that records each second.
async fn fill(cluster: &Cluster, tenant: &str) {
    until_settings(cluster).await;
    until_deletions(&cluster.http).await;
    let (mark, time) = (format!("{MARK}{tenant}"), (now_ns() - 2_000_000_000).to_string());
    let exemplar = json!({"timeUnixNano": time, "asDouble": 1, "traceId": format!("{:032x}", 1)});
    let point = json!({"timeUnixNano": time, "asDouble": 1, "exemplars": [exemplar]});
    let gauge = json!({"name": mark, "description": mark, "gauge": {"dataPoints": [point]}});
    let span = json!({"traceId": format!("{:032x}", 1), "spanId": "a".repeat(16), "name": mark, "kind": 2,
        "startTimeUnixNano": time, "endTimeUnixNano": time});
    let rule = json!({"record": "r", "expr": "vector(1)", "labels": {"mark": mark}});
    // The audit trail quotes these rules, so their mark lacks the tenant.
    let (kept, dropped) = (format!("{{ .a = `{MARK}` }}"), format!("{{app=`{MARK}`}}"));
    for (path, body) in [
        ("/v1/metrics", json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": [gauge]}]}]})),
        ("/loki/api/v1/push", json!({"streams": [{"stream": {"app": "login"}, "values": [[time, mark]]}]})),
        ("/v1/traces", json!({"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]})),
        ("/trine/v1/views", json!({"name": mark, "address": "ui/logs"})),
        ("/trine/v1/keep/rules", json!({"name": "k", "traces": kept, "force": true})),
        ("/trine/v1/drop/rules", json!({"name": "d", "signal": "logs", "query": dropped, "force": true})),
        ("/prometheus/config/v1/rules/n", json!({"name": "g", "interval": "1s", "rules": [rule]})),
    ] {
        cluster.http.post(path, &[JSON, ("x-scope-orgid", tenant)], body.to_string().into()).await.success().unwrap();
    }
    keep(&cluster.http, tenant, "1").await;
}

/// Checks that each read of a tenant is `seen`, `empty` or `locked`.
async fn assert_reads(http: &Http, tenant: &str, expected: &str) {
    for (path, query) in READS {
        let parameters = Vec::from_iter((!query.is_empty()).then_some(("query", query)));
        let answer = http.get_with(path, &parameters, &[("x-scope-orgid", tenant), ("x-trine-strict", "true")]).await;
        let found = match answer.status {
            403 => "locked",
            200 if answer.text().contains(MARK) => "seen",
            200 | 404 => "empty",
            _ => "failed",
        };
        assert_eq!(found, expected, "{tenant} {path}: {} {}", answer.status, answer.text());
    }
}

async fn until_listed(http: &Http, holds: impl Fn(&Value) -> bool) {
    until("the state of the deletion", TIMEOUT, || async {
        let listed = http.try_json(PATH, &[]).await?;
        let jobs = http.try_json("/admin/v1/jobs", &[]).await;
        if holds(&listed[0]) { Ok(()) } else { Err(format!("{listed}; jobs: {jobs:?}")) }
    })
    .await;
}

async fn delete_at_once(cluster: &Cluster) {
    set(cluster, "a", json!({"logs.delete_request_cancel_period": "0s"})).await;
    until("a tenant without a cancel window", TIMEOUT, || async {
        let receipt = document(cluster, "delete tenant a --dry-run").await;
        if receipt["needs_force"] == true { Ok(()) } else { Err(receipt.to_string()) }
    })
    .await;
    trine(cluster, "delete tenant a", 1, &["--force"]).await;
    trine(cluster, "delete tenant a --force", 0, &["cannot be cancelled", "--release"]).await;
}

/// Waits for the removal of `a`, and checks that only `b` is left.
async fn assert_removed(cluster: &Cluster) {
    until_listed(&cluster.http, |deletion| deletion["state"] == "removed").await;
    assert_reads(&cluster.http, "a", "locked").await;
    trine(cluster, "delete tenant a --cancel", 1, &["cannot be cancelled"]).await;
    trine(cluster, "delete tenant a --release", 0, &["released"]).await;
    let ledger = cluster.http.json("/admin/v1/ledger", &[]).await;
    let own =
        Vec::from_iter(items(&ledger["facts"]).iter().filter(|row| row["tenant"] == "a" || row["tenant"] == "a~kept"));
    assert!(own.len() >= 4 && own.iter().all(|row| row["in_heads"] == 0 && row["sealed"] == 0), "{own:?}");
    trine(cluster, "admin ledger --verify", 0, &[]).await;
    assert_reads(&cluster.http, "a", "empty").await;
    assert_reads(&cluster.http, "b", "seen").await;
}

#[tokio::test]
async fn a_deletion_locks_its_tenant_and_a_cancellation_brings_all_back() {
    let cluster = Cluster::one(&["cluster.shards=1"]).await;
    let http = &cluster.http;
    fill(&cluster, "a").await;
    trine(&cluster, "admin token create agents --scope write --tenant a", 0, &[]).await;
    for (name, part) in [("trine --force", "audit trail"), ("typo", "finds nothing"), ("a~kept", "character")] {
        trine(&cluster, &format!("delete tenant {name}"), 1, &[part]).await;
    }
    for (query, body) in [("?dry_run=true", r#"{"tenant": "a"}"#), ("", r#"{"tenant": "a", "dryrun": true}"#)] {
        assert_eq!(http.post(&format!("{PATH}{query}"), &[JSON], body.into()).await.status, 400, "{query} {body}");
    }
    let parts = [
        "1 log line, 1 span, 1 kept item",
        "1 rule group, 1 keep rule, 1 drop rule, 1 view",
        "the token agents",
        "do not apply to",
    ];
    trine(&cluster, "delete tenant a --dry-run", 0, &parts).await;
    assert_reads(http, "a", "seen").await;

    trine(&cluster, "delete tenant a", 0, &["trine delete tenant a --cancel"]).await;
    assert_reads(http, "a", "locked").await;
    assert_eq!(http.get_with("/api/v1/labels", &[], &[("x-scope-orgid", "b|a")]).await.status, 403);
    assert_eq!(http.post("/v1/traces", &[JSON, ("x-scope-orgid", "a")], "{}".into()).await.status, 403);
    trine(&cluster, "delete tenants", 0, &["STATE", "locked"]).await;
    trine(&cluster, "delete tenant a --release", 1, &["not removed yet"]).await;
    until("the audit trail", TIMEOUT, || async {
        let query = [("query", r#"{source="trine-audit"}"#)];
        let trail = http.get_with("/loki/api/v1/query_range", &query, &[("x-scope-orgid", "trine")]).await.text();
        if trail.contains("delete tenant a: ") { Ok(()) } else { Err(trail) }
    })
    .await;

    trine(&cluster, "delete tenant a --cancel", 0, &["cancelled"]).await;
    assert_reads(http, "a", "seen").await;
    trine(&cluster, "admin token list", 0, &["agents"]).await;
}

#[tokio::test]
async fn a_removal_outlasts_a_dead_node_and_a_crash_of_all() {
    let mut cluster = settled_cluster(&["cluster.shards=2"]).await;
    fill(&cluster, "a").await;
    fill(&cluster, "b").await;
    delete_at_once(&cluster).await;
    cluster.kill(2);
    until_listed(&cluster.http, |deletion| items(&deletion["waits_for"]).contains(&json!("node-3"))).await;
    cluster.kill(0);
    cluster.kill(1);
    cluster.start_missing().await;
    assert_removed(&cluster).await;
    fill(&cluster, "a").await;
    assert_reads(&cluster.http, "a", "seen").await;
}

#[tokio::test]
async fn a_removal_reaches_both_halves_of_a_split_and_the_log() {
    let mut cluster = Cluster::one(&["cluster.shards=1"]).await;
    fill(&cluster, "a").await;
    fill(&cluster, "b").await;
    delete_at_once(&cluster).await;
    trine(&cluster, "admin split 0 --into 2", 0, &[]).await;
    assert_removed(&cluster).await;
    cluster.kill(0);
    let mark = regex::bytes::Regex::new(&format!("{MARK}a")).unwrap();
    for file in ["shards", "wal"].into_iter().flat_map(|folder| files(&cluster.data_dir(0).join(folder))) {
        assert!(!mark.is_match(&std::fs::read(&file).unwrap()), "{} has data of the tenant", file.display());
    }
}

#[tokio::test]
async fn a_removal_rewrites_the_cold_blocks_that_two_tenants_share() {
    let bucket = tempfile::tempdir().unwrap();
    let url = format!("object_store.url=file://{}", bucket.path().display());
    let cluster = Cluster::one(&["cluster.shards=1", "compaction.settle_s=0", url.as_str()]).await;
    enable(&cluster).await;
    // A sweep seals the shard, and could part the two tenants.
    tier_with(&cluster.http, "the first sweep", |tier| tier["last_sweep"].is_object()).await;
    fill(&cluster, "a").await;
    fill(&cluster, "b").await;
    let tier = evict_all(&cluster.http).await;
    assert!(sum(&tier, "cold_blocks") >= 3, "{tier}");
    delete_at_once(&cluster).await;
    assert_removed(&cluster).await;
}

#[tokio::test]
async fn a_restore_repeats_a_later_deletion_of_a_tenant() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path().display();
    let old = Cluster::one(&["cluster.shards=1"]).await;
    fill(&old, "a").await;
    fill(&old, "b").await;
    trine(&old, "admin token create agents --scope write --tenant a", 0, &[]).await;
    trine(&old, &format!("backup create --to {dir}"), 0, &["done"]).await;
    let restore = format!("backup restore --from {dir} --at {}", jiff::Timestamp::from_millisecond(now_ms()).unwrap());
    delete_at_once(&old).await;
    trine(&old, "backup create", 0, &["done"]).await;
    drop(old);

    let skipping = Cluster::one(&["cluster.shards=1"]).await;
    trine(&skipping, &format!("{restore} --skip-deletion all"), 0, &["skips it"]).await;
    assert_reads(&skipping.http, "a", "seen").await;
    drop(skipping);

    let new = Cluster::one(&["cluster.shards=1"]).await;
    trine(&new, &restore, 0, &["the whole tenant", "repeats it"]).await;
    assert_reads(&new.http, "a", "locked").await;
    trine(&new, "backup confirm", 0, &[]).await;
    assert_removed(&new).await;
    assert_eq!(new.http.json("/admin/v1/tokens", &[]).await, json!([]));
}
