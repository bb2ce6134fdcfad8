//! Sends each rule of each grammar to each route: up to the limit of size, up to the limit of depth, and a seeded number
//! of times.
use std::collections::BTreeSet;
use std::time::Instant;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use reqwest::Method;
use serde_json::{Value, json};
use trine_test_kit::{Cluster, now_ms, now_ns, seed};

use self::Route::*;
use super::grammars::{self, count_within, repeat};
use super::{Answer, LOG_RULES, METRIC_RULES, TRACE, Tenant, send, success};

/// A count above every bound of depth.
const UNBOUNDED: usize = 512;

#[derive(Clone, Copy, Debug)]
enum Route {
    /// Path and parameter.
    Url(&'static str, &'static str),
    Tool(&'static str),
    /// The field is the language.
    Preview(&'static str),
    /// The field is the path.
    Rule(&'static str),
    Annotation,
    /// The field is the signal.
    Deletion(&'static str),
    DropRule(&'static str),
    /// The field is the key of the text.
    KeepRule(&'static str),
    KeepTrace,
    Retention,
}

impl Route {
    /// Longest text, less some room for the document around it.
    fn bytes_max(self) -> usize {
        match self {
            Retention => 3 << 10,
            DropRule(_) | KeepRule(_) => 8 << 10,
            // These routes take no form. A URL has 60 KiB, and escapes make a text up to three times as long.
            Url("/api/v1/label/a/values" | "/api/v1/targets/metadata" | "/federate" | "/loki/api/v1/tail", _) => {
                19 << 10
            }
            Tool(_) => 44 << 10,
            KeepTrace | Deletion(_) | Url("/loki/api/v1/delete", _) => 64 << 10,
            _ => 128 << 10,
        }
    }

    async fn send(self, tenant: &Tenant, text: &str) -> Answer {
        let name = format!("r{}", now_ns());
        match self {
            Url(path, parameter) => tenant.ask(path, &[(parameter, text)]).await,
            Tool(tool) => {
                let params = json!({"name": tool, "arguments": {"query": text}});
                tenant.post("/mcp", json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params})).await
            }
            Preview(language) => {
                let path = format!("/trine/v1/backtest?language={language}&start_unix_ms={}", now_ms() - 60_000);
                tenant.post(&path, json!({"groups": [{"name": "g", "rules": [{"alert": name, "expr": text}]}]})).await
            }
            Rule(path) => evaluate(tenant, path, json!({"alert": name, "expr": text})).await,
            Annotation => {
                let rule = json!({"alert": name, "expr": "vector(1)", "annotations": {"a": text}});
                evaluate(tenant, METRIC_RULES, rule).await
            }
            Deletion(signal) => tenant.post("/trine/v1/deletions", json!({"signal": signal, "query": text})).await,
            DropRule(signal) => {
                let rule = json!({"name": name, "signal": signal, "query": text, "force": true});
                tenant.post("/trine/v1/drop/rules", rule).await
            }
            KeepRule(key) => {
                let mut rule = json!({"name": name, "traces": "{}", "force": true});
                rule[key] = text.into();
                tenant.post("/trine/v1/keep/rules", rule).await
            }
            KeepTrace => tenant.post(&format!("/trine/v1/keep/traces/{TRACE}"), json!({"with_logs": text})).await,
            Retention => {
                let rules = json!([{"selector": text, "period": "900d"}]).to_string();
                let change = json!({"tenant": tenant.name, "settings": {"logs.retention_stream": rules}});
                send(tenant.request(Method::PATCH, "/admin/v1/settings").json(&change)).await
            }
        }
    }

    /// The highest count that the route takes, if it has a bound of depth.
    async fn deepest(self, tenant: &Tenant, rule: &str) -> Option<usize> {
        let (mut taken, mut refused) = (1, UNBOUNDED + 1);
        let mut count = UNBOUNDED;
        while count > taken {
            *(if self.send(tenant, &repeat(rule, count)).await.0 < 300 { &mut taken } else { &mut refused }) = count;
            count = taken.midpoint(refused);
        }
        (taken < UNBOUNDED).then_some(taken)
    }
}

async fn evaluate(tenant: &Tenant, path: &str, rule: Value) -> Answer {
    let answer = tenant.store(path, json!([rule])).await;
    if answer.0 < 300 {
        tenant.evaluated(rule["alert"].as_str().unwrap()).await;
        success(send(tenant.request(Method::DELETE, path)).await);
    }
    answer
}

/// The first route must take every rule, and each route some rule. Routes that delete come last.
async fn try_all(rules: &[&str], routes: &[Route]) {
    let mut rng = StdRng::seed_from_u64(seed());
    let mut cluster = Cluster::one(&["metrics.admin_api=true"]).await;
    let mut unused: BTreeSet<_> = routes.iter().map(|route| format!("{route:?}")).collect();
    let mut faults = Vec::new();
    let mut tenants = Vec::new();
    for (number, rule) in rules.iter().enumerate() {
        println!("{rule}");
        let tenant = Tenant::with_data(&cluster.url, &format!("t{number}")).await;
        let (status, text) = routes[0].send(&tenant, &repeat(rule, 1)).await;
        faults.extend((status >= 300).then(|| format!("{rule} is not valid: {text}")));
        let deepest = routes[0].deepest(&tenant, rule).await;
        for route in routes {
            let longest = count_within(rule, route.bytes_max());
            let seeded = (deepest.unwrap_or(longest) as f64).powf(rng.random()) as usize;
            for count in deepest.into_iter().chain([longest, seeded]) {
                print!("  {route:?}, {count} times: ");
                let began = Instant::now();
                let (status, text) = route.send(&tenant, &repeat(rule, count)).await;
                println!("{status} in {} ms {:?}", began.elapsed().as_millis(), format!("{text:.120}"));
                match status {
                    ..300 => drop(unused.remove(&format!("{route:?}"))),
                    400 | 409 | 422 => {}
                    _ => faults.push(format!("{rule}, {count} times, {route:?}: {status} {text:.200}")),
                }
            }
        }
        tenants.push(tenant);
    }
    assert!(faults.is_empty() && unused.is_empty(), "{faults:#?}\nroutes that took nothing: {unused:?}");

    // Stored texts are parsed again after a start. Drop rules apply only to later lines.
    cluster.crash().await;
    for tenant in tenants {
        tenant.push(now_ns() + 120_000_000_000, "n=1").await;
        success(tenant.ask("/loki/api/v1/query_range", &[("query", r#"{a="b"}"#)]).await);
        success(send(tenant.request(Method::GET, "/trine/v1/usage")).await);
    }
}

#[tokio::test]
async fn promql() {
    let routes = [
        Url("/api/v1/query", "query"),
        Url("/api/v1/query_range", "query"),
        Url("/api/v1/query_exemplars", "query"),
        Url("/api/v1/format_query", "query"),
        Url("/api/v1/parse_query", "query"),
        Url("/api/v1/series", "match[]"),
        Url("/api/v1/labels", "match[]"),
        Url("/api/v1/label/a/values", "match[]"),
        Url("/api/v1/search/metric_names", "match[]"),
        Url("/api/v1/cardinality/label_names", "selector"),
        Url("/api/v1/targets/metadata", "match_target"),
        Url("/federate", "match[]"),
        Url("/trine/v1/explain", "promql"),
        Tool("promql"),
        Preview("promql"),
        Rule(METRIC_RULES),
        DropRule("metrics"),
        Deletion("metrics"),
        Url("/api/v1/admin/tsdb/delete_series", "match[]"),
    ];
    try_all(grammars::PROMQL, &routes).await;
}

#[tokio::test]
async fn log_queries() {
    let routes = [
        Url("/loki/api/v1/query_range", "query"),
        Url("/loki/api/v1/format_query", "query"),
        Url("/loki/api/v1/series", "match[]"),
        Url("/loki/api/v1/labels", "query"),
        Url("/loki/api/v1/label/a/values", "query"),
        Url("/loki/api/v1/index/stats", "query"),
        Url("/loki/api/v1/index/volume", "query"),
        Url("/loki/api/v1/index/shards?targetBytesPerShard=1MB", "query"),
        Url("/loki/api/v1/detected_fields", "query"),
        Url("/loki/api/v1/detected_labels", "query"),
        Url("/loki/api/v1/patterns", "query"),
        Url("/loki/api/v1/tail", "query"),
        Url("/trine/v1/explain", "logql"),
        Tool("logql"),
        Retention,
        KeepTrace,
        KeepRule("with_logs"),
        DropRule("logs"),
        Deletion("logs"),
        Url("/loki/api/v1/delete", "query"),
    ];
    try_all(grammars::LOG_QUERIES, &routes).await;
}

#[tokio::test]
async fn log_metrics() {
    let routes = [
        Url("/loki/api/v1/query", "query"),
        Url("/loki/api/v1/query_range", "query"),
        Url("/loki/api/v1/format_query", "query"),
        Url("/trine/v1/explain", "logql"),
        Tool("logql"),
        Preview("logql"),
        Rule(LOG_RULES),
    ];
    try_all(grammars::LOG_METRICS, &routes).await;
}

#[tokio::test]
async fn span_queries() {
    let routes = [
        Url("/api/search", "q"),
        Url("/api/v2/search/tags", "q"),
        Url("/api/v2/search/tag/name/values", "q"),
        Url("/api/v2/traces/01010101010101010101010101010101", "q"),
        Url("/trine/v1/explain", "traceql"),
        Tool("traceql-search"),
        KeepRule("traces"),
        Deletion("traces"),
    ];
    try_all(grammars::SPAN_QUERIES, &routes).await;
}

#[tokio::test]
async fn span_metrics() {
    let routes = [
        Url("/api/metrics/query_range", "q"),
        Url("/api/metrics/query", "q"),
        Url("/trine/v1/explain", "traceql"),
        Tool("traceql-metrics-range"),
    ];
    try_all(grammars::SPAN_METRICS, &routes).await;
}

#[tokio::test]
async fn templates() {
    try_all(grammars::TEMPLATES, &[Annotation]).await;
}
