//! The functions that Loki adds to Go's: names, parameters, and what they do.
mod decimal;
mod math;
mod text;

use std::sync::Arc;

use self::decimal::Decimal;
pub(super) use self::text::url_decode;
use crate::go;
use crate::go::template::{
    Called, Compiled, Duration, Function, Functions, Kind, Time, Value, Zone, check_length, functions, regex_of,
    replace_matches, text_of,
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

/// The time that `now` gives, and the zone that `Local` stands for.
pub(super) struct Clock<'c> {
    pub(super) now_ns: i64,
    pub(super) local: &'c Zone,
}

impl Clock<'_> {
    pub(super) fn now(&self) -> Time {
        Time::from_ns(i128::from(self.now_ns)).in_zone(self.local.clone())
    }

    /// A time or Unix seconds. Any other value stands for now, as in Sprig.
    pub(super) fn time_of(&self, value: &Value) -> Time {
        match value {
            Value::Time(time) => time.clone(),
            Value::Int(seconds) => Time::from_ns(i128::from(*seconds) * 1_000_000_000),
            _ => self.now(),
        }
    }

    /// An unknown zone is UTC, as in Loki and Sprig.
    pub(super) fn zone(&self, name: &str) -> Zone {
        Zone::named_or_local(name, self.local).unwrap_or(Zone::UTC)
    }
}

impl LineFunction {
    /// Applies the function. Texts that are made have a bound, because functions in a chain multiply.
    pub(super) fn apply(
        self,
        line: &str,
        clock: &Clock<'_>,
        arguments: &[Value],
        regex: Option<&Compiled>,
    ) -> Called<Value> {
        let made = self.made(line, clock, arguments, regex)?;
        if let Value::Text(text) = &made
            && self != Self::Line
        {
            check_length(text.len())?;
        }
        Ok(made)
    }

    fn made(self, line: &str, clock: &Clock<'_>, arguments: &[Value], regex: Option<&Compiled>) -> Called<Value> {
        let text = |at: usize| text_of(arguments, at);
        let epoch = |unit_ns: i128| match &arguments[0] {
            Value::Time(time) => Ok(Value::Text(time.unix(unit_ns).to_string())),
            other => Err(wrong_type("time.Time", other)),
        };
        // A text that does not fit the layout is no error.
        let parsed =
            |layout: &str, text: &str, zone: &Zone| Value::Time(Time::parse(layout, text, zone).unwrap_or(Time::ZERO));
        Ok(match self {
            Self::Line => Value::Text(line.to_owned()),
            Self::Timestamp | Self::Now => Value::Time(clock.now()),
            Self::Count => Value::Int(regex_of(arguments, regex)?.find_iter(text(1)?).count() as i64),
            Self::RegexReplace | Self::RegexReplaceLiteral => {
                let regex = regex_of(arguments, regex)?;
                Value::Text(replace_matches(&regex, text(1)?, text(2)?, self == Self::RegexReplace)?)
            }
            Self::FromJson => parse_json(text(0)?).unwrap_or(Value::Nil),
            Self::Default => arguments.get(1).filter(|given| given.is_true()).unwrap_or(&arguments[0]).clone(),
            Self::Bytes => Value::Float(go::values::size_bytes(text(0)?).map_err(|error| error.to_string())? as f64),
            Self::Duration => {
                let ns = go::duration::value_ns(text(0)?).map_err(|error| error.to_string())?;
                Value::Float(Duration(ns).seconds())
            }
            Self::UnixEpoch => epoch(1_000_000_000)?,
            Self::UnixEpochMillis => epoch(1_000_000)?,
            Self::UnixEpochNanos => epoch(1)?,
            Self::UnixToTime => Value::Time(unix_to_time(text(0)?)?.in_zone(clock.local.clone())),
            Self::ToDate => parsed(text(0)?, text(1)?, clock.local),
            Self::ToDateInZone => parsed(text(0)?, text(2)?, &clock.zone(text(1)?)),
            // The zone is the local one, whatever the time was read in.
            Self::Date => Value::Text(clock.time_of(&arguments[1]).in_zone(clock.local.clone()).format(text(0)?)),
            _ => math::apply(self, arguments).unwrap_or_else(|| text::apply(self, arguments))?,
        })
    }
}

/// The sum of numbers, computed in decimals.
pub(super) fn add_exactly(numbers: &[Value]) -> Called<f64> {
    decimal::fold(numbers, Decimal::plus)
}

fn wrong_type(expected: &str, value: &Value) -> String {
    format!("wrong type for value; expected {expected}; got {}", value.kind())
}

/// Days, seconds, ms, µs or ns since 1970, by the number of digits.
fn unix_to_time(text: &str) -> Called<Time> {
    let number: i64 = text.parse().map_err(|_| format!("unable to parse time '{text}': it is no integer"))?;
    let unit_ns = match text.len() {
        5 => 86_400_000_000_000,
        10 => 1_000_000_000,
        13 => 1_000_000,
        16 => 1_000,
        19 => 1,
        _ => return Err(format!("unable to parse time '{text}': it must have 5, 10, 13, 16 or 19 digits")),
    };
    Ok(Time::from_ns(i128::from(number) * unit_ns))
}

pub(super) fn parse_json(text: &str) -> Called<Value> {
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
    serde_json::from_str(text).map(convert).map_err(|error| error.to_string())
}
