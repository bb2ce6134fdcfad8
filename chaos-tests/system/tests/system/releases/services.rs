//! Nodes of 0.3.0 and of today's build run backups, deletions, forwarding and keep rules in one cluster.
//!
//! Each release leads the metadata for one round, which has a tenant of its own. Every node leads a shard meanwhile.
use std::collections::BTreeSet;
use std::path::Path;

use prost::Message;
use serde_json::{Value, json};
use trine_protocol::remote_write::{TimeSeries, WriteRequest};
use trine_test_kit::mock::reply;
use trine_test_kit::{Http, Mock, Pairs, binary, now_ms, now_ns, until};
use xxhash_rust::xxh3::xxh3_128;

use super::TIMEOUT;
use super::kept::{Kept, Nodes};
use crate::peers::deleted_traces::until_deletions;

const DELETIONS: &str = "/trine/v1/deletions";
const RULES: &str = "/trine/v1/keep/rules";
const STREAMS: &str = r#"{app="shop"}"#;
const SETTINGS: &str = "admin settings set retention.delay=0s logs.delete_request_cancel_period=0s \
                        remote_write.enabled=true remote_write.delay=2s";
const TENANTS: [&str; 2] = ["first", "second"];
/// Groups that stay. The keep rule copies all groups but `plain`.
const LEFT: [&str; 2] = ["kept", "plain"];
/// Groups that are deleted through a node of 0.3.0, and through one of today.
const DELETED: [&str; 2] = ["old", "today"];
/// Series, streams and traces of each group. They spread over the shards.
const GROUP_SIZE: usize = 16;
/// Forwarded samples lie so far ahead, so that a slow write does not make them late.
const AHEAD_MS: i64 = 10_000;

#[tokio::test]
async fn both_releases_back_up_delete_forward_and_keep_under_either_leader() {
    let Some(kept) = Kept::of_third_release() else { return };
    let (old, today) = (kept.binary(), binary());
    let receiver = Mock::start(|_| reply(204, &[], ""));
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("prometheus.yml");
    let entry = json!({"url": format!("{}/write", receiver.url), "queue_config": {"batch_send_deadline": "1s"}});
    std::fs::write(&file, json!({"remote_write": [entry]}).to_string()).unwrap();
    let backup_dir = tempfile::tempdir().unwrap();
    let backups = backup_dir.path().display();
    let config_file = format!("prometheus.config_file={file:?}");
    let mut nodes = Nodes::found_with(&[&today, &old, &old], &[&config_file, "metrics.admin_api=true"]);
    nodes.wait_level(kept.level).await;
    let first = nodes.http(1);
    until("the settings", TIMEOUT, || first.try_json("/admin/v1/settings", &[])).await;
    nodes.run(SETTINGS).unwrap();

    // The release that leads already begins, which saves a restart.
    let turns = if nodes.runs(leader(&nodes).await, &old) { [&old, &today] } else { [&today, &old] };
    for (round, tenant) in TENANTS.into_iter().enumerate() {
        let leader = give_lead_to(&mut nodes, turns[round]).await;
        println!("tenant {tenant}: node-{leader} leads with {}", turns[round].display());
        let http = nodes.http(leader);
        write_series(&http, "default", tenant, now_ms() + AHEAD_MS).await;
        for group in LEFT.into_iter().chain(DELETED) {
            write_group(&http, tenant, group).await;
        }
        keep(&nodes, tenant).await;
        for (binary, group) in [&old, &today].into_iter().zip(DELETED) {
            let node = (1..=3).find(|node| nodes.runs(*node, binary)).unwrap();
            delete(&nodes.http(node), tenant, group).await;
        }
        for http in nodes.all_http() {
            shows(&http, tenant, &LEFT).await.unwrap();
        }
        until_removed(&http, tenant).await;
        nodes.run(&format!("backup create --to {backups}")).unwrap();
        until_forwarded(&receiver, tenant).await;
    }

    // The archive would have the cut-offs below, and a restore would repeat them.
    nodes.run("backup stop").unwrap();
    // Queries read the kept copies only once the originals have expired.
    nodes.run("admin settings set retention.traces=2h retention.logs=2h").unwrap();
    until_shown(&nodes, &["kept"]).await;
    nodes.run("admin ledger --verify").unwrap();
    drop(nodes);

    let restored = Nodes::found(&[&old]);
    restored.run(&format!("backup verify --from {backups}")).unwrap();
    restored.run(&format!("backup restore --from {backups}")).unwrap();
    until_shown(&restored, &LEFT).await;
}

async fn leader(nodes: &Nodes) -> usize {
    until("a leader of the metadata", TIMEOUT, || nodes.metadata_leader()).await
}

/// Returns the metadata's leader, once it runs `binary` in a settled cluster. The other release keeps a node.
async fn give_lead_to(nodes: &mut Nodes, binary: &Path) -> usize {
    for _ in 0..5 {
        nodes.settle().await;
        let leader = leader(nodes).await;
        if nodes.runs(leader, binary) {
            return leader;
        }
        // A stopping leader hands over to either follower, so both need the binary.
        if let Some(node) = (1..=3).find(|node| *node != leader && !nodes.runs(*node, binary)) {
            nodes.replace(node, binary).await;
        }
        nodes.restart(leader).await;
    }
    panic!("no node with {} has become the leader", binary.display());
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

async fn get(http: &Http, tenant: &str, path: &str, query: &Pairs<'_>) -> Result<Value, String> {
    let headers = [("x-scope-orgid", tenant), ("x-trine-strict", "true")];
    Ok(http.get_with(path, query, &headers).await.success()?.json())
}

async fn post(http: &Http, tenant: &str, path: &str, body: Value) {
    let headers = [("content-type", "application/json"), ("x-scope-orgid", tenant)];
    if let Err(error) = http.post(path, &headers, body.to_string().into_bytes()).await.success() {
        panic!("{}{path} {body}: {error}", http.base());
    }
}

/// The value of each series is its number.
async fn write_series(http: &Http, tenant: &str, group: &str, time_ms: i64) {
    let series = |n: usize| {
        TimeSeries::of(&[("__name__", "orders"), ("lot", group), ("n", n.to_string().as_str())], n as f64, time_ms)
    };
    let request = WriteRequest::of((0..GROUP_SIZE).map(series).collect());
    let body = snap::raw::Encoder::new().compress_vec(&request.encode_to_vec()).unwrap();
    http.post("/api/v1/write", &[("x-scope-orgid", tenant)], body).await.success().unwrap();
}

/// Writes series, and traces with one line each. The traces are old enough for keep rules.
async fn write_group(http: &Http, tenant: &str, group: &str) {
    write_series(http, tenant, group, now_ms() - 60_000).await;
    let time = (now_ns() - 4 * 3600 * 1_000_000_000).to_string();
    let (mut spans, mut streams) = (Vec::new(), Vec::new());
    for n in 0..GROUP_SIZE {
        let id = format!("{:032x}", xxh3_128(format!("{group}{n}").as_bytes()));
        spans.push(json!({"traceId": id, "spanId": "a".repeat(16), "name": group,
            "startTimeUnixNano": time, "endTimeUnixNano": time}));
        streams.push(json!({"stream": {"app": "shop", "lot": group, "n": n.to_string()},
            "values": [[time, group, {"trace_id": id}]]}));
    }
    post(http, tenant, "/v1/traces", json!({"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]})).await;
    post(http, tenant, "/loki/api/v1/push", json!({"streams": streams})).await;
}

/// Each node learns of the end of the pass from the other two.
async fn keep(nodes: &Nodes, tenant: &str) {
    let rule = json!({"name": "most", "traces": r#"{ name != "plain" }"#, "with_logs": STREAMS, "force": true});
    post(&nodes.http(1), tenant, RULES, rule).await;
    for http in nodes.all_http() {
        until("the end of the pass", TIMEOUT, || async {
            let list = get(&http, tenant, RULES, &[]).await?;
            if list["rules"][0]["progress"].as_f64() == Some(1.0) { Ok(()) } else { Err(list.to_string()) }
        })
        .await;
    }
}

async fn delete(http: &Http, tenant: &str, group: &str) {
    until_deletions(http).await;
    for (signal, label) in [("metrics", "lot"), ("logs", "lot"), ("traces", "name")] {
        post(http, tenant, DELETIONS, json!({"signal": signal, "query": format!("{{{label}={group:?}}}")})).await;
    }
}

async fn until_removed(http: &Http, tenant: &str) {
    until("the end of the deletions of lines and traces", TIMEOUT, || async {
        let list = get(http, tenant, DELETIONS, &[]).await?;
        let all = items(&list["deletions"]);
        let are_removed = all.len() >= 2 * DELETED.len() && all.iter().all(|deletion| deletion["state"] == "removed");
        if are_removed { Ok(()) } else { Err(list.to_string()) }
    })
    .await;
}

async fn until_forwarded(receiver: &Mock, group: &str) {
    until("all samples at the receiver", TIMEOUT, || async {
        let mut values = BTreeSet::new();
        for request in receiver.requests() {
            let body = snap::raw::Decoder::new().decompress_vec(&request.body).unwrap();
            let mut all = WriteRequest::decode(&body[..]).unwrap().timeseries;
            all.retain(|series| series.labels.iter().any(|label| label.value == group));
            values.extend(all.iter().flat_map(|series| &series.samples).map(|sample| sample.value as usize));
        }
        if values.iter().copied().eq(0..GROUP_SIZE) { Ok(()) } else { Err(format!("{group}: {values:?}")) }
    })
    .await;
}

async fn until_shown(nodes: &Nodes, groups: &[&str]) {
    for http in nodes.all_http() {
        for tenant in TENANTS {
            until("the data that is left", TIMEOUT, || shows(&http, tenant, groups)).await;
        }
    }
}

/// Fails unless a node shows exactly the series of [`LEFT`], and the lines and traces of some sorted groups.
async fn shows(http: &Http, tenant: &str, groups: &[&str]) -> Result<(), String> {
    let [start, end] = [-6 * 3600, 0].map(|s| (now_ms() / 1000 + s).to_string());
    let search =
        |name: &'static str, text: &'static str| [(name, text), ("start", &*start), ("end", &*end), ("limit", "300")];
    let series = get(http, tenant, "/api/v1/query", &[("query", "last_over_time(orders[1h])")]).await?;
    let streams = get(http, tenant, "/loki/api/v1/query_range", &search("query", STREAMS)).await?;
    let traces = get(http, tenant, "/api/search", &search("q", "{}")).await?;
    let lines: Value =
        items(&streams["data"]["result"]).iter().flat_map(|one| items(&one["values"])).cloned().collect();
    for (what, list, pointer, groups) in [
        ("series", &series["data"]["result"], "/metric/lot", &LEFT[..]),
        ("lines", &lines, "/1", groups),
        ("traces", &traces["traces"], "/rootTraceName", groups),
    ] {
        let mut found: Vec<Option<&str>> = items(list).iter().map(|item| item.pointer(pointer)?.as_str()).collect();
        found.sort_unstable();
        if !found.into_iter().eq(groups.iter().flat_map(|group| [Some(*group); GROUP_SIZE])) {
            return Err(format!("{}, tenant {tenant}: the {what} are not those of {groups:?}: {list}", http.base()));
        }
    }
    Ok(())
}
