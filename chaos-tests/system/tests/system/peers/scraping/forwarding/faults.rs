//! Three nodes scrape, and write to Debian's Prometheus through kills, a split and an outage.
//!
//! A gate before Prometheus fails half of the requests before each fault, so that the fault meets a half-sent stretch.
//! `TRINE_LONG=1` plays 20 minutes with 100 targets, ten kills and the default delay.
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use reqwest::Method;
use serde_json::json;
use trine_store::model::STALE_NAN_BITS;
use trine_store::model::signal::key_hash;
use trine_test_kit::mock::reply;
use trine_test_kit::{Cluster, Http, Mock, now_ms, own_address, until};

use super::{HEADERS, samples, set, values};
use crate::peers::scraping::{config_file, page, until_up, write};
use crate::peers::{admin, prometheus, settled_cluster};

const TIMEOUT: Duration = Duration::from_secs(240);
/// The results of the second group are older than the short form's delay.
const RULES: &str = "groups:
- {name: now, rules: [{record: 'orders:sum', expr: 'sum by (item) (orders_total)'}, {alert: Up, expr: 'up == 1'}]}
- {name: offset, query_offset: 6s, rules: [{record: 'up:count', expr: 'count(up)'}]}
";

struct Shape {
    targets: usize,
    interval_s: u64,
    delay_s: u64,
    kills: usize,
    outage_s: u64,
    duration_s: u64,
}

#[derive(Default)]
struct Gate {
    is_half_closed: AtomicBool,
    failed: AtomicU64,
    /// Requests that Prometheus has refused, because it had one of their samples.
    refused: AtomicU64,
}

#[tokio::test]
async fn prometheus_ends_with_exactly_the_samples_of_the_cluster() {
    play(false).await;
}

#[tokio::test]
async fn prometheus_ends_with_the_samples_of_series_that_relabelling_joins() {
    play(true).await;
}

async fn play(drops_pod: bool) {
    let shape = match std::env::var_os("TRINE_LONG") {
        Some(_) => Shape { targets: 100, interval_s: 5, delay_s: 60, kills: 10, outage_s: 300, duration_s: 1200 },
        None => Shape { targets: 8, interval_s: 1, delay_s: 3, kills: 3, outage_s: 10, duration_s: 0 },
    };
    let dir = tempfile::tempdir().unwrap();
    let [file, empty, rules] = ["prometheus.yml", "empty.yml", "rules.yml"].map(|name| dir.path().join(name));
    [(&file, ""), (&empty, ""), (&rules, RULES)].into_iter().for_each(|(path, text)| write(path, text));
    let mut cluster = settled_cluster(&[&config_file(&file)]).await;
    set(&cluster, json!({"remote_write.delay": format!("{}s", shape.delay_s)})).await;
    let address = own_address();
    let start_receiver = || prometheus::start(&empty, address, dir.path(), &["--web.enable-remote-write-receiver"]);
    let mut program = start_receiver();
    let receiver = Http::new(&format!("http://{address}"));
    let gate = Arc::new(Gate::default());
    let proxy = gate.before(&receiver);
    // One series of each page ends every few seconds.
    let shop = Mock::start(|_| {
        let items = (0..40).chain([now_ms() / 7000]);
        let orders = items.map(|item| format!("orders_total{{item=\"{item}\"}} {}\n", now_ms() % 9973 + item));
        page(&format!("{}load{{pod=\"{}\"}} {}\n", orders.collect::<String>(), now_ms() / 2000, now_ms() % 9973))
    });
    write(&file, &config(&shape, shape.targets + 1, &shop, &proxy, drops_pod));
    let start_ms = now_ms();
    until_up(&cluster.http, shape.targets + 1).await;
    write(&file, &config(&shape, shape.targets, &shop, &proxy, drops_pod));
    until_sent(&cluster, now_ms()).await;

    for round in 0..shape.kills {
        gate.cut_a_stretch().await;
        none_is_late_or_lost(&cluster).await;
        cluster.crash_one(round % 3, async { gate.is_half_closed.store(false, Relaxed) }).await;
        cluster.settle().await;
    }
    gate.cut_a_stretch().await;
    let split =
        admin(&cluster.http, "", Method::POST, "/admin/v1/operations", json!({"kind": "split", "shard": 1})).await;
    until("the end of the split", TIMEOUT, || async {
        let now =
            cluster.http.try_json(&format!("/admin/v1/operations/{}", split["id"].as_str().unwrap()), &[]).await?;
        if now["state"] == "done" { Ok(()) } else { Err(now.to_string()) }
    })
    .await;
    gate.is_half_closed.store(false, Relaxed);
    program.stop().await;
    tokio::time::sleep(Duration::from_secs(shape.outage_s)).await;
    let behind = of_all(&cluster, "trine_remote_write_behind_seconds").await;
    assert!(!behind.is_empty() && behind.iter().all(|seconds| *seconds >= shape.outage_s as f64), "{behind:?}");
    let _program = start_receiver();

    let end_ms = now_ms().max(start_ms + 1000 * shape.duration_s as i64);
    until_sent(&cluster, end_ms).await;
    none_is_late_or_lost(&cluster).await;
    let ours = samples(&cluster.http, end_ms, Some("cluster=eu "), drops_pod.then_some("pod")).await;
    let theirs = samples(&receiver, end_ms, None, None).await;
    for labels in ours.keys().chain(theirs.keys()) {
        assert_eq!(ours.get(labels), theirs.get(labels), "{labels}");
    }
    let has_name = |name| ours.keys().any(|labels| labels.contains(name));
    assert!(["orders:sum", "up:count", "ALERTS"].into_iter().all(has_name));
    assert!(ours.values().flatten().any(|(_, bits)| *bits == STALE_NAN_BITS));
    assert!(gate.refused.load(Relaxed) > 0, "no stretch was repeated");
    println!("{} samples in {} series are equal", ours.values().flatten().count(), ours.len());
}

fn config(shape: &Shape, targets: usize, shop: &Mock, proxy: &Mock, drops_pod: bool) -> String {
    let groups: Vec<_> =
        (0..targets).map(|n| json!({"targets": [shop.address], "labels": {"n": n.to_string()}})).collect();
    let interval = format!("{}s", shape.interval_s);
    let queue = json!({"batch_send_deadline": "3s", "max_samples_per_send": 3 * shape.targets, "max_backoff": "1s"});
    let rules = if drops_pod { json!([{"action": "labeldrop", "regex": "pod"}]) } else { json!([]) };
    let url = format!("{}/api/v1/write", proxy.url);
    let config = json!({
        "global": {"scrape_interval": interval, "evaluation_interval": interval, "external_labels": {"cluster": "eu"}},
        "rule_files": ["rules.yml"],
        "scrape_configs": [{"job_name": "shop", "static_configs": groups}],
        "remote_write": [{"url": url, "queue_config": queue, "write_relabel_configs": rules}],
    });
    config.to_string()
}

impl Gate {
    fn before(self: &Arc<Self>, receiver: &Http) -> Mock {
        // The mock has a runtime of its own, so it needs its own connections.
        let (gate, receiver) = (self.clone(), Http::new(receiver.base()));
        Mock::start_at(own_address(), move |request| {
            let (gate, receiver) = (gate.clone(), receiver.clone());
            async move {
                if gate.is_half_closed.load(Relaxed) && key_hash("", &request.body).is_multiple_of(2) {
                    gate.failed.fetch_add(u64::from(request.header("retry-attempt") == "4"), Relaxed);
                    return reply(503, &[], "closed");
                }
                let Ok(answer) = receiver.try_post(&request.path, &HEADERS, request.body.to_vec()).await else {
                    return reply(502, &[], "down");
                };
                gate.refused.fetch_add(u64::from(answer.status == 400), Relaxed);
                reply(answer.status, &[], answer.body)
            }
        })
    }

    /// Returns once a request has failed several times. The other requests of its stretch have passed by then.
    async fn cut_a_stretch(&self) {
        self.failed.store(0, Relaxed);
        self.is_half_closed.store(true, Relaxed);
        until("a retry", TIMEOUT, || async {
            if self.failed.load(Relaxed) > 0 { Ok(()) } else { Err("none".to_owned()) }
        })
        .await;
    }
}

async fn of_all(cluster: &Cluster, metric: &str) -> Vec<f64> {
    futures::future::join_all(cluster.nodes.iter().map(|node| values(&node.http, metric))).await.concat()
}

async fn until_sent(cluster: &Cluster, time_ms: i64) {
    tokio::time::sleep(Duration::from_millis((time_ms - now_ms()).max(0) as u64)).await;
    cluster.settle().await;
    until("the positions of all nodes", TIMEOUT, || async {
        let sent = of_all(cluster, "prometheus_remote_storage_queue_highest_sent_timestamp_seconds").await;
        if sent.len() == 3 && sent.iter().all(|seconds| seconds * 1000.0 > time_ms as f64) {
            Ok(())
        } else {
            Err(format!("{sent:?}"))
        }
    })
    .await;
}

async fn none_is_late_or_lost(cluster: &Cluster) {
    for metric in ["trine_remote_write_late_samples_total", "prometheus_remote_storage_samples_failed_total"] {
        assert_eq!(of_all(cluster, metric).await, [0.0; 3], "{metric}");
    }
}
