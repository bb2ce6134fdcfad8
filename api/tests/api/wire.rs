//! Bodies of remote write, byte by byte, and answers of remote read.
use prost::Message;
use trine_protocol::remote_read::ChunkedReadResponse;
use trine_protocol::remote_write::Label;

pub(crate) fn uvarint(out: &mut Vec<u8>, v: u64) {
    trine_store::codec::put_uvarint(out, v);
}

pub(crate) fn message(out: &mut Vec<u8>, number: u32, body: &[u8]) {
    uvarint(out, u64::from(number << 3 | 2));
    trine_store::codec::put_bytes(out, body);
}

pub(crate) fn snappy(message: &[u8]) -> Vec<u8> {
    snap::raw::Encoder::new().compress_vec(message).unwrap()
}

pub(crate) fn label(name: &str, value: &str) -> Vec<u8> {
    let mut out = Vec::new();
    message(&mut out, 1, name.as_bytes());
    message(&mut out, 2, value.as_bytes());
    out
}

pub(crate) fn sample(time_ms: i64, value: f64) -> Vec<u8> {
    let mut out = vec![9];
    out.extend_from_slice(&value.to_bits().to_le_bytes());
    out.push(16);
    uvarint(&mut out, time_ms as u64);
    out
}

pub(crate) fn exemplar(labels: &[(&str, &str)], value: f64, time_ms: i64) -> Vec<u8> {
    let mut out = Vec::new();
    labels.iter().for_each(|(n, v)| message(&mut out, 1, &label(n, v)));
    out.push(0x11);
    out.extend_from_slice(&value.to_bits().to_le_bytes());
    out.push(0x18);
    uvarint(&mut out, time_ms as u64);
    out
}

/// An integer histogram with `count` observations in one bucket.
pub(crate) fn histogram(time_ms: i64, count: u8) -> Vec<u8> {
    let mut out = vec![0x08, count, 0x20, 6, 0x5a, 4, 0x08, 0, 0x10, 1, 0x62, 1, count << 1, 15 << 3];
    uvarint(&mut out, time_ms as u64);
    out
}

/// Labels as `a="b",c="d"`.
pub(crate) fn text(labels: &[Label]) -> String {
    labels.iter().map(|l| format!("{}={:?}", l.name, l.value)).collect::<Vec<_>>().join(",")
}

/// Frames of a streamed answer: a length, four bytes of checksum, the message.
pub(crate) fn frames(bytes: &[u8]) -> Vec<ChunkedReadResponse> {
    let mut r = trine_store::codec::Reader::new(bytes);
    let mut out = Vec::new();
    while !r.is_empty() {
        let len = r.uvarint("length").unwrap() as usize;
        r.take(4, "checksum").unwrap();
        out.push(ChunkedReadResponse::decode(r.take(len, "message").unwrap()).unwrap());
    }
    out
}
