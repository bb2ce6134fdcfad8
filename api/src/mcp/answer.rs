//! The answer of a tool: a JSON object of bounded size, which says what it lacks.
use serde_json::{Map, Value, json};
use trine_store::model::Value as Attribute;

use super::arguments::time_text;
use crate::text::number::float_text;

/// Bytes for data. The rest of 32 KiB is for `left_out` and the message around the answer.
const DATA_BYTES_MAX: usize = 30 << 10;
/// Bytes for one set of labels or attributes, and for each list beside the main one.
const PART_BYTES_MAX: usize = 4 << 10;
const TEXT_BYTES_MAX: usize = 500;
const LONG_TEXT_BYTES_MAX: usize = 2000;

pub(super) struct Answer {
    fields: Map<String, Value>,
    /// Made of numbers and constant texts, so that stored text never becomes advice.
    left_out: Vec<String>,
    free_bytes: usize,
}

impl Answer {
    /// Begins an answer with the warnings of its query, which name the missing shards.
    pub(super) fn new(warnings: &[String]) -> Self {
        let mut answer = Self { fields: Map::new(), left_out: Vec::new(), free_bytes: DATA_BYTES_MAX };
        answer.texts("warnings", warnings);
        answer
    }

    /// Adds a field that is small, or that [`Self::fitting`] has chosen.
    pub(super) fn set(&mut self, name: &'static str, value: impl Into<Value>) {
        let value = value.into();
        self.free_bytes = self.free_bytes.saturating_sub(name.len() + 5 + sent_bytes(&value));
        self.fields.insert(name.to_owned(), value);
    }

    /// Adds a short list, unless it is empty.
    pub(super) fn texts(&mut self, name: &'static str, texts: &[String]) {
        if !texts.is_empty() {
            let shown = within(PART_BYTES_MAX, &mut texts.iter().map(|item| text(item)));
            self.set_part(name, shown, texts.len(), "they do not fit");
        }
    }

    /// Fills the rest of the answer with the first of `total` items.
    pub(super) fn list(
        mut self,
        name: &'static str,
        total: usize,
        items: impl Iterator<Item = Value>,
        advice: &'static str,
    ) -> Self {
        self.set_part(name, self.fitting(items), total, advice);
        self
    }

    /// Returns the first items for which there is room.
    pub(super) fn fitting(&self, mut items: impl Iterator<Item = Value>) -> Vec<Value> {
        within(self.free_bytes, &mut items)
    }

    /// Adds some of `total` items. `advice` tells the way to the others.
    pub(super) fn set_part(&mut self, name: &'static str, shown: Vec<Value>, total: usize, advice: &'static str) {
        if shown.len() < total {
            self.left_out.push(format!("{} of {total} {name}; {advice}", total - shown.len()));
        }
        self.set(name, shown);
    }

    /// Notes something else that the answer lacks.
    pub(super) fn lacks(&mut self, note: &'static str) {
        self.left_out.push(note.to_owned());
    }

    pub(super) fn finish(mut self) -> String {
        if !self.left_out.is_empty() {
            self.fields.shift_insert(0, "left_out".to_owned(), self.left_out.into());
        }
        json_text(&Value::Object(self.fields))
    }
}

fn within(bytes_max: usize, items: &mut dyn Iterator<Item = Value>) -> Vec<Value> {
    let mut bytes = 0;
    let fits = |item: &Value| {
        bytes += sent_bytes(item);
        bytes <= bytes_max
    };
    items.take_while(fits).collect()
}

fn json_text(value: &Value) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

/// Size of a value and its comma in the message, where the answer is a string and so is escaped again.
fn sent_bytes(value: &Value) -> usize {
    let text = json_text(value);
    text.len() + text.bytes().filter(|byte| matches!(byte, b'"' | b'\\')).count() + 1
}

fn cut(text: &str, bytes_max: usize) -> String {
    match text.split_at(text.floor_char_boundary(bytes_max)) {
        (all, "") => all.to_owned(),
        (start, rest) => format!("{start}… ({} bytes more)", rest.len()),
    }
}

/// Shortens a name or a value.
pub(super) fn text(text: &str) -> Value {
    cut(text, TEXT_BYTES_MAX).into()
}

/// Shortens a log line, a query or an error.
pub(super) fn long_text(text: &str) -> Value {
    cut(text, LONG_TEXT_BYTES_MAX).into()
}

pub(super) fn time_ms(time_ms: i64) -> Value {
    time_text(time_ms).into()
}

pub(super) fn time_ns(time_ns: i64) -> Value {
    time_ms(time_ns / 1_000_000)
}

/// Converts a duration to milliseconds with three decimals.
pub(super) fn milliseconds(duration_ns: i64) -> Value {
    number((duration_ns / 1000) as f64 / 1000.0)
}

/// Returns a number in its shortest form, or a text for those that JSON lacks.
pub(super) fn number(value: f64) -> Value {
    match value {
        _ if !value.is_finite() => float_text(value).into(),
        _ if value.fract() == 0.0 && value.abs() < 1e15 => (value as i64).into(),
        _ => value.into(),
    }
}

pub(super) fn labels<'a>(pairs: impl Iterator<Item = (&'a str, &'a str)>) -> Value {
    object(&mut pairs.map(|(name, value)| (name, text(value))))
}

pub(super) fn attributes<'a>(pairs: impl Iterator<Item = (&'a String, &'a Attribute)>) -> Value {
    object(&mut pairs.map(|(name, value)| (name.as_str(), attribute(value))))
}

fn attribute(value: &Attribute) -> Value {
    match value {
        Attribute::Str(value) => text(value),
        Attribute::Bool(value) => json!(value),
        Attribute::Int(value) => json!(value),
        Attribute::Double(value) => number(*value),
        Attribute::Bytes(value) => text(&hex::encode(value)),
        Attribute::Array(items) => {
            let mut shown = within(PART_BYTES_MAX / 4, &mut items.iter().map(attribute));
            if shown.len() < items.len() {
                shown.push(format!("… {} more", items.len() - shown.len()).into());
            }
            shown.into()
        }
        Attribute::Map(pairs) => attributes(pairs.iter().map(|(name, value)| (name, value))),
        Attribute::Empty => Value::Null,
    }
}

/// Collects the first pairs, and counts the others under the name `…`.
fn object(pairs: &mut dyn Iterator<Item = (&str, Value)>) -> Value {
    let mut fields = Map::new();
    let mut bytes = 0;
    while let Some((name, value)) = pairs.next() {
        bytes += sent_bytes(&text(name)) + sent_bytes(&value);
        if bytes > PART_BYTES_MAX {
            fields.insert("…".to_owned(), format!("{} more", pairs.count() + 1).into());
            break;
        }
        fields.insert(cut(name, TEXT_BYTES_MAX), value);
    }
    fields.into()
}

/// Drops the empty fields of an object.
pub(super) fn compact(mut item: Value) -> Value {
    if let Value::Object(fields) = &mut item {
        fields.retain(|_, value| ![Value::Null, json!(""), json!([]), json!({})].contains(value));
    }
    item
}
