//! One bad item costs no other one: what is stored, what the answer names, and what the ledger counts.
use opentelemetry_proto::tonic::collector::logs::v1::{ExportLogsServiceRequest, ExportLogsServiceResponse};
use opentelemetry_proto::tonic::collector::trace::v1::{ExportTraceServiceRequest, ExportTraceServiceResponse};
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue, any_value};
use opentelemetry_proto::tonic::logs::v1::{LogRecord, ResourceLogs, ScopeLogs};
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span};
use prost::Message;
use serde_json::{Value, json};
use trine_store::model::Signal;

use crate::client::{Answer, Client, JSON, NOW_S, enc, now_ns};

const PROTOBUF: [(&str, &str); 1] = [("content-type", "application/x-protobuf")];

/// Reasons and facts that the ledger was told of.
fn rejected(client: &Client) -> Vec<(Signal, &'static str, u64)> {
    client
        .cluster
        .rejected
        .lock()
        .unwrap()
        .iter()
        .map(|(_, signal, reason, facts)| (*signal, *reason, *facts))
        .collect()
}

async fn lines(client: &Client, query: &str) -> Vec<Value> {
    let a = client.get(&format!("/loki/api/v1/query_range?query={}&end={}", enc(query), NOW_S + 1)).await;
    let streams = a.json()["data"]["result"].as_array().unwrap().clone();
    let mut lines: Vec<Value> =
        streams.iter().flat_map(|stream| stream["values"].as_array().unwrap()).map(|value| value[1].clone()).collect();
    lines.sort_by_key(Value::to_string);
    lines
}

/// A request in OTLP/JSON with `items` in one scope of one resource.
fn export(signal: &str, list: &str, items: &Value) -> String {
    let resource = json!({"attributes": [{"key": "service.name", "value": {"stringValue": "shop"}}]});
    let mut scope = serde_json::Map::new();
    scope.insert(list.to_owned(), items.clone());
    json!({format!("resource{signal}"): [{"resource": resource, format!("scope{signal}"): [scope]}]}).to_string()
}

fn record(text: &Value) -> Value {
    json!({"timeUnixNano": now_ns().to_string(), "body": {"stringValue": text}})
}

#[tokio::test]
async fn a_record_that_cannot_be_read_is_a_partial_success() {
    for (bad, why) in [
        (json!({"timeUnixNano": "soon"}), "field \"timeUnixNano\" is not an unsigned integer"),
        (json!({"severityNumber": "LOUD"}), "field \"severityNumber\" is not a known enum value"),
        (record(&json!(5)), "field \"stringValue\" is not a string"),
        (json!(null), "field \"logRecords\" is not an object"),
    ] {
        let client = Client::new();
        let records = json!([record(&json!("1")), bad, record(&json!("2"))]);
        let a = client.post("/v1/logs", &JSON, export("Logs", "logRecords", &records)).await;
        let message = format!("invalid JSON: {why} in logRecords[1]");
        let partial = json!({"partialSuccess": {"rejectedLogRecords": "1", "errorMessage": message}});
        assert_eq!((a.status.as_u16(), a.json()), (200, partial));
        assert_eq!(lines(&client, "{service_name=\"shop\"}").await, ["1", "2"]);
        assert_eq!(rejected(&client), [(Signal::Logs, "invalid", 1)]);

        let a = client.post("/otlp/v1/logs", &JSON, export("Logs", "logRecords", &records)).await;
        assert_eq!(a.status, 400, "Loki's own path has Loki's error");
        assert!(a.text().contains("1 of 3 entries rejected, the others are stored"), "{}", a.text());

        let a = client.post("/v1/logs", &JSON, export("Logs", "logRecords", &json!([bad]))).await;
        let message = format!("invalid JSON: {why} in logRecords[0]");
        assert_eq!((a.status.as_u16(), a.json()), (400, json!({"code": 3, "message": message})));
    }
}

#[tokio::test]
async fn whole_numbers_are_integers_however_they_are_written() {
    for severity in [json!(17), json!(17.0), json!("17"), json!("17.0"), json!("SEVERITY_NUMBER_ERROR")] {
        let client = Client::new();
        let time = json!(now_ns() as f64);
        let record = json!({"timeUnixNano": time, "severityNumber": severity, "body": {"stringValue": "1"}});
        let a = client.post("/v1/logs", &JSON, export("Logs", "logRecords", &json!([record]))).await;
        assert_eq!(a.text(), r#"{"partialSuccess":{}}"#, "{severity}");
        assert_eq!(lines(&client, "{service_name=\"shop\"} | detected_level=\"error\"").await, ["1"], "{severity}");
    }
}

#[tokio::test]
async fn a_resource_that_cannot_be_read_costs_only_its_own_records() {
    let client = Client::new();
    let good = export("Logs", "logRecords", &json!([record(&json!("1"))]));
    let bad = json!({"schemaUrl": 5, "scopeLogs": [{"logRecords": [{}, {}]}, {"log_records": [{}]}]});
    let body = good.replacen("[{\"resource\"", &format!("[{bad},{{\"resource\""), 1);
    assert_ne!(body, good);
    let a = client.post("/v1/logs", &JSON, body).await;
    assert_eq!(a.json()["partialSuccess"]["rejectedLogRecords"], "3", "{}", a.text());
    assert_eq!(lines(&client, "{service_name=\"shop\"}").await, ["1"]);
}

#[tokio::test]
async fn a_data_point_without_a_value_is_a_partial_success() {
    let point = |value: Value| json!({"timeUnixNano": now_ns().to_string(), "asDouble": value});
    let gauge = |points: Value| json!([{"name": "temperature", "gauge": {"dataPoints": points}}]);
    for (bad, message) in [
        (point(json!(null)), "metric \"temperature\": a data point has no value"),
        (point(json!("warm")), "invalid JSON: field \"asDouble\" is not a number in dataPoints[1]"),
        (
            json!({"timeUnixNano": "9000000000000000000", "asInt": 5}),
            "out of bounds: timestamp is too far in the future for metric \"temperature\"; a sample has the time \
             2255-03-14T16:00:00Z, the newest that is taken is 2026-11-21T21:56:40Z",
        ),
    ] {
        let client = Client::new();
        let body = export("Metrics", "metrics", &gauge(json!([point(json!(7)), bad])));
        let a = client.post("/v1/metrics", &JSON, body).await;
        let partial = json!({"partialSuccess": {"rejectedDataPoints": "1", "errorMessage": message}});
        assert_eq!((a.status.as_u16(), a.json()), (200, partial));
        let a = client.get(&format!("/api/v1/query?query=temperature&time={NOW_S}")).await;
        assert_eq!(a.json()["data"]["result"][0]["value"][1], "7");
        let a = client.post("/v1/metrics", &JSON, export("Metrics", "metrics", &gauge(json!([bad])))).await;
        assert_eq!(a.status, 400, "{}", a.text());
    }
}

fn attribute(key: &str, value: &str) -> KeyValue {
    let value = AnyValue { value: Some(any_value::Value::StringValue(value.to_owned())) };
    KeyValue { key: key.to_owned(), value: Some(value), ..KeyValue::default() }
}

fn spans(spans: Vec<Span>) -> Vec<u8> {
    let scope_spans = vec![ScopeSpans { spans, ..ScopeSpans::default() }];
    let resource_spans = vec![ResourceSpans { scope_spans, ..ResourceSpans::default() }];
    ExportTraceServiceRequest { resource_spans }.encode_to_vec()
}

fn span(trace_id: Vec<u8>) -> Span {
    let start_time_unix_nano = now_ns().unsigned_abs();
    let attributes = vec![attribute("user", "Andr#")];
    let name = "checkout".to_owned();
    Span { trace_id, span_id: vec![7; 8], name, start_time_unix_nano, attributes, ..Span::default() }
}

/// The message with a byte that is not UTF-8 for each `#`.
fn latin1(message: &[u8]) -> Vec<u8> {
    message.iter().map(|byte| if *byte == b'#' { 0xe9 } else { *byte }).collect()
}

async fn call(client: &Client, service: &str, message: &[u8]) -> Answer {
    let frame = [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat();
    let path = format!("/opentelemetry.proto.collector.{service}/Export");
    client.post(&path, &[("content-type", "application/grpc")], frame).await
}

#[tokio::test]
async fn good_spans_are_stored_beside_wrong_ids_and_broken_texts() {
    let request = latin1(&spans(vec![span(vec![1; 16]), span(vec![2; 8]), span(vec![0; 16])]));
    let message = "trace ids must be 128 bit, received 64 bits; \
                   trace ids must be 128 bit, received 0 bits; the first is span \"checkout\"";
    for grpc in [true, false] {
        let client = Client::new();
        let bytes = if grpc {
            let a = call(&client, "trace.v1.TraceService", &request).await;
            assert_eq!((a.status.as_u16(), a.header("grpc-status")), (200, ""), "{}", a.header("grpc-message"));
            a.bytes[5..].to_vec()
        } else {
            client.post("/v1/traces", &PROTOBUF, request.clone()).await.bytes
        };
        let partial = ExportTraceServiceResponse::decode(bytes.as_slice()).unwrap().partial_success.unwrap();
        assert_eq!((partial.rejected_spans, partial.error_message.as_str()), (2, message));
        assert_eq!(rejected(&client), [(Signal::Traces, "invalid_trace_id", 2)]);
        let a = client.get(&format!("/api/traces/{}", "01".repeat(16))).await;
        assert!(a.text().contains("\"Andr\u{fffd}\""), "{}", a.text());
    }
    let client = Client::new();
    let a = call(&client, "trace.v1.TraceService", &spans(vec![span(vec![2; 8])])).await;
    let message = "trace%20ids%20must%20be%20128%20bit,%20received%2064%20bits";
    assert_eq!((a.header("grpc-status"), a.header("grpc-message")), ("3", message));
}

#[tokio::test]
async fn records_outside_of_a_trace_have_no_trace_id() {
    let client = Client::new();
    let body = |text: &str| Some(AnyValue { value: Some(any_value::Value::StringValue(text.to_owned())) });
    let record = |text: &str, trace_id: Vec<u8>| LogRecord {
        body: body(text),
        trace_id,
        span_id: vec![0; 8],
        time_unix_nano: now_ns().unsigned_abs(),
        ..LogRecord::default()
    };
    let log_records = vec![record("caf#", vec![0; 16]), record("short", vec![1; 3]), record("in one", vec![1; 16])];
    let scope_logs = vec![ScopeLogs { log_records, ..ScopeLogs::default() }];
    let resource_logs = vec![ResourceLogs { scope_logs, ..ResourceLogs::default() }];
    let request = ExportLogsServiceRequest { resource_logs }.encode_to_vec();
    let a = call(&client, "logs.v1.LogsService", &latin1(&request)).await;
    let answer = ExportLogsServiceResponse::decode(&a.bytes[5..]).unwrap();
    assert_eq!(answer.partial_success, Some(Default::default()));
    let service = "{service_name=\"unknown_service\"}";
    assert_eq!(lines(&client, service).await, ["caf\u{fffd}", "in one", "short"]);
    assert_eq!(lines(&client, &format!("{service} | trace_id=\"\" | span_id=\"\"")).await, ["caf\u{fffd}", "short"]);
}

#[tokio::test]
async fn browsers_may_export_from_the_origins_of_the_settings() {
    let only = |origins: &[&str]| trine_api::ApiConfig {
        otlp_origins: origins.iter().map(|origin| (*origin).to_owned()).collect(),
        ..trine_api::ApiConfig::default()
    };
    for (config, allowed) in [
        (trine_api::ApiConfig::default(), "*"),
        (only(&["https://*.a.com"]), "https://shop.a.com"),
        (only(&["https://b.com"]), ""),
        (only(&[]), ""),
    ] {
        let client = Client::with(config);
        for path in ["/v1/traces", "/v1/logs", "/v1/metrics"] {
            let request = http::Request::options(path)
                .header("origin", "https://shop.a.com")
                .header("access-control-request-method", "POST")
                .header("access-control-request-headers", "content-type,x-scope-orgid");
            let a = client.send(request.body(axum::body::Body::empty()).unwrap()).await;
            assert_eq!((a.status.as_u16(), a.header("access-control-allow-origin")), (204, allowed), "{path}");
            let expected = if allowed.is_empty() { "" } else { "content-type,x-scope-orgid" };
            assert_eq!(a.header("access-control-allow-headers"), expected, "{path}");
            assert_eq!(a.header("access-control-allow-credentials") == "true", allowed.starts_with("https"), "{path}");
            let a = client.post(path, &[JSON[0], ("origin", "https://shop.a.com")], "{}").await;
            assert_eq!((a.status.as_u16(), a.header("access-control-allow-origin")), (200, allowed), "{path}");
        }
    }
}
