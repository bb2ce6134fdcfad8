//! The text form of attribute values.
use std::collections::BTreeMap;

use base64::Engine;
use opentelemetry_proto::tonic::common::v1::AnyValue;
use opentelemetry_proto::tonic::common::v1::any_value::Value as Any;

use crate::text::json::{push_json_list, push_json_object, push_json_str};
use crate::text::number::float_text;

/// The value as a string: strings as they are, arrays and maps as JSON.
pub(super) fn text_of(value: &AnyValue) -> String {
    match &value.value {
        Some(Any::StringValue(s)) => s.clone(),
        Some(Any::BytesValue(b)) => base64::engine::general_purpose::STANDARD.encode(b),
        _ => {
            let mut out = String::new();
            push_json(&mut out, value);
            out
        }
    }
}

fn push_json(out: &mut String, value: &AnyValue) {
    match &value.value {
        None | Some(Any::StringValueStrindex(_)) => out.push_str(if out.is_empty() { "" } else { "null" }),
        Some(Any::StringValue(s)) => push_json_str(out, s),
        Some(Any::BoolValue(b)) => out.push_str(if *b { "true" } else { "false" }),
        Some(Any::IntValue(i)) => out.push_str(&i.to_string()),
        // JSON's exponents have no zero in front.
        Some(Any::DoubleValue(d)) => out.push_str(&float_text(*d).replace("e-0", "e-")),
        Some(Any::BytesValue(b)) => push_json_str(out, &base64::engine::general_purpose::STANDARD.encode(b)),
        Some(Any::ArrayValue(a)) => push_json_list(out, &a.values, push_json),
        Some(Any::KvlistValue(m)) => {
            // Collectors write a map in the order of its keys, and the last value of each.
            let members: BTreeMap<&str, Option<&AnyValue>> =
                m.values.iter().map(|member| (member.key.as_str(), member.value.as_ref())).collect();
            push_json_object(out, members, |out, (key, value)| {
                push_json_str(out, key);
                out.push(':');
                match value {
                    Some(value) => push_json(out, value),
                    None => out.push_str("null"),
                }
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use opentelemetry_proto::tonic::common::v1::{ArrayValue, KeyValue, KeyValueList};

    use super::*;

    #[test]
    fn texts_are_those_of_a_collector() {
        let of = |value| AnyValue { value: Some(value) };
        let member = |key: &str, value| KeyValue { key: key.to_owned(), value, ..KeyValue::default() };
        let values = vec![
            member("z", Some(of(Any::StringValue("<é>".to_owned())))),
            member("a", Some(of(Any::IntValue(1)))),
            member("a", Some(of(Any::IntValue(2)))),
            member("e", None),
        ];
        let map = of(Any::KvlistValue(KeyValueList { values }));
        for (value, text) in [
            (of(Any::DoubleValue(1.0)), "1"),
            (of(Any::DoubleValue(1e-7)), "1e-7"),
            (of(Any::DoubleValue(1e-10)), "1e-10"),
            (of(Any::DoubleValue(1e21)), "1e+21"),
            (map.clone(), r#"{"a":2,"e":null,"z":"<é>"}"#),
            (of(Any::ArrayValue(ArrayValue { values: vec![map] })), r#"[{"a":2,"e":null,"z":"<é>"}]"#),
            (AnyValue::default(), ""),
        ] {
            assert_eq!(text_of(&value), text);
        }
    }
}
