//! A trace that exceeds the memory of a query fails no search, opens as a marked part, and can be deleted.
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span, TracesData};
use prost::Message;
use serde_json::json;
use trine_test_kit::{Cluster, now_ms};

use crate::peers::deleted_traces::until_deletions;

/// The node has an eighth of 1 GiB, so these stand for 32,000 and 128,000 spans.
const WHOLE: u64 = 4000;
const LARGE: u64 = 16_000;

async fn push(node: &Cluster, trace: u128, count: u64) {
    let start_ns = (now_ms() as u64 - 120_000) * 1_000_000;
    let span = |n: u64| Span {
        trace_id: trace.to_be_bytes().to_vec(),
        span_id: n.to_be_bytes().to_vec(),
        parent_span_id: if n == 1 { Vec::new() } else { 1_u64.to_be_bytes().to_vec() },
        name: format!("job{trace}"),
        start_time_unix_nano: start_ns + n,
        end_time_unix_nano: start_ns + n + 1000,
        ..Span::default()
    };
    for first in (1..=count).step_by(1000) {
        let scope_spans = vec![ScopeSpans { spans: (first..first + 1000).map(span).collect(), ..Default::default() }];
        let body = TracesData { resource_spans: vec![ResourceSpans { scope_spans, ..Default::default() }] };
        let headers = [("content-type", "application/x-protobuf")];
        node.http.post("/v1/traces", &headers, body.encode_to_vec()).await.success().unwrap();
    }
}

#[tokio::test]
async fn a_large_trace_is_searched_opened_in_part_and_deleted() {
    let node = Cluster::one(&["cluster.shards=1", "node.memory_bytes=134217728"]).await;
    push(&node, 6, WHOLE).await;
    push(&node, 7, LARGE).await;
    node.flush().await;
    let http = &node.http;
    let [start, end] = [-3600, 0].map(|s| (now_ms() / 1000 + s).to_string());
    for (query, matched) in
        [("{}", LARGE), ("{} >> {}", LARGE - 1), ("{} | count() > 9", LARGE), ("{} | by(span:id)", 1)]
    {
        let answer = http.json("/api/search", &[("q", query), ("start", &start), ("end", &end), ("limit", "1")]).await;
        assert_eq!(answer["traces"][0]["spanSet"]["matched"], matched, "{query}");
    }
    let query = [("q", "{} | rate() by (span:id)"), ("start", start.as_str()), ("end", end.as_str())];
    assert_eq!(http.json("/api/metrics/query_range", &query).await["status"], "PARTIAL");

    for route in ["/api/traces", "/api/v2/traces"] {
        for accept in ["application/json", "application/protobuf"] {
            for (trace, is_part) in [(6, false), (7, true)] {
                let reply =
                    http.get_with(&format!("{route}/{trace}"), &[], &[("accept", accept)]).await.success().unwrap();
                let text = String::from_utf8_lossy(&reply.body);
                let spans = text.matches(&format!("job{trace}")).count() as u64;
                let marks = [text.contains("of its 16000 spans"), reply.headers.contains_key("x-trine-warning")];
                let state = format!("{route}/{trace} as {accept}: {spans} spans, marks {marks:?}");
                assert!(marks == [is_part; 2] && if is_part { spans > 100 } else { spans == WHOLE }, "{state}");
            }
        }
        let strict = http.get_with(&format!("{route}/7"), &[], &[("x-trine-strict", "true")]).await;
        assert_eq!(strict.status, 400, "{route}");
    }

    until_deletions(http).await;
    for body in [
        json!({"signal": "traces", "trace_ids": ["7"], "dry_run": true}),
        json!({"signal": "traces", "query": "{ name = `job7` }"}),
    ] {
        let headers = [("content-type", "application/json")];
        let receipt =
            http.post("/trine/v1/deletions", &headers, body.to_string().into()).await.success().unwrap().json();
        assert_eq!(receipt["amount"]["spans"], LARGE, "{body}: {receipt}");
    }
    assert_eq!(http.get("/api/traces/7", &[]).await.status, 404);
}
