//! A search finds a trace by spans that lie many hours from its range, wherever they are stored.
use serde_json::json;
use trine_test_kit::{Cluster, now_ms};

use crate::harness::cold::{enable, evict_all};

#[tokio::test]
async fn a_root_is_found_fourteen_hours_before_its_child() {
    let bucket = tempfile::tempdir().unwrap();
    let node =
        Cluster::one(&["cluster.shards=1", &format!("object_store.url=file://{}", bucket.path().display())]).await;
    let late_s = now_ms() / 1000;
    let early_s = late_s - 14 * 3600;
    let send = async |name: &str, id: &str, parent: &str, time_s: i64| {
        let span = json!({
            "traceId": "ab".repeat(16), "spanId": id.repeat(8), "parentSpanId": parent.repeat(8), "name": name,
            "startTimeUnixNano": format!("{time_s}000000000"), "endTimeUnixNano": format!("{time_s}000000009"),
        });
        let body = json!({"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]}).to_string();
        node.http.post("/v1/traces", &[("content-type", "application/json")], body.into()).await.success().unwrap();
    };
    let is_found = async |stage: &str| {
        for query in ["{name=`early`} > {name=`late`}", "{rootName=`early`}", "{traceDuration>13h}", "{name=`early`}"] {
            for time_s in [late_s, early_s] {
                let [start, end] = [time_s - 60, time_s + 60].map(|s| s.to_string());
                let answer = node.http.json("/api/search", &[("q", query), ("start", &start), ("end", &end)]).await;
                assert_eq!(answer["traces"][0]["rootTraceName"], "early", "{query} at {time_s}, {stage}");
            }
        }
    };
    send("early", "01", "", early_s).await;
    node.flush().await;
    send("late", "02", "01", late_s).await;
    is_found("with the child in a head").await;
    node.flush().await;
    is_found("in two blocks").await;
    enable(&node).await;
    evict_all(&node.http).await;
    is_found("in two cold blocks").await;
}
