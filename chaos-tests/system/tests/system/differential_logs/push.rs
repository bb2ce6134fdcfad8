//! Pushes in both of Loki's encodings.
use serde_json::{Value, json};
use trine_protocol::loki_push::{EntryAdapter, PushRequest, StreamAdapter, Timestamp};
use trine_protocol::remote_write::Label;
use trine_protocol::snappy;
use trine_test_kit::Http;

use super::data::{Batch, Entry, Form, Pairs, Stream};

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
    let metadata = |pairs: &Pairs| pairs.iter().map(|(n, v)| Label { name: n.clone(), value: v.clone() }).collect();
    let entry = |entry: &Entry| EntryAdapter {
        timestamp: Some(Timestamp::of_ns(entry.time_ns)),
        line: entry.line.clone().into_bytes(),
        structured_metadata: metadata(&entry.metadata),
    };
    let stream = |stream: &Stream| {
        let pairs: Vec<String> = stream.labels.iter().map(|(name, value)| format!("{name}={value:?}")).collect();
        StreamAdapter {
            labels: format!("{{{}}}", pairs.join(", ")),
            entries: stream.entries.iter().map(entry).collect(),
        }
    };
    let push = PushRequest { streams: batch.streams.iter().map(stream).collect() };
    snappy::body(&push)
}
