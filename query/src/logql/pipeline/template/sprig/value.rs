//! Sprig's functions of any value: tests, types, numbers and JSON.
use std::sync::Arc;

use super::super::function::{add_exactly, parse_json};
use crate::go::template::{Called, Value, check_length, functions, text_of};

functions! {
    /// Functions of any value.
    ValueFunction {
        IsEmpty = "empty", [Any];
        Coalesce = "coalesce", [Many];
        All = "all", [Many];
        Any = "any", [Many];
        Ternary = "ternary", [Any, Any, Any];
        Fail = "fail", [Text];
        Equal = "deepEqual", [Any, Any];
        Copy = "deepCopy" | "mustDeepCopy", [Any];
        TypeOf = "typeOf", [Any];
        TypeIs = "typeIs" | "typeIsLike", [Text, Any];
        KindOf = "kindOf", [Any];
        KindIs = "kindIs", [Text, Any];
        FromDecimal = "atoi", [Any];
        FromOctal = "toDecimal", [Any];
        Increment = "add1", [Any];
        IncrementFloat = "add1f", [Any];
        FromJson = "mustFromJson", [Text];
        ToJson = "toJson" | "mustToJson", [Any];
        ToRawJson = "toRawJson" | "mustToRawJson", [Any];
        ToPrettyJson = "toPrettyJson" | "mustToPrettyJson", [Any];
    }
}

impl ValueFunction {
    pub(crate) fn apply(self, arguments: &[Value]) -> Called<Value> {
        let text = |at: usize| text_of(arguments, at);
        Ok(match self {
            Self::IsEmpty => Value::Bool(!arguments[0].is_true()),
            Self::Coalesce => arguments.iter().find(|value| value.is_true()).cloned().unwrap_or(Value::Nil),
            Self::All => Value::Bool(arguments.iter().all(Value::is_true)),
            Self::Any => Value::Bool(arguments.iter().any(Value::is_true)),
            Self::Ternary => arguments[usize::from(!arguments[2].is_true())].clone(),
            Self::Fail => return Err(text(0)?.to_owned()),
            Self::Equal => Value::Bool(arguments[0] == arguments[1]),
            Self::Copy => copy(&arguments[0]),
            Self::TypeOf => Value::Text(arguments[0].type_name().to_owned()),
            Self::TypeIs => Value::Bool(text(0)? == arguments[1].type_name()),
            Self::KindOf => Value::Text(kind(&arguments[0]).to_owned()),
            Self::KindIs => Value::Bool(text(0)? == kind(&arguments[1])),
            Self::FromDecimal => Value::Int(match &arguments[0] {
                Value::Text(text) => text.parse().unwrap_or(0),
                other => other.to_int(),
            }),
            Self::FromOctal => Value::Int(i64::from_str_radix(&arguments[0].shown(), 8).unwrap_or(0)),
            Self::Increment => Value::Int(arguments[0].to_int().wrapping_add(1)),
            Self::IncrementFloat => Value::Float(add_exactly(&[arguments[0].clone(), Value::Int(1)])?),
            Self::FromJson => parse_json(text(0)?)?,
            Self::ToJson | Self::ToRawJson | Self::ToPrettyJson => {
                let mut json = Json { out: String::new(), function: self };
                json.value(&arguments[0], 0)?;
                Value::Text(json.out)
            }
        })
    }
}

/// The kind of a value in Go's `reflect`.
fn kind(value: &Value) -> &'static str {
    match value {
        Value::Nil => "invalid",
        Value::Text(_) | Value::Int(_) | Value::Float(_) | Value::Bool(_) => value.kind(),
        Value::Month(_) | Value::Weekday(_) => "int",
        Value::Duration(_) => "int64",
        Value::Time(_) | Value::Record(_) => "struct",
        Value::List(_) | Value::Samples(_) => "slice",
        Value::Map(_) | Value::Labels(_) => "map",
    }
}

/// A value that shares no map with the original, so that a change of one leaves the other alone.
fn copy(value: &Value) -> Value {
    match value {
        Value::List(items) => Value::List(Arc::new(items.iter().map(copy).collect())),
        Value::Map(pairs) => {
            Value::Map(Arc::new(pairs.iter().map(|(name, item)| (name.clone(), copy(item))).collect()))
        }
        other => other.clone(),
    }
}

/// Writes JSON as Go does. The renderer has checked the depth of the value.
struct Json {
    out: String,
    function: ValueFunction,
}

impl Json {
    fn value(&mut self, value: &Value, depth: usize) -> Called<()> {
        match value {
            Value::Nil => self.out.push_str("null"),
            Value::Bool(_) | Value::Int(_) => self.out.push_str(&value.to_string()),
            Value::Month(int) | Value::Weekday(int) => self.out.push_str(&int.to_string()),
            Value::Duration(duration) => self.out.push_str(&duration.0.to_string()),
            Value::Float(float) if !float.is_finite() => return Err(format!("json: unsupported value: {value}")),
            Value::Float(float) if float.abs() >= 1e21 => self.out.push_str(&format!("{float:e}").replace('e', "e+")),
            Value::Float(float) if float.abs() < 1e-6 && *float != 0.0 => self.out.push_str(&format!("{float:e}")),
            Value::Float(float) => self.out.push_str(&float.to_string()),
            Value::Time(time) => self.text(time.format("2006-01-02T15:04:05.999999999Z07:00")),
            Value::List(items) => self.members(['[', ']'], &mut items.iter().map(|item| (None, item)), depth)?,
            Value::Map(pairs) => {
                self.members(['{', '}'], &mut pairs.iter().map(|(name, item)| (Some(name), item)), depth)?
            }
            other => self.text(other.to_string()),
        }
        check_length(self.out.len())
    }

    fn members(
        &mut self,
        [open, close]: [char; 2],
        members: &mut dyn Iterator<Item = (Option<&String>, &Value)>,
        depth: usize,
    ) -> Called<()> {
        self.out.push(open);
        let mut is_empty = true;
        for (name, value) in members {
            if !std::mem::take(&mut is_empty) {
                self.out.push(',');
            }
            self.new_line(depth + 1);
            if let Some(name) = name {
                self.text(name.clone());
                self.out.push_str(if self.function == ValueFunction::ToPrettyJson { ": " } else { ":" });
            }
            self.value(value, depth + 1)?;
        }
        if !is_empty {
            self.new_line(depth);
        }
        self.out.push(close);
        Ok(())
    }

    fn new_line(&mut self, depth: usize) {
        if self.function == ValueFunction::ToPrettyJson {
            self.out.push('\n');
            self.out.push_str(&"  ".repeat(depth));
        }
    }

    fn text(&mut self, text: String) {
        let escapes_html = self.function != ValueFunction::ToRawJson;
        for c in serde_json::Value::String(text).to_string().chars() {
            if matches!(c, '\u{2028}' | '\u{2029}') || (escapes_html && matches!(c, '<' | '>' | '&')) {
                self.out.push_str(&format!("\\u{:04x}", u32::from(c)));
            } else {
                self.out.push(c);
            }
        }
    }
}
