//! Whole numbers as the JSON of JavaScript and Python has them.
use serde_json::{Value, json};

use crate::client::{Client, JSON, now_ns};

#[tokio::test]
async fn an_integer_beyond_64_bits_is_stored_as_a_double() {
    let client = Client::new();
    let time = (now_ns() - 1_000_000_000).to_string();
    let numbers = [json!(1e21), json!(-1e21), json!(u64::MAX), json!("1000000000000000000000")];
    for (index, (sent, expected)) in numbers.into_iter().zip([1e21, -1e21, u64::MAX as f64, 1e21]).enumerate() {
        let id = format!("{:032x}", index + 1);
        let attributes = json!([{"key": "n", "value": {"intValue": sent}}]);
        let span = json!({"traceId": id, "spanId": id[16..], "startTimeUnixNano": time, "endTimeUnixNano": time, "attributes": attributes});
        let point = json!({"timeUnixNano": time, "asInt": sent, "exemplars": [{"timeUnixNano": time, "asInt": sent}]});
        let metric = json!({"name": format!("m{index}"), "gauge": {"dataPoints": [point]}});
        let record = json!({"timeUnixNano": time, "body": {"intValue": sent}, "attributes": attributes});
        for (path, body) in [
            ("/v1/traces", json!({"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]})),
            ("/v1/metrics", json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": [metric]}]}]})),
            ("/v1/logs", json!({"resourceLogs": [{"scopeLogs": [{"logRecords": [record]}]}]})),
        ] {
            let answer = client.post(path, &JSON, body.to_string()).await;
            assert!(answer.status == 200 && !answer.text().contains("rejected"), "{path} {sent}: {}", answer.text());
        }
        let trace = client.get(&format!("/api/v2/traces/{id}")).await.json();
        let value = &trace["trace"]["resourceSpans"][0]["scopeSpans"][0]["spans"][0]["attributes"][0]["value"];
        assert!(value["doubleValue"].as_f64().is_some_and(|found| (found / expected - 1.0).abs() < 1e-15), "{trace}");
        let sample = client.get(&format!("/api/v1/query?query=m{index}")).await.json();
        assert_eq!(sample["data"]["result"][0]["value"][1].as_str().unwrap().parse(), Ok(expected));
    }
}

#[tokio::test]
async fn a_limit_of_mcp_is_any_whole_number() {
    let client = Client::new();
    let values: Vec<Value> =
        (1..=7).map(|n| json!([(now_ns() - n * 1_000_000_000).to_string(), format!("line {n}")])).collect();
    let lines = json!({"streams": [{"stream": {"app": "a"}, "values": values}]});
    assert_eq!(client.post("/loki/api/v1/push", &JSON, lines.to_string()).await.status, 204);
    let call = async |limit: &str| {
        let params = format!(r#"{{"name": "logql", "arguments": {{"query": "{{app=`a`}}", "limit": {limit}}}}}"#);
        let message = format!(r#"{{"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {params}}}"#);
        client.post("/mcp", &JSON, message).await.text()
    };
    let five = call("5").await;
    assert!(five.contains(r#"lines_read\":5,"#), "{five}");
    for limit in ["5.0", "0.5e1", r#""5.0""#] {
        assert_eq!(call(limit).await, five);
    }
    for limit in ["5.5", "0.0", "-5.0", "1e30", r#""NaN""#, "true"] {
        assert!(call(limit).await.contains("send a positive whole number"), "{limit}");
    }
}
