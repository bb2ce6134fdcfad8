//! Loki's push message in protobuf.
//!
//! ```text
//! request    1 stream*
//! stream     1 labels as {a="b", c="d"}    2 entry*
//! entry      1 time    2 line    3 pair*
//! time       1 seconds    2 nanoseconds
//! pair       1 name    2 value
//! ```
use trine_api::decode::wire::{Field, WireError, fields};
use trine_store::codec::put_uvarint;
use trine_store::go_string;

use crate::line::Line;

const NS: i64 = 1_000_000_000;

/// A stream of a decoded message.
#[derive(Debug, Default)]
pub(super) struct Stream<'a> {
    /// The labels as they are in the message.
    pub(super) text: &'a [u8],
    pub(super) labels: Vec<(String, String)>,
    pub(super) entries: Vec<Entry<'a>>,
}

/// A line of a decoded message.
#[derive(Debug, Default)]
pub(super) struct Entry<'a> {
    /// The whole message of the entry.
    pub(super) encoded: &'a [u8],
    pub(super) time_ns: i64,
    pub(super) line: &'a [u8],
    pub(super) metadata: Vec<(&'a [u8], &'a [u8])>,
}

/// Appends the tag and the length of a field of bytes. `number` is below 16.
pub(super) fn put_head(out: &mut Vec<u8>, number: u8, length: usize) {
    out.push(number << 3 | 2);
    put_uvarint(out, length as u64);
}

pub(super) fn put_field(out: &mut Vec<u8>, number: u8, bytes: &[u8]) {
    put_head(out, number, bytes.len());
    out.extend_from_slice(bytes);
}

/// Size of a field with `length` bytes.
pub(super) fn field_bytes(length: usize) -> usize {
    1 + prost::length_delimiter_len(length) + length
}

/// Appends a line as a field of its stream.
pub(super) fn put_entry(out: &mut Vec<u8>, line: &Line<'_>) {
    let (seconds, nanos) = (line.time_ns.div_euclid(NS) as u64, line.time_ns.rem_euclid(NS) as u64);
    let time_bytes = 2 + prost::encoding::encoded_len_varint(seconds) + prost::encoding::encoded_len_varint(nanos);
    let pair_bytes = |(name, value): &(&str, &str)| field_bytes(name.len()) + field_bytes(value.len());
    let metadata_bytes: usize = line.metadata.iter().map(|pair| field_bytes(pair_bytes(pair))).sum();
    put_head(out, 2, field_bytes(time_bytes) + field_bytes(line.text.len()) + metadata_bytes);
    put_head(out, 1, time_bytes);
    out.push(1 << 3);
    put_uvarint(out, seconds);
    out.push(2 << 3);
    put_uvarint(out, nanos);
    put_field(out, 2, line.text);
    for pair in line.metadata {
        put_head(out, 3, pair_bytes(pair));
        put_field(out, 1, pair.0.as_bytes());
        put_field(out, 2, pair.1.as_bytes());
    }
}

/// Writes labels as a stream's message holds them.
pub(super) fn labels_text<'a>(labels: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    let mut text = String::from("{");
    for (name, value) in labels {
        if text.len() > 1 {
            text.push_str(", ");
        }
        text.extend([name, "=", &go_string::quote(value)]);
    }
    text + "}"
}

/// Reads the text of [`labels_text`], as far as it has that form.
fn parse_labels(text: &str) -> Vec<(String, String)> {
    let mut labels = Vec::new();
    let mut rest = text.strip_prefix('{').unwrap_or(text);
    while let Some((name, quoted)) = rest.split_once("=\"") {
        let mut is_escaped = false;
        let is_end = |byte| {
            let is_end = byte == b'"' && !is_escaped;
            is_escaped = byte == b'\\' && !is_escaped;
            is_end
        };
        let Some(end) = quoted.bytes().position(is_end) else { break };
        let Some(value) = go_string::unquote(&quoted[..end], '"') else { break };
        labels.push((name.to_owned(), String::from_utf8_lossy(&value).into_owned()));
        rest = quoted[end + 1..].strip_prefix(", ").unwrap_or_default();
    }
    labels
}

pub(super) fn decode(message: &[u8]) -> Result<Vec<Stream<'_>>, WireError> {
    let mut streams = Vec::new();
    let mut request = fields(message, "PushRequest");
    while let Some(field) = request.next_field()? {
        let (1, Field::Bytes(bytes)) = field else { continue };
        let mut stream = Stream::default();
        let mut walk = fields(bytes, "Stream");
        while let Some(field) = walk.next_field()? {
            match field {
                (1, Field::Bytes(text)) => stream.text = text,
                (2, Field::Bytes(entry)) => stream.entries.push(decode_entry(entry)?),
                _ => {}
            }
        }
        stream.labels = parse_labels(&String::from_utf8_lossy(stream.text));
        streams.push(stream);
    }
    Ok(streams)
}

fn decode_entry(encoded: &[u8]) -> Result<Entry<'_>, WireError> {
    let mut entry = Entry { encoded, ..Entry::default() };
    let mut walk = fields(encoded, "Entry");
    while let Some(field) = walk.next_field()? {
        match field {
            (1, Field::Bytes(time)) => {
                let [seconds, nanos] =
                    first_two(time)?.map(|field| if let Some(Field::Varint(value)) = field { value as i64 } else { 0 });
                entry.time_ns = seconds.wrapping_mul(NS).wrapping_add(nanos);
            }
            (2, Field::Bytes(line)) => entry.line = line,
            (3, Field::Bytes(pair)) => {
                entry
                    .metadata
                    .push(first_two(pair)?.map(|field| field.and_then(Field::bytes).unwrap_or_default()).into());
            }
            _ => {}
        }
    }
    Ok(entry)
}

/// The fields 1 and 2 of a message.
pub(super) fn first_two(message: &[u8]) -> Result<[Option<Field<'_>>; 2], WireError> {
    let mut found = [None; 2];
    let mut walk = fields(message, "pair");
    while let Some((number, field)) = walk.next_field()? {
        if let 1 | 2 = number {
            found[number as usize - 1] = Some(field);
        }
    }
    Ok(found)
}

/// Encodes decoded streams again. Streams without entries are left out.
pub(super) fn encode(streams: &[Stream<'_>]) -> Vec<u8> {
    let mut out = Vec::new();
    for stream in streams.iter().filter(|stream| !stream.entries.is_empty()) {
        let entries_bytes: usize = stream.entries.iter().map(|entry| field_bytes(entry.encoded.len())).sum();
        put_head(&mut out, 1, field_bytes(stream.text.len()) + entries_bytes);
        put_field(&mut out, 1, stream.text);
        stream.entries.iter().for_each(|entry| put_field(&mut out, 2, entry.encoded));
    }
    out
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn lines_and_labels_come_back(time_ns: i64, text: Vec<u8>, value in "[\"\\\\, =}\n\u{1}éa]{0,12}") {
            let labels = [("a", value.as_str()), ("b", "")];
            let mut stream = Vec::new();
            put_field(&mut stream, 1, labels_text(labels).as_bytes());
            put_entry(&mut stream, &Line { labels: &[], tenant: None, time_ns, text: &text, metadata: &labels });
            let mut message = Vec::new();
            put_field(&mut message, 1, &stream);
            let streams = decode(&message).unwrap();
            prop_assert_eq!(&streams[0].labels, &labels.map(|(name, value)| (name.to_owned(), value.to_owned())));
            let entry = &streams[0].entries[0];
            prop_assert_eq!((entry.time_ns, entry.line), (time_ns, &text[..]));
            prop_assert_eq!(&entry.metadata, &labels.map(|(name, value)| (name.as_bytes(), value.as_bytes())));
            prop_assert_eq!(&encode(&streams), &message);
        }
    }
}
