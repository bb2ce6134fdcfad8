//! Keep rules through kills, splits, stops and outages: after the expiry, exactly the matching traces and their lines remain.
mod operations;
mod shop;

use std::ops::Range;

use serde_json::{Value, json};
use trine_test_kit::{Cluster, ClusterBuilder, now_ns, until};

use self::shop::{MINUTE_NS, SELECTOR, Shop, id_of, items, span};
use super::backups::{TIMEOUT, behind_a_proxy, nodes};
use super::store::Store;
use super::tier::begin;
use crate::backup::{document, trine};
use crate::harness::cold::{enable, evict_all};
use crate::harness::faketime::with_faketime;
use crate::peers::deleted_traces::until_deletions;

const RULES: &str = "/trine/v1/keep/rules";
const ERRORS: &str = "{ status = error }";
const EXPIRE: &str = "admin settings set retention.traces=2h retention.logs=2h";
const HOUR_NS: i64 = 60 * MINUTE_NS;

async fn started(nodes: ClusterBuilder) -> (Cluster, Shop) {
    let cluster = nodes.settings(&["cluster.shards=2"]).start().await;
    cluster.settle().await;
    until("the settings", TIMEOUT, || async { cluster.http.try_json("/admin/v1/settings", &[]).await }).await;
    trine(&cluster, "admin settings set retention.delay=0s query.across_signals=false", 0, &[]).await;
    let shop = Shop { http: cluster.http.clone(), tenant: "a" };
    (cluster, shop)
}

async fn add_rule(shop: &Shop, name: &str, traces: &str) {
    shop.post(RULES, json!({"name": name, "traces": traces, "with_logs": SELECTOR, "force": true})).await;
}

async fn until_rules(shop: &Shop, what: &str, passes: impl Fn(&Value) -> bool) {
    until(what, TIMEOUT, || async {
        let list = shop.get(RULES, &[]).await?;
        let rules = items(&list["rules"]);
        if !rules.is_empty() && rules.iter().all(&passes) { Ok(()) } else { Err(list.to_string()) }
    })
    .await;
}

async fn until_copied(shop: &Shop) {
    until_rules(shop, "the end of the pass", |rule| rule["progress"].as_f64() == Some(1.0)).await;
}

async fn until_expired(shop: &Shop, traces: Range<i64>) {
    until("only the kept traces", TIMEOUT, || shop.has_only_failed(traces.clone())).await;
}

/// Bytes of the blocks of lines and spans, local or cold.
async fn block_bytes(cluster: &Cluster) -> Result<u64, String> {
    let blocks = cluster.http.try_json("/admin/v1/blocks", &[]).await?;
    let windows = items(&blocks["shards"]).iter().flat_map(|shard| items(&shard["windows"]));
    let bytes =
        windows.filter(|window| window["signal"] != "metrics").filter_map(|window| window["bytes"].as_u64()).sum();
    if items(&blocks["silent_shards"]).is_empty() { Ok(bytes) } else { Err(blocks.to_string()) }
}

async fn until_shrunk(cluster: &Cluster, before: u64) {
    until("blocks with 4 % of their bytes", TIMEOUT, || async {
        let after = block_bytes(cluster).await?;
        if after * 25 <= before { Ok(()) } else { Err(format!("{after} of {before}")) }
    })
    .await;
}

/// Counts the `bytes` or the `failures` of the reads from the bucket.
async fn reads(cluster: &Cluster, what: &str) -> u64 {
    let series = format!("trine_object_store_{what}_total{{operation=\"read\"}} ");
    let page = cluster.http.get("/metrics", &[]).await.text();
    let value = page.lines().find_map(|line| line.strip_prefix(&series));
    value.map_or(0, |value| value.parse::<f64>().unwrap() as u64)
}

/// Half of the traces are in blocks. The others are in heads, so they will share their blocks with the copies.
async fn blocks_shrink(nodes: ClusterBuilder, has_bucket: bool) {
    let (cluster, shop) = started(nodes).await;
    let seal = async || if has_bucket { drop(evict_all(&cluster.http).await) } else { cluster.flush().await };
    if has_bucket {
        begin(&cluster).await;
    }
    shop.fill(0..2_500, now_ns() - 40 * HOUR_NS).await;
    seal().await;
    shop.fill(2_500..5_000, now_ns() - 4 * HOUR_NS).await;
    add_rule(&shop, "errors", ERRORS).await;
    until_copied(&shop).await;
    seal().await;
    let before = block_bytes(&cluster).await.unwrap();
    assert!(before > 3 << 20, "{before}");
    let read_before = reads(&cluster, "bytes").await;
    trine(&cluster, EXPIRE, 0, &[]).await;
    until_shrunk(&cluster, before).await;
    let read = reads(&cluster, "bytes").await - read_before;
    assert!((read > 0) == has_bucket && read < before / 5, "the expiry has read {read} of {before} bytes");
    until_expired(&shop, 0..5_000).await;
}

#[tokio::test]
async fn local_blocks_shrink_to_the_kept_traces() {
    blocks_shrink(Cluster::builder(1), false).await;
}

#[tokio::test]
async fn cold_blocks_shrink_to_the_kept_traces() {
    let store = Store::start();
    blocks_shrink(nodes(1, &store.config), true).await;
}

/// The second half of the traces is too new for the rules at the stop, and far beyond the retention at the start.
async fn catches_up(has_bucket: bool) {
    // A store would refuse the signatures of such clocks.
    let bucket = tempfile::tempdir().unwrap();
    let url = format!("object_store.url=file://{}", bucket.path().display());
    let nodes = with_faketime(Cluster::builder(3)).env("FAKETIME", "-5d");
    let (mut cluster, shop) = started(if has_bucket { nodes.settings(&[&url]) } else { nodes }).await;
    let then_ns = now_ns() - 5 * 24 * HOUR_NS;
    shop.fill(0..500, then_ns - 85 * MINUTE_NS).await;
    cluster.flush().await;
    shop.fill(500..1_000, then_ns - 40 * MINUTE_NS).await;
    let spans = shop.failed_spans(0..1_000).await;
    if has_bucket {
        enable(&cluster).await;
        evict_all(&cluster.http).await;
    }
    add_rule(&shop, "errors", ERRORS).await;
    add_rule(&shop, "overlap", "{ status = error } && { status = unset }").await;
    trine(&cluster, EXPIRE, 0, &[]).await;
    trine(&cluster, "admin split 0", 0, &[]).await;
    for n in 0..3 {
        cluster.command(n).environment.retain(|(name, _)| name != "LD_PRELOAD");
    }
    cluster.crash().await;
    trine(&cluster, "admin expiry confirm-time", 0, &[]).await;
    // Each node leads a shard, or comes to lead one meanwhile.
    for n in [1, 0] {
        cluster.crash_one(n, async {}).await;
    }
    trine(&cluster, "admin split 1", 0, &[]).await;
    until_expired(&shop, 0..1_000).await;
    assert_eq!(shop.failed_spans(0..1_000).await, spans);
    trine(&cluster, "admin ledger --verify", 0, &[]).await;
}

#[tokio::test]
async fn a_stopped_cluster_catches_up_through_kills_and_splits() {
    catches_up(false).await;
}

#[tokio::test]
async fn a_stopped_cluster_catches_up_from_a_bucket_through_kills_and_splits() {
    catches_up(true).await;
}

#[tokio::test]
async fn a_failing_rule_holds_the_cut_offs_of_its_tenant_and_stops_no_other() {
    let (store, proxy) = behind_a_proxy();
    let (mut cluster, shop) = started(nodes(1, &store.config)).await;
    begin(&cluster).await;
    shop.fill(0..1_000, now_ns() - 40 * HOUR_NS).await;
    evict_all(&cluster.http).await;
    proxy.faults().outage = Some("objects/");
    let other = Shop { tenant: "b", ..shop.clone() };
    other.fill(0..200, now_ns() - 4 * HOUR_NS).await;
    add_rule(&shop, "errors", ERRORS).await;
    add_rule(&other, "errors", ERRORS).await;
    trine(&cluster, EXPIRE, 0, &[]).await;
    cluster.crash().await;
    until_expired(&other, 0..200).await;
    until_rules(&shop, "the error", |rule| rule["error"].as_str().is_some_and(|error| error.contains("bucket"))).await;
    let operations = cluster.http.json("/admin/v1/operations", &[]).await;
    let pass = items(&operations["operations"]).iter().find(|operation| operation["keep_rule"] == "a/errors");
    assert!(pass.is_some_and(|pass| pass["state"] == "running" && pass["done_percent"] == 0), "{operations}");
    let page = cluster.http.get("/metrics", &[]).await.text();
    let delay = page.lines().find(|line| line.starts_with("trine_keep_delay_seconds") && line.contains("\"a\""));
    assert!(delay.is_some_and(|line| !line.ends_with(" 0")), "{delay:?}");

    proxy.faults().outage = None;
    until_expired(&shop, 0..1_000).await;
    cluster.settle().await;
}

/// The outage keeps the pass open, so the faults are sure to meet it.
#[tokio::test]
async fn an_open_pass_outlives_a_split_and_its_leaders() {
    let (store, proxy) = behind_a_proxy();
    let (mut cluster, shop) = started(nodes(3, &store.config)).await;
    begin(&cluster).await;
    shop.fill(0..1_000, now_ns() - 40 * HOUR_NS).await;
    evict_all(&cluster.http).await;
    proxy.faults().outage = Some("objects/");
    add_rule(&shop, "errors", ERRORS).await;
    trine(&cluster, EXPIRE, 0, &[]).await;
    trine(&cluster, "admin split 0", 0, &[]).await;
    cluster.crash_one(1, async {}).await;
    let list = shop.get(RULES, &[]).await.unwrap();
    assert!(list["rules"][0]["progress"].as_f64().unwrap() < 1.0, "{list}");
    cluster.kill(2);
    proxy.faults().outage = None;
    until_expired(&shop, 0..1_000).await;
    assert_eq!(shop.failed_spans(0..1_000).await.len(), 40);
}

/// The spans and the lines that the shards have stored for a tenant's companion.
async fn copies(shop: &Shop) -> [u64; 2] {
    let ledger = shop.http.json("/admin/v1/ledger", &[]).await;
    let rows = items(&ledger["facts"]).iter().filter(|row| row["tenant"] == format!("{}~kept", shop.tenant));
    ["traces", "logs"].map(|signal| {
        rows.clone().filter(|row| row["signal"] == signal).filter_map(|row| row["applied"].as_u64()).sum()
    })
}

#[tokio::test]
async fn a_window_with_more_traces_than_a_batch_is_copied_once() {
    let (cluster, shop) = started(Cluster::builder(1)).await;
    let time_ns = now_ns() - 3 * HOUR_NS;
    for first in (0..55_000_i64).step_by(5_000) {
        let traces = first..first + 5_000;
        shop.push_spans(traces.clone().map(|trace| span(trace, 0, time_ns))).await;
        shop.push_lines("cart", traces.step_by(10).map(|trace| (trace, time_ns, trace.to_string()))).await;
    }
    shop.push_spans((1..=10_000).map(|number| span(0, number, time_ns))).await;
    cluster.flush().await;
    add_rule(&shop, "all", "{}").await;
    until_copied(&shop).await;
    assert_eq!(copies(&shop).await, [65_000, 5_500]);
}

#[tokio::test]
async fn a_share_keeps_whole_traces_with_the_lines_that_a_parser_finds() {
    let (cluster, shop) = started(Cluster::builder(1)).await;
    let time_ns = now_ns() - 3 * HOUR_NS;
    // The second span is too new for any window.
    for (number, time_ns) in [(0, time_ns), (1, now_ns() - MINUTE_NS)] {
        shop.push_spans((0..2_000).map(|trace| span(trace, number, time_ns))).await;
        cluster.flush().await;
    }
    let values: Value =
        (0..2_000).map(|trace| json!([time_ns.to_string(), format!("traceID={}", id_of(trace))])).collect();
    shop.post("/loki/api/v1/push", json!({"streams": [{"stream": {"namespace": "shop"}, "values": values}]})).await;
    shop.post(RULES, json!({"name": "some", "traces": "{}", "share": 0.1, "with_logs": format!("{SELECTOR} | logfmt"), "force": true})).await;
    until_copied(&shop).await;
    let [spans, lines] = copies(&shop).await;
    assert!((150..250).contains(&lines) && spans == 2 * lines, "{spans} {lines}");
}

#[tokio::test]
async fn copies_of_deleted_data_stay_hidden_until_a_cancellation() {
    let (cluster, shop) = started(Cluster::builder(1)).await;
    shop.fill(0..100, now_ns() - 4 * HOUR_NS).await;
    until_deletions(&cluster.http).await;
    let mut receipts = Vec::new();
    for what in ["traces {status=error}", "logs {namespace=`shop`}"] {
        receipts.push(document(&cluster, &format!("delete {what} --tenant a")).await);
    }
    add_rule(&shop, "errors", ERRORS).await;
    until_copied(&shop).await;
    trine(&cluster, EXPIRE, 0, &[]).await;
    until_expired(&shop, 0..0).await;
    for receipt in receipts {
        trine(&cluster, &format!("delete cancel {} --tenant a", receipt["id"].as_str().unwrap()), 0, &[]).await;
    }
    until_expired(&shop, 0..100).await;
}
