//! The LogQL expressions of dashboards that people use, over lines that fit them: each is answered.
use std::collections::BTreeSet;

use regex::Regex;
use serde_json::{Value, json};
use trine_query::logql::parse_selector;
use trine_store::index::MatchOp;

use crate::client::{Client, NOW_S, enc};
use crate::prom_corpus::dashboards;

/// A line with the fields that the dashboards read.
const LINE: &str = "level=error caller=metrics.go msg=x duration=12s total_bytes=5MB throughput=2MB status=200 query=q";

/// Fills in Grafana's variables.
fn with_values(text: &str) -> String {
    let range = Regex::new(r"\[\$[^\]]*\]").unwrap().replace_all(text, "[5m]");
    Regex::new(r"\$\{[^}]*\}|\$[a-zA-Z_]\w*").unwrap().replace_all(&range, "x").into_owned()
}

/// Labels that fit the first selector of a query, as far as its regexes are plain.
fn fitting_stream(query: &str) -> Value {
    let selector = Regex::new(r#"\{(?:[^{}"]|"[^"]*")*\}"#).unwrap().find(query).unwrap();
    let matchers = parse_selector(selector.as_str()).unwrap_or_else(|error| panic!("{query}: {error}"));
    let positive = matchers.iter().filter(|matcher| matches!(matcher.op, MatchOp::Eq | MatchOp::Regex));
    let first_choice = Regex::new(r"\(([^|()]*)[^()]*\)").unwrap();
    let value = |text: &str| first_choice.replace_all(text, "$1").replace(".*", "").replace(".+", "x");
    positive.map(|matcher| (matcher.name.clone(), value(&matcher.value))).collect()
}

#[tokio::test]
async fn dashboards_that_people_use_are_answered() {
    let Some(data) = trine_samples::outside("data", "left out the queries of public dashboards") else { return };
    let client = Client::new();
    let queries: BTreeSet<String> = dashboards(&data, true).iter().map(|text| with_values(text)).collect();
    let mut filled = 0;
    for query in &queries {
        let values = json!([[format!("{}000000000", NOW_S - 30), LINE]]);
        let body = json!({"streams": [{"stream": fitting_stream(query), "values": values}]}).to_string();
        let pushed = client.post("/loki/api/v1/push", &[("Content-Type", "application/json")], body).await;
        assert_eq!(pushed.status, 204, "{query}: {}", pushed.text());
        let answer = client.form("/loki/api/v1/query_range", &format!("query={}&step=15", enc(query))).await;
        assert_eq!(answer.status, 200, "{query}: {}", answer.text());
        filled += usize::from(answer.json()["data"]["result"].as_array().is_some_and(|all| !all.is_empty()));
    }
    assert!(queries.len() >= 10 && 3 * filled >= queries.len(), "{filled} of {} have results", queries.len());
}
