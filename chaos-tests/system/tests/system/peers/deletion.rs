//! Loki's delete API and retention by selector: lines vanish from every answer at once, and later from disk.
use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};
use trine_test_kit::{Cluster, Http, now_ns, until};

use super::{admin, protocol_cluster, request, set, settled_cluster};

const TIMEOUT: Duration = Duration::from_secs(120);
const DELETE: &str = "/loki/api/v1/delete";
const ALL: &str = r#"{app=~".+"}"#;
const SECOND_NS: i64 = 1_000_000_000;

/// Pushes a line for each of three users and ten seconds, to two streams.
async fn push(http: &Http, tenant: &str, start_s: i64) {
    let line = |n: i64| json!({"user": format!("u{}", n % 3), "msg": "signed in"}).to_string();
    let values: Vec<Value> = (0..30).map(|n| json!([((start_s + n / 3) * SECOND_NS).to_string(), line(n)])).collect();
    let streams = ["shop", "secret"].map(|app| json!({"stream": {"app": app}, "values": values}));
    let headers = [("Content-Type", "application/json"), ("X-Scope-OrgID", tenant)];
    assert_eq!(
        http.post("/loki/api/v1/push", &headers, json!({"streams": streams}).to_string().into()).await.status,
        204
    );
}

/// The number of lines, as each kind of answer has it, and the values of `app`.
async fn seen(http: &Http, tenant: &str) -> (u64, Value) {
    let ask = async |path: &str, query: &str| {
        let pairs = [("query", query), ("since", "1h"), ("limit", "1000")];
        http.get_with(&format!("/loki/api/v1/{path}"), &pairs, &[("X-Scope-OrgID", tenant)]).await.json()
    };
    let sum = |items: &Value, of: &dyn Fn(&Value) -> u64| items.as_array().into_iter().flatten().map(of).sum::<u64>();
    let value = |item: &Value| item["value"][1].as_str().unwrap().parse::<u64>().unwrap();
    let lines = sum(&ask("query_range", ALL).await["data"]["result"], &|stream| sum(&stream["values"], &|_| 1));
    let count = format!("sum(count_over_time({ALL} | json | msg != `` [1h]))");
    let line_bytes = json!({"user": "u0", "msg": "signed in"}).to_string().len() as u64;
    let counts = [
        sum(&ask("query", &count).await["data"]["result"], &value),
        sum(&ask("query", &format!("count_over_time({ALL}[1h])")).await["data"]["result"], &value),
        ask("index/stats", ALL).await["entries"].as_u64().unwrap(),
        sum(&ask("index/volume", ALL).await["data"]["result"], &value) / line_bytes,
        sum(&ask("patterns", ALL).await["data"], &|series| sum(&series["samples"], &|s| s[1].as_u64().unwrap())),
    ];
    assert_eq!(counts, [lines; 5], "{}", http.base());
    (lines, ask("label/app/values", ALL).await["data"].clone())
}

async fn assert_seen(cluster: &Cluster, tenant: &str, lines: u64, apps: &[&str]) {
    for node in &cluster.nodes {
        assert_eq!(seen(&node.http, tenant).await, (lines, json!(apps)));
    }
}

/// The status, and the id of a new request or else the text of the answer.
async fn send(http: &Http, method: Method, tenant: &str, pairs: &[(&str, &str)]) -> (u16, String) {
    let answer = request(http, method, DELETE).query(pairs).header("X-Scope-OrgID", tenant).send().await.unwrap();
    let id = answer.headers().get("x-delete-request-id").map(|id| id.to_str().unwrap().to_owned());
    (answer.status().as_u16(), id.unwrap_or(answer.text().await.unwrap()))
}

async fn delete(http: &Http, query: &str, (start_s, end_s): (i64, i64)) -> String {
    let pairs = [("query", query), ("start", &start_s.to_string()), ("end", &end_s.to_string())];
    // A node takes no request before it knows the clocks of the others.
    until("a delete request", TIMEOUT, || async {
        let (status, id) = send(http, Method::POST, "a", &pairs).await;
        if status == 204 { Ok(id) } else { Err(id) }
    })
    .await
}

async fn list(http: &Http, tenant: &str) -> Value {
    http.get_with(DELETE, &[], &[("X-Scope-OrgID", tenant)]).await.json()
}

/// Waits until the blocks of a tenant have this many lines.
async fn wait_stored(cluster: &Cluster, tenant: &str, lines: u64) {
    until("rewritten blocks", TIMEOUT, || async {
        let ledger = cluster.http.json("/admin/v1/ledger", &[]).await;
        let is_own = |row: &&Value| row["tenant"] == tenant && row["signal"] == "logs";
        let row = ledger["facts"].as_array().unwrap().iter().find(is_own).unwrap();
        if row["sealed"] == lines { Ok(()) } else { Err(row.to_string()) }
    })
    .await;
}

#[tokio::test]
async fn deleted_lines_vanish_at_once_come_back_by_a_cancellation_and_leave_the_disk() {
    let mut cluster = settled_cluster(&[]).await;
    let start_s = now_ns() / SECOND_NS - 600;
    set(&cluster, "b", json!({"logs.delete_request_cancel_period": "2d"})).await;
    for tenant in ["a", "b"] {
        push(&cluster.http, tenant, start_s).await;
    }
    cluster.flush().await;
    push(&cluster.http, "a", start_s + 10).await;
    assert_seen(&cluster, "a", 120, &["secret", "shop"]).await;

    let by_field = r#"{app="shop"} | json | user="u1""#;
    let first = delete(&cluster.nodes[1].http, by_field, (start_s + 5, start_s + 14)).await;
    assert_seen(&cluster, "a", 110, &["secret", "shop"]).await;
    let second = delete(&cluster.nodes[2].http, r#"{app="secret"}"#, (start_s, start_s + 60)).await;
    assert_seen(&cluster, "a", 50, &["shop"]).await;
    cluster.crash().await;
    assert_seen(&cluster, "a", 50, &["shop"]).await;
    assert_seen(&cluster, "b", 60, &["secret", "shop"]).await;
    let http = &cluster.http;
    let listed = list(http, "a").await;
    let row = json!({"request_id": first, "start_time": start_s + 5, "end_time": start_s + 14, "query": by_field,
        "status": "received", "created_at": listed[0]["created_at"], "user_id": ""});
    assert_eq!((&listed[0], &listed[1]["request_id"], list(http, "b").await), (&row, &json!(second), json!([])));

    for id in [&first, &second] {
        let cancel = async |tenant: &str| send(http, Method::DELETE, tenant, &[("request_id", id)]).await;
        until("a cancellation", TIMEOUT, || async { (cancel("b").await.0 == 404).then_some(()).ok_or(String::new()) })
            .await;
        assert_eq!(cancel("a").await.0, 204);
    }
    assert_seen(&cluster, "a", 120, &["secret", "shop"]).await;
    assert_eq!(list(http, "a").await, json!([]));

    set(&cluster, "a", json!({"logs.delete_request_cancel_period": "0s"})).await;
    let id = delete(http, by_field, (start_s + 5, start_s + 14)).await;
    delete(http, r#"{app="secret"}"#, (start_s, start_s + 60)).await;
    let (status, text) = send(http, Method::DELETE, "a", &[("request_id", &id)]).await;
    assert!(status == 400 && text.contains("force=true"), "{status} {text}");
    until("processed requests", TIMEOUT, || async {
        let listed = list(http, "a").await;
        let is_done = listed.as_array().unwrap().iter().all(|row| row["status"] == "processed");
        if is_done { Ok(()) } else { Err(listed.to_string()) }
    })
    .await;
    wait_stored(&cluster, "a", 50).await;
    assert_seen(&cluster, "a", 50, &["shop"]).await;
    assert_seen(&cluster, "b", 60, &["secret", "shop"]).await;
    assert_eq!(send(http, Method::DELETE, "a", &[("request_id", &id), ("force", "true")]).await.0, 400);
}

#[tokio::test]
async fn streams_expire_by_the_rule_with_the_highest_priority() {
    let cluster = protocol_cluster(&[]).await;
    let (http, now_s) = (&cluster.http, now_ns() / SECOND_NS);
    for (tenant, start_s) in [("a", now_s - 3000), ("a", now_s - 1200), ("b", now_s - 3000)] {
        push(http, tenant, start_s).await;
    }
    cluster.flush().await;
    set(&cluster, "a", json!({"retention.logs": "forever"})).await;
    let no_delay = json!({"settings": {"retention.delay": "0s"}});
    admin(http, "", Method::PATCH, "/admin/v1/settings", no_delay).await;
    let rules = r#"[{selector: '{app=~"s.*"}', period: 10m}, {selector: '{app="shop"}', priority: 1, period: 30m}]"#;
    set(&cluster, "a", json!({"retention.logs": "1m", "logs.retention_stream": rules})).await;
    wait_stored(&cluster, "a", 30).await;
    assert_seen(&cluster, "a", 30, &["shop"]).await;
    let limits = http.get_with("/loki/api/v1/drilldown-limits", &[], &[("X-Scope-OrgID", "a")]).await.json();
    let limits = &limits["limits"];
    assert_eq!([&limits["retention_period"], &limits["retention_stream"][1]["period"]], ["1m", "30m"]);
    // These lines are too old for one stream, and stay in a head.
    push(http, "a", now_s - 900).await;
    assert_seen(&cluster, "a", 60, &["shop"]).await;
    assert_seen(&cluster, "b", 60, &["secret", "shop"]).await;
}
