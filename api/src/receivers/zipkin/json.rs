//! Lists of spans in JSON, of either version. Clients write numbers as texts, and leave out what they do not know.
use serde_json::{Map, Value};

use super::convert::convert;
use super::old::{OldTag, modern};
use super::{Annotation, Endpoint, Kind, Span};
use crate::error::ApiError;
use crate::ingest::refusals::{INVALID, Refusals};
use crate::receivers::Converted;
use crate::text::json_body;

/// Reason why a span cannot be read.
type Result<T> = std::result::Result<T, String>;
type Object = Map<String, Value>;

pub(crate) fn from_json(body: &[u8]) -> std::result::Result<Converted, ApiError> {
    let bad = |text: String| ApiError::BadRequest(format!("invalid JSON: {text}"));
    let list: Value = json_body::parse_lossy(body).map_err(|error| bad(error.to_string()))?;
    let Value::Array(list) = list else { return Err(bad("not a list of spans".to_owned())) };
    let (mut refused, mut spans) = (Refusals::default(), Vec::with_capacity(list.len()));
    for (number, item) in (1..).zip(&list) {
        match item.as_object().ok_or_else(|| "not an object".to_owned()).and_then(read) {
            Ok(found) => spans.extend(found),
            Err(reason) => refused.add(INVALID, 1, || format!("span {number}: {reason}")),
        }
    }
    Ok(convert(spans, refused))
}

fn read(o: &Object) -> Result<Vec<Span>> {
    let span = Span {
        trace_id: id(o, "traceId", 16)?,
        id: id(o, "id", 8)?,
        parent_id: id(o, "parentId", 8)?,
        kind: match text(o, "kind").to_ascii_uppercase().as_str() {
            "CLIENT" => Kind::Client,
            "SERVER" => Kind::Server,
            "PRODUCER" => Kind::Producer,
            "CONSUMER" => Kind::Consumer,
            _ => Kind::Unspecified,
        },
        name: text(o, "name"),
        start_us: micros(o, "timestamp")?,
        duration_us: micros(o, "duration")?,
        local: endpoint(o.get("localEndpoint")),
        remote: endpoint(o.get("remoteEndpoint")),
        annotations: objects(o, "annotations")?
            .map(|a| {
                let (time_us, host) = (micros(a, "timestamp")?, endpoint(a.get("endpoint")));
                Ok(Annotation { time_us, value: text(a, "value"), host })
            })
            .collect::<Result<_>>()?,
        tags: match o.get("tags") {
            None | Some(Value::Null) => Vec::new(),
            Some(Value::Object(tags)) => tags.iter().map(|(key, value)| (key.clone(), text_of(value))).collect(),
            Some(_) => return Err("\"tags\" is not an object".to_owned()),
        },
    };
    let tags = objects(o, "binaryAnnotations")?;
    let tags = tags.map(|t| OldTag { key: text(t, "key"), value: text(t, "value"), host: endpoint(t.get("endpoint")) });
    let tags: Vec<OldTag> = tags.collect();
    let is_old = !tags.is_empty() || span.annotations.iter().any(|annotation| annotation.host != Endpoint::default());
    Ok(if is_old { modern(span, tags) } else { vec![span] })
}

/// A value as text; empty for null.
fn text_of(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

fn text(o: &Object, key: &str) -> String {
    o.get(key).map(text_of).unwrap_or_default()
}

/// An id in hex, at most `bytes` long. Clients leave out zeros at its beginning.
fn id(o: &Object, key: &str, bytes: usize) -> Result<Vec<u8>> {
    let text = text(o, key);
    let even = if text.len().is_multiple_of(2) { text.clone() } else { format!("0{text}") };
    let id = hex::decode(even).ok().filter(|id| id.len() <= bytes);
    id.ok_or_else(|| format!("{key:?} has {text:?}, not up to {} hex characters", 2 * bytes))
}

/// A time in µs.
fn micros(o: &Object, key: &str) -> Result<u64> {
    let number = match o.get(key) {
        None | Some(Value::Null) => return Ok(0),
        Some(Value::Number(number)) => number.as_u64().map(|n| n as f64).or(number.as_f64()),
        Some(Value::String(text)) => text.parse().ok(),
        Some(_) => None,
    };
    // Unix µs are exact as floats until the year 2255.
    let number = number.filter(|number| (0.0..9e18).contains(number));
    number.map(|number| number as u64).ok_or_else(|| format!("{key:?} is not a time in microseconds"))
}

fn objects<'a>(o: &'a Object, key: &str) -> Result<impl Iterator<Item = &'a Object>> {
    let list = match o.get(key) {
        None | Some(Value::Null) => &[][..],
        Some(Value::Array(list)) => list,
        Some(_) => return Err(format!("{key:?} is not a list")),
    };
    if list.iter().any(|item| !item.is_object()) {
        return Err(format!("{key:?} has an item that is not an object"));
    }
    Ok(list.iter().filter_map(Value::as_object))
}

fn endpoint(value: Option<&Value>) -> Endpoint {
    let Some(o) = value.and_then(Value::as_object) else { return Endpoint::default() };
    let address = [text(o, "ipv4"), text(o, "ipv6")].into_iter().find(|address| !address.is_empty());
    let port = text(o, "port").trim_end_matches(".0").parse().ok();
    Endpoint { service: text(o, "serviceName"), address: address.unwrap_or_default(), port: port.unwrap_or(0) }
}
