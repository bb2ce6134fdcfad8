//! `remote_write` of a cluster: the content of its requests, and its way through faults.
mod entries;
mod faults;

use reqwest::Method;
use serde_json::{Value, json};
use trine_test_kit::{Cluster, Http};

use crate::peers::{admin, until_settings};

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

fn compressed(message: &impl prost::Message) -> Vec<u8> {
    snap::raw::Encoder::new().compress_vec(&message.encode_to_vec()).unwrap()
}

fn decompressed<M: prost::Message + Default>(body: &[u8]) -> M {
    M::decode(&*snap::raw::Decoder::new().decompress_vec(body).unwrap()).unwrap()
}
