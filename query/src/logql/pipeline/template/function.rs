//! The functions that Loki adds to Go's: names, parameters, and what they do.
mod math;
mod text;

use std::sync::Arc;

use regex::Regex;
use trine_store::re2;

use crate::logql::values;
use crate::template::{
    Called, Function, Functions, Kind, Time, Value, Zone, check_length, functions, replace_matches, text_of,
};

functions! {
    /// Functions of `line_format` and `label_format`.
    LineFunction {
        Line = "__line__", [];
        Timestamp = "__timestamp__", [];
        Now = "now", [];
        Lower = "lower" | "ToLower", [Text];
        Upper = "upper" | "ToUpper", [Text];
        Title = "title", [Text];
        TrimSpace = "trim" | "TrimSpace", [Text];
        OldTrim = "Trim", [Text, Text];
        OldTrimLeft = "TrimLeft", [Text, Text];
        OldTrimRight = "TrimRight", [Text, Text];
        OldTrimPrefix = "TrimPrefix", [Text, Text];
        OldTrimSuffix = "TrimSuffix", [Text, Text];
        OldReplace = "Replace", [Text, Text, Text, Any];
        TrimAll = "trimAll", [Text, Text];
        TrimPrefix = "trimPrefix", [Text, Text];
        TrimSuffix = "trimSuffix", [Text, Text];
        Replace = "replace", [Text, Text, Text];
        Truncate = "trunc", [Any, Text];
        Substring = "substr", [Any, Any, Text];
        Repeat = "repeat", [Any, Text];
        Indent = "indent", [Any, Text];
        IndentOnNewLine = "nindent", [Any, Text];
        AlignLeft = "alignLeft", [Any, Text];
        AlignRight = "alignRight", [Any, Text];
        Contains = "contains", [Text, Text];
        HasPrefix = "hasPrefix", [Text, Text];
        HasSuffix = "hasSuffix", [Text, Text];
        Default = "default", [Any, Many];
        RegexReplace = "regexReplaceAll", [Text, Text, Text];
        RegexReplaceLiteral = "regexReplaceAllLiteral", [Text, Text, Text];
        Count = "count", [Text, Text];
        UrlDecode = "urldecode", [Text];
        UrlEncode = "urlencode", [Text];
        Base64Encode = "b64enc", [Text];
        Base64Decode = "b64dec", [Text];
        FromJson = "fromJson", [Text];
        Bytes = "bytes", [Text];
        Duration = "duration_seconds" | "duration", [Text];
        UnixEpoch = "unixEpoch", [Time];
        UnixEpochMillis = "unixEpochMillis", [Time];
        UnixEpochNanos = "unixEpochNanos", [Time];
        UnixToTime = "unixToTime", [Text];
        Date = "date", [Text, Any];
        ToDate = "toDate", [Text, Text];
        ToDateInZone = "toDateInZone", [Text, Text, Text];
        Int = "int", [Any];
        Float = "float64", [Any];
        Add = "add", [Many];
        Subtract = "sub", [Any, Any];
        Multiply = "mul", [Any, Many];
        Divide = "div", [Any, Any];
        Modulo = "mod", [Any, Any];
        Max = "max", [Any, Many];
        Min = "min", [Any, Many];
        AddFloat = "addf", [Many];
        SubtractFloat = "subf", [Any, Many];
        MultiplyFloat = "mulf", [Any, Many];
        DivideFloat = "divf", [Any, Many];
        MaxFloat = "maxf", [Any, Many];
        MinFloat = "minf", [Any, Many];
        Ceil = "ceil", [Any];
        Floor = "floor", [Any];
        Round = "round", [Any, Any, Many];
    }
}

impl Functions for LineFunction {
    fn from_name(name: &str) -> Option<Function<Self>> {
        Self::named(name).map(Function::Own)
    }

    fn parameters(self) -> &'static [Kind] {
        self.kinds()
    }

    fn takes_regex(self) -> bool {
        matches!(self, Self::RegexReplace | Self::RegexReplaceLiteral | Self::Count)
    }
}

impl LineFunction {
    /// Applies the function. Texts that are made have a bound, because functions in a chain multiply.
    pub(super) fn apply(self, line: &str, time_ns: i64, arguments: &[Value], regex: Option<&Regex>) -> Called<Value> {
        let made = self.made(line, time_ns, arguments, regex)?;
        if let Value::Text(text) = &made
            && self != Self::Line
        {
            check_length(text.len())?;
        }
        Ok(made)
    }

    fn made(self, line: &str, time_ns: i64, arguments: &[Value], regex: Option<&Regex>) -> Called<Value> {
        match self {
            Self::Line => Ok(Value::Text(line.to_owned())),
            Self::Timestamp | Self::Now => Ok(Value::Time(Time::from_ns(i128::from(time_ns)))),
            Self::RegexReplace | Self::RegexReplaceLiteral | Self::Count => self.with_regex(arguments, regex),
            Self::FromJson => Ok(from_json(text_of(arguments, 0)?)),
            Self::Default => Ok(arguments.last().filter(|v| v.is_true()).unwrap_or(&arguments[0]).clone()),
            Self::Bytes => values::size_bytes(text_of(arguments, 0)?)
                .map(|bytes| Value::Float(bytes as f64))
                .map_err(|e| e.to_string()),
            Self::Duration => values::duration_ns(text_of(arguments, 0)?)
                .map(|ns| Value::Float(ns as f64 / 1e9))
                .map_err(|e| e.to_string()),
            Self::Divide | Self::Modulo if arguments[1].to_int() == 0 => {
                Err("runtime error: integer divide by zero".to_owned())
            }
            _ => match self.with_time(arguments) {
                Some(value) => value,
                None => math::apply(self, arguments).map_or_else(|| text::apply(self, arguments), Ok),
            },
        }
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
        if self == Self::Count {
            return Ok(Value::Int(regex.find_iter(text).count() as i64));
        }
        replace_matches(regex, text, text_of(arguments, 2)?, self == Self::RegexReplace).map(Value::Text)
    }

    /// The functions of times; `None` for others.
    fn with_time(self, arguments: &[Value]) -> Option<Called<Value>> {
        let epoch = |unit_ns: i128| match &arguments[0] {
            Value::Time(time) => Ok(Value::Text(time.ns().div_euclid(unit_ns).to_string())),
            other => Err(wrong_type("time.Time", other)),
        };
        let parsed = |layout: usize, text: usize, zone: Zone| {
            let (layout, text) = (text_of(arguments, layout)?, text_of(arguments, text)?);
            let time = Time::parse(layout, text, &zone);
            time.map(Value::Time).ok_or_else(|| format!("parsing time {text:?} as {layout:?}"))
        };
        Some(match self {
            Self::UnixEpoch => epoch(1_000_000_000),
            Self::UnixEpochMillis => epoch(1_000_000),
            Self::UnixEpochNanos => epoch(1),
            Self::UnixToTime => text_of(arguments, 0).and_then(unix_to_time),
            Self::ToDate => parsed(0, 1, Zone::UTC),
            // An unknown zone is UTC, as in Loki.
            Self::ToDateInZone => {
                text_of(arguments, 1).and_then(|zone| parsed(0, 2, Zone::named(zone).unwrap_or(Zone::UTC)))
            }
            Self::Date => text_of(arguments, 0).and_then(|layout| {
                let time = match &arguments[1] {
                    // The zone is that of the server, whatever the time was read in.
                    Value::Time(time) => time.clone().in_zone(Zone::UTC),
                    Value::Int(seconds) => Time::from_ns(i128::from(*seconds) * 1_000_000_000),
                    other => return Err(wrong_type("time.Time", other)),
                };
                Ok(Value::Text(time.format(layout)))
            }),
            _ => return None,
        })
    }
}

fn wrong_type(expected: &str, value: &Value) -> String {
    format!("wrong type for value; expected {expected}; got {}", value.kind())
}

/// Days, seconds, ms, µs or ns since 1970, by the number of digits.
fn unix_to_time(text: &str) -> Called<Value> {
    let number: i64 = text.parse().map_err(|_| format!("unable to parse time {text:?}"))?;
    let unit_ns = match text.len() {
        5 => 86_400_000_000_000,
        10 => 1_000_000_000,
        13 => 1_000_000,
        16 => 1_000,
        19 => 1,
        _ => return Err(format!("unable to parse time {text:?}")),
    };
    Ok(Value::Time(Time::from_ns(i128::from(number) * unit_ns)))
}

/// A parsed JSON text, or nothing if it is none.
fn from_json(text: &str) -> Value {
    fn convert(json: serde_json::Value) -> Value {
        match json {
            serde_json::Value::Null => Value::Nil,
            serde_json::Value::Bool(truth) => Value::Bool(truth),
            serde_json::Value::Number(number) => Value::Float(number.as_f64().unwrap_or(f64::NAN)),
            serde_json::Value::String(text) => Value::Text(text),
            serde_json::Value::Array(items) => Value::List(Arc::new(items.into_iter().map(convert).collect())),
            serde_json::Value::Object(pairs) => {
                Value::Map(Arc::new(pairs.into_iter().map(|(name, value)| (name, convert(value))).collect()))
            }
        }
    }
    serde_json::from_str(text).map_or(Value::Nil, convert)
}
