//! Large results. Each call checks the bound of 32 KiB, and these tests check that the notable parts remain.
use prost::Message;
use serde_json::{Value, json};
use trine_protocol::remote_write::{TimeSeries, WriteRequest};
use trine_protocol::snappy;
use trine_test_kit::now_ms;

use super::answers::trace_of;
use super::{call, start};
use crate::peers::{items, text};

fn assert_accounts_for(answer: &Value, name: &str, total: usize) {
    let shown = items(&answer[name]).len();
    let note = format!("{} of {total} {name};", total - shown);
    assert!(shown > 50 && answer["left_out"].to_string().contains(&note), "{answer}");
}

#[tokio::test]
async fn a_trace_of_100_000_spans_keeps_its_failed_and_slow_paths() {
    let cluster = start().await;
    // A binary tree with one slow leaf, and a chain of 30,000 spans that ends in a failure.
    let row = |id: u64| match id {
        ..=70_000 => (id, id / 2, 0, if id == 54_321 { 900 } else { 5 }, false),
        _ => (id, id - 1, 0, 5, id == 100_000),
    };
    let trace = trace_of(&cluster, &(1..=100_000).map(row).collect::<Vec<_>>()).await;
    assert_accounts_for(&trace, "spans", 100_000);
    let names: Vec<u64> = items(&trace["spans"]).iter().map(|span| text(&span["name"]).parse().unwrap()).collect();
    assert!((0..16).map(|up| 54_321 >> up).chain(99_990..=100_000).all(|id| names.contains(&id)), "{names:?}");
}

#[tokio::test]
async fn of_10_000_series_the_highest_remain() {
    let cluster = start().await;
    let series = |n: u32| TimeSeries::of(&[("__name__", "m"), ("pod", &format!("p{n}"))], n.into(), now_ms() - 60_000);
    let body = snappy::block(&WriteRequest::of((0..10_000).map(series).collect()).encode_to_vec());
    cluster.http.post("/api/v1/write", &[("content-type", "application/x-protobuf")], body).await.success().unwrap();
    for arguments in [json!({"query": "m"}), json!({"query": "m[1h]"}), json!({"query": "m", "start": "-2m"})] {
        let answer = call(&cluster, "promql", arguments).await;
        assert_accounts_for(&answer, "series", 10_000);
        assert_eq!(answer["series"][0]["labels"]["pod"], "p9999");
        assert!(items(&answer["series"][0]["points"]).len() <= 30);
    }
    assert_accounts_for(
        &call(&cluster, "list-names", json!({"kind": "values", "label": "pod"})).await,
        "names",
        10_000,
    );
}
