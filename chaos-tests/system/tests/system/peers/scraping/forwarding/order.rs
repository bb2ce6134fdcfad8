//! Debian's Prometheus gets the series that relabelling joins, and those whose samples are old.
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use serde_json::json;
use trine_protocol::remote_write::{TimeSeries, WriteRequest};
use trine_test_kit::mock::reply;
use trine_test_kit::{Cluster, Http, Mock, Program, now_ms, own_address, until};

use super::{compressed, samples, set, values};
use crate::backup::trine;
use crate::peers::scraping::{GLOBAL, config_file, page, write};
use crate::peers::{TIMEOUT, prometheus, settled_cluster};

/// Returns the receiver, and an empty file for the nodes.
async fn start_receiver(dir: &Path) -> (Program, Http, PathBuf) {
    let [file, empty] = ["prometheus.yml", "empty.yml"].map(|name| dir.join(name));
    write(&file, "");
    write(&empty, "");
    let address = own_address();
    let program = prometheus::start(&empty, address, dir, &["--web.enable-remote-write-receiver"]);
    let receiver = Http::new(&format!("http://{address}"));
    until("Prometheus", TIMEOUT, || receiver.try_json("/api/v1/labels", &[])).await;
    (program, receiver, file)
}

async fn until_failing(node: &Http, count: usize) {
    until("the failing receivers", TIMEOUT, || async {
        let found = node.try_json("/admin/v1/cluster", &[]).await?["failing_receivers"].take();
        if found.as_array().is_some_and(|all| all.len() == count) { Ok(()) } else { Err(found.to_string()) }
    })
    .await;
}

#[tokio::test]
async fn series_of_all_nodes_arrive_as_one_and_each_node_knows_a_failing_receiver() {
    let dir = tempfile::tempdir().unwrap();
    let (_program, receiver, file) = start_receiver(dir.path()).await;
    let is_down = Arc::new(AtomicBool::new(true));
    let shared = is_down.clone();
    let second = Mock::start(move |_| if shared.load(Relaxed) { reply(503, &[], "down") } else { reply(204, &[], "") });
    let cluster = settled_cluster(&[&config_file(&file)]).await;

    // Forwarding begins one delay before the entry is read. The pods of `load` take turns, and those of `both` overlap.
    let start_ms = now_ms() - 10_000;
    let mut pushed = Vec::new();
    for n in 0..48 {
        for (name, pod) in [("load", n / 6), ("both", n % 5)] {
            let pod = pod.to_string();
            pushed.push(TimeSeries::of(&[("__name__", name), ("pod", pod.as_str())], n as f64, start_ms + 200 * n));
        }
    }
    pushed.push(TimeSeries::of(&[("__name__", "load")], 48.0, start_ms + 100));
    pushed.push(TimeSeries::of(&[("__name__", "alone"), ("pod", "a")], 1.0, start_ms));
    cluster.http.post("/api/v1/write", &[], compressed(&WriteRequest::of(pushed))).await.success().unwrap();
    let entry = |url: &str| {
        let (rules, queue) = (json!([{"action": "labeldrop", "regex": "pod"}]), json!({"batch_send_deadline": "4s"}));
        json!({"url": format!("{url}/api/v1/write"), "write_relabel_configs": rules, "queue_config": queue})
    };
    write(&file, &json!({"remote_write": [entry(receiver.base()), entry(&second.url)]}).to_string());
    for node in &cluster.nodes {
        until("a position for both entries", TIMEOUT, || async {
            let behind = values(&node.http, "trine_remote_write_behind_seconds").await;
            if behind.len() == 2 { Ok(()) } else { Err(format!("{behind:?}")) }
        })
        .await;
    }
    set(&cluster, json!({"remote_write.delay": "2s"})).await;

    let expected = samples(&cluster.http, now_ms(), None, Some("pod")).await;
    assert_eq!(Vec::from_iter(expected.values().map(Vec::len)), [1, 48, 49]);
    until("all samples", TIMEOUT, || async {
        let found = samples(&receiver, now_ms(), None, None).await;
        if found == expected { Ok(()) } else { Err(format!("{found:?}")) }
    })
    .await;

    for node in &cluster.nodes {
        until_failing(&node.http, 1).await;
    }
    let words = format!("remote_write to {}/api/v1/write has to retry: the receiver answered 503", second.url);
    trine(&cluster, "status", 0, &[&words]).await;
    println!("{}", trine(&cluster, "check cluster", 1, &[&words]).await);
    is_down.store(false, Relaxed);
    until_failing(&cluster.http, 0).await;
    trine(&cluster, "check cluster", 0, &[]).await;
}

#[tokio::test]
async fn a_job_with_old_samples_gets_its_own_delay_and_holds_no_other_one_back() {
    const AGE_MS: i64 = 12_000;
    let dir = tempfile::tempdir().unwrap();
    let (_program, receiver, file) = start_receiver(dir.path()).await;
    let cloud = Mock::start(|_| page(&format!("bill 1 {}\n", now_ms() - AGE_MS)));
    let shop = Mock::start(|_| page("orders 1\n"));
    let cluster = Cluster::one(&[&config_file(&file)]).await;
    set(&cluster, json!({"remote_write.delay": "3s"})).await;
    let job = |name: &str, mock: &Mock| json!({"job_name": name, "static_configs": [{"targets": [mock.address]}]});
    let jobs = json!([job("cloud", &cloud), job("shop", &shop)]);
    let url = format!("{}/api/v1/write", receiver.base());
    let entries = json!([{"url": url, "queue_config": {"batch_send_deadline": "1s"}}]);
    write(&file, &format!("{GLOBAL}scrape_configs: {jobs}\nremote_write: {entries}\n"));
    let times = async |server: &Http, part: &str| -> Vec<i64> {
        let all = samples(server, now_ms(), None, None).await;
        let found = all.into_iter().filter(|(labels, _)| labels.contains(part));
        found.flat_map(|(_, samples)| samples).map(|(time_ms, _)| time_ms).collect()
    };
    let until_bills = async |count: usize| {
        until("old samples", TIMEOUT, || async {
            let found = times(&receiver, "=bill ").await;
            if found.len() >= count { Ok(found) } else { Err(format!("{found:?}")) }
        })
        .await
    };

    until_bills(1).await;
    let late = values(&cluster.http, "trine_remote_write_late_samples_total").await;
    let theirs = until_bills(8).await;
    let (first_ms, last_ms) = (theirs[0], theirs[theirs.len() - 1]);
    let mut ours = times(&cluster.http, "=bill ").await;
    // As with Prometheus, the samples from about the time of the first scrape on arrive.
    assert!(first_ms <= ours[0] + AGE_MS + 2000, "{theirs:?} of {ours:?}");
    ours.retain(|time_ms| (first_ms..=last_ms).contains(time_ms));
    assert_eq!(theirs, ours);
    assert!(times(&receiver, "=orders ").await.last().is_some_and(|time_ms| *time_ms > last_ms + AGE_MS / 2));
    assert_eq!(values(&cluster.http, "trine_remote_write_late_samples_total").await, late);
    assert_eq!(values(&cluster.http, "prometheus_remote_storage_samples_failed_total").await, [0.0]);
}
