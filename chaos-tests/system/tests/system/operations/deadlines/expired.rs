//! Data from before a shard's cut-off is refused after the retention was raised, and the data beside it is stored.
use std::collections::BTreeSet;
use std::io::Write;

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use prost::Message;
use serde_json::json;
use trine_protocol::snappy;
use trine_test_kit::{Cluster, Http, Reply, binary, now_ms, until};

use super::TIMEOUT;
use super::data::{self, PROTOBUF};
use crate::releases::kept::Kept;

const HOUR_MS: i64 = 3_600_000;

/// Writes to one series, one stream and one trace.
async fn write(http: &Http, times_ms: &[i64]) -> [Reply; 3] {
    [
        http.post("/api/v1/write", &[PROTOBUF], data::samples(1, times_ms, &[])).await,
        http.post("/loki/api/v1/push", &[PROTOBUF], snappy::block(&data::lines(1, times_ms))).await,
        http.post("/v1/traces", &[PROTOBUF], data::spans(1, times_ms)).await,
    ]
}

async fn counts(http: &Http) -> [usize; 3] {
    [
        data::count(http, "/api/v1/query", "sum(count_over_time(m[1d]))").await,
        data::count_lines(http, r#"{app="a"}"#).await,
        http.get(&format!("/api/traces/{}", "01".repeat(16)), &[]).await.text().matches("\"work\"").count(),
    ]
}

/// Returns once every node knows the retention.
async fn keep(cluster: &Cluster, time: &str) {
    let settings = json!({"retention.metrics": time, "retention.logs": time, "retention.traces": time});
    data::set(cluster, json!({"tenant": "default", "settings": settings})).await;
    for node in &cluster.nodes {
        until("the new retention", TIMEOUT, || async {
            let limits = node.http.get("/config/tenant/v1/limits", &[]).await.text();
            let is_new = limits.lines().any(|line| line.contains("retention_period") && line.contains(time));
            if is_new { Ok(()) } else { Err(limits) }
        })
        .await;
    }
}

/// Sends a message of some hours ago, and waits until it is the only one.
async fn syslog(cluster: &Cluster, hours: i64) {
    let time = jiff::Timestamp::from_millisecond(now_ms() - hours * HOUR_MS).unwrap();
    let mut sender = std::net::TcpStream::connect(cluster.receivers["syslog_tcp"]).unwrap();
    writeln!(sender, "<14>1 {time} host shop - - - old").unwrap();
    until_messages(cluster, 1).await;
}

async fn until_messages(cluster: &Cluster, count: usize) {
    until("the messages of syslog", TIMEOUT, || async {
        let found = data::count_lines(&cluster.http, r#"{program="shop"}"#).await;
        if found == count { Ok(()) } else { Err(format!("{found}, not {count}")) }
    })
    .await;
}

async fn old_data_is_refused(cluster: &Cluster) {
    cluster.settle().await;
    let now_ms = now_ms();
    write(&cluster.http, &[now_ms - 5 * HOUR_MS]).await;
    syslog(cluster, 5).await;
    assert_eq!(counts(&cluster.http).await, [1; 3]);
    data::set(cluster, json!({"settings": {"retention.delay": "0s"}})).await;
    keep(cluster, "1h").await;
    until("expired data", TIMEOUT, || async {
        let counts = counts(&cluster.http).await;
        if counts == [0; 3] { Ok(()) } else { Err(format!("{counts:?}")) }
    })
    .await;
    until_messages(cluster, 0).await;
    keep(cluster, "30d").await;

    let old_ms = now_ms - 3 * HOUR_MS;
    let mut answers = BTreeSet::new();
    for (n, node) in (0..).zip(&cluster.nodes) {
        let refused = write(&node.http, &[old_ms]).await.map(|reply| (reply.status, reply.text()));
        assert!(refused.iter().all(|(status, text)| *status == 400 && text.contains("oldest")), "{refused:?}");
        answers.insert(refused);
        let [samples, lines, spans] = write(&node.http, &[old_ms, now_ms - n]).await;
        for reply in [samples, lines] {
            assert!(reply.status == 400 && reply.text().contains("1 of 2"), "{}", reply.text());
        }
        let partial = ExportTraceServiceResponse::decode(&*spans.body).unwrap().partial_success;
        assert_eq!((spans.status, partial.map(|partial| partial.rejected_spans)), (200, Some(1)));
    }
    assert_eq!(answers.len(), 1, "{answers:#?}");
    assert_eq!(counts(&cluster.http).await, [cluster.nodes.len(); 3]);
    let ledger = cluster.http.json("/admin/v1/ledger", &[]).await;
    let rows = ledger["facts"].as_array().unwrap().iter().filter(|row| row["tenant"] == "default");
    let rejected: Vec<_> = rows.map(|row| row["rejected"].as_u64().unwrap() as usize).collect();
    assert_eq!(rejected, [2 * cluster.nodes.len(); 3], "{}", ledger["facts"]);
    // Its sender cannot be told, so the message is kept at its arrival.
    syslog(cluster, 3).await;

    cluster.http.post("/admin/v1/ledger/verify", &[], Vec::new()).await.success().unwrap();
    until("a ledger that balances", TIMEOUT, || async {
        let verified = cluster.http.json("/admin/v1/ledger/verify", &[]).await;
        if verified["balanced"] == true { Ok(()) } else { Err(verified.to_string()) }
    })
    .await;
}

#[tokio::test]
async fn nodes_with_and_without_a_replica_refuse_expired_data_alike() {
    old_data_is_refused(&Cluster::builder(5).start().await).await;
}

#[tokio::test]
async fn nodes_of_two_releases_refuse_expired_data_alike() {
    let Some(kept) = Kept::of_second_release() else { return };
    let mut cluster = Cluster::builder(3).binary(kept.binary()).start().await;
    cluster.settle().await;
    data::set(&cluster, json!({"settings": {"retention.delay": "1s"}})).await;
    cluster.command(0).binary = binary();
    cluster.crash_one(0, async {}).await;
    old_data_is_refused(&cluster).await;
    // Both releases recognise the retry of lines without a time.
    for node in &cluster.nodes {
        let lines = snappy::block(&data::lines(24, &[0]));
        node.http.post("/loki/api/v1/push", &[PROTOBUF], lines).await.success().unwrap();
    }
    assert_eq!(data::count_lines(&cluster.http, r#"{app="a"}"#).await, 3 + 24);

    for n in [1, 2] {
        cluster.command(n).binary = binary();
        cluster.crash_one(n, async {}).await;
    }
    until("refusals of the leaders before the upgrade is finalised", TIMEOUT, || async {
        let texts = write(&cluster.http, &[now_ms() - 3 * HOUR_MS]).await.map(|reply| reply.text());
        if texts.iter().all(|text| text.contains("has expired already")) { Ok(()) } else { Err(texts.join("; ")) }
    })
    .await;
}
