//! The functions that Go's templates always have.
use std::sync::Arc;

use super::compare::compare;
use super::function::{Called, Kind, check_length, functions, url_encode};
use super::printf;
use super::value::Value;

functions! {
    /// Go's own functions.
    Builtin {
        And = "and", [Any, Many];
        Or = "or", [Any, Many];
        Not = "not", [Any];
        Equal = "eq", [Any, Many];
        NotEqual = "ne", [Any, Any];
        Less = "lt", [Any, Any];
        LessOrEqual = "le", [Any, Any];
        Greater = "gt", [Any, Any];
        GreaterOrEqual = "ge", [Any, Any];
        Length = "len", [Any];
        Index = "index", [Any, Many];
        Slice = "slice", [Any, Many];
        Print = "print", [Many];
        PrintLine = "println", [Many];
        PrintFormatted = "printf", [Text, Many];
        Html = "html", [Many];
        Script = "js", [Many];
        UrlQuery = "urlquery", [Many];
        Call = "call", [Any, Many];
        Template = "tmpl", [Text, Any];
    }
}

impl Builtin {
    pub(super) fn from_own_name(name: &str) -> Option<Self> {
        // A dialect may offer the text of a template as a function. Go does not.
        Self::named(name).filter(|builtin| *builtin != Self::Template)
    }

    pub(super) fn parameters(self) -> &'static [Kind] {
        self.kinds()
    }

    /// Applies the function. The renderer itself evaluates [`Self::And`], [`Self::Or`] and [`Self::Template`].
    pub(super) fn apply(self, arguments: &[Value]) -> Called<Value> {
        let text = match self {
            Self::And | Self::Or | Self::Template => return Ok(arguments.last().cloned().unwrap_or(Value::Nil)),
            Self::Not => return Ok(Value::Bool(!arguments[0].is_true())),
            Self::Equal | Self::NotEqual | Self::Less | Self::LessOrEqual | Self::Greater | Self::GreaterOrEqual => {
                return compare(self, arguments).map(Value::Bool);
            }
            Self::Length => return length(&arguments[0]).map(|len| Value::Int(len as i64)),
            Self::Index => return index(arguments),
            Self::Slice => return slice(&arguments[0], &arguments[1..]),
            Self::Print => printf::print(arguments),
            Self::PrintLine => {
                let words: Vec<String> = arguments.iter().map(Value::shown).collect();
                words.join(" ") + "\n"
            }
            Self::PrintFormatted => printf::printf(&arguments[0].to_string(), &arguments[1..])?,
            Self::Html => html(&printf::print(arguments)),
            Self::Script => script(&printf::print(arguments)),
            Self::UrlQuery => url_encode(&printf::print(arguments)),
            // No dialect has values that are functions.
            Self::Call if arguments[0] == Value::Nil => return Err("call of nil".to_owned()),
            Self::Call => return Err(format!("non-function of type {}", arguments[0].kind())),
        };
        check_length(text.len())?;
        Ok(Value::Text(text))
    }
}

fn length(value: &Value) -> Called<usize> {
    match value {
        Value::Text(text) => Ok(text.len()),
        Value::List(items) => Ok(items.len()),
        Value::Samples(samples) => Ok(samples.len()),
        Value::Map(pairs) => Ok(pairs.len()),
        Value::Labels(pairs) => Ok(pairs.len()),
        Value::Nil => Err("len of nil pointer".to_owned()),
        other => Err(format!("len of type {}", other.kind())),
    }
}

/// `index x 1 "a"`: `x[1]["a"]`.
fn index(arguments: &[Value]) -> Called<Value> {
    let mut value = arguments[0].clone();
    if value == Value::Nil {
        return Err("index of untyped nil".to_owned());
    }
    let position = |key: &Value| match key {
        Value::Int(at) => Ok(*at),
        Value::Nil => Err("cannot index slice/array with nil".to_owned()),
        other => Err(format!("cannot index slice/array with type {}", other.kind())),
    };
    let item = |items: &[Value], at: i64| {
        let item = usize::try_from(at).ok().and_then(|at| items.get(at));
        item.cloned().ok_or_else(|| format!("index out of range: {at}"))
    };
    for key in &arguments[1..] {
        value = match (&value, key) {
            (Value::Map(pairs), Value::Text(name)) => pairs.get(name).cloned().unwrap_or(Value::Nil),
            (Value::Labels(pairs), Value::Text(name)) => Value::Text(pairs.get(name).cloned().unwrap_or_default()),
            (Value::Map(_) | Value::Labels(_), Value::Nil) => {
                return Err("value is nil; should be of type string".to_owned());
            }
            (Value::Map(_) | Value::Labels(_), other) => {
                return Err(format!("value has type {}; should be string", other.kind()));
            }
            (Value::List(items) | Value::Samples(items), key) => item(items, position(key)?)?,
            (Value::Text(text), key) => {
                let at = position(key)?;
                let byte = usize::try_from(at).ok().and_then(|at| text.as_bytes().get(at));
                Value::Int(i64::from(*byte.ok_or_else(|| format!("index out of range: {at}"))?))
            }
            (other, _) => return Err(format!("can't index item of type {}", other.kind())),
        };
    }
    Ok(value)
}

/// `slice x from to`: bytes of a text, elements of a list.
fn slice(value: &Value, bounds: &[Value]) -> Called<Value> {
    let len = match value {
        Value::Text(text) => text.len(),
        Value::List(items) | Value::Samples(items) => items.len(),
        Value::Nil => return Err("slice of untyped nil".to_owned()),
        other => return Err(format!("can't slice item of type {}", other.kind())),
    };
    if bounds.len() > 3 {
        return Err(format!("too many slice indexes: {}", bounds.len()));
    }
    if bounds.len() == 3 && matches!(value, Value::Text(_)) {
        return Err("cannot 3-index slice a string".to_owned());
    }
    let mut places = [0, len, len];
    for (place, bound) in places.iter_mut().zip(bounds) {
        let Value::Int(at) = bound else {
            return Err(format!("cannot index slice/array with type {}", bound.kind()));
        };
        let found = usize::try_from(*at).ok().filter(|at| *at <= len);
        *place = found.ok_or_else(|| format!("index out of range: {at}"))?;
    }
    let [from, to, room] = places;
    if from > to || to > room {
        let (from, to) = if from > to { (from, to) } else { (to, room) };
        return Err(format!("invalid slice index: {from} > {to}"));
    }
    Ok(match value {
        Value::Text(text) => Value::Text(String::from_utf8_lossy(&text.as_bytes()[from..to]).into_owned()),
        Value::Samples(items) => Value::Samples(Arc::new(items[from..to].to_vec())),
        Value::List(items) => Value::List(Arc::new(items[from..to].to_vec())),
        _ => Value::Nil,
    })
}

/// The text with references for the signs that HTML gives a meaning.
fn html(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '"' => out.push_str("&#34;"),
            '\'' => out.push_str("&#39;"),
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '\0' => out.push(char::REPLACEMENT_CHARACTER),
            c => out.push(c),
        }
    }
    out
}

/// The text as part of a string of JavaScript.
fn script(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '\\' | '\'' | '"' => out.extend(['\\', c]),
            '<' | '>' | '&' | '=' | '\0'..' ' | '\u{80}'..='\u{a0}' | '\u{ad}' | '\u{2028}' | '\u{2029}' => {
                out.push_str(&format!("\\u{:04X}", u32::from(c)));
            }
            c => out.push(c),
        }
    }
    out
}
