//! OTLP over HTTP.
use std::io::Write;

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span};
use prost::Message;

use crate::client::{Client, JSON, NOW_S, enc};

#[tokio::test]
async fn traces_answer_byte_for_byte() {
    let client = Client::new();
    let a = client.post("/v1/traces", &JSON, "{}").await;
    assert_eq!(
        (a.status.as_u16(), a.text().as_str(), a.header("content-type")),
        (200, r#"{"partialSuccess":{}}"#, "application/json")
    );
    let a = client.post("/v1/traces", &[("content-type", "application/x-protobuf")], "").await;
    assert_eq!(
        (a.status.as_u16(), a.bytes.as_slice(), a.header("content-type")),
        (200, &[0x0a, 0][..], "application/x-protobuf")
    );
    let a = client.get("/v1/traces").await;
    assert_eq!((a.status.as_u16(), a.text().as_str()), (405, "405 method not allowed, supported: [POST]"));
    let a = client.post("/v1/traces", &[("content-type", "text/plain")], "").await;
    assert_eq!(
        (a.status.as_u16(), a.text().as_str()),
        (415, "415 unsupported media type, supported: [application/json, application/x-protobuf]")
    );
    let a = client.post("/v1/traces", &JSON, "[").await;
    assert_eq!((a.status.as_u16(), a.json()["code"].clone()), (400, 3.into()));
    let a = client.post("/v1/traces", &[("content-type", "application/x-protobuf")], "\x0a\x05a").await;
    assert_eq!((a.status.as_u16(), a.header("content-type")), (400, "application/x-protobuf"));
    let a = client.post("/v1/traces", &[("content-type", "application/json"), ("content-encoding", "br")], "{}").await;
    assert_eq!(a.status, 400);
}

/// A text in every encoding that exporters offer.
fn encodings(text: &str) -> Vec<(&'static str, Vec<u8>)> {
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(text.as_bytes()).unwrap();
    let mut zlib = flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::fast());
    zlib.write_all(text.as_bytes()).unwrap();
    let zlib = zlib.finish().unwrap();
    vec![
        ("identity", text.as_bytes().to_vec()),
        ("gzip", gzip.finish().unwrap()),
        ("zlib", zlib.clone()),
        ("deflate", zlib),
        ("zstd", zstd::encode_all(text.as_bytes(), 1).unwrap()),
        ("snappy", crate::wire::snappy(text.as_bytes())),
    ]
}

#[tokio::test]
async fn every_signal_takes_the_encodings_and_media_types_of_a_collector() {
    let client = Client::new();
    for path in ["/v1/traces", "/v1/logs", "/v1/metrics"] {
        for (encoding, body) in encodings(r#"{"resourceSpans":[],"resourceLogs":[],"resourceMetrics":[]}"#) {
            let headers = [("content-type", "Application/JSON; charset=UTF-8"), ("content-encoding", encoding)];
            let a = client.post(path, &headers, body).await;
            assert_eq!((a.status.as_u16(), a.header("content-type")), (200, "application/json"), "{path} {encoding}");
        }
        let protobuf = [("content-type", "Application/X-Protobuf"), ("content-encoding", "GZIP")];
        let a = client.post(path, &protobuf, encodings("")[1].1.clone()).await;
        assert_eq!((a.status.as_u16(), a.header("content-type")), (200, "application/x-protobuf"), "{path}");
        let a = client.post(path, &[("content-type", "Application/JSON"), ("content-encoding", "br")], "{}").await;
        let refused = serde_json::json!({"code": 3, "message": "unsupported Content-Encoding: br"});
        assert_eq!((a.status.as_u16(), a.json()), (400, refused), "{path}");
        let a = client.post(path, &[("content-type", "text/json")], "{}").await;
        let refused = "415 unsupported media type, supported: [application/json, application/x-protobuf]";
        assert_eq!((a.status.as_u16(), a.text().as_str()), (415, refused), "{path}");
    }
}

/// Loki's and Mimir's own paths are as strict as those servers.
#[tokio::test]
async fn other_paths_keep_to_their_contracts() {
    let client = Client::new();
    for (path, status, taken) in [("/otlp/v1/logs", 400, "lz4"), ("/otlp/v1/metrics", 415, "snappy")] {
        for headers in [
            [("content-type", "Application/JSON"), ("content-encoding", "")],
            [("content-type", "application/json"), ("content-encoding", "deflate")],
            [("content-type", "application/json"), ("content-encoding", "GZIP")],
        ] {
            assert_eq!(client.post(path, &headers, "{}").await.status, status, "{path} {headers:?}");
        }
        let a = client.post(path, &[("content-type", "application/json"), ("content-encoding", taken)], "").await;
        assert!(!a.text().contains("unsupported"), "{path} {taken}: {}", a.text());
    }
}

#[tokio::test]
async fn metrics_become_series() {
    let client = Client::new();
    let body = format!(
        r#"{{"resourceMetrics":[{{"resource":{{"attributes":[{{"key":"service.name","value":{{"stringValue":"shop"}}}}]}},"scopeMetrics":[{{"metrics":[
        {{"name":"http.requests","description":"Requests.","sum":{{"aggregationTemporality":2,"isMonotonic":true,"dataPoints":[{{"timeUnixNano":"{NOW_S}000000000","asInt":"7"}}]}}}},
        {{"name":"e","exponentialHistogram":{{"aggregationTemporality":2,"dataPoints":[{{"scale":-9}}]}}}}]}}]}}]}}"#
    );
    let a = client.post("/otlp/v1/metrics", &JSON, body).await;
    assert_eq!(a.status, 200);
    assert_eq!(a.json()["partialSuccess"]["rejectedDataPoints"], "1", "{}", a.text());
    let a = client.get("/api/v1/query?query=http_requests_total").await;
    assert_eq!(
        a.json()["data"]["result"][0]["metric"],
        serde_json::json!({"__name__": "http_requests_total", "job": "shop"})
    );
    let a = client.get("/api/v1/metadata?metric=http_requests_total").await;
    assert_eq!(
        a.text(),
        r#"{"status":"success","data":{"http_requests_total":[{"type":"counter","help":"Requests.","unit":""}]}}"#
    );
    let a = client.post("/otlp/v1/metrics", &[("content-type", "text/plain")], "").await;
    assert_eq!(a.status, 415);
}

#[tokio::test]
async fn logs_become_lines() {
    let client = Client::new();
    let body = format!(
        r#"{{"resourceLogs":[{{"resource":{{"attributes":[{{"key":"service.name","value":{{"stringValue":"shop"}}}},{{"key":"host.name","value":{{"stringValue":"h"}}}}]}},
        "scopeLogs":[{{"logRecords":[{{"timeUnixNano":"{NOW_S}000000000","severityNumber":17,"body":{{"stringValue":"broke"}}}},{{"body":{{"stringValue":"no time"}}}}]}}]}}]}}"#
    );
    assert_eq!(client.post("/otlp/v1/logs", &JSON, body.clone()).await.status, 204);
    let a = client.post("/v1/logs", &JSON, body).await;
    assert_eq!((a.status.as_u16(), a.text().as_str()), (200, r#"{"partialSuccess":{}}"#));
    let a = client
        .get_with(
            &format!("/loki/api/v1/query_range?query={}&end={}", enc("{service_name=\"shop\"}"), NOW_S + 1),
            &[("x-loki-response-encoding-flags", "categorize-labels")],
        )
        .await;
    let values = a.json()["data"]["result"][0]["values"].clone();
    assert_eq!(values.as_array().unwrap().len(), 2, "{}", a.text());
    let broke = values.as_array().unwrap().iter().find(|v| v[1] == "broke").unwrap().clone();
    assert_eq!(
        broke[2]["structuredMetadata"],
        serde_json::json!({"detected_level": "error", "host_name": "h", "severity_number": "17"})
    );
    let a = client.post("/otlp/v1/logs", &[("content-type", "application/json; charset=utf-8")], "{}").await;
    assert_eq!(a.status, 400);
}

/// A large export is stored piece by piece. Refusing its later pieces would make the client send all of it again, for ever.
#[tokio::test]
async fn a_tenant_over_its_rate_is_refused_between_requests_and_not_within_one() {
    let span = |n: u64| Span {
        trace_id: vec![n as u8; 16],
        span_id: n.to_le_bytes().to_vec(),
        name: "x".repeat(60_000),
        start_time_unix_nano: (NOW_S * 1_000_000_000) as u64,
        end_time_unix_nano: (NOW_S * 1_000_000_000) as u64 + n,
        ..Span::default()
    };
    let scope_spans = vec![ScopeSpans { spans: (1..=100).map(span).collect(), ..ScopeSpans::default() }];
    let resource_spans = vec![ResourceSpans { scope_spans, ..ResourceSpans::default() }];
    let body = ExportTraceServiceRequest { resource_spans }.encode_to_vec();
    let client = Client::new();
    *client.cluster.allowance.lock().unwrap() = Some(1000);
    let protobuf = [("content-type", "application/x-protobuf")];
    let a = client.post("/v1/traces", &protobuf, body.clone()).await;
    assert_eq!((a.status.as_u16(), a.bytes.as_slice()), (200, &[0x0a, 0][..]));
    let left = client.cluster.allowance.lock().unwrap().unwrap();
    assert!(left <= 1000 - 6_000_000, "{left}: all pieces count");
    let a = client.post("/v1/traces", &protobuf, body).await;
    assert_eq!((a.status.as_u16(), a.header("retry-after")), (429, "7"));
}
