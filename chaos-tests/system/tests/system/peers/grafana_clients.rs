//! Grafana's own clients: its MCP server, and the frontend of its data source for Prometheus.
//!
//! Both ask a stand-in for Grafana's server, which forwards to a node with the data sources of `trine grafana`.
mod frontend;
mod mcp;

use std::sync::Arc;

use serde_json::{Value, json};
use trine_test_kit::mock::{Request, Response, json_reply, reply};
use trine_test_kit::{Cluster, Mock, now_ns, output_of};

use super::{items, last, protocol_cluster, text, trine};

pub(super) const TENANT: &str = "shop";
pub(super) const TRACE_ID: &str = "0af7651916cd43dd8448eb211c80319c";
const SECOND_NS: i64 = 1_000_000_000;

/// Starts a cluster with the three signals of one service, and the stand-in for Grafana in front of it.
async fn start() -> (Cluster, Mock) {
    let cluster = protocol_cluster(&["cluster.shards=2"]).await;
    fill(&cluster).await;
    let maps = output_of(&mut trine(last(&cluster), &["grafana", "--configmaps", "--tenant", TENANT]));
    let map: Value = serde_saphyr::from_str(maps.split("\n---\n").next().unwrap()).unwrap();
    let file: Value = serde_saphyr::from_str(text(&map["data"]["trine.yaml"])).unwrap();
    let sources = Arc::new(items(&file["datasources"]).to_vec());
    let grafana = Mock::start_at(([127, 0, 0, 1], 0).into(), move |request| {
        let sources = sources.clone();
        async move { answer(&sources, request).await }
    });
    (cluster, grafana)
}

pub(super) async fn fill(cluster: &Cluster) {
    let now_ns = now_ns();
    let ago = |seconds: i64| (now_ns - seconds * SECOND_NS).to_string();
    let attribute = |key: &str, value: &str| json!({"key": key, "value": {"stringValue": value}});
    let resource = json!({"attributes": [attribute("service.name", "cart")]});
    let queue = |name: &str, length: u32| json!({"timeUnixNano": ago(30), "asInt": length.to_string(), "attributes": [attribute("queue", name)]});
    let latency = |seconds: i64, count: u32| {
        json!({"timeUnixNano": ago(seconds), "count": count.to_string(), "sum": count, "explicitBounds": [1, 2],
            "bucketCounts": ["0", count.to_string(), "0"]})
    };
    let metrics = json!([
        {"name": "queue_length", "description": "Orders that wait", "gauge": {"dataPoints": [queue("fast", 3), queue("slow", 42)]}},
        {"name": "latency", "histogram": {"aggregationTemporality": 2, "dataPoints": [latency(120, 10), latency(90, 20)]}},
    ]);
    let span = json!({"traceId": TRACE_ID, "spanId": "b7ad6b7169203331", "name": "GET /cart", "kind": 2,
        "startTimeUnixNano": ago(121), "endTimeUnixNano": ago(120), "attributes": [attribute("http.route", "/cart")]});
    let lines: Vec<Value> = (0..50).map(|n| json!([ago(120 + n), format!("order {n} was paid by card")])).collect();
    for (path, body) in [
        ("/v1/metrics", json!({"resourceMetrics": [{"resource": resource, "scopeMetrics": [{"metrics": metrics}]}]})),
        ("/v1/traces", json!({"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": [span]}]}]})),
        ("/loki/api/v1/push", json!({"streams": [{"stream": {"app": "cart"}, "values": lines}]})),
    ] {
        let headers = [("content-type", "application/json"), ("x-scope-orgid", TENANT)];
        cluster.http.post(path, &headers, body.to_string().into_bytes()).await.success().unwrap();
    }
}

/// Describes data sources, or forwards a request to one.
async fn answer(sources: &[Value], request: Request) -> Response {
    if request.path == "/api/datasources" {
        return json_reply(200, &json!(sources));
    }
    let path = request.path.strip_prefix("/api/datasources/").unwrap_or_default();
    let path = path.strip_prefix("proxy/").unwrap_or(path).strip_prefix("uid/").unwrap_or_default();
    let (uid, rest) = path.split_once('/').unwrap_or((path, ""));
    let Some(source) = sources.iter().find(|source| source["uid"] == uid) else {
        return json_reply(404, &json!({"message": "Not found"}));
    };
    if rest.is_empty() {
        return json_reply(200, source);
    }
    let url = format!("{}/{}?{}", text(&source["url"]), rest.trim_start_matches("resources/"), request.query);
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let mut forwarded = client.request(request.method.parse().unwrap(), url).body(request.body.clone());
    for name in
        ["accept", "content-type", "mcp-method", "mcp-name", "mcp-protocol-version", "x-loki-response-encoding-flags"]
    {
        if let Some(value) = request.headers.get(name) {
            forwarded = forwarded.header(name, value);
        }
    }
    // Each header goes twice, as in the streamed queries of Grafana 13.0.
    for number in [1, 2, 1, 2] {
        let name = text(&source["jsonData"][format!("httpHeaderName{number}")]);
        forwarded = forwarded.header(name, text(&source["secureJsonData"][format!("httpHeaderValue{number}")]));
    }
    let answer = forwarded.send().await.unwrap();
    let content_type = answer.headers().get("content-type").map_or("", |value| value.to_str().unwrap()).to_owned();
    reply(answer.status().as_u16(), &[("content-type", &content_type)], answer.bytes().await.unwrap())
}
