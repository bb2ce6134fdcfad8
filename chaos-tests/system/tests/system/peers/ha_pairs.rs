//! Two replicas of an agent send the same to different nodes: one is stored, and the other once it has been silent.

use trine_protocol::remote_write::{TimeSeries, WriteRequest};
use trine_protocol::snappy;
use trine_test_kit::{Http, now_ms, until};

use super::{TIMEOUT, settled_cluster};

/// One sample of a replica; the answer's status.
async fn send(to: &Http, replica: &str, time_ms: i64, value: f64) -> u16 {
    let labels = [("__name__", "paired"), ("__replica__", replica), ("cluster", "east")];
    let body = snappy::body(&WriteRequest::of(vec![TimeSeries::of(&labels, value, time_ms)]));
    let headers = [("Content-Type", "application/x-protobuf"), ("Content-Encoding", "snappy")];
    to.post("/api/v1/push", &headers, body).await.status
}

#[tokio::test]
async fn the_other_replica_takes_over_on_any_node() {
    let cluster = settled_cluster(&["ha.enabled=true", "ha.failover_s=3", "ha.renew_s=1"]).await;
    let [one, two, three] = [0, 1, 2].map(|n| &cluster.nodes[n].http);
    let start_ms = now_ms();
    // The group that elects may have no leader yet.
    until("an election", TIMEOUT, || async {
        match send(one, "a", start_ms, 1.0).await {
            200 => Ok(()),
            status => Err(format!("status {status}")),
        }
    })
    .await;
    assert_eq!(send(two, "b", start_ms + 1, 2.0).await, 202);
    assert_eq!(send(three, "a", start_ms + 2, 3.0).await, 200);
    until("a failover", TIMEOUT, || async {
        match send(three, "b", now_ms(), 4.0).await {
            200 => Ok(()),
            status => Err(format!("status {status}")),
        }
    })
    .await;
    assert!(now_ms() - start_ms >= 3000, "the lease was not waited for");
    assert_eq!(send(two, "a", now_ms(), 5.0).await, 202, "every node knows who was elected");
    let query = [("query", "paired[1h]")];
    for node in &cluster.nodes {
        let answer = node.http.json("/api/v1/query", &query).await;
        let series = answer["data"]["result"].as_array().expect("a matrix");
        assert_eq!(series.len(), 1, "replicas are not told apart: {answer}");
        let values: Vec<&str> =
            series[0]["values"].as_array().expect("values").iter().filter_map(|v| v[1].as_str()).collect();
        assert_eq!(values, ["1", "3", "4"], "{answer}");
    }
}
