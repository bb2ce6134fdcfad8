//! Requests that the metadata refuses. The reason travels between nodes, which may be of different releases.
use trine_protocol::remote_write::{TimeSeries, WriteRequest};
use trine_protocol::snappy;
use trine_test_kit::{Http, Pairs, now_ms};

use super::kept::Nodes;

/// Pairs of replicas that a tenant may have.
const PAIRS_MAX: usize = 100;

/// Returns each node's status of each refused request, with the request's name.
pub(super) async fn statuses(nodes: &Nodes) -> Vec<Vec<(&'static str, u16)>> {
    let first = nodes.http(1);
    for n in 0..PAIRS_MAX {
        // Some pairs are in the kept data, so that the last ones may be refused already.
        let status = claim(&first, &format!("pair-{n}"), "a").await;
        assert!([200, 400].contains(&status), "pair {n}: {status}");
    }
    let mut all = Vec::new();
    for http in nodes.all_http() {
        let stream = r#"{"stream": "{app=\"none\"}", "slots": 60000}"#;
        let early = r#"{"stream": "{app=\"none\"}", "slots": 2, "from_unix_ms": 1000}"#;
        let label = r#"{"metric": "none", "label": "none"}"#;
        all.push(vec![
            ("one pair too many", claim(&http, "one-more", "a").await),
            ("a long name of a pair", claim(&http, &"x".repeat(2000), "a").await),
            ("too many slots", admin(&http, "spread", stream).await),
            ("a spread in the past", admin(&http, "spread", early).await),
            ("a label that is not demoted", admin(&http, "demotions/restore", label).await),
            ("removal of a living node", admin(&http, "nodes/node-1/remove", "").await),
            ("removal of an unknown node", admin(&http, "nodes/node-9/remove", "").await),
        ]);
    }
    assert!(all.iter().flatten().all(|(_, status)| (400..500).contains(status)), "{all:?}");
    all
}

async fn admin(http: &Http, path: &str, body: &str) -> u16 {
    http.post(&format!("/admin/v1/{path}"), &[], body.into()).await.status
}

/// Writes a sample as one replica of a pair.
async fn claim(http: &Http, pair: &str, replica: &str) -> u16 {
    let labels = [("__name__", "claimed"), ("__replica__", replica), ("cluster", pair)];
    write_sample(http, &[("X-Scope-OrgID", "pairs")], &labels).await
}

/// Writes a sample of now by remote write, and returns the status.
pub(super) async fn write_sample(http: &Http, headers: &Pairs<'_>, labels: &Pairs<'_>) -> u16 {
    let body = snappy::body(&WriteRequest::of(vec![TimeSeries::of(labels, 1.0, now_ms())]));
    let headers = [&[("Content-Type", "application/x-protobuf"), ("Content-Encoding", "snappy")], headers].concat();
    http.post("/api/v1/push", &headers, body).await.status
}
