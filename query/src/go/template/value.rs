//! Values of templates, and how Go prints, tests and converts them.
use std::collections::BTreeMap;
use std::fmt::{self, Write};
use std::sync::Arc;

use super::duration::Duration;
use super::time::{MONTHS, Time, WEEKDAYS};
use crate::go;

/// Deepest nesting of a value. JSON may go down 128 times.
const DEPTH_MAX: usize = 150;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Value {
    /// `nil`, or a name that a parsed JSON object does not have.
    Nil,
    Text(String),
    Int(i64),
    Float(f64),
    Bool(bool),
    Time(Time),
    Duration(Duration),
    /// 1 to 12.
    Month(i64),
    /// From Sunday, which is 0.
    Weekday(i64),
    List(Arc<Vec<Value>>),
    Map(Arc<BTreeMap<String, Value>>),
    /// Texts by name. One that is missing is empty.
    Labels(Arc<BTreeMap<String, String>>),
    /// Result of a query: a list of records.
    Samples(Arc<Vec<Value>>),
    Record(Arc<Record>),
}

/// Fields that are fixed.
#[derive(Debug, PartialEq)]
pub(crate) struct Record {
    /// Name of the type in errors.
    pub(crate) kind: &'static str,
    pub(crate) fields: Vec<(&'static str, Value)>,
}

impl Record {
    pub(crate) fn field(&self, name: &str) -> Option<&Value> {
        self.fields.iter().find(|(field, _)| *field == name).map(|(_, value)| value)
    }
}

impl Value {
    /// Truth of the value for `if`: zero and empty texts, lists and maps are false.
    pub(crate) fn is_true(&self) -> bool {
        match self {
            Self::Nil => false,
            Self::Text(text) => !text.is_empty(),
            Self::Int(int) | Self::Month(int) | Self::Weekday(int) => *int != 0,
            // A duration comes from a function or a record by reference, which is true whatever it is.
            Self::Duration(_) | Self::Time(_) | Self::Record(_) => true,
            Self::Float(float) => *float != 0.0,
            Self::Bool(truth) => *truth,
            Self::List(items) | Self::Samples(items) => !items.is_empty(),
            Self::Map(pairs) => !pairs.is_empty(),
            Self::Labels(pairs) => !pairs.is_empty(),
        }
    }

    /// Name of the type in errors.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Nil => "nil",
            Self::Text(_) => "string",
            Self::Int(_) => "int",
            Self::Float(_) => "float64",
            Self::Bool(_) => "bool",
            Self::Time(_) => "time.Time",
            Self::Duration(_) => "time.Duration",
            Self::Month(_) => "time.Month",
            Self::Weekday(_) => "time.Weekday",
            Self::List(_) => "[]interface {}",
            Self::Map(_) => "map[string]interface {}",
            Self::Labels(_) => "map[string]string",
            Self::Samples(_) => "template.queryResult",
            Self::Record(record) => record.kind,
        }
    }

    /// Name of the type as `%T` prints it.
    pub(crate) fn type_name(&self) -> &'static str {
        if *self == Self::Nil { "<nil>" } else { self.kind() }
    }

    /// The number, if the type is one of whole numbers.
    pub(super) fn whole(&self) -> Option<i64> {
        match self {
            Self::Int(int) | Self::Month(int) | Self::Weekday(int) => Some(*int),
            Self::Duration(duration) => Some(duration.0),
            _ => None,
        }
    }

    /// Whether values of the type have an order.
    pub(super) fn is_ordered(&self) -> bool {
        matches!(self, Self::Text(_) | Self::Float(_)) || self.whole().is_some()
    }

    /// An integer as functions of whole numbers take it: texts are read, and what is no number is 0.
    pub(crate) fn to_int(&self) -> i64 {
        match self {
            // Go on amd64 gives the smallest integer for a number that does not fit.
            Self::Float(float) if float.is_nan() || *float >= i64::MAX as f64 => i64::MIN,
            Self::Float(float) => *float as i64,
            Self::Bool(truth) => i64::from(*truth),
            Self::Text(text) => go::values::integer(without_fraction(text)).unwrap_or(0),
            other => other.whole().unwrap_or(0),
        }
    }

    /// A number as functions of floats take it.
    pub(crate) fn to_float(&self) -> f64 {
        match self {
            Self::Float(float) => *float,
            Self::Bool(truth) => f64::from(u8::from(*truth)),
            Self::Text(text) => go::values::number(text).unwrap_or(0.0),
            other => other.whole().map_or(0.0, |int| int as f64),
        }
    }

    /// Bytes that the value takes, about. `None` if they exceed `bytes_max`, or if the value is nested too deep.
    ///
    /// A value may hold another one many times over, so a sum without a bound could take for ever.
    pub(super) fn weight(&self, bytes_max: usize) -> Option<usize> {
        let mut bytes = 0;
        self.weigh(bytes_max, DEPTH_MAX, &mut bytes).then_some(bytes)
    }

    fn weigh(&self, bytes_max: usize, depth_left: usize, bytes: &mut usize) -> bool {
        let own = match self {
            Self::Text(text) => text.len(),
            Self::Labels(pairs) => pairs.iter().map(|(name, value)| 64 + name.len() + value.len()).sum(),
            _ => 0,
        };
        *bytes = bytes.saturating_add(size_of::<Self>() + own);
        if *bytes > bytes_max || depth_left == 0 {
            return false;
        }
        let mut inner = |value: &Self| value.weigh(bytes_max, depth_left - 1, bytes);
        match self {
            Self::List(items) | Self::Samples(items) => items.iter().all(inner),
            Self::Map(pairs) => pairs.values().all(inner),
            Self::Record(record) => record.fields.iter().all(|(_, value)| inner(value)),
            _ => true,
        }
    }

    /// The text of the value inside of another one or as an argument, where nothing is `<nil>`.
    pub(crate) fn shown(&self) -> String {
        if *self == Self::Nil { "<nil>".to_owned() } else { self.to_string() }
    }
}

/// `12` of `12.5`. Other forms of numbers stay as they are.
fn without_fraction(text: &str) -> &str {
    let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    match text.split_once('.') {
        Some((whole, fraction)) if is_digits(whole.trim_start_matches(['+', '-'])) && is_digits(fraction) => whole,
        _ => text,
    }
}

/// Writes items with blanks between them.
fn list<T>(f: &mut fmt::Formatter<'_>, items: impl Iterator<Item = T>, show: impl Fn(T) -> String) -> fmt::Result {
    for (i, item) in items.enumerate() {
        if i > 0 {
            f.write_char(' ')?;
        }
        f.write_str(&show(item))?;
    }
    Ok(())
}

/// Formats the value like Go's `%v`.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nil => f.write_str("<no value>"),
            Self::Text(text) => f.write_str(text),
            Self::Int(int) => int.fmt(f),
            Self::Float(float) => f.write_str(&shortest(*float)),
            Self::Bool(truth) => truth.fmt(f),
            Self::Time(time) => time.fmt(f),
            Self::Duration(duration) => duration.fmt(f),
            Self::Month(month) => f.write_str(MONTHS[(*month as usize + 11) % 12]),
            Self::Weekday(day) => f.write_str(WEEKDAYS[(*day as usize) % 7]),
            Self::List(items) | Self::Samples(items) => {
                f.write_char('[')?;
                list(f, items.iter(), Value::shown)?;
                f.write_char(']')
            }
            Self::Map(pairs) => {
                f.write_str("map[")?;
                list(f, pairs.iter(), |(name, value)| format!("{name}:{}", value.shown()))?;
                f.write_char(']')
            }
            Self::Labels(pairs) => {
                f.write_str("map[")?;
                list(f, pairs.iter(), |(name, value)| format!("{name}:{value}"))?;
                f.write_char(']')
            }
            Self::Record(record) => {
                f.write_char('{')?;
                list(f, record.fields.iter(), |(_, value)| value.shown())?;
                f.write_char('}')
            }
        }
    }
}

/// The shortest text that reads back as the same number, with an exponent below 1e-4 and from 1e6 on.
pub(crate) fn shortest(float: f64) -> String {
    if float.is_nan() {
        return "NaN".to_owned();
    }
    if float.is_infinite() {
        return if float > 0.0 { "+Inf".to_owned() } else { "-Inf".to_owned() };
    }
    let size = float.abs();
    if size != 0.0 && !(1e-4..1e6).contains(&size) {
        with_go_exponent(&format!("{float:e}"))
    } else {
        float.to_string()
    }
}

/// `1.5e7` as `1.5e+07`: Go's exponents have a sign and at least two digits.
pub(super) fn with_go_exponent(text: &str) -> String {
    let Some((mantissa, exponent)) = text.split_once('e') else { return text.to_owned() };
    let (sign, digits) = exponent.strip_prefix('-').map_or(('+', exponent), |digits| ('-', digits));
    format!("{mantissa}e{sign}{digits:0>2}")
}
