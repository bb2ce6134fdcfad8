//! Rules beside an alert storm, and rules whose results are refused.
use std::time::Duration;

use serde_json::{Value, json};
use trine_test_kit::mock::reply;
use trine_test_kit::{Cluster, Http, Mock, now_ns, until};

const TIMEOUT: Duration = Duration::from_secs(60);
const PODS: usize = 10;

/// Starts a node with 64 MiB for alerts, and its Alertmanager.
async fn start() -> (Cluster, Mock) {
    let alertmanager = Mock::start(|_| reply(200, &[], ""));
    let urls = format!("prometheus.alertmanagers={}", json!([alertmanager.url]));
    let cluster = Cluster::one(&[&urls, "node.memory_bytes=268435456", "cluster.shards=1"]).await;
    until("the settings", TIMEOUT, || cluster.http.try_json("/admin/v1/settings", &[])).await;
    (cluster, alertmanager)
}

async fn post(http: &Http, tenant: &str, path: &str, body: Value) {
    let headers = [("x-scope-orgid", tenant), ("content-type", "application/json")];
    until(path, TIMEOUT, || async { http.post(path, &headers, body.to_string().into()).await.success().map(drop) })
        .await;
}

/// Writes the series `down` of each pod, early enough for the first evaluation.
async fn write_pods(http: &Http, tenant: &str) {
    let time_ns = (now_ns() - 60_000_000_000).to_string();
    let point = |pod: usize| {
        let attribute = json!({"key": "pod", "value": {"stringValue": pod.to_string()}});
        json!({"timeUnixNano": time_ns, "asInt": "1", "attributes": [attribute]})
    };
    let metric = json!({"name": "down", "gauge": {"dataPoints": Vec::from_iter((0..PODS).map(point))}});
    post(http, tenant, "/v1/metrics", json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": [metric]}]}]})).await;
}

/// Waits until so many rules are evaluated and their errors fit. Returns these, with "" for none.
async fn until_errors(http: &Http, tenant: &str, count: usize, fits: impl Fn(&[String]) -> bool) -> Vec<String> {
    until("the errors of the rules", TIMEOUT, || async {
        let answer =
            http.get_with("/api/v1/rules", &[("exclude_alerts", "true")], &[("x-scope-orgid", tenant)]).await.json();
        let groups = answer["data"]["groups"].as_array().unwrap();
        let rules = groups.iter().flat_map(|group| group["rules"].as_array().unwrap());
        let evaluated = rules.filter(|rule| rule["health"] != "unknown");
        let errors = Vec::from_iter(evaluated.map(|rule| rule["lastError"].as_str().unwrap_or_default().to_owned()));
        if errors.len() == count && fits(&errors) { Ok(errors) } else { Err(format!("{tenant}: {errors:?}")) }
    })
    .await
}

/// Waits for an alert of each pod.
async fn until_sent(alertmanager: &Mock) {
    until("the alerts", TIMEOUT, || async {
        let count: usize = alertmanager.requests().iter().map(|sent| sent.text().matches("startsAt").count()).sum();
        if count >= PODS { Ok(()) } else { Err(format!("{count} alerts")) }
    })
    .await;
}

#[tokio::test]
async fn an_alert_storm_fails_only_the_rules_of_its_tenant() {
    const RULES: usize = 70;
    let (cluster, alertmanager) = start().await;
    let http = &cluster.http;
    // Long annotations stand for many alerts: each rule holds 1 MB. Those of the storm stay pending.
    let store = async |tenant: &str, name: String, pending: &str, bytes: usize| {
        let rule = json!({"alert": name, "expr": "down", "for": pending, "annotations": {"a": "x".repeat(bytes)}});
        post(http, tenant, "/config/v1/rules/ns", json!({"name": name, "interval": "30s", "rules": [rule]})).await;
    };
    let failed = |errors: &[String]| errors.iter().filter(|error| error.contains("node.memory_bytes")).count();
    write_pods(http, "busy").await;
    for number in 0..RULES {
        store("busy", format!("High{number}"), "1h", 50_000).await;
    }
    let before = failed(&until_errors(http, "busy", RULES, |errors| failed(errors) > 0).await);

    write_pods(http, "quiet").await;
    store("quiet", "Down".to_owned(), "0s", 120_000).await;
    assert_eq!(until_errors(http, "quiet", 1, |_| true).await, [""]);
    until_sent(&alertmanager).await;
    until_errors(http, "busy", RULES, |errors| failed(errors) > before).await;
}

#[tokio::test]
async fn a_rule_shows_that_its_results_are_refused_and_its_alerts_are_sent() {
    let (cluster, alertmanager) = start().await;
    let http = &cluster.http;
    let set_limit = async |limit: usize| {
        let change = json!({"tenant": "a", "settings": {"metrics.max_global_series_per_user": limit.to_string()}});
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        let request = client.patch(format!("{}/admin/v1/settings", http.base())).json(&change);
        request.send().await.unwrap().error_for_status().unwrap();
    };
    let store = async |rules: Value| {
        post(http, "a", "/config/v1/rules/ns", json!({"name": "g", "interval": "1s", "rules": rules})).await;
    };
    set_limit(PODS + 2).await;
    write_pods(http, "a").await;
    let known = json!({"record": "known", "expr": "sum(down)"});
    store(json!([known])).await;
    until_errors(http, "a", 1, |errors| errors[0].is_empty()).await;

    store(json!([known, {"record": "new", "expr": "down"}, {"alert": "Down", "expr": "down"}])).await;
    let is_refused = |error: &String| error.contains("err-mimir-max-series-per-user");
    let errors = until_errors(http, "a", 3, |errors| errors[1..].iter().all(is_refused)).await;
    assert_eq!(errors[0], "");
    until_sent(&alertmanager).await;

    set_limit(1_000).await;
    until_errors(http, "a", 3, |errors| errors.iter().all(String::is_empty)).await;
}

/// Waits until a counter of rules is above zero for a group. Returns all metrics of the node.
async fn until_counted(http: &Http, name: &str) -> String {
    until(name, TIMEOUT, || async {
        let page = http.get("/metrics", &[]).await.text();
        if is_counted(&page, name) { Ok(page) } else { Err(page) }
    })
    .await
}

fn is_counted(page: &str, name: &str) -> bool {
    let values = page.lines().filter(|line| line.starts_with(name)).filter_map(|line| line.rsplit_once(' '));
    values.map(|(_, value)| value.parse::<f64>().unwrap()).sum::<f64>() > 0.0
}

#[tokio::test]
async fn groups_at_one_millisecond_skip_times_and_let_another_tenant_alert() {
    let (cluster, alertmanager) = start().await;
    let http = &cluster.http;
    for number in 0..20 {
        let name = format!("fast{number}");
        let group = json!({"name": name, "interval": "1ms", "rules": [{"record": name, "expr": "absent(down)"}]});
        post(http, "busy", "/config/v1/rules/ns", group).await;
    }
    until_counted(http, "prometheus_rule_group_iterations_missed_total").await;
    write_pods(http, "quiet").await;
    let group = json!({"name": "g", "interval": "5s", "rules": [{"alert": "Down", "expr": "down"}]});
    post(http, "quiet", "/config/v1/rules/ns", group).await;
    until_sent(&alertmanager).await;
}

#[tokio::test]
async fn two_values_for_one_series_are_an_error_but_no_failed_evaluation() {
    let (cluster, _alertmanager) = start().await;
    let http = &cluster.http;
    let rules = [("same", 1), ("same", 1), ("other", 1), ("other", 2)]
        .map(|(name, value)| json!({"record": name, "expr": format!("vector({value})")}));
    post(http, "a", "/config/v1/rules/ns", json!({"name": "g", "interval": "1s", "rules": rules})).await;
    let errors = until_errors(http, "a", 4, |errors| errors[3].contains("other values")).await;
    assert_eq!(errors[..3], ["", "", ""]);
    let page = until_counted(http, "prometheus_rule_evaluations_total").await;
    assert!(!is_counted(&page, "prometheus_rule_evaluation_failures_total"), "{page}");
}
