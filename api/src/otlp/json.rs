//! OTLP/JSON as the collector reads it: hex ids, 64-bit numbers as strings or numbers, enums as numbers or names, keys in
//! camelCase or snake_case, unknown keys skipped.
//!
//! [`Object::items`] leaves out an item that cannot be read, and [`Refusals`] names it. The other items are taken.
use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD as BASE64;
use opentelemetry_proto::tonic::common::v1::any_value::Value as Any;
use opentelemetry_proto::tonic::common::v1::{AnyValue, ArrayValue, InstrumentationScope, KeyValue, KeyValueList};
use opentelemetry_proto::tonic::resource::v1::Resource;
use serde_json::{Map, Value};

use crate::error::ApiError;
use crate::ingest::refusals::{INVALID, Refusals};
use crate::text::json_body;

/// Decoding fails with what was wrong, worded for a client.
pub(super) type Result<T> = std::result::Result<T, ApiError>;

/// A request, and the facts that were left out of it because they cannot be read.
pub(super) type Decoded<M> = Result<(M, Refusals)>;

/// A JSON object that is read as a message.
#[derive(Clone, Copy, Debug)]
pub(super) struct Object<'a>(&'a Map<String, Value>);

fn bad(key: &str, wanted: &str) -> ApiError {
    ApiError::BadRequest(format!("invalid JSON: field {key:?} is not {wanted}"))
}

fn snake_of(camel: &str) -> String {
    let mut out = String::with_capacity(camel.len() + 4);
    for c in camel.chars() {
        if c.is_ascii_uppercase() {
            out.push('_');
        }
        out.push(c.to_ascii_lowercase());
    }
    out
}

/// Parses a whole body, which must be an object.
pub(super) fn parse(body: &[u8]) -> Result<Value> {
    let value: Value = json_body::parse_lossy(body).map_err(|e| ApiError::BadRequest(format!("invalid JSON: {e}")))?;
    if value.is_object() { Ok(value) } else { Err(ApiError::BadRequest("invalid JSON: not an object".to_owned())) }
}

/// Lists that belong to other paths, and these paths.
const ELSEWHERE: [(&str, &str); 4] = [
    ("resourceSpans", "/v1/traces"),
    ("resourceLogs", "/v1/logs"),
    ("resourceMetrics", "/v1/metrics"),
    ("streams", "/loki/api/v1/push"),
];

/// The list `wanted` of a whole request. A request that has only the list of another path is an error, because unknown fields
/// are ignored and all of its data would be lost in silence.
pub(super) fn whole<'a>(value: &'a Value, wanted: &str) -> Result<Object<'a>> {
    let request = Object::of(value, "")?;
    let found = ELSEWHERE.into_iter().find(|(list, _)| request.get(list).is_some());
    match found {
        Some((list, path)) if request.get(wanted).is_none() => {
            Err(ApiError::BadRequest(format!("the request has no {wanted:?}; {list:?} belongs to {path}")))
        }
        _ => Ok(request),
    }
}

impl<'a> Object<'a> {
    pub(super) fn of(value: &'a Value, key: &str) -> Result<Self> {
        value.as_object().map(Self).ok_or_else(|| bad(key, "an object"))
    }

    /// A field by its camelCase name; null counts as absent.
    pub(super) fn get(self, camel: &str) -> Option<&'a Value> {
        self.0.get(camel).or_else(|| self.0.get(&snake_of(camel))).filter(|v| !v.is_null())
    }

    pub(super) fn string(self, key: &str) -> Result<String> {
        self.get(key).map_or(Ok(String::new()), |v| v.as_str().map(str::to_owned).ok_or_else(|| bad(key, "a string")))
    }

    pub(super) fn unsigned(self, key: &str) -> Result<u64> {
        self.get(key).map_or(Ok(0), |v| unsigned_of(v).ok_or_else(|| bad(key, "an unsigned integer")))
    }

    pub(super) fn unsigned32(self, key: &str) -> Result<u32> {
        u32::try_from(self.unsigned(key)?).map_err(|_| bad(key, "a 32-bit unsigned integer"))
    }

    pub(super) fn signed(self, key: &str) -> Result<i64> {
        self.get(key).map_or(Ok(0), |v| signed_of(v).ok_or_else(|| bad(key, "an integer")))
    }

    /// A value that may be an integer or a double, and is sent as an integer. JavaScript sends every whole number so,
    /// even 1e21. One that 64 bits cannot hold becomes a double.
    pub(super) fn integer<T>(self, key: &str, exact: fn(i64) -> T, large: fn(f64) -> T) -> Result<Option<T>> {
        let whole = |value: &Value| double_of(value).filter(|number| number.fract() == 0.0).map(large);
        let read = |value: &Value| signed_of(value).map(exact).or_else(|| whole(value));
        self.get(key).map(|value| read(value).ok_or_else(|| bad(key, "an integer"))).transpose()
    }

    pub(super) fn double(self, key: &str) -> Result<Option<f64>> {
        self.get(key).map(|v| double_of(v).ok_or_else(|| bad(key, "a number"))).transpose()
    }

    pub(super) fn boolean(self, key: &str) -> Result<bool> {
        self.get(key).map_or(Ok(false), |v| v.as_bool().ok_or_else(|| bad(key, "a boolean")))
    }

    /// An enum as number or name.
    pub(super) fn enumeration(self, key: &str, by_name: impl Fn(&str) -> Option<i32>) -> Result<i32> {
        let Some(value) = self.get(key) else { return Ok(0) };
        let number = match value {
            Value::String(name) if by_name(name).is_some() => by_name(name),
            _ => signed_of(value).and_then(|n| i32::try_from(n).ok()),
        };
        number.ok_or_else(|| bad(key, "a known enum value"))
    }

    /// An id in hex of exactly `bytes` bytes, or none.
    pub(super) fn id(self, key: &str, bytes: usize) -> Result<Vec<u8>> {
        let text = self.string(key)?;
        if text.is_empty() {
            return Ok(Vec::new());
        }
        let id = hex::decode(&text).map_err(|_| bad(key, "a hex id"))?;
        if id.len() == bytes { Ok(id) } else { Err(bad(key, &format!("a hex id of {} digits", 2 * bytes))) }
    }

    /// The id of a trace or span that something belongs to. A wrong one says that it belongs to none.
    pub(super) fn reference(self, key: &str, bytes: usize) -> Vec<u8> {
        self.id(key, bytes).unwrap_or_default()
    }

    pub(super) fn list<T>(self, key: &str, read: impl Fn(Object<'a>) -> Result<T>) -> Result<Vec<T>> {
        self.values(key)?.iter().map(|v| read(Object::of(v, key)?)).collect()
    }

    /// The elements of `key` that can be read. The others are refused with the facts in them, which lists called `facts`
    /// hold.
    pub(super) fn items<T>(
        self,
        key: &str,
        facts: &str,
        refusals: &mut Refusals,
        mut read: impl FnMut(Object<'a>, &mut Refusals) -> Result<T>,
    ) -> Result<Vec<T>> {
        let mut items = Vec::new();
        for (at, value) in self.values(key)?.iter().enumerate() {
            match Object::of(value, key).and_then(|object| read(object, refusals)) {
                Ok(item) => items.push(item),
                Err(error) => {
                    let lost = if key == facts { 1 } else { facts_in(value, facts) };
                    refusals.add(INVALID, lost, || format!("{error} in {key}[{at}]"));
                }
            }
        }
        Ok(items)
    }

    /// The elements of an array field; none when absent.
    pub(super) fn values(self, key: &str) -> Result<&'a [Value]> {
        self.get(key).map_or(Ok(&[][..]), |v| v.as_array().map(Vec::as_slice).ok_or_else(|| bad(key, "an array")))
    }

    pub(super) fn message<T>(self, key: &str, read: impl Fn(Object<'a>) -> Result<T>) -> Result<Option<T>> {
        self.get(key).map(|v| read(Object::of(v, key)?)).transpose()
    }

    pub(super) fn attributes(self, key: &str) -> Result<Vec<KeyValue>> {
        self.list(key, key_value)
    }
}

/// Number of elements in all lists called `key` within `value`.
fn facts_in(value: &Value, key: &str) -> u64 {
    match value {
        Value::Object(members) => members
            .iter()
            .map(|(name, inner)| match inner {
                Value::Array(facts) if name == key || *name == snake_of(key) => facts.len() as u64,
                _ => facts_in(inner, key),
            })
            .sum(),
        Value::Array(elements) => elements.iter().map(|element| facts_in(element, key)).sum(),
        _ => 0,
    }
}

/// A u64 as string or number. `5.0` and `5e3` are whole numbers, too.
pub(super) fn unsigned_of(value: &Value) -> Option<u64> {
    let exact = match value {
        Value::String(s) => s.parse().ok(),
        _ => value.as_u64(),
    };
    exact.or_else(|| double_of(value).filter(|f| f.fract() == 0.0 && (0.0..1.8e19).contains(f)).map(|f| f as u64))
}

fn signed_of(value: &Value) -> Option<i64> {
    let exact = match value {
        Value::String(s) => s.parse().ok(),
        _ => value.as_i64(),
    };
    exact.or_else(|| double_of(value).filter(|f| f.fract() == 0.0 && f.abs() < 9e18).map(|f| f as i64))
}

/// A double as number, or as string with the names of the infinities.
pub(super) fn double_of(value: &Value) -> Option<f64> {
    match value {
        Value::String(s) => match s.as_str() {
            "NaN" => Some(f64::NAN),
            "Infinity" => Some(f64::INFINITY),
            "-Infinity" => Some(f64::NEG_INFINITY),
            other => other.parse().ok(),
        },
        _ => value.as_f64(),
    }
}

fn key_value(o: Object<'_>) -> Result<KeyValue> {
    Ok(KeyValue { key: o.string("key")?, value: o.message("value", any_value)?, ..KeyValue::default() })
}

/// An AnyValue. Nesting is bounded by the JSON parser's own limit.
pub(super) fn any_value(o: Object<'_>) -> Result<AnyValue> {
    let value = if o.get("stringValue").is_some() {
        Some(Any::StringValue(o.string("stringValue")?))
    } else if let Some(number) = o.integer("intValue", Any::IntValue, Any::DoubleValue)? {
        Some(number)
    } else if o.get("boolValue").is_some() {
        Some(Any::BoolValue(o.boolean("boolValue")?))
    } else if let Some(d) = o.double("doubleValue")? {
        Some(Any::DoubleValue(d))
    } else if let Some(array) = o.message("arrayValue", |a| Ok(ArrayValue { values: a.list("values", any_value)? }))? {
        Some(Any::ArrayValue(array))
    } else if let Some(map) = o.message("kvlistValue", |m| Ok(KeyValueList { values: m.attributes("values")? }))? {
        Some(Any::KvlistValue(map))
    } else if o.get("bytesValue").is_some() {
        let text = o.string("bytesValue")?;
        // Protobuf's JSON may have either alphabet, with or without padding.
        let text = text.replace('-', "+").replace('_', "/");
        let bytes = BASE64.decode(text.trim_end_matches('=')).map_err(|_| bad("bytesValue", "base64"))?;
        Some(Any::BytesValue(bytes))
    } else {
        None
    };
    Ok(AnyValue { value })
}

/// A resource.
pub(super) fn resource(o: Object<'_>) -> Result<Resource> {
    Ok(Resource {
        attributes: o.attributes("attributes")?,
        dropped_attributes_count: o.unsigned32("droppedAttributesCount")?,
        ..Resource::default()
    })
}

/// An instrumentation scope.
pub(super) fn scope(o: Object<'_>) -> Result<InstrumentationScope> {
    Ok(InstrumentationScope {
        name: o.string("name")?,
        version: o.string("version")?,
        attributes: o.attributes("attributes")?,
        dropped_attributes_count: o.unsigned32("droppedAttributesCount")?,
    })
}
