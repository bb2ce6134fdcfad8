//! One tenant's request ids fill the memory for series.
use std::ops::Range;
use std::time::Duration;

use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span, TracesData};
use prost::Message;
use serde_json::json;
use trine_protocol::remote_write::{Label, Sample, TimeSeries, WriteRequest};
use trine_protocol::snappy;
use trine_test_kit::{Cluster, Http, Reply, now_ms, until};

use crate::peers::{admin, until_settings};

/// Long labels fill the memory with few series.
const LONG_ID_BYTES: usize = 2000;

async fn write(http: &Http, tenant: &str, ids: Range<u32>, id_bytes: usize) -> Reply {
    let series = |id: u32| TimeSeries {
        labels: vec![
            Label { name: "__name__".into(), value: "m".into() },
            Label { name: "id".into(), value: format!("{id:x<id_bytes$}") },
        ],
        samples: vec![Sample { value: 1.0, timestamp: now_ms() }],
        ..TimeSeries::default()
    };
    let body = snappy::body(&WriteRequest::of(ids.map(series).collect()));
    http.post("/api/v1/write", &[("content-type", "application/x-protobuf"), ("x-scope-orgid", tenant)], body).await
}

/// Sends new series until one is refused, and returns the refusal.
async fn flood(http: &Http, tenant: &str, first_id: u32) -> String {
    let mut last = String::new();
    for id in (first_id..).step_by(200).take(400) {
        let reply = write(http, tenant, id..id + 200, LONG_ID_BYTES).await;
        last = format!("{} {}", reply.status, reply.text());
        if reply.status == 400 {
            break;
        }
    }
    last
}

#[tokio::test]
async fn only_exploding_tenants_are_refused_also_after_a_restart() {
    let mut cluster = Cluster::one(&["node.memory_bytes=134217728", "cluster.shards=1"]).await;
    for round in 0..2u32 {
        if round > 0 {
            cluster.crash().await;
        }
        let http = &cluster.first().http;
        for tenant in ["busy-1", "busy-2"] {
            let refusal = flood(http, tenant, round * 100_000).await;
            assert!(
                refusal.contains(&format!("the pool of series is full, and tenant {tenant} ")),
                "{round}: {refusal}"
            );
        }
        write(http, "busy-1", 0..200, LONG_ID_BYTES).await.success().unwrap();
        write(http, "quiet", round * 100..(round + 1) * 100, 8).await.success().unwrap();
        let answer =
            http.get_with("/api/v1/query", &[("query", "count(m)")], &[("x-scope-orgid", "quiet")]).await.json();
        let expected = ((round + 1) * 100).to_string();
        assert_eq!(answer["data"]["result"][0]["value"][1], expected, "{answer}");
    }
}

/// Sends spans of 100 operations.
async fn send_spans(http: &Http, tenant: &str, ids: Range<u64>) {
    let start_ns = now_ms() as u64 * 1_000_000;
    let span = |id: u64| Span {
        trace_id: u128::from(id + 1).to_be_bytes().to_vec(),
        span_id: vec![1; 8],
        name: format!("GET /{}", id % 100),
        start_time_unix_nano: start_ns,
        end_time_unix_nano: start_ns + 1000,
        ..Span::default()
    };
    let scope_spans = vec![ScopeSpans { spans: ids.map(span).collect(), ..Default::default() }];
    let body = TracesData { resource_spans: vec![ResourceSpans { scope_spans, ..Default::default() }] };
    let headers = [("content-type", "application/x-protobuf"), ("x-scope-orgid", tenant)];
    http.post("/v1/traces", &headers, body.encode_to_vec()).await.success().unwrap();
}

async fn until_value(http: &Http, tenant: &str, query: &str, expected: u64) {
    let expected = expected.to_string();
    until(&format!("{query} of {tenant} to be {expected}"), Duration::from_secs(60), || async {
        let reply = http.get_with("/api/v1/query", &[("query", query)], &[("x-scope-orgid", tenant)]).await;
        let answer = reply.success()?.json();
        if answer["data"]["result"][0]["value"][1] == expected { Ok(()) } else { Err(answer.to_string()) }
    })
    .await;
}

#[tokio::test]
async fn tenants_whose_series_are_refused_have_the_totals_of_their_spans() {
    const TENANTS: [&str; 2] = ["busy-1", "busy-2"];
    let cluster = Cluster::one(&["node.memory_bytes=134217728", "cluster.shards=1"]).await;
    let http = &cluster.first().http;
    until_settings(&cluster).await;
    let often = json!({"settings": {"metrics_generator.collection_interval": "1s"}});
    admin(http, "", reqwest::Method::PATCH, "/admin/v1/settings", often).await;
    for tenant in TENANTS {
        let refusal = flood(http, tenant, 0).await;
        assert!(refusal.contains("the pool of series is full"), "{refusal}");
    }
    for sent in [200, 400] {
        for tenant in TENANTS {
            send_spans(http, tenant, sent - 200..sent).await;
        }
        for tenant in TENANTS {
            for metric in ["calls_total", "latency_count", r#"latency_bucket{le="+Inf"}"#] {
                until_value(http, tenant, &format!("sum(traces_spanmetrics_{metric})"), sent).await;
            }
        }
    }
    // The sums have room for all operations, so only a refusal makes this series.
    until_value(http, "busy-1", r#"count(traces_spanmetrics_calls_total{metric_overflow="true"})"#, 1).await;
}
