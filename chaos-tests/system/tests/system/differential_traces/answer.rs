//! Answers in a form in which equal ones are equal values.
use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crate::harness::{Ids, spans_of};

/// Traces of a search by their id, spans of a trace by theirs, or series by their labels.
pub(crate) type Answer = BTreeMap<String, Value>;

/// Reads a reply; the error says why it is no answer.
pub(crate) fn read(status: u16, body: &[u8]) -> Result<Answer, String> {
    let text = || String::from_utf8_lossy(body).into_owned();
    if status != 200 {
        return Err(format!("{status}: {}", text()));
    }
    let json: Value = serde_json::from_slice(body).map_err(|e| format!("{e}: {}", text()))?;
    if let Some(trace) = json.get("trace") {
        let spans = spans_of(&trace["resourceSpans"], Ids::Base64).into_values().flatten();
        let status =
            [("status", &json["status"]), ("message", &json["message"])].map(|(k, v)| (k.to_owned(), v.clone()));
        return Ok(spans.map(|((id, _), span)| (id, span)).chain(status).collect());
    }
    if json.get("traces").is_none() && json.get("metrics").is_some() {
        return Ok(super::series::read(items(&json["series"])));
    }
    let traces = json["traces"].as_array().ok_or_else(text)?;
    Ok(traces.iter().map(|t| (t["traceID"].as_str().unwrap_or_default().to_owned(), trace(t))).collect())
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn trace(of: &Value) -> Value {
    let mut sets: Vec<Value> = items(&of["spanSets"]).iter().map(set).collect();
    sets.sort_by_key(|set| set["attributes"].to_string());
    json!({
        "root": [of["rootServiceName"], of["rootTraceName"]],
        "start": of["startTimeUnixNano"],
        "duration": of["durationMs"],
        "services": of["serviceStats"],
        "sets": sets,
    })
}

fn set(of: &Value) -> Value {
    let spans: BTreeMap<&str, Value> =
        items(&of["spans"]).iter().map(|s| (s["spanID"].as_str().unwrap_or_default(), span(s))).collect();
    json!({"matched": of["matched"], "attributes": attributes(&of["attributes"]), "spans": spans})
}

fn span(of: &Value) -> Value {
    json!({
        "start": of["startTimeUnixNano"],
        "duration": of["durationNanos"],
        "shown": attributes(&of["attributes"]),
    })
}

fn attributes(of: &Value) -> Value {
    let pairs =
        items(of).iter().map(|pair| (pair["key"].as_str().unwrap_or_default().to_owned(), pair["value"].clone()));
    pairs.collect::<BTreeMap<_, _>>().into_iter().collect::<Map<_, _>>().into()
}
