//! The usage report: the queries that count as reads, their way through restarts, and the bytes of the rows.
mod public;

use futures::future::join_all;
use reqwest::Method;
use rustix::process::Signal;
use serde_json::json;
use trine_protocol::usage::{IGNORE_USAGE_HEADER, USAGE_PATH, UsageReport, UsageRow};
use trine_test_kit::{Cluster, Http, Pairs, memory_dir, now_ns, until};

use super::grafana_clients::{TENANT, TRACE_ID, fill};
use super::{TIMEOUT, admin, items, last, settled_cluster, text, until_settings};
use crate::backup::trine;
use crate::harness::cold;

const SHOP: (&str, &str) = ("x-scope-orgid", TENANT);
const JSON: (&str, &str) = ("content-type", "application/json");
const LINES: &str = "/loki/api/v1/query_range";

/// Waits for a report that lacks nothing.
async fn report(http: &Http, tenant: &str) -> UsageReport {
    until("a whole report", TIMEOUT, || async {
        let reply = http.get_with(USAGE_PATH, &[("limit", "10000")], &[("x-scope-orgid", tenant)]).await.success()?;
        let report: UsageReport = serde_json::from_value(reply.json()).unwrap();
        let is_whole = report.warnings.iter().all(|text| text.contains("extrapolated") || text.contains("kept copies"));
        if is_whole { Ok(report) } else { Err(report.warnings.join("; ")) }
    })
    .await
}

fn row<'r>(report: &'r UsageReport, what: &str) -> &'r UsageRow {
    report.rows.iter().find(|row| row.what == what).unwrap_or_else(|| panic!("no row {what}: {report:?}"))
}

/// The rows that have readers, with these.
async fn read_rows(http: &Http) -> Vec<String> {
    let read = report(http, TENANT).await.rows.into_iter().filter(|row| row.last_read_ms.is_some());
    let mut rows: Vec<_> = read.map(|row| format!("{}: {}", row.what, row.read_by)).collect();
    rows.sort();
    rows
}

async fn ask(http: &Http, path: &str, query: (&str, &str), headers: &Pairs<'_>) -> String {
    http.get_with(path, &[query], headers).await.success().unwrap().text()
}

/// Gives the service `pay` three lines of the level `debug` for each one of `error`.
async fn push_lines(http: &Http, tenant: &str, count: i64) {
    let start_ns = now_ns() - 60_000_000_000;
    let line = |n: i64| {
        let level = if n % 4 == 0 { "error" } else { "debug" };
        json!([(start_ns + n).to_string(), format!("level={level} id={:032x}", rand::random::<u128>())])
    };
    let body = json!({"streams": [{"stream": {"app": "pay"}, "values": (0..count).map(line).collect::<Vec<_>>()}]});
    http.post("/loki/api/v1/push", &[JSON, ("x-scope-orgid", tenant)], body.to_string().into())
        .await
        .success()
        .unwrap();
}

/// Stops all nodes at once, and starts them again.
async fn restart_all(cluster: &mut Cluster) {
    let nodes = 0..cluster.nodes.len();
    nodes.clone().for_each(|n| cluster.program(n).signal(Signal::TERM));
    for n in nodes {
        assert!(cluster.program(n).stop().await.success());
        cluster.kill(n);
    }
    cluster.start_missing().await;
}

#[tokio::test]
async fn lookups_exports_probes_and_marked_queries_are_no_reads() {
    let cluster = Cluster::one(&[]).await;
    until_settings(&cluster).await;
    fill(&cluster).await;
    let http = &cluster.http;
    for (path, query, expected) in [
        ("/api/v1/query", ("query", r#"queue_length{__ignore_usage__=""}"#), "slow"),
        ("/api/v1/query", ("query", r#"{__name__=~".+"}"#), "slow"),
        ("/api/v1/series", ("match[]", "queue_length"), "slow"),
        (LINES, ("query", r#"{app="cart", __ignore_usage__=""}"#), "paid"),
        ("/api/search", ("q", r#"{ kind = server && .__ignore_usage__ = "" }"#), &TRACE_ID[1..]),
        ("/trine/v1/explain", ("service", "cart"), "cart"),
        (USAGE_PATH, ("unread", "true"), "queue_length"),
    ] {
        let answer = ask(http, path, query, &[SHOP]).await;
        assert!(answer.contains(expected), "{query:?}: {answer}");
    }
    ask(http, "/api/v1/query", ("query", "queue_length"), &[SHOP, (IGNORE_USAGE_HEADER, "1")]).await;
    let export = format!("export --signal all --start -1h --tenant shop --output {}/out", cluster.dir().display());
    trine(&cluster, &export, 0, &[]).await;
    trine(&cluster, "drop add a --metrics queue_length --dry-run --tenant shop", 0, &[]).await;
    trine(&cluster, "keep add a --traces {} --dry-run --tenant shop", 0, &[]).await;
    trine(&cluster, "delete traces {kind=server} --dry-run --tenant shop", 0, &[]).await;
    assert_eq!(read_rows(http).await, [""; 0]);
    trine(&cluster, &format!("keep trace {TRACE_ID} --tenant shop"), 0, &[]).await;
    until("the bytes of the copy", TIMEOUT, || async {
        let warnings = report(http, TENANT).await.warnings.concat();
        if warnings.contains("kept copies") { Ok(()) } else { Err(warnings) }
    })
    .await;
    for wrong in [("signal", "spans"), ("unread", "yes"), ("limit", "0")] {
        let reply = http.get(USAGE_PATH, &[wrong]).await;
        assert!(reply.status == 400 && reply.text().contains(wrong.0), "{wrong:?}");
    }
}

#[tokio::test]
async fn reads_are_known_at_once_on_every_node_and_after_restarts() {
    let started_ns = now_ns();
    let mut cluster = settled_cluster(&[]).await;
    until_settings(&cluster).await;
    fill(&cluster).await;
    push_lines(&cluster.http, TENANT, 8).await;
    let [first, second] = [0, 1].map(|n| &cluster.nodes[n].http);
    let wanted = json!({"name": "ada", "scopes": ["read"], "tenants": [TENANT]});
    let token = format!("Bearer {}", text(&admin(first, "", Method::POST, "/admin/v1/tokens", wanted).await["token"]));
    admin(first, "", Method::PATCH, "/admin/v1/settings", json!({"settings": {"access.mode": "observe"}})).await;
    let inner = r#"queue_length{__logql__=`on(job=app) {app="pay"} | detected_level="error"`}"#;
    ask(first, "/api/v1/query", ("query", inner), &[SHOP, ("x-dashboard-uid", "orders")]).await;
    ask(second, "/api/v1/query", ("query", "{le=`2`}"), &[("x-scope-orgid", "other|shop")]).await;
    ask(second, "/federate", ("match[]", "latency_sum"), &[SHOP]).await;
    let search = ("q", "{ name = `GET /cart` }");
    ask(second, "/api/search", search, &[SHOP]).await;
    until("a node that knows the token", TIMEOUT, || async {
        ask(first, "/api/search", search, &[SHOP, ("authorization", &token)]).await;
        let found = report(first, TENANT).await;
        let readers = &row(&found, "cart, GET /cart").readers;
        if readers.iter().any(|reader| reader.name == "ada") { Ok(()) } else { Err(format!("{readers:?}")) }
    })
    .await;
    let expected = [
        "cart, GET /cart: 1 token, unnamed clients",
        "latency_bucket: unnamed clients",
        "latency_sum: unnamed clients",
        "queue_length: 1 dashboard",
        r#"{service_name="pay"} level error: 1 dashboard"#,
    ];
    assert_eq!(join_all(cluster.nodes.iter().map(|node| read_rows(&node.http))).await, [expected; 3]);
    cluster.restart(0).await;
    assert_eq!(read_rows(&last(&cluster).http).await, expected);
    restart_all(&mut cluster).await;
    assert_eq!(read_rows(&last(&cluster).http).await, expected);
    let observed_ms = report(&cluster.http, TENANT).await.observed_ms;
    assert!((1..(now_ns() - started_ns) / 1_000_000).contains(&observed_ms), "{observed_ms}");
}

async fn assert_rows_add_up(http: &Http) {
    let reports = [report(http, TENANT).await, report(http, "other").await];
    let blocks = http.json("/admin/v1/blocks", &[]).await;
    for signal in ["metrics", "logs", "traces"] {
        let windows = items(&blocks["shards"]).iter().flat_map(|shard| items(&shard["windows"]));
        let stored: u64 = windows.filter(|one| one["signal"] == signal).map(|one| one["bytes"].as_u64().unwrap()).sum();
        let rows = reports.iter().flat_map(|report| &report.rows).filter(|row| row.signal == signal);
        let listed: u64 = rows.map(|row| row.bytes).sum();
        assert!(stored > 0 && listed.abs_diff(stored) <= stored / 10, "{signal}: {listed} of {stored}");
    }
    let bytes =
        |at: usize, level: &str| row(&reports[at], &format!("{{service_name=\"pay\"}} level {level}")).bytes as f64;
    assert_eq!([bytes(0, "debug"), bytes(1, "error")].map(|more| (more / bytes(0, "error")).round()), [3.0, 2.0]);
}

#[tokio::test]
async fn the_rows_add_up_to_the_blocks_with_and_without_a_bucket() {
    let bucket = memory_dir();
    let url = format!("object_store.url=file://{}", bucket.path().display());
    let cluster = Cluster::one(&[&url, "cluster.shards=1", "telemetry.ingest_own=false"]).await;
    let http = &cluster.http;
    fill(&cluster).await;
    push_lines(http, TENANT, 4000).await;
    push_lines(http, "other", 8000).await;
    let fresh = report(http, TENANT).await;
    assert!(fresh.rows.len() >= 8 && fresh.rows.iter().all(|row| row.bytes > 0), "{fresh:?}");
    assert!(fresh.warnings[0].contains("extrapolated from 1 hour"), "{fresh:?}");
    cluster.flush().await;
    assert_rows_add_up(http).await;
    cold::enable(&cluster).await;
    cold::evict_all(http).await;
    assert_rows_add_up(http).await;
}

#[tokio::test]
async fn a_service_that_has_fallen_silent_has_bytes_but_none_a_day() {
    let cluster = Cluster::one(&["cluster.shards=1"]).await;
    let line = json!([(now_ns() - 3 * 86_400_000_000_000).to_string(), "level=info msg=bye"]);
    let body = json!({"streams": [{"stream": {"app": "old"}, "values": [line]}]}).to_string();
    cluster.http.post("/loki/api/v1/push", &[JSON, SHOP], body.into()).await.success().unwrap();
    push_lines(&cluster.http, TENANT, 1).await;
    cluster.flush().await;
    let rows = report(&cluster.http, TENANT).await.rows;
    let found: Vec<_> = rows.iter().map(|row| (row.what.contains("old"), row.bytes > 0, row.share.round())).collect();
    assert_eq!(found, [(false, true, 1.0), (true, true, 0.0)]);
}

#[tokio::test]
async fn a_constant_takes_fewer_bytes_than_a_noisy_gauge_with_as_many_samples() {
    let cluster = settled_cluster(&["cluster.shards=1", "telemetry.ingest_own=false"]).await;
    until_settings(&cluster).await;
    let start_ns = now_ns() - 3_000_000_000_000;
    let metric = |name: &str, value: fn() -> f64| {
        let point = |n: i64| json!({"timeUnixNano": (start_ns + n * 1_000_000_000).to_string(), "asDouble": value()});
        json!({"name": name, "gauge": {"dataPoints": (0..2000).map(point).collect::<Vec<_>>()}})
    };
    let metrics = [metric("constant", || 1.0), metric("noisy", rand::random)];
    let body = json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": metrics}]}]}).to_string();
    cluster.http.post("/v1/metrics", &[JSON, SHOP], body.into()).await.success().unwrap();
    cluster.flush().await;
    for node in &cluster.nodes {
        let found = report(&node.http, TENANT).await;
        assert!(row(&found, "noisy").bytes > 20 * row(&found, "constant").bytes, "{found:?}");
    }
}
