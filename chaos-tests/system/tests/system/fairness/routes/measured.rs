//! Compares the memory that each route takes with the memory that it charges.
//!
//! The workspace forbids the unsafe code of a counting allocator. So the node's peak of resident memory stands for the allocated
//! bytes. It misses memory that the allocator had kept from earlier work.
use std::time::Duration;

use serde_json::{Value, json};
use trine_test_kit::{Cluster, Http, try_until};

use super::{JSON, data, metric};
use crate::operations::deadlines::routes::{self, Kind, Route};

/// Stacks, buffers of connections, and the node's own work meanwhile.
const SLACK_BYTES: u64 = 6 << 20;
/// A node's memory limit, in budgets.
const FACTOR: u64 = 2;
const PEAKS: &str = "trine_query_memory_peaks_bytes_total";

struct Row {
    name: String,
    status: u16,
    taken_bytes: u64,
    charged_bytes: u64,
}

fn is_covered(taken_bytes: u64, charged_bytes: u64) -> bool {
    taken_bytes <= FACTOR * charged_bytes + SLACK_BYTES
}

/// A figure of the node's process, without the pages of the program.
fn resident_bytes(pid: u32, figure: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let bytes = |name: &str| {
        let text = status.lines().find_map(|line| line.strip_prefix(name)).unwrap();
        text.trim_end_matches("kB").trim().parse::<u64>().unwrap() << 10
    };
    bytes(figure).saturating_sub(bytes("RssFile:") + bytes("RssShmem:"))
}

async fn measure(http: &Http, pid: u32, name: String, request: impl Future<Output = u16>) -> Row {
    let charged_before = metric(http, PEAKS).await;
    // This sets the peak back to the present size.
    std::fs::write(format!("/proc/{pid}/clear_refs"), "5").unwrap();
    let before = resident_bytes(pid, "VmRSS:");
    let status = request.await;
    let taken_bytes = resident_bytes(pid, "VmHWM:").saturating_sub(before);
    // An account is counted at its end, which may follow the last byte.
    let charged = try_until("the charge", Duration::from_secs(2), || async {
        let bytes = metric(http, PEAKS).await - charged_before;
        if is_covered(taken_bytes, bytes) { Ok(bytes) } else { Err(bytes.to_string()) }
    });
    let charged_bytes = match charged.await {
        Ok(bytes) => bytes,
        Err(_) => metric(http, PEAKS).await - charged_before,
    };
    Row { name, status, taken_bytes, charged_bytes }
}

/// Writes and changes of the cluster have other shares of the budget.
fn is_query(route: &Route) -> bool {
    let is_of_operator = route.path.contains("/admin/") || route.path.starts_with("/-/");
    route.kind() != Kind::Write && (route.method == "GET" || !is_of_operator || route.path.ends_with("/backtest"))
}

fn large_parameters(path: &str) -> &'static [(&'static str, &'static str)] {
    match path {
        "/api/search" => &[("limit", "1000")],
        "/loki/api/v1/query_range" | "/api/prom/query" => &[("limit", "5000")],
        _ if path.contains("/detected_field") => &[("line_limit", "5000")],
        _ => &[],
    }
}

fn arguments(tool: &str) -> Value {
    match tool {
        "traceql-search" => json!({"query": "{}"}),
        "traceql-metrics-instant" | "traceql-metrics-range" => json!({"query": "{} | rate() by (name)"}),
        "get-trace" => json!({"trace_id": "1"}),
        "get-attribute-values" => json!({"name": "name"}),
        "docs-traceql" => json!({"name": "basic"}),
        "promql" => json!({"query": "m"}),
        "logql" | "log-patterns" => json!({"query": r#"{app="a"}"#}),
        "list-names" => json!({"kind": "values", "label": "x"}),
        "explain" => json!({"logql": r#"{app="a"}"#}),
        _ => json!({}),
    }
}

async fn mcp(http: &Http, method: &str, params: Value) -> Value {
    let message = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
    http.post("/mcp", &[JSON], message.to_string().into()).await.json()["result"].clone()
}

#[tokio::test]
async fn every_route_charges_the_memory_that_it_takes() {
    // The allocator must give freed memory back, or the next route would use it unseen.
    let mut cluster = Cluster::builder(1)
        .settings(&["node.memory_bytes=2147483648"])
        .env("MALLOC_ARENA_MAX", "1")
        .env("MALLOC_MMAP_THRESHOLD_", "16384")
        .env("MALLOC_TRIM_THRESHOLD_", "16384")
        .start()
        .await;
    let pid = cluster.program(0).pid();
    let http = &cluster.http;
    data::all(http).await;
    data::alerts(http).await;

    let mut rows = Vec::new();
    let tools = mcp(http, "tools/list", json!({})).await;
    for name in tools["tools"].as_array().unwrap().iter().map(|tool| tool["name"].as_str().unwrap()) {
        let request = async {
            let result = mcp(http, "tools/call", json!({"name": name, "arguments": arguments(name)})).await;
            if result["isError"] == false { 200 } else { 400 }
        };
        rows.push(measure(http, pid, format!("tool {name}"), request).await);
    }
    let mut all: Vec<Route> =
        routes::all().into_iter().filter(|route| is_query(route) && !route.is_refused()).collect();
    // Changes come last, because they begin work in the background.
    all.sort_by_key(|route| (route.method != "GET", route.path.contains("/keep/") || route.path.contains("delet")));
    for route in all {
        let as_get = format!("GET {}", route.path);
        let is_form = route.method == "POST" && route.body().is_none();
        if is_form && rows.iter().any(|row| row.name == as_get && row.status == 200) {
            continue;
        }
        let request = async { route.ask_with(&cluster, large_parameters(&route.path)).await.status };
        rows.push(measure(http, pid, format!("{} {}", route.method, route.path), request).await);
    }
    rows.retain(|row| row.status != 405);

    let mut wrong = Vec::new();
    println!("status  taken KiB  charged KiB  route");
    for Row { name, status, taken_bytes, charged_bytes } in &rows {
        let line = format!("{status:>6} {:>10} {:>12}  {name}", taken_bytes >> 10, charged_bytes >> 10);
        println!("{line}");
        if matches!(status, 0 | 400 | 415) || !is_covered(*taken_bytes, *charged_bytes) {
            wrong.push(line);
        }
    }
    assert!(wrong.is_empty(), "these routes lack a valid request, or charge too little:\n{}", wrong.join("\n"));
    let large = rows.iter().filter(|row| row.charged_bytes > SLACK_BYTES).count();
    let is_seen = rows.iter().any(|row| row.taken_bytes > SLACK_BYTES);
    assert!(rows.len() > 100 && large >= 10 && is_seen, "the data are too small: {large} of {} routes", rows.len());
}
