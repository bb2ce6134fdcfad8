//! Writes the fields of a request of remote write 1.0, for the agent and for a node. Nothing here allocates for a sample.
use trine_store::codec::{put_bytes, put_uvarint};

/// Key of a `TimeSeries` in a `WriteRequest`.
pub const SERIES: u8 = 0x0a;
/// Key of an exemplar in a `TimeSeries`. The store keeps exemplars and histograms as messages of this protocol.
pub const EXEMPLAR: u8 = 0x1a;
/// Key of a histogram in a `TimeSeries`.
pub const HISTOGRAM: u8 = 0x22;

/// Appends a message or a text.
pub fn put_field(out: &mut Vec<u8>, key: u8, bytes: &[u8]) {
    out.push(key);
    put_bytes(out, bytes);
}

/// Appends a label to a `TimeSeries`. The caller sorts them by name.
pub fn put_label(series: &mut Vec<u8>, name: &str, value: &str) {
    series.push(0x0a);
    put_uvarint(series, field_bytes(name) + field_bytes(value));
    put_field(series, 0x0a, name.as_bytes());
    put_field(series, 0x12, value.as_bytes());
}

/// Appends a float to a `TimeSeries`, bit for bit.
pub fn put_sample(series: &mut Vec<u8>, time_ms: i64, bits: u64) {
    series.extend_from_slice(&[0x12, 10 + varint_bytes(time_ms as u64) as u8, 0x09]);
    series.extend_from_slice(&bits.to_le_bytes());
    series.push(0x10);
    put_uvarint(series, time_ms as u64);
}

/// Appends the type, name, help and unit of a metric to a `WriteRequest`.
pub fn put_metadata(request: &mut Vec<u8>, metric_type: u8, texts: [&str; 3]) {
    request.push(0x1a);
    put_uvarint(request, 1 + varint_bytes(metric_type.into()) + texts.map(field_bytes).iter().sum::<u64>());
    request.push(0x08);
    put_uvarint(request, metric_type.into());
    for (key, text) in [0x12, 0x22, 0x2a].into_iter().zip(texts) {
        put_field(request, key, text.as_bytes());
    }
}

fn field_bytes(text: &str) -> u64 {
    1 + varint_bytes(text.len() as u64) + text.len() as u64
}

fn varint_bytes(value: u64) -> u64 {
    u64::from((value | 1).ilog2() / 7 + 1)
}
