//! Drop rules: their checks, each protocol's facts and answers, and the warnings of queries.
use serde_json::{Value, json};

use crate::client::{Client, JSON, NOW_S, enc};
use crate::prom::HEADERS;
use crate::prom_read::series;
use crate::prom_write::{V2, counts, v2};
use crate::wire::{exemplar, histogram, message, sample, snappy};

const PATH: &str = "/trine/v1/drop/rules";
const NOW_MS: i64 = NOW_S * 1000;
const FROM_MS: i64 = NOW_MS + 15_000;

fn rule(signal: &str, query: &str, mut more: Value) -> String {
    for (field, value) in [("name", "noise"), ("signal", signal), ("query", query)] {
        more.as_object_mut().unwrap().entry(field).or_insert(json!(value));
    }
    more.to_string()
}

async fn ask(client: &Client, body: String, status: u16, words: &str) {
    let answer = client.post(PATH, &JSON, body.clone()).await;
    assert!(answer.status == status && answer.text().contains(words), "{body}: {} {}", answer.status, answer.text());
}

async fn write(client: &Client, name: &str, series_count: u32, fields: &[(u32, Vec<u8>)]) {
    let mut request = Vec::new();
    for n in 0..series_count {
        message(&mut request, 1, &series(&[("__name__", name), ("n", &n.to_string())], fields));
    }
    assert_eq!(client.post("/api/v1/write", &HEADERS, snappy(&request)).await.status, 204);
}

/// Takes the numbers of stored and of dropped facts since the last call.
fn facts(client: &Client) -> (u32, u64) {
    let stored = client.cluster.outcomes.lock().unwrap().drain(..).map(|outcome| outcome.accepted).sum();
    (stored, std::mem::take(&mut *client.cluster.dropped.lock().unwrap()))
}

#[tokio::test]
async fn a_wrong_rule_is_refused_with_its_reason() {
    let client = Client::new();
    for (signal, query, more, reason) in [
        ("traces", "{}", json!({}), "trine keep add"),
        ("", "m", json!({}), "metrics or logs"),
        ("metrics", "m", json!({"dryrun": true}), "dryrun"),
        ("metrics", "m", json!({"name": "a/b"}), "name"),
        ("metrics", "m", json!({"keep": 0.5}), "keep is for log lines"),
        ("metrics", "{job=~`.*`}", json!({}), "non-empty matcher"),
        ("metrics", "m{__traceql__=`{}`}", json!({}), "__traceql__ is not allowed in a drop rule"),
        ("logs", "{a=`b`, __promql__=`up`}", json!({}), "__promql__ is not allowed in a drop rule"),
        ("logs", "rate({a=`b`}[1m])", json!({}), "names no lines"),
        ("logs", "{a=`b`} | line_format `x`", json!({}), "leave out line_format"),
        ("logs", "{a=`b`}", json!({"keep": 1}), "0.01 stands for 1%"),
        ("logs", "{a=`b`}", json!({"keep": -0.1}), "0.01 stands for 1%"),
    ] {
        ask(&client, rule(signal, query, more), 400, reason).await;
    }
    assert_eq!(client.post(&format!("{PATH}?dry_run=true"), &JSON, rule("metrics", "m", json!({}))).await.status, 400);
    let trail = rule("logs", "{source=`trine-audit`}", json!({"force": true}));
    assert_eq!(client.post(PATH, &[JSON[0], ("x-scope-orgid", "trine")], trail).await.status, 403);
    assert_eq!(client.ask("DELETE", &format!("{PATH}/noise"), &[], "").await.status, 404);
    assert_eq!(client.get(PATH).await.json(), json!({"rules": []}));
}

#[tokio::test]
async fn most_of_a_tenants_data_needs_force_which_works_without_a_shard() {
    let client = Client::new();
    write(&client, "m", 150, &[(2, sample(NOW_MS, 1.0))]).await;
    write(&client, "other", 50, &[(2, sample(NOW_MS, 1.0))]).await;
    ask(&client, rule("metrics", "m", json!({"dry_run": true, "force": true})), 200, r#""matched":150"#).await;
    ask(&client, rule("metrics", "m", json!({})), 409, "150 series of the last hour, 75.0 %").await;
    *client.cluster.missing.lock().unwrap() = Some(1);
    ask(&client, rule("metrics", "m", json!({})), 503, "shard").await;
    let mut audit = client.api.audit().unwrap();
    ask(&client, rule("metrics", "m", json!({"force": true})), 200, "could not be checked").await;
    assert_eq!(audit.try_recv().unwrap().change, "added drop rule noise by force for metrics, keep 0: m");
    ask(&client, rule("metrics", "m", json!({})), 200, &FROM_MS.to_string()).await;
    ask(&client, rule("metrics", "other", json!({"force": true})), 409, "noise").await;
}

#[tokio::test]
async fn a_demoted_label_needs_force() {
    let client = Client::new();
    write(&client, "m", 1, &[(2, sample(NOW_MS, 1.0))]).await;
    assert_eq!(client.post("/admin/v1/demotions", &JSON, r#"{"metric": "m", "label": "n"}"#).await.status, 200);
    ask(&client, rule("metrics", "{n=`7`}", json!({})), 409, "a demoted label of m").await;
    ask(&client, rule("metrics", "other{n=`7`}", json!({})), 200, "nothing").await;
}

#[tokio::test]
async fn a_refusal_names_spared_metrics_and_the_reads_of_clients() {
    let client = Client::new();
    write(&client, "ALERTS", 1, &[(2, sample(NOW_MS, 1.0))]).await;
    ask(&client, rule("metrics", "{n=`0`}", json!({})), 409, "Trine makes itself, such as ALERTS").await;
    assert_eq!(client.get("/api/v1/query?query=m").await.status, 200);
    ask(&client, rule("metrics", "m", json!({})), 409, "unnamed clients (1 read up to 20").await;
}

#[tokio::test]
async fn the_audit_trail_gets_the_name_and_no_filter() {
    let client = Client::new();
    let mut audit = client.api.audit().unwrap();
    ask(&client, rule("logs", "{app=`a`} |= `hunter2`", json!({})), 200, "nothing").await;
    assert_eq!(audit.try_recv().unwrap().change, r#"added drop rule noise for logs, keep 0: {app="a"} with filters"#);
    write(&client, "m", 150, &[(2, sample(NOW_MS, 1.0))]).await;
    ask(&client, rule("metrics", "m", json!({"name": "all"})), 409, "--force").await;
    assert_eq!(audit.try_recv().unwrap().change, "refused drop rule all, which needs force");
}

#[tokio::test]
async fn every_protocol_of_samples_sees_success_and_pays_no_rate() {
    let client = Client::new();
    ask(&client, rule("metrics", "m", json!({})), 200, "nothing").await;
    *client.cluster.allowance.lock().unwrap() = Some(10);
    let stale = f64::from_bits(trine_store::model::STALE_NAN_BITS);
    let fields = [
        (2, sample(FROM_MS - 1, 1.0)),
        (2, sample(FROM_MS, 1.0)),
        (2, sample(FROM_MS + 1, stale)),
        (3, exemplar(&[("trace_id", "x")], 1.0, FROM_MS)),
        (4, histogram(FROM_MS + 2, 3)),
    ];
    write(&client, "m", 1, &fields).await;
    assert_eq!(facts(&client), (1, 4));

    let fields = vec![(2, sample(FROM_MS, 1.0)), (3, histogram(FROM_MS + 1, 3))];
    let answer = client.post("/api/v1/write", &V2, v2(&["", "__name__", "m"], &[(&[1, 2], fields)])).await;
    assert_eq!((answer.status.as_u16(), counts(&answer)), (204, ["1", "1", "0"].map(str::to_owned)));
    assert_eq!(facts(&client), (0, 2));

    let gauge = json!({"dataPoints": [{"timeUnixNano": format!("{FROM_MS}000000"), "asDouble": 1.0}]});
    let body = json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": [{"name": "m", "gauge": gauge}]}]}]});
    let answer = client.post("/v1/metrics", &JSON, body.to_string()).await;
    assert!(answer.status == 200 && !answer.text().contains("rejected"), "{}", answer.text());
    assert_eq!(facts(&client), (0, 1));
    assert_eq!(*client.cluster.allowance.lock().unwrap(), Some(9));
}

#[tokio::test]
async fn lines_are_dropped_by_their_discovered_service_and_level() {
    let client = Client::new();
    let push = async |time_ms: i64| {
        let values = ["level=debug", "level=info"].map(|line| json!([format!("{time_ms}000000"), line]));
        let streams = ["cart", "shop"].map(|app| json!({"stream": {"app": app}, "values": values}));
        assert_eq!(client.post("/loki/api/v1/push", &JSON, json!({"streams": streams}).to_string()).await.status, 204);
        facts(&client)
    };
    push(NOW_MS - 1).await;
    let debug = rule("logs", "{service_name=`cart`} | detected_level=`debug`", json!({}));
    ask(&client, debug, 200, r#""matched":1,"all":4"#).await;
    assert_eq!([push(FROM_MS - 1).await, push(FROM_MS).await], [(4, 0), (3, 1)]);

    let resource = json!({"attributes": [{"key": "service.name", "value": {"stringValue": "cart"}}]});
    let record =
        json!({"timeUnixNano": format!("{FROM_MS}000000"), "severityText": "DEBUG", "body": {"stringValue": "x"}});
    let body = json!({"resourceLogs": [{"resource": resource, "scopeLogs": [{"logRecords": [record]}]}]});
    assert_eq!(client.post("/v1/logs", &JSON, body.to_string()).await.status, 200);
    assert_eq!(facts(&client), (0, 1));
}

#[tokio::test]
async fn only_queries_that_may_miss_dropped_data_are_warned() {
    let client = Client::new();
    ask(&client, rule("metrics", "{__name__=~`go_gc_.*`}", json!({})), 200, "noise").await;
    ask(&client, rule("logs", "{app=`a`} | detected_level=`debug`", json!({"name": "noise-2"})), 200, "noise").await;
    let (metrics, logs) = ("/api/v1/query?query", "/loki/api/v1/query_range?query");
    for (route, query, after_s, is_warned) in [
        (metrics, "1 + rate(go_gc_count[5m])", 60, true),
        (metrics, "go_gc_count", 0, false),
        (metrics, "go_gc_count offset 1h", 60, false),
        (metrics, "go_gc_count offset -1h", 0, true),
        (metrics, "up or {__name__=~`node_.+`}", 60, false),
        ("/api/v1/query_range?step=15&query", "{job=`a`}", 60, true),
        ("/api/v1/series?match%5B%5D", "go_gc_count", 60, true),
        (logs, "{app=~`a|b`} |= `x`", 60, true),
        (logs, "{app=`a`}", 0, false),
        ("/loki/api/v1/index/volume?query", "{app=`a`}", 60, true),
        ("/loki/api/v1/patterns?query", "{app=`a`}", 60, true),
        ("/api/v1/query_exemplars?query", "go_gc_count", 60, true),
        (logs, "{app=`b`}", 60, false),
        (logs, "{app=`a`} | detected_level=`error`", 60, false),
        ("/loki/api/v1/query?query", "rate({app=`a`}[1m])", 60, true),
    ] {
        let path = format!("{route}={}&start={}&end={end}&time={end}", enc(query), NOW_S - 60, end = NOW_S + after_s);
        let answer = client.get(&path).await;
        assert_eq!(answer.status, 200, "{query}: {}", answer.text());
        assert_eq!(answer.json()["warnings"].to_string().contains("noise"), is_warned, "{query}: {}", answer.text());
        assert!(!client.get_with(&path, &[("x-scope-orgid", "other")]).await.text().contains("noise"));
    }
}

#[tokio::test]
async fn a_new_rule_drops_cached_series_that_the_older_rules_have_spared() {
    let (client, mut time_ms) = (Client::new(), FROM_MS);
    for (name, expected) in [("other", (5, 0)), ("m", (0, 5))] {
        ask(&client, rule("metrics", name, json!({"name": name, "force": true})), 200, name).await;
        for _ in 0..3 {
            time_ms += 1;
            write(&client, "m", 5, &[(2, sample(time_ms, 1.0))]).await;
            assert_eq!(facts(&client), expected);
        }
    }
}
