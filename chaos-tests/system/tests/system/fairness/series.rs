//! One tenant's request ids fill the memory for series.
use std::ops::Range;

use trine_protocol::remote_write::{Label, Sample, TimeSeries, WriteRequest};
use trine_protocol::snappy;
use trine_test_kit::{Cluster, Http, Reply, now_ms};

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
