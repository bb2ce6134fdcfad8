//! Rules that clients store by the rulers' APIs, over three nodes: known to each of them, evaluated once, and kept.

use std::time::Duration;

use serde_json::{Value, json};
use trine_test_kit::{Cluster, Http, judges_time, now_ns, until};

const PATIENCE: Duration = Duration::from_secs(60);
/// Time within which every node lists a group that one has taken, in a run that judges time.
const LISTED_WITHIN: Duration = Duration::from_secs(5);
/// The rule of the shared seeds, with shorter times.
const LOG_ALERT: &str = r#"
name: logs
interval: 1s
rules:
- alert: HighErrorLogRate
  expr: sum(rate({namespace="production"} |= "error" [5m])) > 0.1
  for: 2s
  labels: {severity: warning}
  annotations: {summary: 'High error log rate in production'}
"#;

async fn push(http: &Http, tenant: &str) {
    let values: Vec<Value> = (0..60).map(|n| json!([(now_ns() - n * 1_000_000).to_string(), "an error"])).collect();
    let body = json!({"streams": [{"stream": {"namespace": "production"}, "values": values}]});
    let headers = [("content-type", "application/json"), ("x-scope-orgid", tenant)];
    let reply = http.post("/loki/api/v1/push", &headers, body.to_string().into_bytes()).await;
    assert_eq!(reply.status, 204, "{}", reply.text());
}

/// The rule's state through one node, as Grafana asks for the rules of a Loki source.
async fn state(http: &Http, tenant: &str) -> Option<String> {
    let headers = [("x-scope-orgid", tenant), ("x-trine-rules", "logs")];
    let answer = http.get_with("/prometheus/api/v1/rules", &[], &headers).await.json();
    let groups = answer["data"]["groups"].as_array().cloned().unwrap_or_default();
    groups.iter().find_map(|group| group["rules"][0]["state"].as_str().map(str::to_owned))
}

#[tokio::test]
async fn an_alert_on_logs_that_grafana_stores_fires_on_every_node() {
    let mut cluster = Cluster::three(&[]).await;
    cluster.settle().await;
    let headers = [("x-scope-orgid", "team-a"), ("content-type", "application/yaml")];
    until("the cluster takes rules", PATIENCE, || async {
        let reply = cluster.nodes[0].http.post("/loki/api/v1/rules/ns", &headers, LOG_ALERT.into()).await;
        if reply.status == 202 { Ok(()) } else { Err(reply.text()) }
    })
    .await;
    let timeout = if judges_time() { LISTED_WITHIN } else { PATIENCE };
    for node in &cluster.nodes {
        until("every node lists the group", timeout, || async {
            state(&node.http, "team-a").await.map(drop).ok_or_else(|| "no group".to_owned())
        })
        .await;
    }
    push(&cluster.nodes[1].http, "team-a").await;
    for node in &cluster.nodes {
        until("the alert fires", PATIENCE, || async {
            match state(&node.http, "team-a").await.as_deref() {
                Some("firing") => Ok(()),
                other => Err(format!("{other:?}")),
            }
        })
        .await;
        assert_eq!(state(&node.http, "team-b").await, None, "another tenant sees nothing of it");
    }
    let yaml = cluster.nodes[2].http.get_with("/api/prom/rules/ns/logs", &[], &headers[..1]).await;
    assert!(yaml.status == 200 && yaml.text().contains("HighErrorLogRate"), "{}", yaml.text());

    let bad = LOG_ALERT.replace("sum(", "sum((");
    let refused = cluster.nodes[0].http.post("/loki/api/v1/rules/ns", &headers, bad.into()).await;
    assert_eq!(refused.status, 400, "{}", refused.text());

    cluster.crash().await;
    for node in &cluster.nodes {
        until("the alert is still there", PATIENCE, || async {
            match state(&node.http, "team-a").await.as_deref() {
                Some("firing") => Ok(()),
                other => Err(format!("{other:?}")),
            }
        })
        .await;
    }
}

#[tokio::test]
async fn rules_of_fifty_tenants_keep_apart() {
    let cluster = Cluster::three(&[]).await;
    cluster.settle().await;
    let tenants: Vec<(usize, String)> = (0..50).map(|n| (n, format!("team-{n}"))).collect();
    for (n, tenant) in &tenants {
        let rule = "name: own\ninterval: 5s\nrules:\n- {record: own, expr: sum(secret)}\n";
        let point = json!({"timeUnixNano": now_ns().to_string(), "asInt": n.to_string()});
        let metric = json!({"name": "secret", "gauge": {"dataPoints": [point]}});
        let body = json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": [metric]}]}]}).to_string();
        let json = [("x-scope-orgid", tenant.as_str()), ("content-type", "application/json")];
        let stored = cluster.nodes[(n + 2) % 3].http.post("/v1/metrics", &json, body.into()).await;
        assert_eq!(stored.status, 200, "{}", stored.text());
        let headers = [("x-scope-orgid", tenant.as_str()), ("content-type", "application/yaml")];
        until("the cluster takes rules", PATIENCE, || async {
            let reply = cluster.nodes[n % 3].http.post("/config/v1/rules/ns", &headers, rule.into()).await;
            if reply.status == 202 { Ok(()) } else { Err(reply.text()) }
        })
        .await;
    }
    for (n, tenant) in &tenants {
        let (http, headers) = (&cluster.nodes[(n + 1) % 3].http, [("x-scope-orgid", tenant.as_str())]);
        let listed = until("another node lists the rule", PATIENCE, || async {
            let text = http.get_with("/config/v1/rules", &[], &headers).await.text();
            if text.contains("expr:") { Ok(text) } else { Err(text) }
        })
        .await;
        assert_eq!((listed.matches("expr:").count(), listed.contains("sum(secret)")), (1, true), "{listed}");
        until("the rule has a result", PATIENCE, || async {
            let answer = http.get_with("/api/v1/query", &[("query", "own")], &headers).await.json();
            match answer["data"]["result"].as_array().map(Vec::as_slice) {
                Some([one]) if one["value"][1].as_str() == Some(n.to_string().as_str()) => Ok(()),
                Some([]) => Err("no result yet".to_owned()),
                _ => panic!("{tenant}: {answer}"),
            }
        })
        .await;
    }
}
