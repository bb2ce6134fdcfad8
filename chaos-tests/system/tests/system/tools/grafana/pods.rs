//! Links between pod logs with Promtail's labels, scraped metrics, and traces of an SDK.
use serde_json::{Value as Json, json};
use trine_protocol::remote_write::{Label, Sample, TimeSeries, WriteRequest};
use trine_protocol::snappy;
use trine_test_kit::{Cluster, now_ms};

use super::{FILES, read, source};
use crate::tools::demo::{data, ends, trine};

const TENANT: &str = "pods";
const TRACE: &str = "4d1e7a90c3b85f26a1d09e4b7c35f862";
const POD: &str = "cart-5c6d7f-abcde";

async fn post(node: &Cluster, path: &str, media: &str, body: Vec<u8>) {
    node.http.post(path, &[("Content-Type", media), ("X-Scope-OrgID", TENANT)], body).await.success().unwrap();
}

/// Sends data of two minutes ago, which is too old for metrics from traces.
async fn send(node: &Cluster) {
    let time_ms = now_ms() - 120_000;
    let ns = |offset_ms: i64| format!("{}000000", time_ms + offset_ms);
    // The SDK has no detector for Kubernetes, so it knows its pod only as the host.
    let resource = [("service.name", "cart"), ("host.name", POD), ("telemetry.sdk.language", "python")];
    let attributes = resource.map(|(key, value)| json!({"key": key, "value": {"stringValue": value}}));
    let span = json!({"traceId": TRACE, "spanId": &TRACE[..16], "name": "GET", "kind": 2,
        "startTimeUnixNano": ns(0), "endTimeUnixNano": ns(30)});
    let traces =
        json!({"resourceSpans": [{"resource": {"attributes": attributes}, "scopeSpans": [{"spans": [span]}]}]});
    post(node, "/v1/traces", "application/json", traces.to_string().into_bytes()).await;

    // The container has another name than the service, and only `job` ends in that of the service.
    let stream = |pod: &str, job: &str, line: String| {
        json!({"stream": {"namespace": "shop", "pod": pod, "container": "main", "job": job, "stream": "stderr",
            "filename": format!("/var/log/pods/shop_{pod}/main/0.log")}, "values": [[ns(10), line]]})
    };
    let streams =
        [stream(POD, "shop/cart", format!("added traceID={TRACE}")), stream("db-0", "shop/db", "other".into())];
    post(node, "/loki/api/v1/push", "application/json", json!({"streams": streams}).to_string().into_bytes()).await;

    let label = |(name, value): (&str, &str)| Label { name: name.into(), value: value.into() };
    let series = |name: &str| TimeSeries {
        labels: [("__name__", name), ("job", "shop/cart"), ("pod", POD)].map(label).to_vec(),
        samples: (0..4).map(|n| Sample { value: n as f64, timestamp: time_ms + n * 15_000 }).collect(),
        ..TimeSeries::default()
    };
    let timeseries = vec![series("process_resident_memory_bytes"), series("process_cpu_seconds_total")];
    let body = snappy::body(&WriteRequest::of(timeseries));
    post(node, "/api/v1/write", "application/x-protobuf", body).await;

    let exemplar = json!({"timeUnixNano": ns(30), "asDouble": 0.03, "traceId": TRACE, "spanId": &TRACE[..16]});
    let point = json!({"timeUnixNano": ns(40), "count": "1", "sum": 0.03, "bucketCounts": ["1", "0"],
        "explicitBounds": [0.1], "exemplars": [exemplar]});
    let metric = json!({"name": "http.server.request.duration", "unit": "s",
        "histogram": {"aggregationTemporality": 2, "dataPoints": [point]}});
    let metrics =
        json!({"resourceMetrics": [{"resource": {"attributes": attributes}, "scopeMetrics": [{"metrics": [metric]}]}]});
    post(node, "/v1/metrics", "application/json", metrics.to_string().into_bytes()).await;
}

/// A query of a provisioning file after a click on the span or its line.
fn clicked(query: &Json, value: &str) -> String {
    let variables = [
        ("__span.traceId", TRACE),
        ("__span.tags[\"host.name\"]", POD),
        ("__span.tags[\"service.name\"]:regex", "cart"),
        ("value:regex", value),
        ("value", value),
    ];
    let query = query.as_str().unwrap().replace("$$__rate_interval", "5m");
    variables.iter().fold(query, |query, (name, value)| query.replace(&format!("$${{{name}}}"), value))
}

pub(crate) async fn links_are_found_beside_promtail(node: &Cluster) {
    send(node).await;
    let dir = node.dir().join(TENANT);
    let (_, report) = ends(0, trine(node, &["grafana", "--tenant", TENANT, "--dir"]).arg(&dir));
    assert!(report.contains("Tenant pods: 8 of 8 links found"), "{report}");
    let file = read(dir.join(FILES[0]));
    let (traces, logs) = (source(&file, "trine-traces-pods"), source(&file, "trine-logs-pods"));

    let mut labels = String::new();
    for query in
        [&traces["jsonData"]["tracesToLogsV2"]["query"], &traces["correlations"][0]["config"]["target"]["expr"]]
    {
        let found = data(node, TENANT, "/loki/api/v1/query_range", &[("query", &clicked(query, ""))]).await;
        let streams = found["result"].as_array().unwrap();
        assert!(
            streams.len() == 1 && streams[0]["values"][0][1] == format!("added traceID={TRACE}"),
            "{query}: {found}"
        );
        labels = streams[0]["stream"].to_string();
    }
    let derived = logs["jsonData"]["derivedFields"].as_array().unwrap();
    assert!(derived.len() == 1 && derived[0]["matcherType"] == "regex", "the lines have no field: {derived:?}");

    let from_span = traces["jsonData"]["tracesToMetrics"]["queries"].as_array().unwrap().iter();
    let mut queries: Vec<String> = from_span.map(|link| clicked(&link["query"], "")).collect();
    for link in logs["correlations"].as_array().unwrap() {
        let pattern = regex::Regex::new(link["config"]["transformations"][0]["expression"].as_str().unwrap()).unwrap();
        queries.push(clicked(&link["config"]["target"]["expr"], &pattern.captures(&labels).unwrap()[1]));
    }
    assert_eq!(queries.len(), 6, "the service's metrics, and the pod's memory and CPU, from both: {queries:?}");
    for query in queries {
        let found = data(node, TENANT, "/api/v1/query", &[("query", &query)]).await;
        assert!(found["result"][0].is_object(), "{query}: {found}");
    }
}
