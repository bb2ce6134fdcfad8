//! One node forwards pushed samples to entries that are right, wrong, and the node itself.
use serde_json::json;
use trine_protocol::remote_write::{Exemplar, Histogram, Label, Metadata, Sample, TimeSeries, WriteRequest};
use trine_test_kit::mock::reply;
use trine_test_kit::{Cluster, Mock, now_ms, until};

use super::{compressed, decompressed, set, values};
use crate::backup::trine;
use crate::peers::TIMEOUT;
use crate::peers::scraping::{config_file, query, write};

const CONFIG: &str = "global: {external_labels: {cluster: eu, zone: z}}
remote_write:
- url: RECEIVER/write?key=hush
  basic_auth: {username: u, password_file: password}
  headers: {X-Scope-OrgID: old}
  send_exemplars: true
  send_native_histograms: true
  write_relabel_configs: [{source_labels: [__name__, cluster], regex: 'private;eu', action: drop}]
  queue_config: &quick {batch_send_deadline: 1s, capacity: 10000}
  metadata_config: {send_interval: 1s}
- {url: 'NODE/api/v1/write', queue_config: *quick}
- {url: 'RECEIVER/signed', google_iam: {}}
";

#[tokio::test]
async fn a_receiver_gets_the_series_of_the_tenant_as_its_entry_says() {
    let receiver = Mock::start(|_| reply(204, &[], ""));
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("prometheus.yml");
    write(&file, "");
    write(&file.with_file_name("password"), "p");
    let cluster = Cluster::one(&[&config_file(&file)]).await;
    let node = &cluster.http;
    let push = async |tenant: &str, request: WriteRequest| {
        node.post("/api/v1/write", &[("x-scope-orgid", tenant)], compressed(&request)).await.success().unwrap();
    };
    let until_values = async |metric: &str, expected: &[f64]| {
        until(metric, TIMEOUT, || async {
            let found = values(node, metric).await;
            if found == expected { Ok(()) } else { Err(format!("{found:?}")) }
        })
        .await;
    };

    // Forwarding begins one delay before the entry is read.
    let time_ms = now_ms() / 1000 * 1000 + 1;
    let float = |name| TimeSeries::of(&[("__name__", name), ("zone", "own")], -0.5, time_ms);
    let mut mixed = float("mixed");
    mixed.histograms.push(Histogram {
        count_int: Some(1),
        zero_count_int: Some(1),
        timestamp: time_ms + 1,
        ..Histogram::default()
    });
    let later = TimeSeries {
        samples: vec![Sample { value: 7.0, timestamp: time_ms + 2 }],
        exemplars: vec![Exemplar { labels: vec![Label::new("trace_id", "a")], value: 1.0, timestamp: time_ms + 2 }],
        ..float("mixed")
    };
    let metadata = vec![Metadata { kind: 2, name: "mixed".into(), help: "é".repeat(100), unit: "seconds".into() }];
    push(
        "default",
        WriteRequest { timeseries: vec![mixed.clone(), later.clone(), float("private")], metadata: metadata.clone() },
    )
    .await;
    push("other", WriteRequest::of(vec![float("foreign")])).await;
    write(&file, &CONFIG.replace("RECEIVER", &receiver.url).replace("NODE", &cluster.url));
    until("a position for two entries", TIMEOUT, || async {
        let behind = values(node, "trine_remote_write_behind_seconds").await;
        if behind.len() == 2 { Ok(()) } else { Err(format!("{behind:?}")) }
    })
    .await;
    set(&cluster, json!({"remote_write.delay": "2s"})).await;

    // The entry that names the node leaves the metrics.
    until_values("prometheus_remote_storage_samples_total", &[2.0]).await;
    until_values("prometheus_remote_storage_samples_dropped_total", &[1.0, 0.0]).await;
    until_values("trine_remote_write_unusable_entries", &[1.0]).await;
    assert_eq!(query(node, "{cluster='eu'}").await, Ok(Vec::new()));
    let bodies = until("metadata", TIMEOUT, || async {
        let bodies: Vec<WriteRequest> = receiver.requests().iter().map(|request| decompressed(&request.body)).collect();
        if bodies.iter().any(|body| body.metadata == metadata) { Ok(bodies) } else { Err(format!("{bodies:?}")) }
    })
    .await;
    let mut expected = [mixed, later];
    expected.iter_mut().for_each(|series| series.labels.insert(1, Label::new("cluster", "eu")));
    assert_eq!(bodies.into_iter().flat_map(|body| body.timeseries).collect::<Vec<_>>(), expected);
    for request in receiver.requests() {
        let head = [&request.path, &request.query, request.header("authorization"), request.header("x-scope-orgid")];
        assert_eq!(head, ["/write", "key=hush", "Basic dTpw", "old"]);
    }
    assert!(!node.get("/metrics", &[]).await.text().contains("hush"));

    let late = TimeSeries { samples: vec![Sample { value: 1.0, timestamp: time_ms + 3 }], ..float("mixed") };
    for tenant in ["other", "default"] {
        push(tenant, WriteRequest::of(vec![late.clone()])).await;
    }
    assert_eq!(values(node, "trine_remote_write_late_samples_total").await, [1.0]);
    // Fluent Bit repeats an unchanged sample with its old time, beside new ones. A flush makes the shards forget it.
    for round in 0..3 {
        let names = (0..40).map(|n| format!("fresh_{n}"));
        let fresh = names.map(|name| TimeSeries::of(&[("__name__", name.as_str())], 1.0, now_ms() + 60_000 + round));
        push("default", WriteRequest::of(fresh.chain([float("private"), late.clone()]).collect())).await;
        assert_eq!(values(node, "trine_remote_write_late_samples_total").await, [1.0], "{round}");
        if round == 1 {
            cluster.flush().await;
        }
    }
    trine(&cluster, "status", 0, &["WARNING: remote_write at line 12 sends nothing"]).await;
    set(&cluster, json!({"remote_write.enabled": "false"})).await;
    until_values("prometheus_remote_storage_samples_total", &[]).await;
}
