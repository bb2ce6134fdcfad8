//! Reads over several tenants at once.
use serde_json::{Value, json};

use crate::client::{Client, NOW_S, enc};

const BOTH: [(&str, &str); 1] = [("x-scope-orgid", "a|b")];

/// Two tenants with a line and a sample each.
async fn client() -> Client {
    let client = Client::new();
    for (tenant, value) in [("a", 1.0), ("b", 2.0), ("c", 4.0)] {
        let (of_tenant, json_type) = (("x-scope-orgid", tenant), ("content-type", "application/json"));
        let line = json!({"streams": [{"stream": {"app": "x"}, "values": [[format!("{NOW_S}000000000"), tenant]]}]});
        assert_eq!(client.post("/loki/api/v1/push", &[of_tenant, json_type], line.to_string()).await.status, 204);
        let point = json!({"timeUnixNano": format!("{NOW_S}000000000"), "asDouble": value});
        let metrics = json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": [{"name": "m", "gauge": {"dataPoints": [point]}}]}]}]});
        assert_eq!(client.post("/v1/metrics", &[of_tenant, json_type], metrics.to_string()).await.status, 200);
    }
    client
}

async fn asked(client: &Client, path: &str) -> Value {
    let answer = client.get_with(path, &BOTH).await;
    assert_eq!(answer.status, 200, "{path}: {}", answer.text());
    answer.json()["data"].clone()
}

#[tokio::test]
async fn results_name_their_tenants() {
    let client = client().await;
    let value = async |query: &str| {
        let found = asked(&client, &format!("/api/v1/query?time={NOW_S}&query={}", enc(query))).await;
        let series = found["result"].as_array().unwrap().iter();
        let series = series.map(|one| (one["metric"]["__tenant_id__"].clone(), one["value"][1].clone()));
        series
            .map(|(tenant, value)| format!("{}={}", tenant.as_str().unwrap_or(""), value.as_str().unwrap()))
            .collect::<Vec<_>>()
    };
    assert_eq!(value("m").await, ["a=1", "b=2"]);
    assert_eq!(value("sum(m)").await, ["=3"]);
    assert_eq!(value("sum by (__tenant_id__) (m)").await, ["a=1", "b=2"]);
    assert_eq!(value(r#"m{__tenant_id__="b"}"#).await, ["b=2"]);
    assert_eq!(value(r#"m{__tenant_id__=~"c|d"}"#).await, [""; 0]);
    assert_eq!(asked(&client, "/api/v1/label/__tenant_id__/values").await, json!(["a", "b"]));
    assert!(asked(&client, "/api/v1/labels").await.as_array().unwrap().contains(&json!("__tenant_id__")));
    assert_eq!(asked(&client, "/api/v1/series?match[]=m").await.as_array().unwrap().len(), 2);
}

#[tokio::test]
async fn logs_name_their_tenants() {
    let client = client().await;
    let times = format!("start={}&end={}", NOW_S - 60, NOW_S + 60);
    let lines = async |query: &str| {
        let found = asked(&client, &format!("/loki/api/v1/query_range?{times}&query={}", enc(query))).await;
        let mut lines: Vec<String> = found["result"]
            .as_array()
            .unwrap()
            .iter()
            .map(|stream| {
                let tenant = stream["stream"]["__tenant_id__"].as_str().unwrap_or("").to_owned();
                tenant + ":" + stream["values"][0][1].as_str().unwrap()
            })
            .collect();
        lines.sort();
        lines
    };
    assert_eq!(lines(r#"{app="x"}"#).await, ["a:a", "b:b"]);
    assert_eq!(lines(r#"{app="x", __tenant_id__!="a"}"#).await, ["b:b"]);
    assert_eq!(lines(r#"{__tenant_id__="a"}"#).await, ["a:a"]);
    let query = enc(r#"sum by (__tenant_id__) (count_over_time({app="x"}[5m]))"#);
    let counts = asked(&client, &format!("/loki/api/v1/query?time={}&query={query}", NOW_S + 1)).await;
    assert_eq!(counts["result"].as_array().unwrap().len(), 2, "{counts}");
    assert_eq!(asked(&client, &format!("/loki/api/v1/label/__tenant_id__/values?{times}")).await, json!(["a", "b"]));
}

/// Three tenants with a span each, whose resource claims another tenant.
async fn client_with_spans() -> Client {
    let client = Client::new();
    for tenant in ["a", "b", "c"] {
        let time = format!("{}000000000", NOW_S - 100);
        let (trace, span) = (tenant.repeat(32), tenant.repeat(16));
        let span = json!({"traceId": trace, "spanId": span, "name": "work", "startTimeUnixNano": time, "endTimeUnixNano": time});
        let resource = json!({"attributes": [text_pair("__tenant_id__", &format!("not {tenant}"))]});
        let export = json!({"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": [span]}]}]});
        let headers = [("x-scope-orgid", tenant), ("content-type", "application/json")];
        assert_eq!(client.post("/v1/traces", &headers, export.to_string()).await.status, 200);
    }
    client
}

fn text_pair(key: &str, value: &str) -> Value {
    json!({"key": key, "value": {"stringValue": value}})
}

#[tokio::test]
async fn traces_name_their_tenants() {
    let client = client_with_spans().await;
    let get = async |path: &str, query: &str| {
        let path = format!("{path}{}&start={}&end={NOW_S}", enc(query), NOW_S - 600);
        let answer = client.get_with(&path, &BOTH).await;
        assert_eq!(answer.status, 200, "{path}: {}", answer.text());
        answer.json()
    };
    let each = |list: &Value, pointer: &str| -> Value {
        list.as_array().into_iter().flatten().map(|item| item.pointer(pointer).unwrap().clone()).collect()
    };
    let found = async |query| each(&get("/api/search?q=", query).await["traces"], "/spanSets/0/spans/0/attributes");
    let [a, b] = ["a", "b"].map(|tenant| text_pair("__tenant_id__", tenant));
    let original = text_pair("original___tenant_id__", "not a");
    assert_eq!(found("{}").await, json!([[b], [a]]));
    assert_eq!(found("{ resource.__tenant_id__ = `b` } | select(.__tenant_id__)").await, json!([[b]]));
    assert_eq!(found("{ .__tenant_id__ =~ `c|not a` }").await, json!([]));
    assert_eq!(found("{ .original___tenant_id__ = `not a` }").await, json!([[original, a]]));
    let by_tag = get("/api/search?tags=", "__tenant_id__=a").await;
    assert_eq!(each(&by_tag["traces"], "/traceID"), json!(["a".repeat(32)]));

    let trace = client.get_with(&format!("/api/v2/traces/{}", "a".repeat(32)), &BOTH).await.json();
    assert_eq!(trace["trace"]["resourceSpans"][0]["resource"]["attributes"], json!([a, original]));
    let names = get("/api/v2/search/tags?scope=", "resource").await;
    assert_eq!(names["scopes"][0]["tags"], json!(["__tenant_id__", "original___tenant_id__"]));
    let values = get("/api/v2/search/tag/resource.__tenant_id__/values?q=", "").await;
    assert_eq!(each(&values["tagValues"], "/value"), json!(["a", "b"]));
    let values = get("/api/v2/search/tag/.original___tenant_id__/values?q=", "{ .__tenant_id__ = `b` && .x = }").await;
    assert_eq!(each(&values["tagValues"], "/value"), json!(["not b"]));

    let counts = get("/api/metrics/query?q=", "{} | count_over_time() by (resource.__tenant_id__, name)").await;
    let labels = ["a", "b"].map(|tenant| [text_pair("resource.__tenant_id__", tenant), text_pair("name", "work")]);
    assert_eq!(each(&counts["series"], "/labels"), json!(labels));
    let lacking = get("/api/metrics/query?q=", "{} | count_over_time() by (.__tenant_id__, .absent)").await;
    assert_eq!(each(&lacking["series"], "/labels"), json!(["a", "b"].map(|t| [text_pair(".__tenant_id__", t)])));
    let total = get("/api/metrics/query?q=", "{} | count_over_time()").await;
    assert_eq!(total["series"][0]["value"].as_f64(), Some(2.0), "{total}");
}

#[tokio::test]
async fn writes_take_one_tenant() {
    let client = Client::new();
    let refused = client.post("/loki/api/v1/push", &BOTH, "{}").await;
    assert!(refused.status == 400 && refused.text().contains("takes one tenant"), "{}", refused.text());
    assert_eq!(client.get_with("/api/v1/rules", &BOTH).await.status, 400);
}

#[tokio::test]
async fn no_client_reads_or_writes_a_companion() {
    let client = Client::new();
    let line = json!({"streams": [{"stream": {"app": "x"}, "values": [[format!("{NOW_S}000000000"), "x"]]}]});
    for name in ["a~kept", "a~usage", "~kept", "a|a~kept"] {
        let headers = [("x-scope-orgid", name), ("content-type", "application/json")];
        for path in ["/loki/api/v1/labels", "/api/search", "/api/traces/1"] {
            let answer = client.get_with(path, &headers).await;
            assert!(
                answer.status.is_client_error() && answer.text().contains("unsupported character"),
                "{name} {path}: {}",
                answer.text()
            );
        }
        assert!(client.post("/loki/api/v1/push", &headers, line.to_string()).await.status.is_client_error(), "{name}");
    }
    assert!(client.cluster.written.lock().unwrap().is_empty());
}
