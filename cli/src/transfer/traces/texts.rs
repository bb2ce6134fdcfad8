//! Spans with texts that are not UTF-8, which the generated decoder refuses. Tempo cuts long attributes within a character.
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

/// Deepest message within a message, as in the generated decoder.
const DEPTH_MAX: u32 = 100;

/// A text, or a message of OTLP that can hold one.
#[derive(Clone, Copy)]
enum Kind {
    Text,
    Group,
    Scoped,
    Scope,
    Span,
    Event,
    Link,
    Status,
    /// A resource or a map.
    Pairs,
    Pair,
    Array,
    Value,
}

impl Kind {
    fn field(self, number: u32) -> Option<Self> {
        use Kind::*;
        Some(match (self, number) {
            (Group | Scoped | Link, 3) | (Scope, 1 | 2) | (Span, 3 | 5) | (Event | Status, 2) | (Pair | Value, 1) => {
                Text
            }
            (Pairs, 1) | (Scope | Event, 3) | (Span, 9) | (Link, 4) => Pair,
            (Group, 1) | (Value, 6) => Pairs,
            (Pair, 2) | (Array, 1) => Value,
            (Group, 2) => Scoped,
            (Scoped, 1) => Scope,
            (Scoped, 2) => Span,
            (Span, 11) => Event,
            (Span, 13) => Link,
            (Span, 15) => Status,
            (Value, 5) => Array,
            _ => return None,
        })
    }
}

/// Copies a `ResourceSpans` with `?` for each byte of a text that is no part of a character. Other damage stays.
pub(super) fn mended(group: &[u8]) -> Vec<u8> {
    let mut copy = group.to_vec();
    mend(&mut copy, Kind::Group, 0);
    copy
}

fn mend(mut bytes: &mut [u8], kind: Kind, depth: u32) -> Option<()> {
    if let Kind::Text = kind {
        while let Err(error) = str::from_utf8(bytes) {
            bytes = &mut bytes[error.valid_up_to()..];
            bytes[0] = b'?';
        }
        return Some(());
    }
    while !bytes.is_empty() && depth <= DEPTH_MAX {
        let mut rest = &*bytes;
        let (number, wire_type) = decode_key(&mut rest).ok()?;
        let len = match wire_type {
            WireType::LengthDelimited => decode_varint(&mut rest),
            _ => skip_field(wire_type, number, &mut rest, DecodeContext::default()).map(|()| 0),
        };
        let offset = bytes.len() - rest.len();
        let (field, rest) = bytes[offset..].split_at_mut_checked(len.ok()?.try_into().ok()?)?;
        if let Some(kind) = kind.field(number) {
            mend(field, kind, depth + 1)?;
        }
        bytes = rest;
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use opentelemetry_proto::tonic::common::v1::any_value::Value;
    use opentelemetry_proto::tonic::common::v1::{AnyValue, ArrayValue, InstrumentationScope, KeyValue};
    use opentelemetry_proto::tonic::resource::v1::Resource;
    use opentelemetry_proto::tonic::trace::v1::span::{Event, Link};
    use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span, Status};
    use prost::Message;

    use super::*;
    use crate::import::mutation::mutations;

    fn group(text: &str) -> Vec<u8> {
        let values =
            [Value::StringValue(text.into()), Value::BytesValue(vec![0xff])].map(|v| AnyValue { value: Some(v) });
        let value = Some(AnyValue { value: Some(Value::ArrayValue(ArrayValue { values: values.into() })) });
        let pairs = || vec![KeyValue { key: text.into(), value: value.clone(), ..KeyValue::default() }];
        let span = Span {
            span_id: vec![0xff; 8],
            name: text.into(),
            kind: 2,
            start_time_unix_nano: u64::MAX,
            attributes: pairs(),
            events: vec![Event { name: text.into(), attributes: pairs(), ..Event::default() }],
            links: vec![Link { trace_state: text.into(), attributes: pairs(), ..Link::default() }],
            status: Some(Status { message: text.into(), code: 2 }),
            ..Span::default()
        };
        let scope = Some(InstrumentationScope { name: text.into(), attributes: pairs(), ..Default::default() });
        let scope_spans = vec![ScopeSpans { scope, spans: vec![span], schema_url: text.into() }];
        let resource = Some(Resource { attributes: pairs(), ..Resource::default() });
        ResourceSpans { resource, scope_spans, schema_url: text.into() }.encode_to_vec()
    }

    #[test]
    fn texts_are_mended_and_ids_stay() {
        let place = regex::bytes::Regex::new("~~").unwrap();
        assert_eq!(mended(&place.replace_all(&group("é~~"), &"€".as_bytes()[..2])), group("é??"));
    }

    #[test]
    fn mutated_groups_change_only_if_they_are_invalid() {
        let mut saved = 0;
        for bytes in mutations(&group("café")) {
            let copy = mended(&bytes);
            assert!(copy == bytes || ResourceSpans::decode(&*bytes).is_err());
            saved += u32::from(copy != bytes && ResourceSpans::decode(&*copy).is_ok());
        }
        assert!(saved > 0);
    }
}
