//! No metric that public dashboards and rules read is reported as unread.
use std::collections::BTreeSet;
use std::path::Path;

use regex::Regex;
use reqwest::Method;
use serde_json::{Value, json};
use trine_query::promql;
use trine_test_kit::{Cluster, Http, now_ns, until};

use super::{JSON, report};
use crate::peers::{TIMEOUT, items, request, text, until_settings};

const UNREAD: &str = "nobody_reads_this";
const RULES: &str = "/prometheus/config/v1/rules/public";

/// All objects within a document.
fn objects(json: &Value) -> Vec<&Value> {
    match json {
        Value::Array(list) => list.iter().flat_map(objects).collect(),
        Value::Object(fields) => fields.values().flat_map(objects).chain([json]).collect(),
        _ => Vec::new(),
    }
}

/// The PromQL of a folder's files, with values for its variables.
fn queries(folder: &Path) -> BTreeSet<String> {
    let [time, variable] = [r"\$__\w+", r"\$\{\w+\}|\$[a-zA-Z]\w*"].map(|pattern| Regex::new(pattern).unwrap());
    let mut found = BTreeSet::new();
    for path in folder.read_dir().unwrap().map(|entry| entry.unwrap().path()) {
        let file = std::fs::read_to_string(&path).unwrap();
        let document: Value = match path.extension().and_then(|extension| extension.to_str()) {
            Some("json") => serde_json::from_str(&file).unwrap(),
            Some("yaml") => serde_saphyr::from_str(&file).unwrap(),
            _ => continue,
        };
        for query in objects(&document).into_iter().filter_map(|object| object["expr"].as_str()) {
            found.insert(variable.replace_all(&time.replace_all(query, "5m"), "a").into_owned());
        }
    }
    let count = found.len();
    found.retain(|query| promql::parse_tree(query).is_ok());
    // Some are LogQL, or have variables in other places than values.
    assert!(found.len() * 10 >= count * 9, "{} of {count}", found.len());
    found
}

/// Starts a node with a sample of each metric that the queries name, and of one more. Returns their number.
async fn start(queries: &BTreeSet<String>) -> (Cluster, usize) {
    let trees: Value = queries.iter().map(|query| promql::parse_tree(query).unwrap()).collect();
    let named = objects(&trees).into_iter().filter(|node| node["name"] == "__name__" && node["type"] == "=");
    let mut names: BTreeSet<&str> = named.map(|node| text(&node["value"])).chain([UNREAD]).collect();
    let patterns = objects(&trees).into_iter().filter(|node| node["name"] == "__name__" && node["type"] == "=~");
    names.extend(patterns.filter_map(|node| text(&node["value"]).strip_suffix(".*")));
    assert!(names.len() > 400, "{}", names.len());
    let point = json!({"timeUnixNano": (now_ns() - 3_600_000_000_000).to_string(), "asInt": "1"});
    let metrics: Value = names.iter().map(|name| json!({"name": name, "gauge": {"dataPoints": [point]}})).collect();
    let cluster = Cluster::one(&["cluster.shards=1", "otlp.translation_strategy=NoTranslation"]).await;
    until_settings(&cluster).await;
    let body = json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": metrics}]}]}).to_string();
    cluster.http.post("/v1/metrics", &[JSON], body.into()).await.success().unwrap();
    (cluster, names.len())
}

async fn assert_read(http: &Http, count: usize) {
    let mut rows = report(http, "default").await.rows;
    assert!(rows.len() >= count, "{} of {count}", rows.len());
    rows.retain(|row| row.last_read_ms.is_none() && !row.what.starts_with("result_"));
    assert_eq!(rows.iter().map(|row| row.what.as_str()).collect::<Vec<_>>(), [UNREAD]);
}

#[tokio::test]
async fn no_metric_of_public_dashboards_is_unread() {
    let Some(folder) = trine_samples::outside("data/dashboards", "left out the usage of dashboards") else { return };
    let queries = queries(&folder);
    let (mut cluster, count) = start(&queries).await;
    for query in &queries {
        let reply =
            cluster.http.post_form_with("/api/v1/query", &[("query", query)], &[("x-dashboard-uid", "a")]).await;
        reply.success().unwrap();
    }
    assert_read(&cluster.http, count).await;
    cluster.restart(0).await;
    assert_read(&cluster.http, count).await;
}

#[tokio::test]
async fn no_metric_of_public_rules_is_unread() {
    let Some(folder) = trine_samples::outside("data/rules", "left out the usage of rules") else { return };
    let queries = &queries(&folder.join("mixins")) | &queries(&folder.join("awesome"));
    let (mut cluster, count) = start(&queries).await;
    let rules: Value =
        queries.iter().enumerate().map(|(n, expr)| json!({"record": format!("result_{n}"), "expr": expr})).collect();
    let group = json!({"name": "all", "interval": "10m", "rules": rules});
    cluster.http.post(RULES, &[JSON], group.to_string().into()).await.success().unwrap();
    assert_read(&cluster.http, count).await;
    until("an evaluation", TIMEOUT, || async {
        let states = cluster.http.try_json("/api/v1/rules", &[]).await?;
        let has_run = items(&states["data"]["groups"][0]["rules"]).iter().any(|rule| rule["health"] == "ok");
        if has_run { Ok(()) } else { Err("no rule has run".to_owned()) }
    })
    .await;
    // From here on, only the notes of that evaluation know the rules.
    request(&cluster.http, Method::DELETE, RULES).send().await.unwrap().error_for_status().unwrap();
    cluster.restart(0).await;
    assert_read(&cluster.http, count).await;
}
