//! Functions of the library Sprig that Promtail's templates have and LogQL's lack.
use std::sync::Arc;

use regex::Regex;
use trine_store::{go_string, re2};

use crate::template::{Called, Function, Functions, Kind, Time, Value, Zone, check_length, functions, text_of};

/// Longest list that a function makes.
const ITEMS_MAX: usize = 1 << 16;

functions! {
    /// Functions of texts, lists and maps.
    SprigFunction {
        Quote = "quote", [Many];
        SingleQuote = "squote", [Many];
        Concatenate = "cat", [Many];
        WithoutBlanks = "nospace", [Text];
        Abbreviate = "abbrev", [Int, Text];
        Base = "base", [Text];
        Folder = "dir", [Text];
        Extension = "ext", [Text];
        ToText = "toString", [Any];
        ToInt = "atoi" | "int64", [Any];
        Increment = "add1", [Any];
        ToJson = "toJson" | "mustToJson", [Any];
        ToRawJson = "toRawJson" | "mustToRawJson", [Any];
        DateInZone = "dateInZone" | "date_in_zone", [Text, Any, Text];
        IsEmpty = "empty", [Any];
        Coalesce = "coalesce", [Many];
        Ternary = "ternary", [Any, Any, Any];
        RegexMatch = "regexMatch" | "mustRegexMatch", [Text, Text];
        RegexFind = "regexFind" | "mustRegexFind", [Text, Text];
        RegexFindAll = "regexFindAll" | "mustRegexFindAll", [Text, Text, Int];
        RegexSplit = "regexSplit" | "mustRegexSplit", [Text, Text, Int];
        Split = "split", [Text, Text];
        SplitCounted = "splitn", [Text, Int, Text];
        SplitList = "splitList", [Text, Text];
        List = "list" | "tuple", [Many];
        Join = "join", [Text, Any];
        First = "first", [Any];
        Last = "last", [Any];
        Rest = "rest", [Any];
        Initial = "initial", [Any];
        Reverse = "reverse", [Any];
        Compact = "compact", [Any];
        Sort = "sortAlpha", [Any];
        Has = "has", [Any, Any];
        Dictionary = "dict", [Many];
        Get = "get", [Any, Text];
        HasKey = "hasKey", [Any, Text];
        Keys = "keys", [Any];
    }
}

impl Functions for SprigFunction {
    fn from_name(name: &str) -> Option<Function<Self>> {
        Self::named(name).map(Function::Own)
    }

    fn parameters(self) -> &'static [Kind] {
        self.kinds()
    }

    fn takes_regex(self) -> bool {
        matches!(self, Self::RegexMatch | Self::RegexFind | Self::RegexFindAll | Self::RegexSplit)
    }
}

impl SprigFunction {
    pub(super) fn apply(self, arguments: &[Value], regex: Option<&Regex>) -> Called<Value> {
        let text = |index: usize| text_of(arguments, index);
        let words = |show: fn(String) -> String| {
            let present = arguments.iter().filter(|value| **value != Value::Nil);
            present.map(|value| show(value.to_string())).collect::<Vec<_>>().join(" ")
        };
        let made = match self {
            Self::Quote => words(|word| go_string::quote(&word)),
            Self::SingleQuote => words(|word| format!("'{word}'")),
            Self::Concatenate => words(|word| word),
            Self::WithoutBlanks => text(0)?.split_whitespace().collect(),
            Self::Abbreviate => abbreviate(arguments[0].to_int(), text(1)?),
            Self::Base => text(0)?.rsplit('/').find(|part| !part.is_empty()).unwrap_or(".").to_owned(),
            Self::Folder => match text(0)?.rsplit_once('/') {
                Some(("", _)) => "/".to_owned(),
                Some((folder, _)) => folder.to_owned(),
                None => ".".to_owned(),
            },
            Self::Extension => {
                let name = text(0)?.rsplit('/').next().unwrap_or_default();
                name.rfind('.').map_or("", |dot| &name[dot..]).to_owned()
            }
            Self::ToText => arguments[0].to_string(),
            Self::ToRawJson => to_json(&arguments[0]).to_string(),
            Self::ToJson => {
                let json = to_json(&arguments[0]).to_string();
                json.replace('<', "\\u003c").replace('>', "\\u003e").replace('&', "\\u0026")
            }
            Self::DateInZone => {
                let time = match &arguments[1] {
                    Value::Time(time) => time.clone(),
                    seconds => Time::from_ns(i128::from(seconds.to_int()) * 1_000_000_000),
                };
                time.in_zone(Zone::named(text(2)?).unwrap_or(Zone::UTC)).format(text(0)?)
            }
            Self::Join => {
                let words: Vec<String> = items(&arguments[1])?.iter().map(Value::to_string).collect();
                check_length(words.len().saturating_mul(text(0)?.len()))?;
                words.join(text(0)?)
            }
            _ if self.takes_regex() => return self.with_regex(arguments, regex),
            _ => return self.with_values(arguments),
        };
        check_length(made.len())?;
        Ok(Value::Text(made))
    }

    fn with_regex(self, arguments: &[Value], regex: Option<&Regex>) -> Called<Value> {
        let compiled;
        let regex = match regex {
            Some(regex) => regex,
            None => {
                compiled = re2::compile(text_of(arguments, 0)?).map_err(|e| format!("error parsing regexp: {e}"))?;
                &compiled
            }
        };
        let text = text_of(arguments, 1)?;
        Ok(match self {
            Self::RegexMatch => Value::Bool(regex.is_match(text)),
            Self::RegexFindAll => texts(regex.find_iter(text).take(count(&arguments[2])).map(|found| found.as_str())),
            Self::RegexSplit => texts(regex.splitn(text, count(&arguments[2]))),
            _ => Value::Text(regex.find(text).map_or("", |found| found.as_str()).to_owned()),
        })
    }

    /// The functions that make something else than a text.
    fn with_values(self, arguments: &[Value]) -> Called<Value> {
        let text = |index: usize| text_of(arguments, index);
        let list = |items: Vec<Value>| Value::List(Arc::new(items));
        let map = || match &arguments[0] {
            Value::Map(pairs) => Ok(pairs),
            other => Err(format!("wrong type for value; expected map[string]interface {{}}; got {}", other.kind())),
        };
        Ok(match self {
            Self::ToInt => Value::Int(arguments[0].to_int()),
            Self::Increment => Value::Int(arguments[0].to_int().wrapping_add(1)),
            Self::IsEmpty => Value::Bool(!arguments[0].is_true()),
            Self::Coalesce => arguments.iter().find(|value| value.is_true()).cloned().unwrap_or(Value::Nil),
            Self::Ternary => arguments[usize::from(!arguments[2].is_true())].clone(),
            Self::Split => numbered(split(text(1)?, text(0)?, ITEMS_MAX)),
            Self::SplitCounted => numbered(split(text(2)?, text(0)?, count(&arguments[1]))),
            Self::SplitList => texts(split(text(1)?, text(0)?, ITEMS_MAX).into_iter()),
            Self::List => list(arguments.to_vec()),
            Self::First => items(&arguments[0])?.first().cloned().unwrap_or(Value::Nil),
            Self::Last => items(&arguments[0])?.last().cloned().unwrap_or(Value::Nil),
            Self::Rest => list(items(&arguments[0])?.iter().skip(1).cloned().collect()),
            Self::Initial => list(items(&arguments[0])?.split_last().map_or_else(Vec::new, |(_, rest)| rest.to_vec())),
            Self::Reverse => list(items(&arguments[0])?.iter().rev().cloned().collect()),
            Self::Compact => list(items(&arguments[0])?.iter().filter(|item| item.is_true()).cloned().collect()),
            Self::Sort => {
                let mut words: Vec<String> = items(&arguments[0])?.iter().map(Value::to_string).collect();
                words.sort();
                list(words.into_iter().map(Value::Text).collect())
            }
            Self::Has => Value::Bool(items(&arguments[1])?.contains(&arguments[0])),
            Self::Dictionary => {
                let value = |pair: &[Value]| pair.get(1).cloned().unwrap_or(Value::Text(String::new()));
                Value::Map(Arc::new(arguments.chunks(2).map(|pair| (pair[0].to_string(), value(pair))).collect()))
            }
            Self::Get => map()?.get(text(1)?).cloned().unwrap_or(Value::Text(String::new())),
            Self::HasKey => Value::Bool(map()?.contains_key(text(1)?)),
            Self::Keys => texts(map()?.keys().map(String::as_str)),
            // The functions of texts have had their turn.
            other => return Err(format!("{other:?} is no function of lists")),
        })
    }
}

fn items(value: &Value) -> Called<&[Value]> {
    match value {
        Value::List(items) => Ok(items),
        other => Err(format!("wrong type for value; expected a list; got {}", other.kind())),
    }
}

/// A negative count means all.
fn count(value: &Value) -> usize {
    usize::try_from(value.to_int()).unwrap_or(ITEMS_MAX).min(ITEMS_MAX)
}

fn texts<'t>(parts: impl Iterator<Item = &'t str>) -> Value {
    Value::List(Arc::new(parts.map(|part| Value::Text(part.to_owned())).collect()))
}

/// An empty separator gives the characters.
fn split<'t>(text: &'t str, separator: &str, count: usize) -> Vec<&'t str> {
    match separator {
        "" => text.split_inclusive(|_| true).take(count).collect(),
        _ => text.splitn(count, separator).collect(),
    }
}

/// A map with the keys `_0`, `_1` and so on.
fn numbered(parts: Vec<&str>) -> Value {
    let pairs = parts.into_iter().enumerate().map(|(index, part)| (format!("_{index}"), Value::Text(part.to_owned())));
    Value::Map(Arc::new(pairs.collect()))
}

/// At most `width` bytes, of which the last three are dots if the text is cut.
fn abbreviate(width: i64, text: &str) -> String {
    match usize::try_from(width) {
        Ok(width) if width >= 4 && text.len() > width => format!("{}...", &text[..text.floor_char_boundary(width - 3)]),
        _ => text.to_owned(),
    }
}

/// The renderer has checked the depth of the value.
fn to_json(value: &Value) -> serde_json::Value {
    match value {
        Value::Nil => serde_json::Value::Null,
        Value::Bool(truth) => (*truth).into(),
        Value::Int(int) => (*int).into(),
        Value::Float(float) if float.fract() == 0.0 && float.abs() < 9e18 => (*float as i64).into(),
        Value::Float(float) => (*float).into(),
        Value::List(items) => items.iter().map(to_json).collect(),
        Value::Map(pairs) => pairs.iter().map(|(name, value)| (name.clone(), to_json(value))).collect(),
        other => other.to_string().into(),
    }
}
