//! The tools of a person on call: silences in Debian's Alertmanager, saved views, and running queries.
mod changes;
mod tenant_header;

use reqwest::Method;
use serde_json::{Value, json};
use trine_test_kit::mock::reply;
use trine_test_kit::{Cluster, Http, Mock, memory_dir, now_ms, output_of, own_address, until};

use super::prometheus::start_alertmanager;
use super::{TIMEOUT, admin, data, items, request, text, trine, until_settings};

/// A label value that must pass through a URL and through Alertmanager's syntax of matchers.
const DISK: &str = r#"C:\new "a,b"}&tenant=b"#;

async fn call(http: &Http, tenant: &str, method: Method, path: &str, body: Value) -> (u16, Value) {
    let answer = request(http, method, path).header("X-Scope-OrgID", tenant).json(&body).send().await.unwrap();
    (answer.status().as_u16(), answer.json().await.unwrap_or_default())
}

async fn get(http: &Http, tenant: &str, path: &str) -> Value {
    http.get_with(&format!("/trine/v1/{path}"), &[], &[("X-Scope-OrgID", tenant)]).await.json()
}

async fn fire(http: &Http, tenant: &str, name: &str, labels: Value) {
    let group =
        json!({"name": name, "interval": "1s", "rules": [{"alert": name, "expr": "vector(1)", "labels": labels}]});
    assert_eq!(call(http, tenant, Method::POST, "/prometheus/config/v1/rules/x", group).await.0, 202);
}

/// Returns the labels of an alert once the Alertmanager has it.
async fn sent(http: &Http, tenant: &str, name: &str) -> Value {
    until("the alert in the Alertmanager", TIMEOUT, || async {
        let all = get(http, tenant, "alerting").await;
        let mut labels = items(&all["alerts"]).iter().map(|alert| alert["labels"].clone());
        labels.find(|labels| labels["alertname"] == name).ok_or_else(|| all.to_string())
    })
    .await
}

fn silence_of(labels: &Value) -> Value {
    let matchers = labels.as_object().unwrap().iter().map(|(name, value)| json!({"name": name, "value": value}));
    json!({"matchers": Vec::from_iter(matchers), "duration_ms": 600_000, "comment": "known", "created_by": "x, tenant b"})
}

/// Returns the numbers of silenced alerts and of silences of three tenants.
async fn silenced(http: &Http) -> Vec<(usize, usize)> {
    let mut counts = Vec::new();
    for tenant in ["default", "a", "b"] {
        let all = get(http, tenant, "alerting").await;
        let alerts = items(&all["alerts"]).iter().filter(|alert| alert["silenced_by"] != json!([]));
        counts.push((alerts.count(), items(&all["silences"]).len()));
    }
    counts
}

#[tokio::test]
async fn a_tenant_sees_and_silences_only_its_own_alerts() {
    let (dir, address, webhook) = (memory_dir(), own_address(), Mock::start(|_| reply(200, &[], "")));
    let mut alertmanager = start_alertmanager(address, &webhook, dir.path());
    let file = dir.path().join("prometheus.yml");
    let config = "{global: {external_labels: {site: x}}, alerting: {alert_relabel_configs: [{action: labeldrop, regex: replica}]}}";
    std::fs::write(&file, config).unwrap();
    // The first member is down.
    let urls = format!(
        "prometheus.alertmanagers={}",
        json!([format!("http://{}:1", address.ip()), format!("http://{address}/")])
    );
    let cluster = Cluster::one(&[&urls, &format!("prometheus.config_file={}", file.display())]).await;
    let http = &cluster.http;
    let add =
        async |tenant, labels: &Value| call(http, tenant, Method::POST, "/trine/v1/silences", silence_of(labels)).await;
    until_settings(&cluster).await;
    let labels = json!({"alertname": "Full", "disk": DISK, "replica": "1"});
    for tenant in ["default", "a", "b"] {
        fire(http, tenant, "Full", json!({"disk": DISK, "replica": "1"})).await;
        assert_eq!(sent(http, tenant, "Full").await, labels);
    }

    assert_eq!(add("a", &json!({"replica": "1"})).await.0, 409, "relabelling drops this label");
    let (status, made) = add("a", &labels).await;
    assert_eq!(status, 200, "{made}");
    assert_eq!(silenced(http).await, [(0, 0), (1, 1), (0, 0)]);
    let id = text(&made["id"]);
    assert_eq!(call(http, "b", Method::DELETE, &format!("/trine/v1/silences/{id}"), Value::Null).await.0, 404);
    assert_eq!(add("a", &json!({"alertname": "Full", "tenant": "b"})).await.0, 400);
    let run = |line: &str| output_of(&mut trine(cluster.first(), &Vec::from_iter(line.split(' '))));
    assert!(run("silence list --tenant a").contains(id));
    run(&format!("silence expire {id} --tenant a"));
    run("silence add alertname=~Fu.+ --duration 1h --comment known");
    assert_eq!(silenced(http).await, [(1, 1), (0, 0), (0, 0)]);

    // The added matcher must not make up for matchers that say nothing.
    for tenant in ["default", "a"] {
        for matchers in ["instance=~.*", "instance=~a|", "instance=~(db)? job=", "instance=~.* job!=api"] {
            let line = format!("silence add {matchers} --comment all --tenant {tenant}");
            crate::backup::trine(&cluster, &line, 1, &["400", "too wide"]).await;
        }
    }
    let id = run("silence add instance=~.* job!= --comment jobs --tenant a");
    run(&format!("silence expire {} --tenant a", id.lines().next().unwrap()));

    // An alert about a tenant is not that tenant's alert.
    fire(http, "default", "OverLimit", json!({"tenant": "b"})).await;
    let about_b = sent(http, "default", "OverLimit").await;
    assert_eq!(add("b", &json!({"alertname": "OverLimit"})).await.0, 400);
    assert_eq!(add("default", &about_b).await.0, 200);
    assert_eq!(silenced(http).await, [(2, 2), (0, 0), (0, 0)]);

    // In other tenants such a label gets another name. An earlier silence covers the alert, and `b` can still silence.
    assert_eq!(add("a", &json!({"alertname": "Quota"})).await.0, 200);
    fire(http, "a", "Quota", json!({"tenant": "b"})).await;
    let quota = sent(http, "a", "Quota").await;
    assert_eq!(add("b", &json!({"alertname": "Quota"})).await.0, 200);
    assert_eq!(silenced(http).await, [(2, 2), (1, 1), (0, 1)]);
    for labels in [quota, json!({"tenant": "b"})] {
        let (status, made) = add("a", &labels).await;
        let all = get(http, "a", "alerting").await;
        let covers = items(&all["alerts"]).iter().any(|alert| items(&alert["silenced_by"]).contains(&made["id"]));
        assert!(status == 200 && covers, "{made} {all}");
    }

    alertmanager.kill().unwrap();
    assert_eq!(add("a", &labels).await.0, 503);
    assert!(run("admin check").contains("cannot be reached: connection refused."));

    // Only a token for all tenants may name another one.
    admin(http, "", Method::POST, "/admin/v1/tokens", json!({"name": "root", "scopes": ["admin"], "tenants": ["*"]}))
        .await;
    let token = json!({"name": "one", "scopes": ["rules"], "tenants": ["default"]});
    let token = admin(http, "", Method::POST, "/admin/v1/tokens", token).await;
    admin(http, "", Method::PATCH, "/admin/v1/settings", json!({"settings": {"access.mode": "required"}})).await;
    until("the refusal", TIMEOUT, || async {
        let asked = request(http, Method::POST, "/trine/v1/silences").bearer_auth(text(&token["token"]));
        let answer = asked.json(&silence_of(&about_b)).send().await.unwrap().text().await.unwrap();
        answer.contains("a token for all tenants").then_some(()).ok_or(answer)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_alert_stays_listed_while_its_group_moves() {
    let (dir, address, webhook) = (memory_dir(), own_address(), Mock::start(|_| reply(200, &[], "")));
    let _alertmanager = start_alertmanager(address, &webhook, dir.path());
    let cluster = Cluster::three(&[&format!("prometheus.alertmanagers=[\"http://{address}\"]")]).await;
    cluster.settle().await;
    until_settings(&cluster).await;
    fire(&cluster.http, "default", "Full", json!({})).await;
    sent(&cluster.http, "default", "Full").await;
    // The other requests wait during a move, so this one has a task of its own.
    let http = cluster.http.clone();
    let watcher =
        tokio::spawn(async move { while items(&get(&http, "default", "alerting").await["alerts"]).len() == 1 {} });
    for node in ["node-1", "node-2", "node-3"] {
        output_of(&mut trine(cluster.first(), &["admin", "maintenance", node]));
        let moved_s = std::cell::OnceCell::new();
        until("an evaluation after the move of the leaders", TIMEOUT, || async {
            let shards = cluster.http.try_json("/admin/v1/shards", &[]).await?;
            if items(&shards).iter().any(|shard| shard["leader"] == node) {
                return Err(shards.to_string());
            }
            let query = format!("timestamp(ALERTS) > {}", moved_s.get_or_init(|| now_ms() / 1000 + 1));
            let found = data(&cluster.http, "/api/v1/query", &[("query", &query)]).await?;
            found["result"].get(0).map(drop).ok_or(query)
        })
        .await;
        output_of(&mut trine(cluster.first(), &["admin", "activate", node]));
        cluster.settle().await;
    }
    assert!(!watcher.is_finished(), "the alert was missing");
    watcher.abort();
}

#[tokio::test]
async fn without_an_alertmanager_the_commands_and_the_log_say_so() {
    let mut cluster = Cluster::one(&[]).await;
    until_settings(&cluster).await;
    fire(&cluster.http, "default", "Full", json!({})).await;
    until("the alert", TIMEOUT, || async {
        let alerts = cluster.http.get("/api/v1/alerts", &[]).await.text();
        alerts.contains("firing").then_some(()).ok_or(alerts)
    })
    .await;
    let outputs = [["rules", "list"], ["admin", "check"]].map(|line| trine(cluster.first(), &line).output().unwrap());
    assert!(cluster.program(0).stop().await.success());
    let log = cluster.program(0).log();
    for said in [&outputs[0].stderr, &outputs[1].stdout, log.as_bytes()].map(String::from_utf8_lossy) {
        assert_eq!(said.matches("Alerts go nowhere").count(), 1, "{said}");
    }
    assert!(!log.contains("ERROR") && !log.contains("unexpectedly"), "{log}");
}

#[tokio::test]
async fn any_node_stops_a_query_and_has_the_views_after_a_crash() {
    let mut cluster = Cluster::three(&[]).await;
    until_settings(&cluster).await;
    let (first, other) = (&cluster.nodes[0].http, &cluster.nodes[2].http);
    let query = [("query", "max_over_time(quantile_over_time(0.5, vector(time())[1d:1s])[1d:1s])")];
    let stop = async {
        let running = until("the running query", TIMEOUT, || async {
            let all = other.try_json("/admin/v1/queries", &[]).await?;
            all["queries"].get(0).cloned().ok_or(all.to_string())
        })
        .await;
        assert_eq!(["node", "language", "query"].map(|name| text(&running[name])), ["node-1", "promql", query[0].1]);
        let path = format!("/admin/v1/queries/{}", text(&running["id"]));
        for status in [204, 404] {
            assert_eq!(call(other, "", Method::DELETE, &path, Value::Null).await.0, status);
        }
    };
    let (answer, ()) = tokio::join!(first.get("/api/v1/query", &query), stop);
    assert!(answer.text().contains("an operator has stopped the query"), "{}", answer.text());

    let save = async |address| {
        call(first, "a", Method::POST, "/trine/v1/views", json!({"name": "Errors", "address": address})).await
    };
    for address in ["//host/", "javascript:x", r"\host", "../admin", "%2e%2e/admin"] {
        assert_eq!(save(address).await.0, 400, "{address}");
    }
    let (old, view) = (save("graph").await.1, save("ui/logs?q=error").await.1);
    assert_eq!(old["id"], view["id"]);
    cluster.crash().await;
    let other = &cluster.nodes[2].http;
    until("the view", TIMEOUT, || async {
        let all = get(other, "a", "views").await;
        (all["views"] == json!([view])).then_some(()).ok_or(all.to_string())
    })
    .await;
    assert_eq!(get(other, "b", "views").await["views"], json!([]));
    for (tenant, status) in [("b", 404), ("a", 204), ("a", 404)] {
        let path = format!("/trine/v1/views/{}", text(&view["id"]));
        assert_eq!(call(other, tenant, Method::DELETE, &path, Value::Null).await.0, status);
    }
}
