//! Writes JSON as Go does, so that lines and labels stay the same after the change from Promtail.
use serde_json::Value;

/// The value as stages see it, or `None` for null.
pub(in crate::stage) fn text<'b>(value: &'b Value, buffer: &'b mut String) -> Option<&'b str> {
    match value {
        Value::Null => None,
        Value::String(text) => Some(text),
        other => {
            buffer.clear();
            write_value(other, buffer);
            Some(buffer)
        }
    }
}

pub(super) fn write_value(value: &Value, out: &mut String) {
    match value {
        Value::String(text) => write_string(text, out),
        // `1.0` is `1`, and no number has an exponent.
        Value::Number(number) if number.is_f64() => out.push_str(&number.as_f64().unwrap_or_default().to_string()),
        Value::Null | Value::Bool(_) | Value::Number(_) => out.push_str(&value.to_string()),
        Value::Array(items) => {
            out.push('[');
            for (index, item) in items.iter().enumerate() {
                out.push_str(if index > 0 { "," } else { "" });
                write_value(item, out);
            }
            out.push(']');
        }
        Value::Object(members) => {
            out.push('{');
            for (index, (key, member)) in members.iter().enumerate() {
                out.push_str(if index > 0 { "," } else { "" });
                write_string(key, out);
                out.push(':');
                write_value(member, out);
            }
            out.push('}');
        }
    }
}

/// Writes a string in quotes. Go also escapes the characters that mean something in HTML.
pub(in crate::stage) fn write_string(text: &str, out: &mut String) {
    out.push('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => out.extend(['\\', c]),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\0'..' ' | '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => {
                out.push_str("\\u");
                out.extend([12, 8, 4, 0].into_iter().filter_map(|shift| char::from_digit(c as u32 >> shift & 15, 16)));
            }
            _ => out.push(c),
        }
    }
    out.push('"');
}
