//! The MCP endpoint: its official client, the form and size of its answers, and the rules that apply to its tools.
mod access;
mod answers;
mod clients;
mod large;

use serde_json::{Value, json};
use trine_test_kit::{Cluster, Http, Pairs, Reply};

use super::grafana_clients::TRACE_ID;
use super::{protocol_cluster, text, until_settings};

const JSON: (&str, &str) = ("content-type", "application/json");

/// Calls of all tools, each with a part of its answer for the data of `grafana_clients::fill`.
pub(super) fn calls() -> Vec<(&'static str, Value, &'static str)> {
    let by_route = json!({"query": "{} | count_over_time() by (span.http.route)"});
    let lines = "sum(count_over_time({app=`cart`}[1h]))";
    vec![
        ("traceql-search", json!({"query": "{ span.http.route = `/cart` }"}), TRACE_ID),
        ("traceql-metrics-instant", by_route.clone(), r#""/cart"},"value":1"#),
        ("traceql-metrics-range", by_route, r#""max":1,"#),
        ("get-trace", json!({"trace_id": TRACE_ID}), "GET /cart"),
        ("get-attribute-names", json!({"scope": "span"}), "span.http.route"),
        ("get-attribute-values", json!({"name": "span.http.route", "filter-query": "{ kind = server }"}), "/cart"),
        ("promql", json!({"query": "queue_length{__logql__=`on(job=app) {app=\"cart\"}`}"}), r#""value":42"#),
        ("promql", json!({"query": "queue_length", "start": "now-7d"}), r#""last":42"#),
        ("logql", json!({"query": "{app=`cart`}"}), r#""order <_> was paid by card","count":50"#),
        ("logql", json!({"query": lines}), r#""value":50"#),
        ("logql", json!({"query": lines, "start": "-10m"}), r#""last":50"#),
        ("log-patterns", json!({"query": "{app=`cart`}"}), r#""count":50"#),
        ("list-names", json!({"kind": "metrics", "contains": "QUEUE"}), r#"["queue_length"]"#),
        ("list-names", json!({"kind": "labels", "signal": "logs"}), r#""app""#),
        ("list-names", json!({"kind": "values", "label": "queue", "selector": "{queue=~`s.*`}"}), r#"["slow"]"#),
        ("list-names", json!({"kind": "services"}), r#""cart","in":["spans","logs","metrics"]"#),
        ("explain", json!({"traceql": "{ kind = server }"}), r#""services":["cart"]"#),
        ("alerts", json!({}), r#""alerts":[]"#),
        ("usage", json!({"signal": "traces"}), r#""what":"cart, GET /cart""#),
        ("docs-traceql", json!({"name": "metrics"}), "quantile_over_time"),
    ]
}

async fn start() -> Cluster {
    let cluster = protocol_cluster(&["cluster.shards=2"]).await;
    until_settings(&cluster).await;
    cluster
}

async fn post(http: &Http, path: &str, headers: &Pairs<'_>, body: &Value) -> Reply {
    http.post(path, &[headers, &[JSON]].concat(), body.to_string().into_bytes()).await
}

async fn send(http: &Http, headers: &Pairs<'_>, tool: &str, arguments: &Value) -> Reply {
    let params = json!({"name": tool, "arguments": arguments});
    let message = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params});
    let reply = post(http, "/mcp", headers, &message).await;
    assert!(reply.body.len() <= 32 << 10, "{tool} has answered with {} bytes", reply.body.len());
    reply
}

/// Returns the document of a tool, which has `error` after a failure.
fn document(reply: Reply) -> Value {
    let result = reply.success().unwrap().json()["result"].take();
    let document: Value = serde_json::from_str(text(&result["content"][0]["text"])).unwrap();
    assert_eq!(result["isError"], document.get("error").is_some(), "{result}");
    document
}

/// Calls a tool for the default tenant.
async fn call(cluster: &Cluster, tool: &str, arguments: Value) -> Value {
    document(send(&cluster.http, &[], tool, &arguments).await)
}
