//! Requests in protobuf whose spans are still encoded.
//!
//! The generated messages allocate twice for each attribute. Here the
//! attributes of a usual span are copied straight from the request. Any other span goes through the generated decoder,
//! and both ways give the same bytes.
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::InstrumentationScope;
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::Span;
use prost::Message;
use trine_store::codec::{put_bytes, put_ivarint};
use trine_store::model::{Scope, Value, ValueType};

use super::columns::Columns;
use super::span::SMALL_BYTES_MAX;
use crate::decode::wire::{Field, fields};
use crate::otlp::protobuf::{Export, Fields};

/// Field of a span's attributes.
const ATTRIBUTES: u32 = 9;

/// OTLP's `ExportTraceServiceRequest`.
#[derive(Message)]
pub(crate) struct EncodedRequest {
    #[prost(message, repeated, tag = "1")]
    pub(super) resource_spans: Vec<ResourceSpans>,
}

impl Export for EncodedRequest {
    const TEXTS: Fields = ExportTraceServiceRequest::TEXTS;

    fn decode_shared(body: &bytes::Bytes) -> Option<Self> {
        Self::decode(body.clone()).ok()
    }
}

#[derive(Message)]
pub(super) struct ResourceSpans {
    #[prost(message, optional, tag = "1")]
    pub(super) resource: Option<Resource>,
    #[prost(message, repeated, tag = "2")]
    pub(super) scope_spans: Vec<ScopeSpans>,
    #[prost(string, tag = "3")]
    pub(super) schema_url: String,
}

#[derive(Message)]
pub(super) struct ScopeSpans {
    #[prost(message, optional, tag = "1")]
    pub(super) scope: Option<InstrumentationScope>,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub(super) spans: Vec<bytes::Bytes>,
    #[prost(string, tag = "3")]
    pub(super) schema_url: String,
}

/// Reads a span into `attrs` and `rest`, whose buffers it reuses. `None` if the span is large or broken, or if an
/// attribute has more than `attribute_bytes`, is no scalar, or is written in an unusual way.
pub(super) fn read_usual(span: &[u8], attribute_bytes: usize, attrs: &mut Columns, rest: &mut Span) -> Option<()> {
    if span.len() > SMALL_BYTES_MAX {
        return None;
    }
    attrs.clear();
    rest.clear();
    let mut left = span;
    loop {
        let texts = left;
        while let Some(after) = add_short_text(left, attribute_bytes, attrs) {
            left = after;
        }
        if left.len() < texts.len() {
            // Their tags and lengths are ASCII, so one check covers all keys and texts.
            std::str::from_utf8(&texts[..texts.len() - left.len()]).ok()?;
        }
        let mut walk = fields(left, "Span");
        let Some(field) = walk.next_inlined().ok()? else { return Some(()) };
        let (encoded, after) = left.split_at(left.len() - walk.left());
        match field {
            (1, Field::Bytes(id)) => id.clone_into(&mut rest.trace_id),
            (2, Field::Bytes(id)) => id.clone_into(&mut rest.span_id),
            (4, Field::Bytes(id)) => id.clone_into(&mut rest.parent_span_id),
            (5, Field::Bytes(name)) => std::str::from_utf8(name).ok()?.clone_into(&mut rest.name),
            (6, Field::Varint(kind)) => rest.kind = kind as i32,
            (7, Field::Fixed64(ns)) => rest.start_time_unix_nano = ns,
            (8, Field::Fixed64(ns)) => rest.end_time_unix_nano = ns,
            (ATTRIBUTES, pair) => add_attribute(pair.bytes().filter(|pair| pair.len() <= attribute_bytes)?, attrs)?,
            // An empty status is stored like a missing one.
            (15, Field::Bytes([])) => {}
            (16, Field::Fixed32(flags)) => rest.flags = flags,
            _ => rest.merge(encoded).ok()?,
        }
        left = after;
    }
}

/// Adds the first field if it is an attribute with a text and of less than 128 bytes, as nearly all are. Returns the bytes
/// behind it. The caller checks for UTF-8.
#[inline]
fn add_short_text<'a>(left: &'a [u8], attribute_bytes: usize, attrs: &mut Columns) -> Option<&'a [u8]> {
    const PAIR: u8 = (ATTRIBUTES as u8) << 3 | 2;
    const FIRST: u8 = 1 << 3 | 2;
    const SECOND: u8 = 2 << 3 | 2;
    let [PAIR, pair_len @ 0..0x80, FIRST, key @ ..] = left else { return None };
    let key_len = usize::from(*key.first()?);
    let [SECOND, any_len, FIRST, text @ ..] = key.get(1 + key_len..)? else { return None };
    let text_len = usize::from(*text.first()?);
    let pair_len = usize::from(*pair_len);
    if usize::from(*any_len) != text_len + 2 || pair_len != key_len + text_len + 6 || pair_len > attribute_bytes {
        return None;
    }
    let after = left.get(2 + pair_len..)?;
    attrs.add_short_text(key, text);
    Some(after)
}

fn add_attribute(pair: &[u8], attrs: &mut Columns) -> Option<()> {
    let mut pair = fields(pair, "KeyValue");
    let (1, Field::Bytes(key)) = pair.next_field().ok()?? else { return None };
    let (2, Field::Bytes(any)) = pair.next_field().ok()?? else { return None };
    let mut any = fields(any, "AnyValue");
    let key = std::str::from_utf8(key).ok()?;
    match any.next_field().ok()?? {
        (1, Field::Bytes(text)) if std::str::from_utf8(text).is_ok() => {
            put_bytes(attrs.add(Scope::Record, ValueType::Str, key), text)
        }
        (2, Field::Varint(b)) => Value::Bool(b != 0).encode(attrs.add(Scope::Record, ValueType::Bool, key)),
        (3, Field::Varint(int)) => put_ivarint(attrs.add(Scope::Record, ValueType::Int, key), int as i64),
        (4, Field::Fixed64(bits)) => {
            Value::Double(f64::from_bits(bits)).encode(attrs.add(Scope::Record, ValueType::Double, key))
        }
        _ => return None,
    }
    (pair.left() == 0 && any.left() == 0).then_some(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::ingest::refusals::Refusals;
    use crate::otlp::trace::{Request, SpanLimits, decode};
    use crate::otlp::{json_trace, protobuf};

    const REQUEST: &str = r#"{"resourceSpans": [{"scopeSpans": [{"spans": [
        {"traceId": "0102030405060708090a0b0c0d0e0f10", "spanId": "0102030405060708", "name": "usual", "kind": 2,
         "parentSpanId": "0302030405060708", "startTimeUnixNano": "5", "endTimeUnixNano": "9",
         "status": {"code": 2}, "events": [{"name": "e"}], "attributes": [
            {"key": "s", "value": {"stringValue": "a text"}}, {"key": "b", "value": {"boolValue": false}},
            {"key": "i", "value": {"intValue": "-7"}}, {"key": "d", "value": {"doubleValue": 0.5}}]},
        {"traceId": "0102030405060708090a0b0c0d0e0f10", "spanId": "0402030405060708", "flags": 256, "status": {},
         "attributes": [{"key": "é", "value": {"stringValue": "größe"}}, {"key": "e", "value": {"stringValue": ""}},
            {"key": "l", "value": {"stringValue": "a text of more than thirty-two bytes"}}]},
        {"traceId": "0102030405060708090a0b0c0d0e0f10", "spanId": "0202030405060708", "attributes": [
            {"key": "s", "value": {"stringValue": ""}}, {"key": "a", "value": {"arrayValue": {"values": [{}]}}}]}
    ]}]}]}"#;

    /// The parts of a request, and the numbers of refused spans and cut texts.
    fn stored<M: Export + Request>(body: &[u8], limit: usize) -> Option<(Vec<bytes::Bytes>, u64, u64)> {
        let mut held = crate::decode::budget::Budget::new(64 << 20).take(0).unwrap();
        let request: M = M::decode_shared(&body.to_vec().into()).or_else(|| protobuf::decode(body, &mut held).ok())?;
        let decoded =
            decode("t", request, Refusals::default(), SpanLimits::of_any_time(limit), &|_| 0, &mut held).ok()?;
        Some((decoded.parts.into_iter().map(|part| part.part).collect(), decoded.refused.facts, decoded.cut_count))
    }

    proptest! {
        /// Nodes of two releases must make the same parts of a request, or a shard would not know its repetition (P3).
        #[test]
        fn both_ways_give_the_same_parts(changes in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 0..3), limit in 4..80usize) {
            let mut body = json_trace::decode(REQUEST.as_bytes()).unwrap().0.encode_to_vec();
            changes.iter().for_each(|(at, byte)| *at.get_mut(&mut body) = *byte);
            let expected = stored::<ExportTraceServiceRequest>(&body, limit);
            let found = stored::<EncodedRequest>(&body, limit);
            prop_assert!(found == expected || expected.is_none(), "{found:?} {expected:?}");
            prop_assert!(found.is_some() || !changes.is_empty());
        }
    }
}
