//! Pushes in both of Loki's encodings.
use prost::Message;
use serde_json::{Value, json};
use trine_test_kit::Http;

use super::data::{Batch, Entry, Form, Pairs, Stream};
use crate::harness::{LokiEntry, LokiLabel, LokiPush, LokiStream, LokiTime};

/// Sends a batch, which must be accepted.
pub(crate) async fn push(server: &Http, batch: &Batch) {
    let (kind, body) = match batch.form {
        Form::Json => ("application/json", json_body(batch)),
        Form::Protobuf => ("application/x-protobuf", protobuf_body(batch)),
    };
    let reply = server.post("/loki/api/v1/push", &[("Content-Type", kind)], body).await;
    assert_eq!(reply.status, 204, "{}", reply.text());
}

fn json_body(batch: &Batch) -> Vec<u8> {
    let value = |entry: &Entry| match entry.metadata.is_empty() {
        true => json!([entry.time_ns.to_string(), entry.line]),
        false => json!([entry.time_ns.to_string(), entry.line, entry.metadata]),
    };
    let stream = |stream: &Stream| {
        let values: Vec<Value> = stream.entries.iter().map(value).collect();
        json!({"stream": stream.labels, "values": values})
    };
    json!({"streams": batch.streams.iter().map(stream).collect::<Vec<_>>()}).to_string().into_bytes()
}

fn protobuf_body(batch: &Batch) -> Vec<u8> {
    let metadata = |pairs: &Pairs| pairs.iter().map(|(n, v)| LokiLabel { name: n.clone(), value: v.clone() }).collect();
    let entry = |entry: &Entry| LokiEntry {
        timestamp: Some(LokiTime {
            seconds: entry.time_ns.div_euclid(1_000_000_000),
            nanos: entry.time_ns.rem_euclid(1_000_000_000) as i32,
        }),
        line: entry.line.clone().into_bytes(),
        structured_metadata: metadata(&entry.metadata),
    };
    let stream = |stream: &Stream| {
        let pairs: Vec<String> = stream.labels.iter().map(|(name, value)| format!("{name}={value:?}")).collect();
        LokiStream { labels: format!("{{{}}}", pairs.join(", ")), entries: stream.entries.iter().map(entry).collect() }
    };
    let push = LokiPush { streams: batch.streams.iter().map(stream).collect() };
    snap::raw::Encoder::new().compress_vec(&push.encode_to_vec()).expect("a small body can be compressed")
}
