//! The setting `zones.traffic` on three nodes in three zones (ADR 0074).
use std::time::Duration;

use serde_json::{Value, json};
use trine_test_kit::{Cluster, Http, now_ns, until};

use super::settings::wait_settings;

const TIMEOUT: Duration = Duration::from_secs(60);
/// The kit's number. The streams of a push reach each shard.
pub(super) const SHARDS: f64 = 4.0;
const STREAMS: usize = 32;
/// Bytes before compression by which a node's traffic is judged. Pulses are a small part of them.
const JUDGED_BYTES: f64 = 64_000.0;
const TRAFFIC: [&str; 2] = ["trine_peer_sent_bytes_total", "trine_peer_sent_plain_bytes_total"];
const BLOCKS: [&str; 4] = [
    r#"trine_store_new_blocks_total{origin="written"}"#,
    r#"trine_store_new_blocks_total{origin="fetched"}"#,
    r#"trine_store_new_blocks_total{origin="late"}"#,
    r#"trine_store_new_blocks_total{origin="refused"}"#,
];

/// Sends 16 KB of lines that compress well, without a retry.
pub(super) async fn push(http: &Http) {
    let line = "a line that repeats itself ".repeat(19);
    let stream = |n: usize| json!({"stream": {"app": format!("a{n}")}, "values": [[now_ns().to_string(), line]]});
    let body = json!({"streams": (0..STREAMS).map(stream).collect::<Vec<Value>>()}).to_string();
    let reply = http.post("/loki/api/v1/push", &[("content-type", "application/json")], body.into()).await;
    assert_eq!(reply.status, 204, "{}", reply.text());
}

/// Returns the status and the text of the answer to a change of one setting.
pub(super) async fn change(cluster: &Cluster, name: &str, value: &str) -> (u16, String) {
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let request = client.patch(format!("{}/admin/v1/settings", cluster.url)).header("content-type", "application/json");
    let reply = request.body(json!({"settings": {name: value}}).to_string()).send().await.unwrap();
    let status = reply.status().as_u16();
    (status, reply.text().await.unwrap())
}

async fn set_traffic(cluster: &Cluster, value: &str) {
    let (status, text) = change(cluster, "zones.traffic", value).await;
    assert!((200..300).contains(&status), "{value}: {status} {text}");
}

/// Reads some series of each node.
pub(super) async fn read<const N: usize>(nodes: &[Http], series: [&str; N]) -> Vec<[f64; N]> {
    let mut values = Vec::new();
    for http in nodes {
        let page = http.get("/metrics", &[]).await.text();
        let value = |name: &str| -> f64 {
            let text = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
            text.unwrap_or_else(|| panic!("{name} is not in:\n{page}")).parse().unwrap()
        };
        values.push(series.map(value));
    }
    values
}

/// Waits until the rise of some series since `before` is large enough on each node, and returns it.
async fn rise<const N: usize>(
    nodes: &[Http],
    series: [&str; N],
    before: &[[f64; N]],
    is_enough: fn(&[f64; N]) -> bool,
) -> Vec<[f64; N]> {
    until(&format!("a rise of {series:?}"), TIMEOUT, || async move {
        let now = read(nodes, series).await;
        let rises: Vec<[f64; N]> =
            now.iter().zip(before).map(|(now, before)| std::array::from_fn(|i| now[i] - before[i])).collect();
        if rises.iter().all(is_enough) { Ok(rises) } else { Err(format!("{rises:?}")) }
    })
    .await
}

/// Waits until the traffic of each node with a label `zone` has the effect of a value. A writer must run meanwhile.
pub(crate) async fn until_applied(nodes: &[Http], zone: &str, value: &str) {
    let series = TRAFFIC.map(|name| format!(r#"{name}{{zone="{zone}"}}"#));
    let traffic = series.each_ref().map(String::as_str);
    until(&format!("the effect of {value}"), TIMEOUT, || async move {
        let before = read(nodes, traffic).await;
        let rises = rise(nodes, traffic, &before, |bytes| bytes[1] >= JUDGED_BYTES).await;
        let has_effect = |bytes: &[f64; 2]| {
            let share = bytes[0] / bytes[1];
            if value == "plain" { share > 0.9 } else { share < 0.33 }
        };
        if rises.iter().all(has_effect) { Ok(()) } else { Err(format!("sent and plain bytes: {rises:?}")) }
    })
    .await;
}

/// Runs `work` beside a client that pushes to the nodes in turn.
pub(crate) async fn under_writes(nodes: &[Http], work: impl Future<Output = ()>) {
    let writes = async {
        for http in nodes.iter().cycle() {
            push(http).await;
        }
    };
    tokio::select! {
        () = writes => unreachable!("the writes have no end"),
        () = work => {}
    }
}

/// Seals heads that are worth a fetch. Returns the number of blocks for which a follower has asked its leader.
async fn blocks_asked_for(cluster: &Cluster, nodes: &[Http]) -> f64 {
    for _ in 0..40 {
        push(&cluster.http).await;
    }
    let before = read(nodes, BLOCKS).await;
    cluster.flush().await;
    let rises = rise(nodes, BLOCKS, &before, |blocks| blocks.iter().sum::<f64>() >= SHARDS).await;
    rises.iter().flat_map(|blocks| &blocks[1..]).sum()
}

#[tokio::test]
async fn the_traffic_between_zones_follows_its_setting_without_a_failed_write_or_an_election() {
    let cluster = Cluster::builder(3).in_own_zones().start().await;
    let nodes: Vec<Http> = cluster.nodes.iter().map(|node| node.http.clone()).collect();
    cluster.settle().await;
    wait_settings(&cluster).await;
    // A planned move of a leader would raise a term, too. A new node refuses changes until it knows the others' clocks.
    until("the balancer is off", TIMEOUT, || async {
        let (status, text) = change(&cluster, "balance.mode", "off").await;
        if (200..300).contains(&status) { Ok(()) } else { Err(text) }
    })
    .await;

    let (status, text) = change(&cluster, "zones.traffic", "gzip").await;
    assert!(status == 400 && text.contains("plain, compressed, least"), "{status} {text}");

    // The default compresses, and followers fetch blocks.
    under_writes(&nodes, until_applied(&nodes, "other", "compressed")).await;
    assert!(blocks_asked_for(&cluster, &nodes).await > 0.0);

    let terms = read(&nodes, ["trine_raft_terms_total"]).await;
    under_writes(&nodes, async {
        // Each change replaces the connections.
        for value in ["plain", "compressed", "plain", "least"].repeat(5) {
            set_traffic(&cluster, value).await;
            until_applied(&nodes, "other", value).await;
        }
    })
    .await;
    assert_eq!(read(&nodes, ["trine_raft_terms_total"]).await, terms);

    assert_eq!(blocks_asked_for(&cluster, &nodes).await, 0.0, "with `least`, each replica writes its own blocks");
}
