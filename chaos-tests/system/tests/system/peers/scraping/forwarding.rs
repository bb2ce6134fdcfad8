//! `remote_write` of a cluster: the content of its requests, and its way through faults.
mod entries;
mod faults;
mod order;

use std::collections::{BTreeMap, BTreeSet};

use reqwest::Method;
use serde_json::{Value, json};
use trine_protocol::remote_read::{LabelMatcher, Query, ReadRequest, ReadResponse};
use trine_store::model::STALE_NAN_BITS;
use trine_test_kit::{Cluster, Http};

use crate::peers::{admin, until_settings};

const HEADERS: [(&str, &str); 2] = [("content-type", "application/x-protobuf"), ("content-encoding", "snappy")];

async fn set(cluster: &Cluster, settings: Value) {
    until_settings(cluster).await;
    admin(&cluster.http, "", Method::PATCH, "/admin/v1/settings", json!({"settings": settings})).await;
}

/// The values of all series of one of a node's own metrics.
async fn values(node: &Http, metric: &str) -> Vec<f64> {
    let page = node.get("/metrics", &[]).await.text();
    let lines = page.lines().filter(|line| line.split(['{', ' ']).next() == Some(metric));
    lines.map(|line| line.rsplit(' ').next().unwrap().parse().unwrap()).collect()
}

/// Times and bits by series, with a label more or less. Remote read has the stale markers.
async fn samples(
    server: &Http,
    end_ms: i64,
    added_label: Option<&str>,
    dropped_name: Option<&str>,
) -> BTreeMap<String, Vec<(i64, u64)>> {
    let matchers = vec![LabelMatcher { kind: 2, name: "__name__".into(), value: ".+".into() }];
    let query = Query { start_timestamp_ms: end_ms - 3_600_000, end_timestamp_ms: end_ms, matchers };
    let request = ReadRequest { queries: vec![query], accepted_response_types: Vec::new() };
    let answer: ReadResponse =
        decompressed(&server.post("/api/v1/read", &HEADERS, compressed(&request)).await.success().unwrap().body);
    let mut all: BTreeMap<String, Vec<(i64, u64)>> = BTreeMap::new();
    for series in answer.results[0].timeseries.iter().filter(|series| !series.samples.is_empty()) {
        let labels = series.labels.iter().filter(|label| Some(label.name.as_str()) != dropped_name);
        let labels = labels.map(|label| format!("{}={} ", label.name, label.value));
        let labels: BTreeSet<String> = labels.chain(added_label.map(str::to_owned)).collect();
        let samples = all.entry(labels.into_iter().collect()).or_default();
        samples.extend(series.samples.iter().map(|sample| (sample.timestamp, sample.value.to_bits())));
        samples.sort_by_key(|(time_ms, bits)| (*time_ms, *bits == STALE_NAN_BITS));
        samples.dedup_by_key(|(time_ms, _)| *time_ms);
    }
    all
}

fn compressed(message: &impl prost::Message) -> Vec<u8> {
    snap::raw::Encoder::new().compress_vec(&message.encode_to_vec()).unwrap()
}

fn decompressed<M: prost::Message + Default>(body: &[u8]) -> M {
    M::decode(&*snap::raw::Decoder::new().decompress_vec(body).unwrap()).unwrap()
}
