//! Generated lists in LogQL, also beside release 0.3.0, which aborts on them.
use serde_json::json;
use trine_query::depth::{OLD_FILTERS_MAX, OLD_OPERATORS_MAX};
use trine_test_kit::{Cluster, binary, now_ms, now_ns, until};

use super::grammars::repeat;
use super::{Answer, LOG_RULES, METRIC_RULES, TIMEOUT, TRACE, Tenant, success};
use crate::releases::kept::Kept;

/// Counts the lines of a list of users. The stored line is that of the 1,000th.
fn of_users(count: usize) -> String {
    let users: Vec<_> = (0..count).map(|n| format!(r#"user="u{n}""#)).collect();
    format!(r#"count_over_time({{a="b"}} | logfmt | {} [5m])"#, users.join(" or "))
}

async fn value(tenant: &Tenant, query: &str) -> serde_json::Value {
    let answer = success(tenant.ask("/loki/api/v1/query", &[("query", query)]).await);
    serde_json::from_str::<serde_json::Value>(&answer).unwrap()["data"]["result"][0]["value"][1].clone()
}

/// Sends the longest safe chain and `more` operators to each route that gives its text to other nodes.
async fn store_everywhere(tenant: &Tenant, more: usize) -> Vec<Answer> {
    let lines = repeat(r#"{a="b"}|n>1«,n>1»"#, OLD_FILTERS_MAX + more);
    let sum = repeat("vector(1)«+1»", OLD_OPERATORS_MAX + more);
    let inner = format!("m{{__logql__=`on(a) {sum}`}}");
    let shorter = inner.replacen("+1", "", OLD_OPERATORS_MAX / 6);
    let annotated = json!([{"alert": "A", "expr": "m", "annotations": {"a": format!("{{{{query {shorter:?}}}}}")}}]);
    let file = json!({"groups": [{"name": "g", "rules": [{"record": "r", "expr": sum}]}]}).to_string();
    let backfill = json!({"kind": "backfill", "language": "logql", "rules": file, "start_unix_ms": now_ms() - 300_000});
    vec![
        tenant.store(METRIC_RULES, json!([{"alert": "A", "expr": inner}])).await,
        tenant.store(METRIC_RULES, annotated).await,
        tenant.store(LOG_RULES, json!([{"alert": "A", "expr": sum}])).await,
        tenant.post("/admin/v1/operations", backfill).await,
        tenant.post(&format!("/trine/v1/keep/traces/{TRACE}"), json!({"with_logs": lines})).await,
        tenant.ask("/loki/api/v1/delete", &[("query", &lines)]).await,
    ]
}

#[tokio::test]
async fn a_thousand_terms_are_answered() {
    let cluster = Cluster::one(&[]).await;
    let tenant = Tenant::with_data(&cluster.url, "a").await;
    assert!(value(&tenant, &of_users(999)).await.is_null());
    assert_eq!(value(&tenant, &of_users(1000)).await, "1");
    let either = repeat(r#"«rate({a="c"}[5m]) or »count_over_time({a="b"}[5m])"#, 999);
    assert_eq!(value(&tenant, &either).await, "1");
    assert_eq!(value(&tenant, &repeat("vector(0)«-2*3+7»", 10_000)).await, "10000");
}

#[tokio::test]
async fn a_rule_that_aborts_the_third_release_runs_or_fails_alone() {
    let Some(kept) = Kept::of_third_release() else { return };
    let mut cluster = Cluster::builder(1).binary(kept.binary()).start().await;
    let tenant = Tenant::with_data(&cluster.url, "a").await;
    // The last one exceeds the limit of size on its way to the shards.
    let rules = [of_users(3500), repeat("vector(1)« or vector(1)»", 2500), of_users(8000)];
    let group = json!({"name": "g", "interval": "1s", "rules": rules.map(|expr| json!({"alert": "A", "expr": expr}))});
    // The node may abort before it answers.
    drop(tenant.request(reqwest::Method::POST, LOG_RULES).json(&group).send().await);
    until("the abort", TIMEOUT, || async {
        cluster.http.try_get("/ready", &[]).await.err().ok_or("it runs".to_owned())
    })
    .await;

    cluster.command(0).binary = binary();
    cluster.crash().await;
    let health: Vec<_> = tenant.evaluated("A").await.iter().map(|rule| rule["health"].clone()).collect();
    assert_eq!(health, ["ok", "ok", "err"]);
}

#[tokio::test]
async fn long_chains_are_stored_only_once_the_third_release_cannot_return() {
    let Some(kept) = Kept::of_third_release() else { return };
    let old = kept.binary();
    let mut cluster = Cluster::builder(1).binary(&old).start().await;
    let tenant = Tenant::with_data(&cluster.url, "a").await;
    let as_sent_to_shards = trine_query::logql::parse(&of_users(5000)).unwrap().to_string();
    assert_eq!(value(&tenant, &as_sent_to_shards).await, "1");

    cluster.command(0).binary = binary();
    cluster.crash().await;
    for (status, text) in store_everywhere(&tenant, 1).await {
        assert!(status == 400 && text.contains("upgrade finalize"), "{status} {text:.300}");
    }
    for answer in store_everywhere(&tenant, 0).await {
        success(answer);
    }
    let lines = repeat(r#"{a="b"}|n>1«,n>1»"#, trine_query::savings::QUERY_BYTES_MAX / 4 - 3);
    success(
        tenant
            .post("/trine/v1/drop/rules", json!({"name": "r", "signal": "logs", "query": lines, "force": true}))
            .await,
    );

    cluster.command(0).binary = old;
    cluster.crash().await;
    assert_eq!(tenant.evaluated("A").await[0]["health"], "ok");
    tenant.push(now_ns() + 120_000_000_000, "n=1").await;
    assert_eq!(value(&tenant, r#"count_over_time({a="b"}[5m])"#).await, "1");

    cluster.command(0).binary = binary();
    cluster.crash().await;
    until("level 4", TIMEOUT, || async {
        cluster.http.post("/admin/v1/upgrade/finalize", &[], Vec::new()).await.success()
    })
    .await;
    success(tenant.store(LOG_RULES, json!([{"alert": "A", "expr": of_users(3500)}])).await);
}
