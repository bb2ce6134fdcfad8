//! Compares the peak of the bytes that each route allocates with the peak of those that it charges.
use std::time::Duration;

use serde_json::{Value, json};
use trine_test_kit::{Cluster, Http, now_ms, try_until};

use super::allocated::Allocated;
use super::{JSON, data, metric, writes};
use crate::operations::deadlines::routes::{self, Kind, Route};

/// Buffers of connections, and the node's own work meanwhile.
const SLACK_BYTES: u64 = 6 << 20;
/// A node's memory limit, in budgets.
const FACTOR: u64 = 2;
const QUERY_PEAKS: &str = "trine_query_memory_peaks_bytes_total";
const REQUEST_PEAKS: &str = "trine_api_request_peaks_bytes_total";

#[derive(Default)]
struct Row {
    name: String,
    is_write: bool,
    status: u16,
    /// The peak, above the bytes before the request.
    allocated_bytes: u64,
    /// Still allocated after the request.
    kept_bytes: u64,
    charged_bytes: u64,
}

impl Row {
    fn is_covered_by(&self, charged_bytes: u64) -> bool {
        // Stored data have their own shares: the heads, the series and the cache of the log.
        let stored_bytes = if self.is_write { self.kept_bytes } else { 0 };
        self.allocated_bytes <= FACTOR * charged_bytes + stored_bytes + SLACK_BYTES
    }

    fn is_right(&self) -> bool {
        let is_valid = if self.is_write { self.status / 100 == 2 } else { !matches!(self.status, 0 | 400 | 415) };
        is_valid && self.is_covered_by(self.charged_bytes)
    }

    fn line(&self) -> String {
        let [allocated, kept, charged] = [self.allocated_bytes, self.kept_bytes, self.charged_bytes].map(|n| n >> 10);
        format!("{:>6} {allocated:>14} {kept:>9} {charged:>12}  {}", self.status, self.name)
    }
}

/// A node whose allocations are counted.
struct Counted {
    cluster: Cluster,
    allocated: Allocated,
}

impl Counted {
    async fn start() -> Self {
        let allocated = Allocated::build();
        let node = Cluster::builder(1).settings(&["node.memory_bytes=2147483648"]);
        let cluster = allocated.preload(node).start().await;
        assert!(allocated.held_bytes() > 0, "the node must use the allocator of glibc");
        Self { cluster, allocated }
    }

    /// Prints the row at once, so that a later failure does not hide it. `peaks` names the budget of the route.
    async fn measure(&self, name: String, peaks: &str, request: impl Future<Output = u16>) -> Row {
        let http = &self.cluster.http;
        let charged_before = metric(http, peaks).await;
        let before = self.allocated.held_bytes();
        self.allocated.reset_peak();
        let mut row = Row { name, is_write: peaks == REQUEST_PEAKS, status: request.await, ..Row::default() };
        row.allocated_bytes = self.allocated.peak_bytes().saturating_sub(before);
        row.kept_bytes = self.allocated.held_bytes().saturating_sub(before);
        // An account is counted at its end, which may follow the last byte.
        let charged = try_until("the charge", Duration::from_secs(2), || async {
            let bytes = metric(http, peaks).await - charged_before;
            if row.is_covered_by(bytes) { Ok(bytes) } else { Err(bytes.to_string()) }
        })
        .await;
        row.charged_bytes = match charged {
            Ok(bytes) => bytes,
            Err(_) => metric(http, peaks).await - charged_before,
        };
        if row.status != 405 {
            println!("{}", row.line());
        }
        row
    }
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

async fn measure_queries() -> Vec<Row> {
    let node = Counted::start().await;
    let http = &node.cluster.http;
    data::all(http).await;
    data::alerts(http).await;

    let mut rows = Vec::new();
    let tools = mcp(http, "tools/list", json!({})).await;
    for name in tools["tools"].as_array().unwrap().iter().map(|tool| tool["name"].as_str().unwrap()) {
        let request = async {
            let result = mcp(http, "tools/call", json!({"name": name, "arguments": arguments(name)})).await;
            if result["isError"] == false { 200 } else { 400 }
        };
        rows.push(node.measure(format!("tool {name}"), QUERY_PEAKS, request).await);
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
        let request = async { route.ask_with(&node.cluster, large_parameters(&route.path)).await.status };
        rows.push(node.measure(format!("{} {}", route.method, route.path), QUERY_PEAKS, request).await);
    }
    rows.retain(|row| row.status != 405);
    rows
}

/// Uses another node, because the deletions among the queries go on in the background.
async fn measure_writes() -> Vec<Row> {
    let node = Counted::start().await;
    // This waits until the shards take writes.
    data::series(&node.cluster.http, 200, now_ms()).await;
    let mut rows = Vec::new();
    for mut route in routes::all().into_iter().filter(|route| route.method == "POST" && route.kind() == Kind::Write) {
        route.own_write = Some(writes::large(&route.path));
        let request = async {
            let answer = route.ask(&node.cluster).await;
            if answer.status / 100 != 2 {
                println!("{answer:?}");
            }
            answer.status
        };
        rows.push(node.measure(format!("POST {}", route.path), REQUEST_PEAKS, request).await);
    }
    rows
}

#[tokio::test]
async fn every_route_charges_the_memory_that_it_takes() {
    println!("status  allocated KiB  kept KiB  charged KiB  route");
    let (queries, writes) = (measure_queries().await, measure_writes().await);
    let wrong = Vec::from_iter(queries.iter().chain(&writes).filter(|row| !row.is_right()).map(Row::line));
    assert!(wrong.is_empty(), "these routes lack a valid request, or charge too little:\n{}", wrong.join("\n"));
    for (rows, count_min) in [(queries, 101), (writes, 15)] {
        let large = rows.iter().filter(|row| row.charged_bytes > SLACK_BYTES).count();
        let is_seen = rows.iter().any(|row| row.allocated_bytes > SLACK_BYTES);
        let count = rows.len();
        assert!(count >= count_min && large >= 10 && is_seen, "the data are too small: {large} of {count} routes");
    }
}
