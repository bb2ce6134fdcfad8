//! Fields of an object's `spec`. The API server has checked their types, so a value of another type counts as missing.
use serde::de::DeserializeOwned;
use serde_json::Value;
use trine_query::go::yaml;

use crate::config::Invalid;

/// Text of a value; empty if it is missing.
pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Items of a list; none if it is missing.
pub(super) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Text of a port, which is a name or a number; empty if it is missing or 0.
pub(super) fn port(value: &Value) -> String {
    value.as_u64().filter(|number| *number > 0).map_or_else(|| text(value).to_owned(), |number| number.to_string())
}

/// Whether a field has a value. An empty text is none.
pub(super) fn is_set(value: &Value) -> bool {
    !value.is_null() && value != ""
}

/// Copies the fields that are set. Each pair has the name in the object and the name in Prometheus' file.
pub(super) fn copy(from: &Value, to: &mut Value, names: &[(&str, &str)]) {
    for (source, target) in names.iter().filter(|(source, _)| is_set(&from[source])) {
        to[target] = from[source].clone();
    }
}

/// Copies fields whose values the operator accepts with capitals, and Prometheus only without.
pub(super) fn copy_lowercase(from: &Value, to: &mut Value, names: &[(&str, &str)]) {
    for (source, target) in names.iter().filter(|(source, _)| is_set(&from[source])) {
        to[target] = text(&from[source]).to_lowercase().replace("allowutf8", "allow-utf-8").into();
    }
}

/// Reads a section of Prometheus' file. The error has no line, because the user has not written this text.
pub(super) fn read<T: DeserializeOwned>(section: &Value) -> Result<T, Invalid> {
    yaml::read(&document(section)).map_err(|error| error.message.into())
}

/// Writes JSON that is also YAML. YAML needs escapes for some characters that JSON allows as they are.
pub(super) fn document(value: &Value) -> String {
    let mut document = String::new();
    for character in value.to_string().chars() {
        match character {
            '\u{7f}'..='\u{9f}' | '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}' => {
                document += &format!("\\u{:04x}", u32::from(character));
            }
            _ => document.push(character),
        }
    }
    document
}
