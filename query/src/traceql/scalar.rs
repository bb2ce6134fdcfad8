//! Values of attributes as texts, numbers and booleans. Grafana reads no other types in searches and in labels of series.
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use trine_store::model::Value;

/// Returns the element of an array of one, and the [`text`] of longer arrays, maps and bytes. `None` without a value.
pub(crate) fn scalar(value: Value) -> Option<Value> {
    match value {
        Value::Empty => None,
        Value::Array(mut items) if items.len() <= 1 => scalar(items.pop()?),
        Value::Array(_) | Value::Map(_) | Value::Bytes(_) => Some(Value::Str(text(&value))),
        Value::Str(_) | Value::Bool(_) | Value::Int(_) | Value::Double(_) => Some(value),
    }
}

/// Applies [`scalar`] to the values of attributes or labels, and removes those without one.
pub(crate) fn scalars(pairs: Vec<(String, Value)>) -> Vec<(String, Value)> {
    pairs.into_iter().filter_map(|(name, value)| Some((name, scalar(value)?))).collect()
}

/// Applies [`scalars`] to the labels of a series, and makes texts of the numbers that JSON lacks.
pub(crate) fn labels(pairs: Vec<(String, Value)>) -> Vec<(String, Value)> {
    let mut labels = scalars(pairs);
    for (_, value) in &mut labels {
        if matches!(value, Value::Double(double) if !double.is_finite()) {
            *value = Value::Str(text(value));
        }
    }
    labels
}

/// Writes arrays and maps as JSON, and bytes in base64. A text stays as it is.
pub(crate) fn text(value: &Value) -> String {
    match value {
        Value::Str(text) => text.clone(),
        Value::Bool(flag) => flag.to_string(),
        Value::Int(int) => int.to_string(),
        Value::Double(double) if double.is_infinite() => if *double > 0.0 { "+Inf" } else { "-Inf" }.to_owned(),
        Value::Double(double) => double.to_string(),
        Value::Bytes(bytes) => STANDARD.encode(bytes),
        Value::Array(items) => format!("[{}]", items.iter().map(json).collect::<Vec<_>>().join(",")),
        Value::Map(pairs) => {
            let members: Vec<String> =
                pairs.iter().map(|(key, value)| format!("{}:{}", quoted(key), json(value))).collect();
            format!("{{{}}}", members.join(","))
        }
        Value::Empty => "null".to_owned(),
    }
}

fn json(value: &Value) -> String {
    let needs_quotes = matches!(value, Value::Str(_) | Value::Bytes(_))
        || matches!(value, Value::Double(double) if !double.is_finite());
    if needs_quotes { quoted(&text(value)) } else { text(value) }
}

fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_values_become_json() {
        let text = |text: &str| Value::Str(text.to_owned());
        let odd = vec![Value::Double(f64::NEG_INFINITY), Value::Empty, Value::Bytes(vec![1, 2]), Value::Bool(true)];
        for (value, expected) in [
            (Value::Array(Vec::new()), None),
            (Value::Array(vec![Value::Empty]), None),
            (Value::Array(vec![Value::Array(vec![Value::Int(7)])]), Some(Value::Int(7))),
            (Value::Array(vec![text("a\"\n"), Value::Double(0.5)]), Some(text(r#"["a\"\n",0.5]"#))),
            (Value::Map(vec![("k".to_owned(), Value::Array(odd))]), Some(text(r#"{"k":["-Inf",null,"AQI=",true]}"#))),
            (Value::Bytes(vec![1, 2]), Some(text("AQI="))),
        ] {
            assert_eq!(scalar(value), expected);
        }
    }
}
