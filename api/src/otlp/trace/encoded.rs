//! Requests in protobuf whose spans are still encoded.
//!
//! The generated messages allocate twice for each attribute. Here the
//! attributes of a usual span borrow from the request. Any other span goes through the generated decoder, and both ways
//! give the same bytes.
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::InstrumentationScope;
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::Span;
use prost::Message;
use trine_store::codec::{put_bytes, put_ivarint};
use trine_store::model::{Value, ValueType};
use trine_store::part::RowValue;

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

/// The value of an attribute on its way into a part.
#[derive(Clone, Copy, Debug)]
pub(super) enum Borrowed<'a> {
    Text(&'a str),
    Bytes(&'a [u8]),
    Bool(bool),
    Int(i64),
    Double(f64),
    Model(&'a Value),
}

impl RowValue for Borrowed<'_> {
    fn value_type(self) -> ValueType {
        match self {
            Self::Text(_) => ValueType::Str,
            Self::Bytes(_) => ValueType::Bytes,
            Self::Bool(_) => ValueType::Bool,
            Self::Int(_) => ValueType::Int,
            Self::Double(_) => ValueType::Double,
            Self::Model(value) => value.value_type(),
        }
    }

    #[inline]
    fn encode(self, out: &mut Vec<u8>) {
        match self {
            Self::Text(text) => put_bytes(out, text.as_bytes()),
            Self::Bytes(bytes) => put_bytes(out, bytes),
            Self::Bool(b) => Value::Bool(b).encode(out),
            Self::Int(int) => put_ivarint(out, int),
            Self::Double(double) => Value::Double(double).encode(out),
            Self::Model(value) => value.encode(out),
        }
    }
}

/// Reads a span into `attrs` and `rest`, whose buffers it reuses. `None` if the span is large or broken, or if an
/// attribute has more than `attribute_bytes`, is no scalar, or is written in an unusual way.
pub(super) fn read_usual<'a>(
    span: &'a [u8],
    attribute_bytes: usize,
    attrs: &mut Vec<(&'a str, Borrowed<'a>)>,
    rest: &mut Span,
) -> Option<()> {
    if span.len() > SMALL_BYTES_MAX {
        return None;
    }
    attrs.clear();
    rest.clear();
    let mut left = span;
    let mut add =
        |pair: &'a [u8]| attribute(pair).filter(|_| pair.len() <= attribute_bytes).map(|attr| attrs.push(attr));
    loop {
        while let Some((pair, after)) = short_field(left, (ATTRIBUTES as u8) << 3 | 2) {
            add(pair)?;
            left = after;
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
            (ATTRIBUTES, pair) => add(pair.bytes()?)?,
            _ => rest.merge(encoded).ok()?,
        }
        left = after;
    }
}

/// Splits a field off whose tag is `tag` and whose length has one byte, as nearly all keys and values have.
#[inline(always)]
fn short_field(bytes: &[u8], tag: u8) -> Option<(&[u8], &[u8])> {
    match bytes {
        [found, len @ 0..0x80, rest @ ..] if *found == tag => rest.split_at_checked(usize::from(*len)),
        _ => None,
    }
}

#[inline]
fn attribute(pair: &[u8]) -> Option<(&str, Borrowed<'_>)> {
    if let Some((key, rest)) = short_field(pair, 1 << 3 | 2)
        && let Some((any, [])) = short_field(rest, 2 << 3 | 2)
        && let Some((text, [])) = short_field(any, 1 << 3 | 2)
    {
        return Some((std::str::from_utf8(key).ok()?, Borrowed::Text(std::str::from_utf8(text).ok()?)));
    }
    let mut pair = fields(pair, "KeyValue");
    let (1, Field::Bytes(key)) = pair.next_field().ok()?? else { return None };
    let (2, Field::Bytes(any)) = pair.next_field().ok()?? else { return None };
    let mut any = fields(any, "AnyValue");
    let value = match any.next_field().ok()?? {
        (1, Field::Bytes(text)) => Borrowed::Text(std::str::from_utf8(text).ok()?),
        (2, Field::Varint(b)) => Borrowed::Bool(b != 0),
        (3, Field::Varint(int)) => Borrowed::Int(int as i64),
        (4, Field::Fixed64(bits)) => Borrowed::Double(f64::from_bits(bits)),
        _ => return None,
    };
    (pair.left() == 0 && any.left() == 0).then_some((std::str::from_utf8(key).ok()?, value))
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
        {"traceId": "0102030405060708090a0b0c0d0e0f10", "spanId": "0202030405060708", "attributes": [
            {"key": "s", "value": {"stringValue": ""}}, {"key": "a", "value": {"arrayValue": {"values": [{}]}}}]}
    ]}]}]}"#;

    /// The parts of a request, and the numbers of refused spans and cut texts.
    fn stored<M: Export + Request>(body: &[u8], limit: usize) -> Option<(Vec<bytes::Bytes>, u64, u64)> {
        let mut held = crate::decode::budget::Budget::new(64 << 20).take(0).unwrap();
        let request: M = protobuf::decode(body, &mut held).ok()?;
        let decoded =
            decode("t", request, Refusals::default(), SpanLimits::of_any_time(limit), &|_| 0, &mut held).ok()?;
        Some((decoded.parts.into_iter().map(|part| part.part).collect(), decoded.refused.facts, decoded.cut_count))
    }

    proptest! {
        /// Nodes of two releases must make the same parts of a request, or a shard would not know its repetition (P3).
        #[test]
        fn both_ways_give_the_same_parts(changes in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 0..3), limit in 4..40usize) {
            let mut body = json_trace::decode(REQUEST.as_bytes()).unwrap().0.encode_to_vec();
            changes.iter().for_each(|(at, byte)| *at.get_mut(&mut body) = *byte);
            let expected = stored::<ExportTraceServiceRequest>(&body, limit);
            let found = stored::<EncodedRequest>(&body, limit);
            prop_assert!(found == expected || expected.is_none(), "{found:?} {expected:?}");
            prop_assert!(found.is_some() || !changes.is_empty());
        }
    }
}
