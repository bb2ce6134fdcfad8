//! Grafana's service graph, and the links of the provisioned data source from a span to its metrics, on live spans.
use std::time::Duration;

use serde_json::{Value, json};
use trine_test_kit::{Http, now_ms, until};

use super::{admin, last, protocol_cluster, set, until_settings};

const TIMEOUT: Duration = Duration::from_secs(90);
const DATA_SOURCES: &str = include_str!("../../../../../deploy/grafana/provisioning/datasources/trine.yaml");
const TRACES: usize = 8;
const EDGES: [&str; 4] = ["cart database redis", "cart messaging_system mail", "shop cart", "user virtual_node shop"];

fn attribute(key: &str, value: &str) -> Value {
    json!({"key": key, "value": {"stringValue": value}})
}

/// Traces in which each span is the child of the one before, lasts 150 ms or 1 ms, and fails in every other trace.
fn request() -> Vec<u8> {
    let calls = [("shop", 2), ("shop", 3), ("cart", 2), ("cart", 3), ("cart", 4), ("mail", 5)];
    let at_ms = now_ms();
    let span = |trace: usize, at: usize| {
        let (service, kind) = calls[at];
        let database = (at == 3).then(|| attribute("db.system", "redis"));
        let span = json!({"traceId": format!("{trace:032x}"), "spanId": format!("{:016x}", at + 1),
            "parentSpanId": if at == 0 { String::new() } else { format!("{at:016x}") },
            "name": "checkout", "kind": kind, "status": {"code": trace % 2 * 2}, "attributes": database.as_slice(),
            "startTimeUnixNano": format!("{}000000", at_ms - if trace <= 2 { 1 } else { 150 }),
            "endTimeUnixNano": format!("{at_ms}000000")});
        let resource = [attribute("service.name", service), attribute("service.namespace", "web")];
        json!({"resource": {"attributes": resource}, "scopeSpans": [{"scope": {"name": "test"}, "spans": [span]}]})
    };
    let spans: Vec<Value> = (1..=TRACES).flat_map(|trace| (0..calls.len()).map(move |at| span(trace, at))).collect();
    json!({"resourceSpans": spans}).to_string().into_bytes()
}

/// A node as one tenant's data source sees it.
struct Source<'s>(&'s Http, &'s str);

impl Source<'_> {
    async fn send(&self) {
        let headers = [("Content-Type", "application/json"), ("X-Scope-OrgID", self.1)];
        assert_eq!(self.0.post("/v1/traces", &headers, request()).await.status, 200);
    }

    async fn ask(&self, path: &str, form: &[(&str, &str)]) -> Value {
        self.0.post_form_with(path, form, &[("X-Scope-OrgID", self.1)]).await.json()["data"].take()
    }

    /// Waits until a query has these series, each as its values of labels in the order of their names.
    async fn shows(&self, query: &str, expected: &[&str]) {
        until(query, TIMEOUT, || async {
            let answer = self.ask("/api/v1/query", &[("query", query)]).await;
            let line = |series: &Value| {
                let labels = series["metric"].as_object().expect("a series has labels");
                labels.values().filter_map(Value::as_str).collect::<Vec<_>>().join(" ")
            };
            let all = answer["result"].as_array().expect("a vector has series").iter();
            let mut lines: Vec<String> =
                all.filter(|series| series["value"][1] != "0" && series["value"][1] != "NaN").map(line).collect();
            lines.sort();
            if lines == expected { Ok(()) } else { Err(answer.to_string()) }
        })
        .await;
    }
}

#[tokio::test]
async fn the_service_graph_and_the_links_to_metrics_have_no_empty_panel() {
    let cluster = protocol_cluster(&[]).await;
    // The first spans of a new cluster count without any setting.
    Source(&cluster.http, "plain").send().await;
    // A rate needs two samples, which take half a minute with the default interval.
    until_settings(&cluster).await;
    let often = json!({"settings": {"metrics_generator.collection_interval": "1s"}});
    admin(&cluster.http, "", reqwest::Method::PATCH, "/admin/v1/settings", often).await;
    let settings = json!({
        "metrics_generator.generate_native_histograms": "native",
        "metrics_generator.processor.service_graphs.dimensions": "service.namespace",
        "metrics_generator.processor.service_graphs.enable_client_server_prefix": "true",
    });
    set(&cluster, "native", settings.clone()).await;
    for node in &cluster.nodes {
        until("the settings on every node", TIMEOUT, || async {
            let own = node.http.get("/admin/v1/settings", &[]).await.success()?.json()["tenants"]["native"].take();
            if own == settings { Ok(()) } else { Err(own.to_string()) }
        })
        .await;
    }
    let native = Source(&last(&cluster).http, "native");
    native.send().await;

    let plain = Source(&cluster.nodes[1 % cluster.nodes.len()].http, "plain");
    for (source, bucket) in [(&plain, "_bucket"), (&native, "")] {
        check_graph(source, bucket).await;
        check_table(source, bucket).await;
    }
    let by = "client, server, client_service_namespace, server_service_namespace";
    let query = format!(r#"sum by ({by}) (rate(traces_service_graph_request_total{{client="shop"}}[3600s]))"#);
    native.shows(&query, &["shop web cart web"]).await;

    let sources: Value = serde_saphyr::from_str(DATA_SOURCES).expect("the file is YAML");
    let links = sources["datasources"][2]["jsonData"]["tracesToMetrics"]["queries"].as_array().expect("it has links");
    assert_eq!(links.len(), 3, "rate, errors and duration");
    for link in links {
        let query = link["query"].as_str().expect("a link has a query");
        let query = query.replace(r#"$${__span.tags["service.name"]}"#, "cart").replace("$$__rate_interval", "5m");
        plain.shows(&query, &["checkout"]).await;
    }
}

async fn check_graph(source: &Source<'_>, bucket: &str) {
    let total = "traces_service_graph_request_total";
    source.shows(&format!("sum by (client, connection_type, server) ({total}) == {TRACES}"), &EDGES).await;
    let sum = if bucket.is_empty() { "" } else { "_sum" };
    for name in ["total", "failed_total", &format!("server_seconds{sum}"), &format!("server_seconds{bucket}")] {
        let metric = format!("traces_service_graph_request_{name}");
        let pairs = ["cart mail", "cart redis", "shop cart", "user shop"];
        source.shows(&format!("sum by (client, server) (rate({metric}[3600s]))"), &pairs).await;
        source.shows(&format!("group by (client, connection_type, server) ({metric})"), &EDGES).await;
    }
    let series = source.ask("/api/v1/series", &[("match[]", total)]).await;
    assert!(series[0]["__metrics_gen_instance"].is_string(), "{series}");
}

async fn check_table(source: &Source<'_>, bucket: &str) {
    source.shows(&format!("sum(traces_spanmetrics_calls_total) == {}", 6 * TRACES), &[""]).await;
    for errors in ["", r#",status_code="STATUS_CODE_ERROR""#] {
        let calls = format!(r#"traces_spanmetrics_calls_total{{span_kind="SPAN_KIND_SERVER"{errors}}}"#);
        source.shows(&format!("topk(5, sum(rate({calls}[3600s])) by (span_name))"), &["checkout"]).await;
    }
    let latency = format!(r#"traces_spanmetrics_latency{bucket}{{span_name=~"checkout"}}"#);
    let within = if bucket.is_empty() { "> 0.148 < 0.163" } else { "> 0.128 < 0.256" };
    source.shows(&format!("histogram_quantile(.9, sum(rate({latency}[3600s])) by (le)) {within}"), &[""]).await;
    let exemplars = source.ask("/api/v1/query_exemplars", &[("query", &latency)]).await;
    assert!(exemplars[0]["exemplars"][0]["labels"]["traceID"].is_string(), "{exemplars}");
}
