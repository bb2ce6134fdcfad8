//! Drop rules in a cluster: retries while rules change, restarts, readers, and the ledger.
use std::cell::{Cell, RefCell};

use reqwest::Method;
use serde_json::{Value, json};
use trine_test_kit::{Cluster, Http, now_ms, until};

use super::{TIMEOUT, items, request, settled_cluster, text, until_settings};
use crate::backup::{document, trine};

const PATH: &str = "/trine/v1/drop/rules";
const JSON: [(&str, &str); 1] = [("content-type", "application/json")];
const LINES: u64 = 400;

/// Sends equal texts within one millisecond.
async fn push(http: &Http, time_ms: i64) {
    let values: Value = (0..LINES).map(|ns| json!([format!("{time_ms}{ns:06}"), "level=debug ping"])).collect();
    let body = json!({"streams": [{"stream": {"app": "cart"}, "values": values}]});
    http.post("/loki/api/v1/push", &JSON, body.to_string().into()).await.success().unwrap();
}

/// Returns the number of lines of a millisecond, and whether the answer names the rule.
pub(crate) async fn stored(http: &Http, time_ms: i64) -> (u64, bool) {
    let (start, end) = (format!("{time_ms}000000"), format!("{time_ms}999999"));
    let query = [("query", "{app=`cart`}"), ("start", &start), ("end", &end), ("limit", "1000")];
    let answer = http.json("/loki/api/v1/query_range", &query).await;
    let lines = items(&answer["data"]["result"]).iter().map(|stream| items(&stream["values"]).len() as u64).sum();
    (lines, answer["warnings"].to_string().contains("pings"))
}

async fn until_known(cluster: &Cluster, field: &str) -> i64 {
    let mut time_ms = 0;
    for node in &cluster.nodes {
        time_ms = until("the rule on each node", TIMEOUT, || async {
            let list = node.http.try_json(PATH, &[]).await?;
            list["rules"][0][field].as_i64().ok_or_else(|| list.to_string())
        })
        .await;
    }
    time_ms
}

/// Adds and removes a rule, and repeats all requests on every node after each step. Returns the first time of the rule,
/// and the number of its lines that stay.
pub(crate) async fn change_under_retries(cluster: &Cluster) -> (i64, u64) {
    let repeat = async |times_ms: &[i64]| {
        for node in &cluster.nodes {
            for time_ms in times_ms {
                push(&node.http, *time_ms).await;
            }
        }
    };
    until_settings(cluster).await;
    let before_ms = now_ms();
    repeat(&[before_ms]).await;
    trine(cluster, "drop add pings --logs {app=`cart`}|detected_level=`debug` --keep 25%", 0, &[]).await;
    let from_ms = until_known(cluster, "from_ms").await;
    assert_eq!(stored(&cluster.http, from_ms).await, (0, false), "a rule that has dropped nothing gives no warning");
    repeat(&[before_ms, from_ms]).await;
    trine(cluster, "drop remove pings", 0, &[]).await;
    let until_ms = until_known(cluster, "until_ms").await;
    repeat(&[before_ms, from_ms, until_ms]).await;

    let (kept, is_warned) = stored(&cluster.http, from_ms).await;
    assert!(is_warned && (LINES / 10..LINES / 2).contains(&kept), "{kept} {is_warned}");
    assert_eq!([stored(&cluster.http, before_ms).await, stored(&cluster.http, until_ms).await], [(LINES, false); 2]);
    let nodes = cluster.nodes.len() as u64;
    let (received, dropped) = (6 * nodes * LINES, 2 * nodes * (LINES - kept));
    trine(cluster, "admin ledger --verify", 0, &[&format!("{dropped} dropped by rule pings")]).await;
    let ledger = cluster.http.json("/admin/v1/ledger", &[]).await;
    let row = items(&ledger["facts"]).iter().find(|row| row["dropped"] == dropped).unwrap();
    let figures = ["received", "acknowledged", "applied"].map(|name| row[name].as_u64().unwrap());
    assert_eq!(figures, [received, received - dropped, 2 * LINES + kept], "{row}");
    let page = cluster.http.get("/metrics", &[]).await.text();
    assert!(page.contains(&format!("rule=\"pings\"}} {}\n", dropped / nodes)), "{page}");
    (from_ms, kept)
}

#[tokio::test]
async fn the_ledger_balances_while_rules_change_under_retries() {
    change_under_retries(&settled_cluster(&["cluster.shards=2"]).await).await;
}

/// Each batch has the time of its first try, and all nodes get it while the changes are on their way and take effect.
#[tokio::test]
async fn all_nodes_decide_alike_about_writes_during_a_change() {
    let cluster = settled_cluster(&["cluster.shards=2"]).await;
    until_settings(&cluster).await;
    let (times_ms, end_ms) = (RefCell::new(Vec::new()), Cell::new(i64::MAX));
    let writes = until("writes beyond the rule's end", TIMEOUT, || async {
        let time_ms = now_ms();
        for node in &cluster.nodes {
            push(&node.http, time_ms).await;
        }
        times_ms.borrow_mut().push(time_ms);
        (time_ms >= end_ms.get()).then_some(()).ok_or_else(String::new)
    });
    let changes = async {
        let from_ms =
            document(&cluster, "drop add pings --logs {app=`cart`} --force").await["from_ms"].as_i64().unwrap();
        until("a write within the rule", TIMEOUT, || async {
            (times_ms.borrow().last() >= Some(&from_ms)).then_some(()).ok_or_else(String::new)
        })
        .await;
        end_ms.set(document(&cluster, "drop remove pings").await["until_ms"].as_i64().unwrap());
        from_ms..end_ms.get()
    };
    let ((), rule_ms) = tokio::join!(writes, changes);
    let (within, outside): (Vec<i64>, Vec<i64>) = times_ms.take().into_iter().partition(|ms| rule_ms.contains(ms));
    trine(&cluster, "admin ledger --verify", 0, &[]).await;
    let ledger = cluster.http.json("/admin/v1/ledger", &[]).await;
    let row = items(&ledger["facts"]).iter().find(|row| row["dropped"] != 0).unwrap();
    let figures = ["dropped", "acknowledged", "applied"].map(|name| row[name].as_u64().unwrap());
    assert_eq!(figures, [3 * within.len(), 3 * outside.len(), outside.len()].map(|n| n as u64 * LINES), "{row}");
}

#[tokio::test]
async fn a_node_that_was_down_applies_a_new_rule_to_its_first_write() {
    let mut cluster = settled_cluster(&["cluster.shards=2"]).await;
    until_settings(&cluster).await;
    cluster.kill(2);
    let rule = json!({"name": "pings", "signal": "logs", "query": "{app=`cart`}", "force": true});
    let receipt = until("a leader of the metadata", TIMEOUT, || async {
        cluster.http.try_post(PATH, &JSON, rule.to_string().into()).await?.success()
    })
    .await;
    let from_ms = receipt.json()["from_ms"].as_i64().unwrap();
    cluster.start_missing().await;
    push(&cluster.nodes[2].http, from_ms).await;
    assert_eq!(stored(&cluster.nodes[2].http, from_ms).await, (0, true));
}

#[tokio::test]
async fn data_with_readers_on_any_node_needs_force() {
    let cluster = settled_cluster(&["cluster.shards=2"]).await;
    until_settings(&cluster).await;
    let (query, dashboard) = ([("query", "rate(orders_total[5m])")], [("x-dashboard-uid", "sales")]);
    cluster.nodes[2].http.get_with("/api/v1/query", &query, &dashboard).await.success().unwrap();
    let group = "{name: g, interval: 1h, rules: [{alert: ManyRefunds, expr: 'refunds_total > 9'}]}";
    let yaml = [("content-type", "application/yaml")];
    cluster.http.post("/prometheus/config/v1/rules/shop", &yaml, group.into()).await.success().unwrap();
    trine(&cluster, "drop add orders --metrics {__name__=~`orders_.+`}", 1, &["sales", "--force"]).await;
    until("the stored rule among the readers", TIMEOUT, || async {
        let receipt = document(&cluster, "drop add refunds --metrics refunds_total --dry-run").await;
        receipt["objections"].to_string().contains("ManyRefunds").then_some(()).ok_or_else(|| receipt.to_string())
    })
    .await;
    trine(&cluster, "drop add unread --metrics visits_total", 0, &[]).await;
    trine(&cluster, "drop add orders --metrics orders_total --force", 0, &[]).await;
    let list = cluster.http.json(PATH, &[]).await;
    assert_eq!(Vec::from_iter(items(&list["rules"]).iter().map(|rule| text(&rule["name"]))), ["unread", "orders"]);

    let from_ms = document(&cluster, "drop add refunds --metrics refunds_total --force").await["from_ms"].clone();
    let warning = "ManyRefunds (drop rule refunds)";
    trine(&cluster, "rules list", 0, &[warning]).await;
    let path = format!("/trine/v1/backtest?start_unix_ms={}&end_unix_ms={from_ms}", now_ms());
    let answer = request(&cluster.http, Method::POST, &path).body(format!("groups: [{group}]")).send().await.unwrap();
    assert!(answer.headers()["x-trine-warning"].to_str().unwrap().contains(warning), "{answer:?}");
}
